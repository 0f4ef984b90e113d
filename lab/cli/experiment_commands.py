"""Defines `lab experiments`, whose subcommands list, show, create and check experiment files.

None of the subcommands runs anything. `lab.experiments` has the model and the parser, and
`field_list.py` prints the output of `lab experiments fields`.
"""

import shlex
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.requirements import check_for_any_world
from lab.cli import completion, field_list
from lab.cli.help import LOADED_COMMANDS, help_epilog, register_command
from lab.cli.options import ExperimentArgument, SetOption
from lab.cli.output import JsonOption, print_notices
from lab.core import screen
from lab.core.errors import Command, Refused
from lab.core.formatting import pluralize
from lab.experiments.dump import (
    extending_file,
    write_new_file,
    yaml_with_defaults,
)
from lab.experiments.experiment import Experiment
from lab.experiments.fields import schema_text
from lab.experiments.load import EXPERIMENTS, load_experiment, read_source
from lab.live.console import terminal
from lab.runner.timeline import timeline_end_s

NewFileArgument = Annotated[
    Path,
    typer.Argument(
        metavar="FILE",
        help="file to write; the experiment gets its name without .yaml",
        show_default=False,
    ),
]
BaseOption = Annotated[
    str,
    typer.Option(
        "--from", help="experiment to extend", autocompletion=completion.complete_experiment
    ),
]
ExperimentsArgument = Annotated[
    list[str],
    typer.Argument(
        metavar="EXPERIMENT", help="names or files", autocompletion=completion.complete_experiment
    ),
]

experiments_app = typer.Typer(
    help="List, show, create and check experiments.\n\n"
    "An experiment is a YAML file with phases, workload, faults and the expected result. "
    "Commands accept the name of an experiment or the path of your own file.",
    epilog=help_epilog(
        "lab experiments list",
        "lab experiments new mine.yaml --from cascade",
        "lab experiments validate mine.yaml",
        exits="",
        see=("lab run",),
    ),
    invoke_without_command=True,
)
LOADED_COMMANDS.add_typer(experiments_app, name="experiments")
register_subcommand = partial(register_command, group=experiments_app)


@experiments_app.callback()
def list_if_no_subcommand(context: typer.Context) -> None:
    """Without a subcommand, list the experiments."""
    if context.invoked_subcommand is None:
        list_command()


@register_subcommand(
    "lab experiments list",
    "lab experiments list --json",
    see=("lab experiments show", "lab run"),
    name="list",
    verbose=True,
)
def list_command(as_json: JsonOption = False) -> None:
    """List the experiments that come with the lab.

    Shows the duration of each after the pods are ready, and whether `--world sim` can run it.
    `--verbose` adds the expected links.
    """
    builtins = {name: load_experiment(name) for name in EXPERIMENTS}
    console = terminal()
    if as_json:
        entries = [_list_entry(name, experiment) for name, experiment in builtins.items()]
        console.rich.print_json(data=entries)
        return

    rows = [("EXPERIMENT", "WORLD", "SECONDS", "WHAT HAPPENS")]
    for name, experiment in builtins.items():
        worlds = "kind or sim" if _can_be_simulated(experiment) else "kind only"
        description = experiment.title
        if console.verbose:
            description += f"; links that fire: {_describe_expected_links(experiment)}"
        rows.append((name, worlds, f"{_duration_s(experiment):.0f}", description))

    console.line(*screen.table(rows, "", console.columns))
    console.next_steps(
        ("lab run cascade --world sim", "run one, here in the simulator"),
        ("lab experiments new mine.yaml", "write your own"),
    )


@register_subcommand(
    "lab experiments show cascade",
    "lab experiments show baseline --set workload.pods=50 > mine.yaml",
    see=("lab experiments new", "lab experiments fields"),
    name="show",
)
def show_command(
    experiment: ExperimentArgument, changes: SetOption = None, as_json: JsonOption = False
) -> None:
    """Print an experiment with all defaults and changes.

    The output is a valid experiment file.
    """
    loaded = load_experiment(experiment, changes or [])
    print_notices(loaded)

    console = terminal()
    if as_json:
        console.rich.print_json(loaded.model_dump_json())
    else:
        console.line(yaml_with_defaults(loaded).rstrip("\n"))


