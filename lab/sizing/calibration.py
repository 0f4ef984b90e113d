"""Stores the calibration of this machine in the lab's cache.

A *calibration* is the CPU time that the lab's log shipper, a sidecar, needs for one line, together
with the nodes' CPU use during that measurement. The first run measures it. Later runs reuse it for
as long as it fits, to plan how many lines an outage must leave waiting (the *backlog*).
"""

from pydantic import BaseModel, PositiveFloat, ValidationError

from lab.core import paths
from lab.core.files import write_atomically
from lab.sizing.measure import CpuUse

CALIBRATED_USE_FACTOR_MAX = 1.3
"""A calibration fits while an app node's use and the core node's slowdown are within this factor of
the stored ones. On a shared machine, runs differ by about 15 %."""

CACHE_FILE = "sizing.json"


class Calibration(BaseModel, frozen=True):
    """Holds what was measured on one machine under the load of the experiment `cascade`.

    Args:
        machine: identifies the machine.
        use: the nodes' steady CPU use.
        line_cpu_s: the CPU time in which the sidecar ships one line of a backlog.
        core_node_slowdown: how many times as slow the core node's cores are as the app nodes'.
        host_work_ms: the speed probe's time during the measurement, if it answered.
    """

    machine: str
    use: CpuUse
    line_cpu_s: PositiveFloat
    core_node_slowdown: PositiveFloat = 1.0
    host_work_ms: PositiveFloat | None = None

    def line_cpu_s_at(self, host_work_ms: float | None) -> float:
        """Return the cost of a line at another speed, since a shared host's varies by a third."""
        if host_work_ms is None or self.host_work_ms is None:
            return self.line_cpu_s
        return self.line_cpu_s * host_work_ms / self.host_work_ms

    def fits(self, use: CpuUse, core_node_slowdown: float) -> bool:
        """Return whether the machine still behaves about as it did during the measurement."""
        factors = (self.use.app_cores / use.app_cores, self.core_node_slowdown / core_node_slowdown)
        return all(max(factor, 1 / factor) <= CALIBRATED_USE_FACTOR_MAX for factor in factors)


def load_calibration(machine: str) -> Calibration | None:
    """Return the stored calibration, or None unless it was measured on this machine."""
    calibration = load_last_calibration()
    if calibration is None or calibration.machine != machine:
        return None
    return calibration


def load_last_calibration() -> Calibration | None:
    """Return the stored calibration of any machine, for callers that must not need Docker."""
    try:
        content = (paths.cache() / CACHE_FILE).read_bytes()
        return Calibration.model_validate_json(content)
    except (OSError, ValidationError):
        return None  # A damaged file counts as missing, because it can be measured again.


def save_calibration(calibration: Calibration) -> None:
    """Replace the stored calibration. The cache holds only one."""
    paths.cache().mkdir(parents=True, exist_ok=True)
    write_atomically(paths.cache() / CACHE_FILE, calibration.model_dump_json(indent=1))


def discard_calibration() -> None:
    """Delete the stored calibration, so that the next run measures again."""
    (paths.cache() / CACHE_FILE).unlink(missing_ok=True)
