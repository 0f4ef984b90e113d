"""Reads a scenario that a user has written, or that `--explore` has printed.

A scenario file is YAML with a list of steps. Each step is a name, or a name with settings:

    name: my-scenario
    steps:
      - {step: write, seconds: 10}
"""

import re
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from lab.core.errors import Command, Refused
from lab.core.paths import expand_user
from lab.experiments.yaml_source import EXAMPLE_HINT, decode_text, parse_fields, to_plain_data
from lab.shippers.scenarios.scenario import Scenario, misplaced_step
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.table import STEPS

FILE_BYTES_MAX = 64_000
STEPS_MAX = 100
DURATION_S_MAX = 3600.0

_ECHO_CHARS_MAX = 60  # An error message repeats at most this much of the user's text.
_FIELDS = ("name", "title", "nodes", "steps")
_NAME = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,38}[a-z0-9])?")
"""A scenario's name must be a short DNS label, because it becomes a part of its pods' names."""
_EXAMPLE = "for an example: " + Command("lab shipper scenarios flapping")


def is_scenario_file(text: str) -> bool:
    """Return whether a value of `--scenario` is a path. No scenario's name has a dot or a slash."""
    return "." in text or "/" in text


def read_scenario_file(path: str) -> Scenario:
    """Return the scenario in a file. An unreadable file or a mistake raises `Refused`."""
    action = f"read the scenario {path}"
    fields = _read_fields(path, action)

    # The file My_Outage.yaml gives the name my-outage.
    default_name = re.sub(r"[^a-z0-9]+", "-", Path(path).stem.lower()).strip("-")
    try:
        return _parse_scenario(fields, default_name)
    except ValueError as error:
        advice = _EXAMPLE + "; for the steps: " + Command("lab shipper scenarios --steps")
        raise Refused(action, str(error), advice) from None


def _read_bytes(path: str, action: str) -> bytes:
    try:
        with expand_user(path).open("rb") as file:
            raw = file.read(FILE_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        cause = getattr(error, "strerror", None) or str(error)
        raise Refused(action, cause, "check the path") from error
    if len(raw) > FILE_BYTES_MAX:
        raise Refused(action, f"it has more than {FILE_BYTES_MAX:,} bytes", _EXAMPLE)
    return raw


def _read_fields(path: str, action: str) -> dict[str, Any]:
    raw = _read_bytes(path, action)
    try:
        tree = parse_fields(decode_text(raw, action), action)
        return _normalize_keys(to_plain_data(tree))
    except Refused as error:
        # The parser is that of experiments, and its messages speak of them.
        cause = error.cause.replace("an experiment", "a scenario")
        opening, hint, _ = error.next_step.partition(EXAMPLE_HINT)
        advice = opening + _EXAMPLE if hint else error.next_step
        raise Refused(action, cause, advice) from None
    except RecursionError:
        raise Refused(action, "an alias contains itself", _EXAMPLE) from None


def _parse_scenario(fields: dict[str, Any], default_name: str) -> Scenario:
    """Build the scenario. A mistake raises `ValueError`, whose text is shown to the user."""
    for key in fields:
        if key not in _FIELDS:
            raise ValueError(f"it has the field {key!r}, and the fields are {', '.join(_FIELDS)}")

    name = str(fields.get("name") or default_name).strip().lower()
    if not _NAME.fullmatch(name):
        raise ValueError(
            f"the name {name[:_ECHO_CHARS_MAX]!r} must have up to 40 letters, digits and hyphens"
        )

    nodes = str(fields.get("nodes") or 1).strip().lower()
    if nodes not in ("1", "all"):
        raise ValueError("nodes must be 1 or all")

    steps = _parse_steps(fields.get("steps"))
    title = _title(fields.get("title"), steps)
    scenario = Scenario(name, title, steps, on_all_nodes=nodes == "all")

    if problem := misplaced_step(steps):
        raise ValueError(problem)
    if scenario.on_all_nodes and scenario.needs_own_round:
        raise ValueError("all nodes share the topics, so only one can delete them")
    if scenario.duration_s > DURATION_S_MAX:
        raise ValueError(
            f"its steps take {scenario.duration_s:g} s, and the limit is {DURATION_S_MAX:g} s"
        )
    return scenario


def _title(given: object, steps: list[Step]) -> str:
    """Return the given title or a default, as one printable line without a full stop."""
    step_names = ", ".join(step.name for step in steps)
    text = str(given or f"The steps are {step_names}")
    line = " ".join(text.split()).removesuffix(".")
    return "".join(char if char.isprintable() else "?" for char in line)


def _parse_steps(given: object) -> list[Step]:
    entries = []
    if isinstance(given, list):
        entries = [entry for entry in given if entry is not None]  # A bare "-" is no step.
    if not 0 < len(entries) <= STEPS_MAX:
        raise ValueError(f"steps must be a list of 1 to {STEPS_MAX} steps")
    return [_parse_step(number, entry) for number, entry in enumerate(entries, 1)]


def _parse_step(number: int, entry: object) -> Step:
    settings = _normalize_keys(entry) if isinstance(entry, dict) else {"step": entry}
    name = settings.pop("step", None)
    if not isinstance(name, str):
        cause = f"step {number} must be a name, or fields such as {{step: write, seconds: 10}}"
        raise ValueError(cause)  # noqa: TRY004

    name = name.strip().lower().replace("_", "-")
    step_class = STEPS.get(name)
    if step_class is None:
        cause = f"step {number}: there is no step {name[:_ECHO_CHARS_MAX]!r}"
        if similar := get_close_matches(name, STEPS, 1):
            cause += f"; did you mean {similar[0]}?"
        raise ValueError(cause)

    try:
        return step_class.model_validate(settings)
    except ValidationError as error:
        raise ValueError(f"step {number} ({name}), {_first_mistake(error, step_class)}") from None


def _first_mistake(error: ValidationError, step_class: type[Step]) -> str:
    """Return a text such as `field 'seconds': input should be greater than or equal to 1`."""
    mistake = error.errors()[0]
    if mistake["type"] == "extra_forbidden":
        problem = f"it has only {', '.join(step_class.model_fields)}"
    else:
        problem = mistake["msg"][:1].lower() + mistake["msg"][1:]

    field = str(mistake["loc"][0])[:_ECHO_CHARS_MAX]
    return f"field {field!r}: {problem}"


def _normalize_keys(fields: dict[str, Any]) -> dict[str, Any]:
    return {key.strip().lower().replace("-", "_"): value for key, value in fields.items()}
