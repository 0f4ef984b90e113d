"""Stores the sizing of a run: the nodes' measured CPU use, and the settings that the lab changed to suit this machine.

Runs that are compared need the same sizing. Studies pass one to all their runs, and single runs share it through a cache.
"""

import json
from collections.abc import Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict, TypeAdapter, ValidationError

from lab.core import paths
from lab.core.files import write_atomically
from lab.core.stored import open_stored
from lab.experiments.experiment import Experiment
from lab.experiments.traits import calibration_key
from lab.platform.calibrate import Calibration

CACHE_FILE = "sizing.json"
CACHE_LIFETIME = timedelta(minutes=15)
"""The speed of a virtual machine changes within the hour, and a new measurement takes half a minute."""


class Sizing(BaseModel):
    """Holds a calibration, and the corrected settings with which it was measured.

    Args:
        calibration: the steady CPU use of the nodes.
        corrections: new values by field, such as `shape.cap_period_s`.
        reasons: a sentence for each correction.
    """

    model_config = ConfigDict(frozen=True)

    calibration: Calibration
    corrections: dict[str, int | float] = {}
    reasons: tuple[str, ...] = ()

    def apply(self, experiment: Experiment) -> Experiment:
        """Return the experiment with the corrections."""
        return with_corrections(experiment, self.corrections)

    def as_facts(self) -> dict[str, Any]:
        """Return the settings that a history stores, and `of_run` reads."""
        stored = self.model_dump(mode="json")
        return {"calibration": stored["calibration"], "corrections": self.corrections, "correction_reasons": stored["reasons"]}

    @classmethod
    def of_run(cls, folder: Path) -> "Sizing | None":
        """Read the sizing of a stored run, if it has one."""
        settings = _stored_settings(folder)
        if "use_cores" not in (settings.get("calibration") or {}):
            return None
        corrections, reasons = settings.get("corrections", {}), settings.get("correction_reasons", ())
        return cls(calibration=settings["calibration"], corrections=corrections, reasons=reasons)


def with_corrections(experiment: Experiment, values: Mapping[str, float]) -> Experiment:
    """Return the experiment with these values for fields of `workload` and `shape`, except where the user has set the field."""
    for path, value in values.items():
        if path not in experiment.user_set:
            group, field = path.split(".")
            experiment = experiment.model_copy(update={group: getattr(experiment, group).model_copy(update={field: value})})
    return experiment


def allows_corrections(experiment: Experiment) -> bool:
    """Return whether the lab may correct the experiment. Only pinned nodes starve their kubelets by weight, as those of `cascade` do."""
    return experiment.shape.pinned or "shape.pinned" in experiment.user_set


def load_cached(experiment: Experiment, now: datetime) -> Sizing | None:
    """Return the sizing that was measured for this workload within `CACHE_LIFETIME`, if there is one."""
    sizing = _read_cache().get(_cache_key(experiment))
    return sizing if sizing and now - datetime.fromisoformat(sizing.calibration.measured_utc) <= CACHE_LIFETIME else None


def save_to_cache(experiment: Experiment, sizing: Sizing | None) -> None:
    """Store the sizing for later runs of the same workload. None deletes it."""
    sizings = {**_read_cache(), _cache_key(experiment): sizing}
    file = paths.cache() / CACHE_FILE
    file.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(file, json.dumps({key: value.model_dump(mode="json") for key, value in sizings.items() if value}, indent=1))


def _cache_key(experiment: Experiment) -> str:
    """Return the cache key, made of the fields that decide the CPU use and those that the user has set."""
    fixed = sorted(experiment.user_set & {"workload.pods", "shape.kubelet_housekeeping_s"})
    return f"{calibration_key(experiment)} adapts={allows_corrections(experiment)} fixed={fixed}"


def _read_cache() -> dict[str, Sizing]:
    """Treat a missing or damaged cache as empty, because everything in it can be measured again."""
    try:
        return TypeAdapter(dict[str, Sizing]).validate_json((paths.cache() / CACHE_FILE).read_bytes())
    except (OSError, ValidationError):
        return {}


def _stored_settings(folder: Path) -> dict[str, Any]:
    """Read the settings from the end of a run's preparation, without reading the whole history."""
    with open_stored(folder / "history.jsonl") as lines:
        for event in map(json.loads, lines):
            if event["kind"] == "sample":
                break
            if event.get("phase") == "prepare" and event.get("settings"):
                return dict(event["settings"])
    return {}
