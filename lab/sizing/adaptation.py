"""Describes how one run is adapted to the machine, by a calibration or by the run that it is compared with."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.checkers.speed import reference_settings
from lab.history.history import HISTORY_FILE, History
from lab.sizing.calibration import Calibration
from lab.sizing.caps import CpuCaps
from lab.sizing.corrections import Corrections
from lab.sizing.record import stored_settings


@dataclass(frozen=True, slots=True)
class Adaptation:
    """Holds all that a run takes from outside its experiment.

    Args:
        corrections: the values for this machine.
        caps: those of the run that this one is compared with, or None if the run sets its own.
        may_calibrate: the run measures the cost of a line in its warm-up, unless `calibration` still fits.
        speed: the machine's speed in the run that set `caps`, as settings for the history.
        is_compared: the run's result is compared with that of another run, as in a sweep.
    """

    corrections: Corrections = field(default_factory=Corrections)
    caps: CpuCaps | None = None
    calibration: Calibration | None = None
    may_calibrate: bool = False
    speed: Mapping[str, float] = field(default_factory=dict)
    is_compared: bool = False

    @classmethod
    def of_run(cls, folder: Path) -> "Adaptation | None":
        """Return the corrections and the caps of a stored run, if it has caps."""
        settings = stored_settings(folder)
        if "core_cap_cores" not in (caps := settings.get("caps", {})):
            return None
        fixed = CpuCaps(caps["app_cap_cores"], caps["core_cap_cores"], caps.get("consul_cap_cores", 0.0))
        corrections = Corrections(settings.get("calibrated_values") or settings.get("corrections", {}))
        return cls(corrections, fixed, speed=reference_settings(History.read(folder / HISTORY_FILE)), is_compared=True)
