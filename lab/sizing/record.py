"""Reads the settings of a stored run, such as its caps and corrections, without reading its whole history."""

import json
from pathlib import Path
from typing import Any

from lab.core.stored import open_stored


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
