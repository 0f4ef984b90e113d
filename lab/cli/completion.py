"""Completes experiments, fields of `--set` and runs in the shell. It only reads files, and never fails."""

from pathlib import Path

import typer

from lab.core.errors import LabError
from lab.core.stored import subfolders_with_file
from lab.experiments.experiment import Experiment
from lab.experiments.fields import FieldDoc, all_fields
from lab.experiments.fixes import FIXES
from lab.experiments.load import EXPERIMENTS, load_experiment
from lab.history.history import HISTORY_FILE

Completion = tuple[str, str]
"""A completion consists of its text and its description."""
DEFAULT_RUNS_FOLDER = Path("runs")


def complete_experiment(incomplete: str) -> list[Completion]:
    """Complete the name of a built-in experiment. The shell completes paths."""
    return [(name, load_experiment(name).title) for name in EXPERIMENTS if name.startswith(incomplete)]


def complete_fix(incomplete: str) -> list[Completion]:
    """Complete the name of a built-in fix."""
    return [(name, fix.description) for name, fix in FIXES.items() if name.startswith(incomplete)]


def complete_setting(context: typer.Context, incomplete: str) -> list[Completion]:
    """Complete `FIELD=VALUE` with the experiment's current value. After the `=`, offer the allowed values if there are few.

    Bash splits words at `=`, so there only fields are completed.
    """
    experiment = _try_load_experiment(context.params.get("experiment") or context.params.get("base") or "cascade")
    name, equals, prefix = incomplete.partition("=")
    matching = [
        field for field in all_fields([spec.fault for spec in experiment.faults] if experiment else ()) if field.path.startswith(name)
    ]
    if equals:
        return [(f"{name}={value}", "") for field in matching if field.path == name for value in field.choices if value.startswith(prefix)]
    return [
        (f"{field.path}={_current_value(experiment, field)}", f"{field.description or field.path} ({field.allowed})") for field in matching
    ]


def complete_run_folder(incomplete: str) -> list[Completion]:
    """Complete the folder of a run, with the latest run first."""
    folders = reversed(list(subfolders_with_file(HISTORY_FILE, DEFAULT_RUNS_FOLDER)))
    return [(str(folder), "") for folder in folders if str(folder).startswith(incomplete)]


def _try_load_experiment(name: str) -> Experiment | None:
    try:
        return load_experiment(name)
    except LabError:
        return None


def _current_value(experiment: Experiment | None, field: FieldDoc) -> str:
    """Return the field's value in the experiment, or else its default, if that is a single word."""
    node: object = experiment
    for key in field.path.split("."):
        node = node[int(key)] if isinstance(node, list) and key.isdecimal() else getattr(node, key, None)
    if isinstance(node, bool):
        return str(node).lower()
    if isinstance(node, int | float):
        return f"{node:g}"
    return node if isinstance(node, str) and " " not in node else field.default if " " not in field.default else ""
