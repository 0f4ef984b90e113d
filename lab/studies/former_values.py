"""Lets a stored study of a built-in experiment continue with the values that the experiment had when the study began."""

import json
import re
from pathlib import Path
from typing import Any

from lab.experiments.load import ExperimentSource, load_experiment, read_source
from lab.studies.study import PLAN_FILE

_OF_CASCADE = {"recovery_s": 90, "workload.watches": 700, "shape.cap_multiple": 1.25}
FORMER_VALUES = {"cascade": _OF_CASCADE, "baseline": _OF_CASCADE, "domino": {"shape.cap_multiple": 1.25}}


def read_source_of_study(experiment: str, folder: Path) -> ExperimentSource:
    """Read the experiment like `read_source`, with each former value that the study in `folder` has instead of today's."""
    source = read_source(experiment)
    if experiment not in FORMER_VALUES:
        return source
    today, text = load_experiment(source).model_dump(), source.text
    try:
        stored = json.loads((folder / PLAN_FILE).read_text(encoding="utf-8")).get("experiments")
        for path, former in FORMER_VALUES[experiment].items():
            keys = path.split(".")
            values = [_value_at(variant, keys) for variant in stored.values()] if stored else [former]  # Format 1 stores none.
            if former in values and _value_at(today, keys) not in values:
                text = re.sub(rf"(?m)^( *{keys[-1]}:).*", rf"\1 {former}", text)
    except (OSError, ValueError, TypeError, LookupError, AttributeError):  # There is no study yet, or `Study` reports the damage.
        return source
    return ExperimentSource(source.name, text)


def _value_at(fields: Any, keys: list[str]) -> Any:
    return _value_at(fields[keys[0]], keys[1:]) if keys else fields
