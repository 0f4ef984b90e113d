"""Reads a runbook by name or from a file, and a single action from the command line."""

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
from lab.experiments.explain import explain_errors
from lab.experiments.links import LINK_MODULES
from lab.experiments.load import PACKAGE_FOLDER
from lab.experiments.runbook import RunbookStep, check_steps
from lab.experiments.yaml_source import decode_text, parse_fields, to_plain_data
from lab.faults.operator_action import TIMING_FIELDS, OperatorAction
from lab.faults.table import OPERATOR_ACTIONS

RUNBOOKS = {path.stem: path for path in sorted((PACKAGE_FOLDER / "runbooks").glob("*.yaml"))}
"""These runbooks come with the lab."""
SINGLE_ACTION_TRIGGER = {"after_link": 4, "wait_s": 60.0}
"""An action that is used as a runbook starts a minute after the first eviction, as the built-in runbooks do."""
RUNBOOK_BYTES_MAX = 100_000
"""A step has about 100 bytes."""


class _RunbookFile(Strict):
    runbook: list[RunbookStep] = Field(min_length=1)

    @model_validator(mode="after")
    def _check_steps(self) -> "_RunbookFile":
        check_steps(self.runbook, LINK_MODULES)
        return self


def runbook_names() -> list[str]:
    """Return the names that `load_runbook` knows."""
    return [*RUNBOOKS, *OPERATOR_ACTIONS]


def load_runbook(name_or_path: str) -> Sequence[OperatorAction]:
    """Return the steps of a built-in runbook, or of a file whose only field is `runbook`. The name of an action means that action alone.

    Raises:
        Refused: it does not exist, or is not valid; the message lists every error.
    """
    if name_or_path in OPERATOR_ACTIONS:
        return [OPERATOR_ACTIONS[name_or_path].model_validate({"action": name_or_path, **SINGLE_ACTION_TRIGGER})]
    path, what = RUNBOOKS.get(name_or_path) or expand_user(name_or_path), f"read the runbook {name_or_path}"
    try:
        with Path(path).open("rb") as file:
            raw = file.read(RUNBOOK_BYTES_MAX + 1)
    except (OSError, ValueError) as error:
        raise Refused(what, getattr(error, "strerror", None) or str(error), f"use a file, or {', '.join(runbook_names())}") from error
    example = "write it as runbook: [{action: add-app-cpu, after_link: 4, wait_s: 60}]; lab experiments fields lists the settings"
    if len(raw) > RUNBOOK_BYTES_MAX:
        raise Refused(what, f"it has more than {RUNBOOK_BYTES_MAX:,} bytes", example)
    try:
        tree = parse_fields(decode_text(raw, what), what)
    except Refused as error:
        raise Refused(what, error.cause, example) from error
    if list(tree) != ["runbook"] or not tree["runbook"]:
        raise Refused(what, "its only field must be runbook, with a list of steps", example)
    written = to_plain_data(tree)
    try:
        return _RunbookFile.model_validate(coerce_to_field_types(written)).runbook
    except ValidationError as error:
        raise Refused(what, "\n         ".join(explain_errors(error, written, tree, {})), example) from error


def runbook_override(steps: Sequence[OperatorAction]) -> str:
    """Return the argument of `--set` that gives an experiment these steps."""
    return f"runbook={json.dumps([step.model_dump(mode='json', exclude_defaults=True) for step in steps])}"


def parse_manual_action(name: str, settings: Mapping[str, str]) -> OperatorAction:
    """Return an action that starts at once, from settings as text. Without `for_s`, it stays until it is released.

    Raises:
        Refused: there is no such action, or a setting is not valid.
    """
    if name not in OPERATOR_ACTIONS:
        raise Refused(f"start {name}", "there is no such action", f"choose one of {', '.join(OPERATOR_ACTIONS)}")
    if timed := [field for field in settings if field in (*TIMING_FIELDS, "action")]:
        raise Refused(f"start {name}", f"{timed[0]} only works in a runbook", "remove it; the action starts at once")
    lasting: dict[str, Any] = {"for_s": None} if OPERATOR_ACTIONS[name].model_fields["for_s"].default else {}
    written = {"runbook": [{"action": name, **lasting, **settings}]}
    try:
        return _RunbookFile.model_validate(coerce_to_field_types(written)).runbook[0]
    except ValidationError as error:
        problems = [problem.partition("runbook.0.")[2] for problem in explain_errors(error, written, CommentedMap(), {})]
        raise Refused(f"start {name}", "; ".join(problems), "lab experiments fields lists the settings") from error
