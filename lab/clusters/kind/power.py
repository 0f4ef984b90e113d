"""Finds out whether Linux saves power by changing the CPU's clock with the load.

A CPU cap is a share of time, so a changing clock changes how much work fits into it. That can stop
a run or spoil its result, and `lab doctor` warns about it.
"""

from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell

CPUS_FOLDER = Path("/sys/devices/system/cpu")

SETTING_FILES = ("energy_performance_preference", "scaling_governor")
"""The first of these files that exists decides. A CPU that picks its own clock has the first, and
its governor is then called "powersave" even in the performance mode (intel_pstate)."""


@dataclass(frozen=True, slots=True)
class PowerSaving:
    """Describes how the CPU saves power.

    Args:
        setting: what was found, such as "scaling_governor is powersave".
        command: the shell command that selects the performance mode.
    """

    setting: str
    command: str


def find_power_saving() -> PowerSaving | None:
    """Return how the CPU saves power, or None if it does not, or if the system does not say."""
    for file_name in SETTING_FILES:
        file = CPUS_FOLDER / "cpu0" / "cpufreq" / file_name
        try:
            mode = file.read_text(encoding="ascii").strip()
        except OSError:
            continue

        if mode == "performance":
            return None
        return PowerSaving(f"{file_name} is {mode}", _performance_command(file_name))
    return None


def _performance_command(file_name: str) -> str:
    if shell.which("powerprofilesctl"):
        return "powerprofilesctl set performance"
    return f"echo performance | sudo tee {CPUS_FOLDER}/cpu*/cpufreq/{file_name}"
