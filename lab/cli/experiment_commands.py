"""Implements `lab experiments`, which lists, shows, creates and checks experiment files."""

import shlex
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from rich.markup import escape
from rich.table import Table

from lab.cli import completion
from lab.cli.help import LOADED_COMMANDS, help_epilog, register_command
from lab.cli.output import JsonOption
from lab.core import screen
from lab.core.errors import Refused
from lab.core.formatting import pluralize, unwrap
from lab.experiments.dump import copy_with_overrides, experiment_name_for, write_new_file, yaml_with_defaults
from lab.experiments.experiment import Experiment
from lab.experiments.fields import FieldDoc, action_fields, all_fields, fault_fields, limit_fields, remedy_fields, schema_text
from lab.experiments.limits import Limit
from lab.experiments.load import EXPERIMENTS, load_experiment, read_source
from lab.faults.table import FAULTS, OPERATOR_ACTIONS, REMEDIES
from lab.live.console import terminal
from lab.runner.timeline import timeline_end_s

ExperimentArgument = Annotated[
    str,
    typer.Argument(
        metavar="EXPERIMENT",
        help="name (see lab experiments list), path of a YAML or JSON file, or - for standard input",
        autocompletion=completion.complete_experiment,
    ),
]
SetOption = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="FIELD=VALUE",
        help="change a field, such as workload.pods=40; can be repeated",
        autocompletion=completion.complete_setting,
    ),
]

PIPED_OUTPUT_COLUMNS = 10_000
"""Output into a pipe is this wide, which keeps each field on one line for grep."""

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
    "lab experiments list", "lab experiments list --json", see=("lab experiments show", "lab run"), name="list", verbose=True
)
def list_command(as_json: JsonOption = False) -> None:
    """List the experiments that come with the lab.

    Shows the duration of each after the pods are ready, and whether `--world sim` can run it. `--verbose` adds the expected links.
    """
    builtins = {name: load_experiment(name) for name in EXPERIMENTS}
    console = terminal()
    if as_json:
        rows = [
            {
                "name": name,
                "title": entry.title,
                "expected": entry.expected.model_dump(),
                "lasts_s": _duration_s(entry),
                "simulated": _can_be_simulated(entry),
            }
            for name, entry in builtins.items()
        ]
        console.rich.print_json(data=rows)
        return
    cells = [("EXPERIMENT", "WORLD", "SECONDS", "WHAT HAPPENS")]
    for name, entry in builtins.items():
        links = f"; links that fire: {_format_expected_links(entry)}" if console.verbose else ""
        cells.append((name, "kind or sim" if _can_be_simulated(entry) else "kind only", f"{_duration_s(entry):.0f}", entry.title + links))
    console.line(*screen.table(cells, "", console.columns))
    console.next_steps(
        ("lab run cascade --world sim", "run one, here in the simulator"), ("lab experiments new mine.yaml", "write your own")
    )


@register_subcommand(
    "lab experiments show cascade",
    "lab experiments show baseline --set workload.pods=50 > mine.yaml",
    see=("lab experiments new", "lab experiments fields"),
    name="show",
)
def show_command(experiment: ExperimentArgument, changes: SetOption = None, as_json: JsonOption = False) -> None:
    """Print an experiment with all defaults and changes.

    The output is a valid experiment file.
    """
    chosen = load_experiment(experiment, changes or [])
    print_notices(chosen)
    console = terminal()
    if as_json:
        console.rich.print_json(chosen.model_dump_json())
    else:
        console.line(yaml_with_defaults(chosen).rstrip("\n"))


@register_subcommand(
    "lab experiments new mine.yaml",
    "lab experiments new calm.yaml --from baseline --set workload.pods=20",
    see=("lab experiments validate", "lab experiments fields", "lab run"),
    name="new",
)
def new_command(
    file: Annotated[
        Path, typer.Argument(metavar="FILE", help="file to write; the experiment gets its name without .yaml", show_default=False)
    ],
    base: Annotated[str, typer.Option("--from", help="experiment to copy", autocompletion=completion.complete_experiment)] = "cascade",
    changes: SetOption = None,
) -> None:
    """Create an experiment file from an existing experiment.

    Keeps its comments. The first line names the schema, so that editors with a YAML extension complete, explain and check every field.
    Never overwrites a file.
    """
    if file.suffix.casefold() not in {".yaml", ".yml"}:
        raise Refused(
            f"write the experiment {file}", "the name does not end in .yaml", f"lab experiments new {shlex.quote(f'{file}.yaml')}"
        )
    source = read_source(base)
    write_new_file(file, copy_with_overrides(file, source, changes or []))
    print_notices(load_experiment(source, [f"name={experiment_name_for(file)}", *(changes or [])]))
    terminal().text(f"wrote {file}; run it with: lab run {shlex.quote(str(file) if file.is_absolute() else f'./{file}')}")


