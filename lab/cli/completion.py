"""Completes experiments, fixes, the fields of `--set` and the folders of runs in the shell.

Typer calls a `complete_*` function with the `incomplete` word when the user presses Tab. These
functions only read files, and never fail.
"""

from pathlib import Path

import typer

from lab.core.errors import LabError
from lab.core.stored import subfolders_with_file
from lab.experiments.experiment import Experiment
from lab.experiments.fields import FieldDoc, all_fields
from lab.experiments.fixes import FIXES
from lab.experiments.load import EXPERIMENTS, load_experiment
from lab.history.history import HISTORY_FILE

DEFAULT_RUNS_FOLDER = Path("runs")

Completion = tuple[str, str]
"""Typer takes a completion as a pair: the text to insert, and its description."""


def complete_experiment(incomplete: str) -> list[Completion]:
    """Complete the name of a built-in experiment. The shell itself completes paths."""
    names = [name for name in EXPERIMENTS if name.startswith(incomplete)]
    return [(name, load_experiment(name).title) for name in names]


def complete_fix(incomplete: str) -> list[Completion]:
    """Complete the name of a built-in fix."""
    return [(name, fix.description) for name, fix in FIXES.items() if name.startswith(incomplete)]


def complete_run_folder(incomplete: str) -> list[Completion]:
    """Complete the folder of a run, with the latest run first."""
    folders = [str(folder) for folder in subfolders_with_file(HISTORY_FILE, DEFAULT_RUNS_FOLDER)]
    return [(folder, "") for folder in reversed(folders) if folder.startswith(incomplete)]


def complete_setting(context: typer.Context, incomplete: str) -> list[Completion]:
    """Complete the `FIELD=VALUE` of `--set`.

    Before the `=`, offer each matching field with its current value. After the `=`, offer the
    allowed values if there are few. Bash splits words at `=`, so there only fields are completed.
    """
    experiment = _experiment_on_command_line(context)
    faults = [spec.fault for spec in experiment.faults] if experiment else []
    fields = all_fields(faults)

    typed_field, equals, typed_value = incomplete.partition("=")
    completions = []
    for field in fields:
        if equals and field.path == typed_field:
            values = [value for value in field.choices if value.startswith(typed_value)]
            completions += [(f"{field.path}={value}", "") for value in values]
        elif not equals and field.path.startswith(typed_field):
            setting = f"{field.path}={_current_value(experiment, field)}"
            description = field.description or field.path
            completions.append((setting, f"{description} ({field.allowed})"))
    return completions


def _experiment_on_command_line(context: typer.Context) -> Experiment | None:
    """Return the experiment that the user has typed so far, or None if it cannot be loaded."""
    # `base` is the parameter behind the option --from of `lab experiments new`.
    name = context.params.get("experiment") or context.params.get("base") or "cascade"
    try:
        return load_experiment(name)
    except LabError:
        return None


def _current_value(experiment: Experiment | None, field: FieldDoc) -> str:
    """Return the field's value in the experiment, or else its default, if that is a single word."""
    value: object = experiment
    for key in field.path.split("."):
        if isinstance(value, list) and key.isdecimal():
            value = value[int(key)]
        else:
            value = getattr(value, key, None)

    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, int | float):
        return f"{value:g}"
    if isinstance(value, str) and " " not in value:
        return value
    return field.default if " " not in field.default else ""
