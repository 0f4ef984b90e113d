"""Finds out whether Linux saves power by changing the CPU's clock with the load."""

from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell

CPUS_FOLDER = Path("/sys/devices/system/cpu")
SETTING_FILES = ("energy_performance_preference", "scaling_governor")
"""The first of these files that exists decides. A CPU that picks its own clock has the first, and
its governor is then called "powersave" even in the performance mode (intel_pstate)."""


@dataclass(frozen=True, slots=True)
class PowerSaving:
    """Holds a setting that saves power, and the command that selects the performance mode."""

    setting: str
    command: str


def find_power_saving() -> PowerSaving | None:
    """Return how the CPU saves power, or None if it does not, or if the system does not say."""
    for name in SETTING_FILES:
        try:
            mode = (CPUS_FOLDER / "cpu0" / "cpufreq" / name).read_text(encoding="ascii").strip()
        except OSError:
            continue

        if mode == "performance":
            return None
        if shell.which("powerprofilesctl"):
            command = "powerprofilesctl set performance"
        else:
            command = f"echo performance | sudo tee {CPUS_FOLDER}/cpu*/cpufreq/{name}"
        return PowerSaving(f"{name} is {mode}", command)
    return None
