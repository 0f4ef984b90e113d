"""Declares commands, each with the epilog of its help: exit codes, examples and related commands."""

import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, Any

import typer
from typer.core import TyperCommand
from typer.main import get_command_name

from lab.live.console import VERBOSE

LOADED_COMMANDS = typer.Typer(rich_markup_mode=None)
"""A command is registered here when `lab.cli.on_demand` imports its module."""
EXAMPLES_HEADING = "Examples:"
BASIC_EXIT_CODES = "0 done, 2 usage or refused"
ABORT_EXIT_CODES = f"{BASIC_EXIT_CODES}, 4 failed or interrupted"
HEAL_EXIT_CODES = f"{ABORT_EXIT_CODES}, 5 not healed"
"""These texts describe the exit codes of `lab.core.errors`."""
VERDICT_EXIT_CODES = "0 as expected, 1 not as expected, 2 usage or refused, 3 verdict unknown"
VerboseOption = Annotated[bool, typer.Option("--verbose", "-v", help="print all details, not only one screen")]
OptionGroups = Mapping[str, str]
"""This maps each heading of a command's help to the long names of its options, separated by spaces."""


def help_epilog(*commands: str, exits: str = BASIC_EXIT_CODES, see: Sequence[str] = ()) -> str:
    r"""Return the epilog of a command's help. `\\b` keeps each example on its own line.

    Args:
        commands: the examples.
        exits: the meaning of the exit codes; it is empty for a group of commands.
        see: related commands.
    """
    shown = [EXAMPLES_HEADING, "\b\n" + "\n".join(f"  {command}" for command in commands)]
    return "\n\n".join([*([f"Exit codes: {exits}."] if exits else []), *shown, *([f"See also: {', '.join(see)}."] if see else [])])


def register_command(  # Each is a part of the help.
    *lines: str,
    exits: str = BASIC_EXIT_CODES,
    see: Sequence[str] = (),
    name: str | None = None,
    group: typer.Typer = LOADED_COMMANDS,
    verbose: bool = False,
    option_groups: OptionGroups | None = None,
    extra_arguments: bool = False,
) -> Callable[[Any], Any]:
    """Register a function as a command of `group`, by default under the function's name.

    `verbose` adds the option `--verbose`, which the command reads as `console.verbose`. `option_groups` sorts the options of a
    long help under headings. `extra_arguments` leaves unknown arguments to the command, which can then give a hint.
    The other arguments go to `help_epilog`.
    """

    def register(function: Any) -> Any:
        cls = _with_grouped_options(option_groups) if option_groups else None
        declare = group.command(
            name or get_command_name(function.__name__),
            cls=cls,
            context_settings={"allow_extra_args": extra_arguments},
            epilog=help_epilog(*lines, exits=exits, see=see),
        )
        declare(_with_verbose_option(function) if verbose else function)
        return function

    return register


def _with_grouped_options(groups: OptionGroups) -> type[TyperCommand]:
    heading_by_option = {option: heading for heading, options in groups.items() for option in options.split()}

    class GroupedCommand(TyperCommand):
        def format_options(self, ctx: Any, formatter: Any) -> None:
            rows: dict[str, list[tuple[str, str]]] = {heading: [] for heading in ("Arguments", *groups, "Other options")}
            for parameter in self.get_params(ctx):
                other = "Arguments" if parameter.param_type_name == "argument" else "Other options"
                if row := parameter.get_help_record(ctx):
                    rows[heading_by_option.get(max(parameter.opts, key=len), other)].append(row)
            for heading in filter(rows.get, rows):
                with formatter.section(heading):
                    formatter.write_dl(rows[heading])

    return GroupedCommand


def _with_verbose_option(function: Callable[..., None]) -> Callable[..., None]:
    option = inspect.Parameter("verbose", inspect.Parameter.KEYWORD_ONLY, default=False, annotation=VerboseOption)
    parameters = [*inspect.signature(function).parameters.values(), option]

    @functools.wraps(function)
    def wrapper(*, verbose: bool = False, **arguments: Any) -> None:
        token = VERBOSE.set(verbose)
        try:
            function(**arguments)
        finally:
            VERBOSE.reset(token)

    return with_parameters(wrapper, parameters)


def with_parameters(wrapper: Callable[..., None], parameters: Sequence[inspect.Parameter]) -> Callable[..., None]:
    """Give the wrapper of a command these parameters. Typer reads the options from a signature and its annotations."""
    vars(wrapper)["__signature__"] = inspect.Signature([parameter.replace(kind=parameter.KEYWORD_ONLY) for parameter in parameters])
    wrapper.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return wrapper
