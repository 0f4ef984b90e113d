"""Measures the CPU of the whole machine that runs the nodes, and sets its limit for inotify.

The lab shares that machine with other work. The counters show how much CPU is spare, and a fixed
piece of work shows how fast a core is at the moment.
"""

import contextlib
import os
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .failure import CommandFailed
from .priority import LabCgroup
from .processes import PROC, TICKS_PER_S

INOTIFY_LIMIT_FILE = PROC / "sys/fs/inotify/max_user_instances"
LAB_SHARE_MAX = 0.85
"""The lab can take this share of the CPU. The Docker daemon, the kernel and the other work keep the
rest."""

SPEED_TRIALS = 10
"""A shared core can switch between full and half speed several times a second, so one trial does
not show its capacity."""
SPEED_TRIAL_PAUSE_S = 0.1
_SQUARES_PER_TRIAL = 20_000


@dataclass(frozen=True, slots=True)
class MachineCpu:
    """Holds the machine's CPU seconds since boot, summed over all cores or over some.

    The hypervisor gave the stolen seconds to other machines. `lab_s` counts what the lab has used.
    It is None where the lab has no cgroup to give it priority, as on an existing cluster.
    """

    idle_s: float
    stolen_s: float
    all_s: float
    lab_s: float | None = None

    def spare_share_since(self, before: "MachineCpu") -> float:
        """Return the share of the CPU that the lab could have used in addition.

        That is the idle time, or the time that the lab can take from other work, if that is more.
        """
        all_s = max(self.all_s - before.all_s, 1e-9)  # Two readings may fall within one tick.
        idle_share = (self.idle_s - before.idle_s) / all_s
        if self.lab_s is None or before.lab_s is None:
            return idle_share

        lab_s = self.lab_s - before.lab_s
        stolen_s = self.stolen_s - before.stolen_s
        takeable_share = LAB_SHARE_MAX - (lab_s + stolen_s) / all_s
        return max(idle_share, takeable_share)


def cpu_seconds(cores: Sequence[int] = ()) -> MachineCpu:
    """Read the counters of these cores, or else of all, and the lab's own from its cgroup."""
    ticks_by_name = _read_cpu_ticks()
    rows = [ticks_by_name[f"cpu{core}"] for core in cores] or [ticks_by_name["cpu"]]
    seconds = [sum(column) / TICKS_PER_S for column in zip(*rows, strict=True)]
    user, nice, system, idle, iowait, irq, softirq, stolen = seconds
    all_s = user + nice + system + idle + iowait + irq + softirq + stolen

    try:
        lab_s = LabCgroup().used_s()
    except (CommandFailed, OSError):
        lab_s = None
    return MachineCpu(idle_s=idle + iowait, stolen_s=stolen, all_s=all_s, lab_s=lab_s)


def idle_and_total_cpu_seconds() -> dict[str, tuple[float, float]]:
    """Return the idle and the total CPU seconds of the machine and of each core.

    The keys are those of /proc/stat: {"cpu": (30.0, 80.0), "cpu0": (10.0, 40.0), ...}.
    """
    seconds_by_name = {}
    for name, ticks in _read_cpu_ticks().items():
        idle_ticks = sum(ticks[3:5])  # These columns are idle and iowait.
        seconds_by_name[name] = (idle_ticks / TICKS_PER_S, sum(ticks) / TICKS_PER_S)
    return seconds_by_name


def _read_cpu_ticks() -> dict[str, list[int]]:
    """Return the columns of /proc/stat from user to steal time, for the machine and each core."""
    ticks_by_name = {}
    for line in (PROC / "stat").read_text(encoding="ascii").splitlines():
        if line.startswith("cpu"):
            name, *columns = line.split()
            ticks_by_name[name] = [int(column) for column in columns[:8]]
    return ticks_by_name


def fixed_work_cpu_s(cores: Sequence[int] = (), pause_s: float = SPEED_TRIAL_PAUSE_S) -> float:
    """Run a short loop `SPEED_TRIALS` times, with pauses, and return its mean CPU time.

    The trials take turns on `cores`, because cores can differ in kind and in clock. Without
    `cores`, the kernel chooses.
    """
    used_s = 0.0
    for trial in range(SPEED_TRIALS):
        time.sleep(pause_s)
        core = cores[trial % len(cores)] if cores else None
        with _running_on(core):
            before_s = time.thread_time()
            sum(number * number for number in range(_SQUARES_PER_TRIAL))
            used_s += time.thread_time() - before_s
    return used_s / SPEED_TRIALS


@contextlib.contextmanager
def _running_on(core: int | None) -> Iterator[None]:
    """Move this thread to one core, and release it afterwards, since it runs other commands too."""
    # The agent always runs on Linux, but the lab imports this module on macOS too.
    if sys.platform != "linux" or core is None:
        yield
        return

    allowed_cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {core})
    try:
        yield
    finally:
        os.sched_setaffinity(0, allowed_cores)


def raise_inotify_limit(at_least: int = 0) -> int:
    """Allow each user `at_least` this many inotify instances, and return the previous limit."""
    previous_limit = int(INOTIFY_LIMIT_FILE.read_text(encoding="ascii"))
    if previous_limit < at_least:
        set_inotify_limit(at_least)
    return previous_limit


def set_inotify_limit(instances: int) -> None:
    """Allow each user exactly this many inotify instances, until the machine reboots."""
    INOTIFY_LIMIT_FILE.write_text(str(instances), encoding="ascii")
