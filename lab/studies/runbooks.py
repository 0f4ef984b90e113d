"""Turns the values of `lab sweep --runbook` into the arms of a sweep.

A *runbook* is a list of actions that an operator takes during an incident. There is an arm for each
runbook, and a *control* that does nothing. Stored runs, such as one in which the user acted by
hand, can be shown beside them.
"""

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from lab.core.errors import Command, Refused
from lab.core.paths import expand_user
from lab.experiments.runbook_files import load_runbook, runbook_override
from lab.faults.do_nothing import DoNothing
from lab.faults.operator_action import OperatorAction
from lab.report.folder import read_and_judge
from lab.report.sweep.attempts import Attempt, counted_verdicts
from lab.report.sweep.recovery_table import is_control
from lab.studies.attempts import read_run_sizing
from lab.studies.sweep.plan import as_arm_name

CONTROL: Final = "do-nothing"
"""This is the name of the control arm, and of its only action."""

RunbooksByName = Mapping[str, Sequence[OperatorAction]]


def arms_and_stored_runs(arguments: Sequence[str]) -> tuple[list[str], dict[str, Attempt]]:
    """Return an arm for each runbook, in the form of `--arm`, and each folder's run by its name.

    The control is added, unless one of the arguments is a control.

    Raises:
        Refused: a runbook or a stored run cannot be used.
    """
    runbooks: dict[str, Sequence[OperatorAction]] = {}
    stored_runs = {}
    for argument in arguments:
        path = expand_user(argument)
        is_folder = bool(argument) and path.is_dir()  # An empty argument would mean this folder.
        name = f"{path.resolve().name} (stored)" if is_folder else _runbook_name(argument)
        if name in runbooks or name in stored_runs:
            cause = f"another runbook is also called {name}"
            raise Refused(f"compare {argument}", cause, "name each once, or rename a file")

        if is_folder:
            stored_runs[name] = _read_run(path)
        else:
            runbooks[name] = load_runbook(argument)

    needs_control = runbooks and not _has_control(runbooks, list(stored_runs.values()))
    compared = _with_control(runbooks) if needs_control else runbooks
    arms = [f"{name}: {shlex.quote(runbook_override(steps))}" for name, steps in compared.items()]
    return arms, stored_runs


def _has_control(runbooks: RunbooksByName, stored_runs: Sequence[Attempt]) -> bool:
    for steps in runbooks.values():
        if {step.action for step in steps} == {CONTROL}:
            return True
    return any(map(is_control, counted_verdicts(stored_runs)))


def _with_control(runbooks: RunbooksByName) -> RunbooksByName:
    """Put a control first, which does nothing at the time of the first runbook's first action."""
    if CONTROL in runbooks:
        cause = "this is the name of the control, but the runbook does something"
        raise Refused(f"compare {CONTROL}", cause, "rename its file")

    first_step = next(iter(runbooks.values()))[0]
    # An action is due `wait_s` after the stage of the failure that `after_link` names.
    control_step = DoNothing(
        action=CONTROL, after_link=first_step.after_link, wait_s=first_step.wait_s
    )
    return {CONTROL: [control_step], **runbooks}


def _runbook_name(argument: str) -> str:
    """Return "shed" for `books/shed.yaml`, and "monday" for `runs/monday/runbook.yaml`."""
    path = Path(argument)
    name = path.resolve().parent.name if path.stem == "runbook" else path.stem
    return as_arm_name(name).strip() or "runbook"


def _read_run(folder: Path) -> Attempt:
    _, verdict = read_and_judge(folder)
    # The recovery is timed only with a runbook, or if `hold` kept the run open for the user.
    if verdict.recovery is None:
        cause = "it has no runbook and was not held"
        advice = Command("lab run rehearsal --runbook NAME")
        raise Refused(f"compare the run {folder}", cause, advice)

    href = (folder.resolve() / "report.html").as_uri()
    return Attempt("round 1", verdict, href, read_run_sizing(folder, verdict), round=1)
