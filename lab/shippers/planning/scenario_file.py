"""Reads a scenario that a user has written, or that `--explore` has printed."""

import re
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from lab.core.errors import Refused
from lab.core.paths import expand_user
from lab.experiments.yaml_source import EXAMPLE_HINT, decode_text, parse_fields, to_plain_data
from lab.shippers.scenarios.scenario import Scenario, misplaced_step
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.table import STEPS

FILE_BYTES_MAX, STEPS_MAX, DURATION_S_MAX = 64_000, 100, 3600.0
_FIELDS = ("name", "title", "nodes", "steps")
_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,38}[a-z0-9])?")
"""The name becomes a part of the names of pods."""
_EXAMPLE = "for an example: lab shipper scenarios flapping"


def is_scenario_file(text: str) -> bool:
    """Return whether a value of `--scenario` is a path. No name of a scenario has a dot or a slash."""
    return "." in text or "/" in text


def read_scenario_file(path: str) -> Scenario:
    """Return the scenario in a file.

    Raises:
        Refused: the file cannot be read, or has a mistake.
    """
    tried = f"read the scenario {path}"
    try:
        with expand_user(path).open("rb") as file:
            raw = file.read(FILE_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        raise Refused(tried, getattr(error, "strerror", None) or str(error), "check the path") from error
    if len(raw) > FILE_BYTES_MAX:
        raise Refused(tried, f"it has more than {FILE_BYTES_MAX:,} bytes", _EXAMPLE)
    try:
        fields = _lower_keys(to_plain_data(parse_fields(decode_text(raw, tried), tried)))
    except Refused as error:
        raise Refused(tried, error.cause.replace("an experiment", "a scenario"), error.next_step.replace(EXAMPLE_HINT, _EXAMPLE)) from None
    except RecursionError:
        raise Refused(tried, "an alias contains itself", _EXAMPLE) from None
    try:
        return _scenario(fields, re.sub(r"[^a-z0-9]+", "-", Path(path).stem.lower()).strip("-"))
    except ValueError as error:
        raise Refused(tried, str(error), f"{_EXAMPLE}; for the steps: lab shipper scenarios --steps") from None


def _scenario(fields: dict[str, Any], default_name: str) -> Scenario:
    if unknown := [key for key in fields if key not in _FIELDS]:
        raise ValueError(f"it has the field {unknown[0]!r}, and the fields are {', '.join(_FIELDS)}")
    name, nodes = str(fields.get("name") or default_name).strip().lower(), str(fields.get("nodes") or 1).strip().lower()
    if not _NAME.fullmatch(name):
        raise ValueError(f"the name {name[:60]!r} must have up to 40 letters, digits and hyphens")
    if nodes not in ("1", "all"):
        raise ValueError("nodes must be 1 or all")
    entries = [entry for entry in fields["steps"] if entry is not None] if isinstance(fields.get("steps"), list) else []
    if not 0 < len(entries) <= STEPS_MAX:
        raise ValueError(f"steps must be a list of 1 to {STEPS_MAX} steps")
    steps = [_step(number, entry) for number, entry in enumerate(entries, 1)]
    title = " ".join(str(fields.get("title") or f"The steps are {', '.join(step.name for step in steps)}").split()).removesuffix(".")
    scenario = Scenario(name, "".join(sign if sign.isprintable() else "?" for sign in title), steps, on_all_nodes=nodes == "all")
    if problem := misplaced_step(steps):
        raise ValueError(problem)
    if scenario.on_all_nodes and scenario.affects_all_nodes:
        raise ValueError("all nodes share the topics, so only one can delete them")
    if scenario.duration_s > DURATION_S_MAX:
        raise ValueError(f"its steps take {scenario.duration_s:g} s, and the limit is {DURATION_S_MAX:g} s")
    return scenario


def _step(number: int, entry: object) -> Step:
    settings = _lower_keys(entry) if isinstance(entry, dict) else {"step": entry}
    if not isinstance(name := settings.pop("step", None), str):
        raise ValueError(f"step {number} must be a name, or fields such as {{step: write, seconds: 10}}")  # noqa: TRY004
    if (kind := STEPS.get(name := name.strip().lower().replace("_", "-"))) is None:
        close = "".join(f"; did you mean {one}?" for one in get_close_matches(name, STEPS, 1))
        raise ValueError(f"step {number}: there is no step {name[:60]!r}{close}")
    try:
        return kind.model_validate(settings)
    except ValidationError as error:
        first = error.errors()[0]
        problem = f"it has only {', '.join(kind.model_fields)}" if first["type"] == "extra_forbidden" else first["msg"]
        raise ValueError(f"step {number} ({name}), field {str(first['loc'][0])[:60]!r}: {problem[:1].lower()}{problem[1:]}") from None


def _lower_keys(fields: dict[str, Any]) -> dict[str, Any]:
    return {key.strip().lower().replace("-", "_"): value for key, value in fields.items()}