@register_subcommand(
    "lab experiments validate mine.yaml",
    "lab experiments validate cascade mine.yaml",
    exits="0 all are valid, 2 at least one is not",
    see=("lab experiments fields", "lab run"),
    name="validate",
)
def validate_command(
    files: Annotated[list[str], typer.Argument(metavar="EXPERIMENT", help="names or files", autocompletion=completion.complete_experiment)],
) -> None:
    """Check experiment files.

    Shows each error with its line, the given value and the allowed values.
    """
    console = terminal()
    wrong = 0
    for name in files:
        try:
            chosen = load_experiment(name)
        except Refused as error:
            wrong += 1
            console.error(error)
            continue
        print_notices(chosen)
        links = _format_expected_links(chosen)
        faults = pluralize(len(chosen.faults), "fault")
        console.text(f"{name}: valid ({chosen.name}, {faults}, {_duration_s(chosen):.0f} s, links that fire: {links})")
    if wrong:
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

    `--verbose` adds the allowed values, the default and a description of each, in a pipe on one line for grep.
    """
    console = terminal()
    if as_json:
        console.rich.print_json(data=[_field_as_json(field) for _, part in _field_sections() for field in part])
        return
    if not console.verbose:
        console.text(*_field_overview_lines())
        console.next_steps(("lab experiments fields --verbose | grep pods", "read the allowed values, defaults and descriptions"))
        return
    table = Table("field", "allowed", "default", "description", box=None, pad_edge=False)
    table.columns[0].no_wrap = True
    for column in table.columns[1:]:
        column.overflow = "fold"
    for heading, part in _field_sections():
        if heading:
            table.add_section()
            table.add_row(*heading, style="bold")
        for field in part:
            table.add_row(*map(escape, (field.path, field.allowed, field.default or "required", field.description)))
    if console.rich.is_interactive:
        console.rich.print(table, soft_wrap=False)
        return
    for line in console.rich.render_lines(table, console.rich.options.update(width=PIPED_OUTPUT_COLUMNS), pad=False):
        console.line("".join(segment.text for segment in line).rstrip())


def _field_overview_lines() -> Iterator[str]:
    """Yield the names of the fields by group, and those of the faults, remedies and actions, which have further fields."""
    groups: dict[str, list[str]] = {}
    for field in all_fields():
        group, _, name = field.path.rpartition(".")
        groups.setdefault(group, []).append(name)
    yield from (f"{f'{group}.*' if group else 'fields'}: {', '.join(names)}" for group, names in groups.items())
    yield from (
        f"{kind}: {', '.join(names)}" for kind, names in (("faults", FAULTS), ("remedies", REMEDIES), ("actions", OPERATOR_ACTIONS))
    )


def _field_sections() -> Iterator[tuple[tuple[str, ...], list[FieldDoc]]]:
    """Yield all fields, then those of each fault, each remedy, each action and a limit, with headings."""
    yield (), all_fields()
    for fault, spec in FAULTS.items():
        yield (fault, "", "", unwrap(spec.__doc__)), [field for field in fault_fields(fault) if field.path != "faults.N.fault"]
    for remedy, model in REMEDIES.items():
        yield (remedy, "", "", unwrap(model.__doc__)), [field for field in remedy_fields() if field.path != "remedies.N.remedy"]
    for action, kind in OPERATOR_ACTIONS.items():
        yield (action, "", "", unwrap(kind.__doc__)), action_fields(action)
    yield ("a limit", "", "", unwrap(Limit.__doc__)), limit_fields()


@register_subcommand("lab experiments schema > experiment.schema.json", see=("lab experiments validate",), name="schema")
def schema_command() -> None:
    """Print the JSON Schema of experiment files.

    For editors on other machines, or your own checks.
    """
    terminal().line(schema_text().rstrip("\n"))


def _can_be_simulated(experiment: Experiment) -> bool:
    from lab.backends.dispatch import refuse_unsupported  # noqa: PLC0415  # The other subcommands start faster without it.

    try:
        refuse_unsupported(experiment, "sim")
    except Refused:
        return False
    return True


def _duration_s(experiment: Experiment) -> float:
    return experiment.steady_s + timeline_end_s(experiment)


def _format_expected_links(experiment: Experiment) -> str:
    return ", ".join(map(str, experiment.expected.links)) or {"held": "none", "deviated": "any"}[experiment.expected.verdict]


def _field_as_json(field: FieldDoc) -> dict[str, object]:
    return {"field": field.path, "allowed": field.allowed, "default": field.default, "description": field.description}


def print_notices(*experiments: Experiment) -> None:
    """Print the side effects of these experiments' overrides on standard error, each once."""
    terminal(on_stderr=True).text(*dict.fromkeys(notice for experiment in experiments for notice in experiment.notices))
