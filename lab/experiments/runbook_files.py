"""Reads the runbook of `--runbook`, and the single action of `lab act`.

Both are validated like the field `runbook` of an experiment, so they get the same conversions and
error messages. A runbook's file has only that field:

    runbook:
      - {action: add-app-cpu, after_link: 4, wait_s: 60}
"""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from pydantic import Field, ValidationError, model_validator
from ruamel.yaml.comments import CommentedMap

from lab.core.errors import Refused
from lab.core.paths import expand_user
from lab.core.strict import Strict
from lab.experiments.coerce import coerce_to_field_types
from lab.experiments.explain import PROBLEM_SEPARATOR, explain_errors
from lab.experiments.links import LINK_MODULES
from lab.experiments.load import PACKAGE_FOLDER
from lab.experiments.runbook import RunbookStep, check_steps
from lab.experiments.yaml_source import decode_text, line_origins, parse_fields, to_plain_data
from lab.faults.operator_action import TIMING_FIELDS, OperatorAction
from lab.faults.table import OPERATOR_ACTIONS

RUNBOOKS = {path.stem: path for path in sorted((PACKAGE_FOLDER / "runbooks").glob("*.yaml"))}
"""The files of the runbooks that come with the lab, by name."""

SINGLE_ACTION_TRIGGER = {"after_link": 4, "wait_s": 60.0}
"""An action that is used as a runbook starts a minute after the first eviction, as the built-in
runbooks do."""

RUNBOOK_BYTES_MAX = 100_000
"""The largest runbook that is read. One step has about 100 bytes."""

_EXAMPLE_ADVICE = (
    "write it as runbook: [{action: add-app-cpu, after_link: 4, wait_s: 60}]; "
    "lab experiments fields lists the settings"
)


class _RunbookFile(Strict):
    """Validates a runbook without the rest of an experiment."""

    runbook: list[RunbookStep] = Field(min_length=1)

    @model_validator(mode="after")
    def _check_steps(self) -> "_RunbookFile":
        check_steps(self.runbook, LINK_MODULES)
        return self


def runbook_names() -> list[str]:
    """Return the names that `load_runbook` knows: the built-in runbooks, and all actions."""
    return list(dict.fromkeys([*RUNBOOKS, *OPERATOR_ACTIONS]))


def load_runbook(name_or_path: str) -> Sequence[OperatorAction]:
    """Return the steps of a built-in runbook or of a file. An action's name means that one step.

    Raises:
        Refused: the runbook does not exist, or is not valid. The message lists every error.
    """
    if name_or_path in OPERATOR_ACTIONS and name_or_path not in RUNBOOKS:
        step = {"action": name_or_path, **SINGLE_ACTION_TRIGGER}
        return [OPERATOR_ACTIONS[name_or_path].model_validate(step)]

    path = RUNBOOKS.get(name_or_path) or expand_user(name_or_path)
    what = f"read the runbook {name_or_path}"
    tree = _read_tree(path, what)
    if list(tree) != ["runbook"] or not tree["runbook"]:
        raise Refused(what, "its only field must be runbook, with a list of steps", _EXAMPLE_ADVICE)

    written = to_plain_data(tree)
    try:
        return _validate_steps(written)
    except ValidationError as error:
        problems = explain_errors(error, written, dict(line_origins(tree)))
        raise Refused(what, PROBLEM_SEPARATOR.join(problems), _EXAMPLE_ADVICE) from error


def _read_tree(path: Path, what: str) -> CommentedMap:
    try:
        with path.open("rb") as file:
            content = file.read(RUNBOOK_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        cause = getattr(error, "strerror", None) or str(error)
        raise Refused(what, cause, f"use a file, or {', '.join(runbook_names())}") from error
    if len(content) > RUNBOOK_BYTES_MAX:
        raise Refused(what, f"it has more than {RUNBOOK_BYTES_MAX:,} bytes", _EXAMPLE_ADVICE)

    try:
        return parse_fields(decode_text(content, what), what)
    except Refused as error:
        # The parser's own advice is meant for an experiment's file.
        raise Refused(what, error.cause, _EXAMPLE_ADVICE) from error


def _validate_steps(written: Mapping[str, Any]) -> Sequence[OperatorAction]:
    return _RunbookFile.model_validate(coerce_to_field_types(written)).runbook


def runbook_override(steps: Sequence[OperatorAction]) -> str:
    """Return the override that gives an experiment these steps: `runbook=[{...}, ...]`."""
    dumped_steps = [step.model_dump(mode="json", exclude_defaults=True) for step in steps]
    return f"runbook={json.dumps(dumped_steps)}"


def parse_manual_action(name: str, settings: Mapping[str, str]) -> OperatorAction:
    """Return an action that starts at once, from its name and its settings as text.

    Raises:
        Refused: there is no such action, or a setting is not valid.
    """
    what = f"start {name}"
    if name not in OPERATOR_ACTIONS:
        advice = f"choose one of {', '.join(OPERATOR_ACTIONS)}"
        raise Refused(what, "there is no such action", advice)

    for field in settings:
        if field in TIMING_FIELDS or field == "action":
            advice = "remove it; the action starts at once"
            raise Refused(what, f"{field} only works in a runbook", advice)

    # Unless the user sets `for_s`, a manual action stays in place until it is released.
    step: dict[str, Any] = {"action": name}
    if OPERATOR_ACTIONS[name].model_fields["for_s"].default:
        step["for_s"] = None
    step.update(settings)

    written = {"runbook": [step]}
    try:
        return _validate_steps(written)[0]
    except ValidationError as error:
        # The user wrote no file, so each sentence loses its start, "line 1: runbook.0.".
        sentences = explain_errors(error, written, origins={})
        cause = "; ".join(sentence.partition("runbook.0.")[2] for sentence in sentences)
        raise Refused(what, cause, "lab experiments fields lists the settings") from error