@register_subcommand(
    "lab experiments new mine.yaml",
    "lab experiments new calm.yaml --from baseline --set workload.pods=20",
    see=("lab experiments validate", "lab experiments fields", "lab run"),
    name="new",
)
def new_command(
    file: NewFileArgument, base: BaseOption = "cascade", changes: SetOption = None
) -> None:
    """Create an experiment file that extends another.

    The file has only the fields of `--set`, and inherits the others. Its first line names the
    schema, so that editors with a YAML extension complete, explain and check every field. Never
    overwrites a file.
    """
    if file.suffix.casefold() not in {".yaml", ".yml"}:
        advice = shlex.join(["lab", "experiments", "new", f"{file}.yaml"])
        raise Refused(f"write the experiment {file}", "the name does not end in .yaml", advice)

    write_new_file(file, extending_file(file, read_source(base), changes or []))
    print_notices(load_experiment(str(file)))

    path = str(file) if file.is_absolute() else f"./{file}"
    terminal().text(f"wrote {file}; run it with: " + Command(f"lab run {shlex.quote(path)}"))


@register_subcommand(
    "lab experiments validate mine.yaml",
    "lab experiments validate cascade mine.yaml",
    exits="0 all are valid, 2 at least one is not",
    see=("lab experiments fields", "lab run"),
    name="validate",
)
def validate_command(files: ExperimentsArgument) -> None:
    """Check experiment files.

    Shows each error with its line, the given value and the allowed values.
    """
    console = terminal()
    are_all_valid = True
    for file in files:
        try:
            experiment = load_experiment(file)
            check_for_any_world(experiment)
        except Refused as error:
            are_all_valid = False
            console.error(error)
        else:
            print_notices(experiment)
            console.text(f"{file}: valid ({_summarize(experiment)})")

    if not are_all_valid:
        raise typer.Exit(Refused.exit_code)


@register_subcommand(
    "lab experiments fields",
    "lab experiments fields --verbose",
    "lab experiments fields --json",
    see=("lab experiments schema",),
    name="fields",
    verbose=True,
)
def fields_command(as_json: JsonOption = False) -> None:
    """List every field of an experiment, for files and --set.

    `--verbose` adds the allowed values, the default and a description of each, in a pipe on one
    line for grep.
    """
    console = terminal()
    if as_json:
        field_list.print_as_json(console)
    elif console.verbose:
        field_list.print_as_table(console)
    else:
        field_list.print_overview(console)


@register_subcommand(
    "lab experiments schema > experiment.schema.json",
    see=("lab experiments validate",),
    name="schema",
)
def schema_command() -> None:
    """Print the JSON Schema of experiment files.

    For editors on other machines, or your own checks.
    """
    terminal().line(schema_text().rstrip("\n"))


def _list_entry(name: str, experiment: Experiment) -> dict[str, object]:
    return {
        "name": name,
        "title": experiment.title,
        "expected": experiment.expected.model_dump(),
        "lasts_s": _duration_s(experiment),
        "simulated": _can_be_simulated(experiment),
    }


def _summarize(experiment: Experiment) -> str:
    """Return a text such as `baseline, 0 faults, 60 s, links that fire: none`."""
    links = _describe_expected_links(experiment)
    faults = pluralize(len(experiment.faults), "fault")
    return f"{experiment.name}, {faults}, {_duration_s(experiment):.0f} s, links that fire: {links}"


def _describe_expected_links(experiment: Experiment) -> str:
    expected = experiment.expected
    if expected.links:
        return ", ".join(map(str, expected.links))
    return "none" if expected.verdict == "held" else "any"


def _duration_s(experiment: Experiment) -> float:
    """Return how long the experiment lasts once its pods are ready."""
    return experiment.steady_s + timeline_end_s(experiment)


def _can_be_simulated(experiment: Experiment) -> bool:
    # The other subcommands start faster without this import.
    from lab.backends.dispatch import refuse_unsupported  # noqa: PLC0415

    try:
        refuse_unsupported(experiment, "sim")
    except Refused:
        return False
    return True
