"""Reads the caps and corrections of a stored run, so that a run with another load or shipper can have the same nodes."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lab.core.stored import open_stored
from lab.sizing.caps import CpuCaps
from lab.sizing.corrections import Corrections


@dataclass(frozen=True, slots=True)
class Sizing:
    """Holds the caps of a run, and what the lab had corrected in it. A run that is given one does not adjust its caps."""

    caps: CpuCaps
    corrections: Corrections = field(default_factory=Corrections)

    @classmethod
    def of_run(cls, folder: Path) -> "Sizing | None":
        """Read the sizing of a stored run, if it has one."""
        settings = stored_settings(folder)
        if "core_cap_cores" not in (caps := settings.get("caps", {})):
            return None
        corrections = Corrections(values=settings.get("corrections", {}), reasons=settings.get("correction_reasons", ()))
        return cls(CpuCaps(caps["app_cap_cores"], caps["core_cap_cores"], caps.get("consul_cap_cores", 0.0)), corrections)


def stored_settings(folder: Path) -> dict[str, Any]:
    """Read the settings with which a run's steady phase ended."""
    return read_steady_end(folder)[0]


def read_steady_end(folder: Path) -> tuple[dict[str, Any], float]:
    """Read those settings and the time of that end, which is 0 if the run never got there. The rest of the history is not read."""
    settings: dict[str, Any] = {}
    with open_stored(folder / "history.jsonl") as lines:
        for event in (json.loads(line) for line in lines if b'"phase"' in line):
            settings = event.get("settings") or settings
            if (event.get("phase"), event.get("state")) == ("steady", "end"):
                return settings, event.get("at_s", 0.0)
    return settings, 0.0
