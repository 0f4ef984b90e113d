"""Stores what a log line costs on this machine, with the nodes' use at the time of that measurement."""

import contextlib

from pydantic import BaseModel, PositiveFloat, ValidationError

from lab.core import paths
from lab.core.files import write_atomically
from lab.sizing.measure import CpuUse

CALIBRATED_USE_FACTOR_MAX = 1.3
"""An app node may use this much more or less than in the calibration. On a shared machine, runs differ by about 15 %."""
CACHE_FILE = "sizing.json"


class Calibration(BaseModel, frozen=True):
    """Holds the steady `use` under the load of `cascade`, and the CPU time in which its sidecar ships one line of a backlog."""

    machine: str
    use: CpuUse
    line_cpu_s: PositiveFloat

    def fits(self, use: CpuUse) -> bool:
        """Return whether the nodes still use about as much CPU as during the measurement."""
        return 1 / CALIBRATED_USE_FACTOR_MAX <= self.use.app_cores / use.app_cores <= CALIBRATED_USE_FACTOR_MAX


def load_calibration(machine: str) -> Calibration | None:
    """Return the calibration of this machine. A damaged file counts as missing, because it can be measured again."""
    stored = load_last_calibration()
    return stored if stored and stored.machine == machine else None


def load_last_calibration() -> Calibration | None:
    """Return the stored calibration, whichever machine it is for. This needs no engine."""
    with contextlib.suppress(OSError, ValidationError):
        return Calibration.model_validate_json((paths.cache() / CACHE_FILE).read_bytes())
    return None


def save_calibration(calibration: Calibration) -> None:
    """Replace the stored calibration."""
    paths.cache().mkdir(parents=True, exist_ok=True)
    write_atomically(paths.cache() / CACHE_FILE, calibration.model_dump_json(indent=1))


def discard_calibration() -> None:
    """Make the next run measure again."""
    (paths.cache() / CACHE_FILE).unlink(missing_ok=True)
