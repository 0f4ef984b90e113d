"""Registers commands with Typer, and gives the help of all commands the same form.

The help of a command is its docstring, then its options, and then an *epilog* with exit codes,
examples and related commands. `register_command` is the decorator that puts these parts together.
"""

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

# These texts describe the exit codes of `lab.core.errors` and of a verdict.
BASIC_EXIT_CODES = "0 done, 2 usage or refused"
ABORT_EXIT_CODES = f"{BASIC_EXIT_CODES}, 4 failed or interrupted"
HEAL_EXIT_CODES = f"{ABORT_EXIT_CODES}, 5 not healed"
VERDICT_EXIT_CODES = "0 as expected, 1 not as expected, 2 usage or refused, 3 verdict unknown"
SWEEP_EXIT_CODES = (
    "0 all runs are finished, 2 usage or refused, 3 some verdicts stay unknown, "
    "4 some runs failed or interrupted, 5 not healed"
)

VerboseOption = Annotated[
    bool, typer.Option("--verbose", "-v", help="print all details, not only one screen")
]

OptionGroups = Mapping[str, str]
"""The options under each heading of a command's help, such as `{"Output": "--out --json"}`."""


def register_command(
    *examples: str,
    exits: str = BASIC_EXIT_CODES,
    see: Sequence[str] = (),
    name: str | None = None,
    group: typer.Typer = LOADED_COMMANDS,
    verbose: bool = False,
    option_groups: OptionGroups | None = None,
) -> Callable[[Any], Any]:
    """Return a decorator that registers a function as a command, and leaves it unchanged.

    Args:
        examples: complete command lines for the help.
        exits: the meaning of the exit codes.
        see: related commands.
        name: the name of the command; default: the name of the function.
        group: the parent of a subcommand.
        verbose: adds the option `--verbose`, which the command reads as `console.verbose`.
        option_groups: sorts the options of a long help under headings.
    """

    def register(function: Any) -> Any:
        add_to_group = group.command(
            name or get_command_name(function.__name__),
            cls=_grouped_command_class(option_groups) if option_groups else None,
            epilog=help_epilog(*examples, exits=exits, see=see),
        )
        add_to_group(_with_verbose_option(function) if verbose else function)
        return function

    return register


def help_epilog(*examples: str, exits: str = BASIC_EXIT_CODES, see: Sequence[str] = ()) -> str:
    """Return the end of a command's help. A group of commands passes an empty `exits`."""
    paragraphs = []
    if exits:
        paragraphs.append(f"Exit codes: {exits}.")

    # Typer does not wrap a paragraph that begins with \b, so each example keeps its own line.
    example_lines = "\n".join(f"  {example}" for example in examples)
    paragraphs += ["Examples:", f"\b\n{example_lines}"]

    if see:
        paragraphs.append(f"See also: {', '.join(see)}.")
    return "\n\n".join(paragraphs)


def flag(name: str, help_text: str) -> Any:
    """Declare an option without a value. It has no `--no-` form."""
    return typer.Option(name, help=help_text)


def repeatable(name: str, metavar: str, help_text: str, complete: Any = None) -> Any:
    """Declare an option that can be given several times, and say so in its help."""
    help_text += "; can be repeated"
    return typer.Option(name, metavar=metavar, help=help_text, autocompletion=complete)


def long_name_of(parameter: Any) -> str:
    """Return the longest spelling of an option, such as `--verbose` and not `-v`."""
    spellings: list[str] = parameter.opts
    return max(spellings, key=len)


def with_parameters(
    wrapper: Callable[..., None], parameters: Sequence[inspect.Parameter]
) -> Callable[..., None]:
    """Make Typer see these parameters on a wrapper that takes `**arguments`.

    Typer reads a command's options from its signature and its annotations, so both are replaced.
    """
    keyword_only = [parameter.replace(kind=parameter.KEYWORD_ONLY) for parameter in parameters]
    vars(wrapper)["__signature__"] = inspect.Signature(keyword_only)
    wrapper.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return wrapper


def _with_verbose_option(command: Callable[..., None]) -> Callable[..., None]:
    """Add `--verbose` to a command. The option applies to every console while the command runs."""

    @functools.wraps(command)
    def wrapper(*, verbose: bool = False, **arguments: Any) -> None:
        token = VERBOSE.set(verbose)
        try:
            command(**arguments)
        finally:
            VERBOSE.reset(token)

    verbose_option = inspect.Parameter(
        "verbose", inspect.Parameter.KEYWORD_ONLY, default=False, annotation=VerboseOption
    )
    parameters = inspect.signature(command).parameters.values()
    return with_parameters(wrapper, [*parameters, verbose_option])


def _grouped_command_class(groups: OptionGroups) -> type[TyperCommand]:
    """Return a class of command whose help lists the options under the headings of `groups`."""
    heading_by_option = {}
    for heading, options in groups.items():
        heading_by_option.update(dict.fromkeys(options.split(), heading))

    def heading_of(parameter: Any) -> str:
        default = "Arguments" if parameter.param_type_name == "argument" else "Other options"
        return heading_by_option.get(long_name_of(parameter), default)

    class GroupedCommand(TyperCommand):
        def format_options(self, ctx: Any, formatter: Any) -> None:
            headings = ("Arguments", *groups, "Other options")
            rows_by_heading: dict[str, list[tuple[str, str]]] = {name: [] for name in headings}
            for parameter in self.get_params(ctx):
                if row := parameter.get_help_record(ctx):
                    rows_by_heading[heading_of(parameter)].append(row)

            for heading, rows in rows_by_heading.items():
                if rows:
                    with formatter.section(heading):
                        formatter.write_dl(rows)

    return GroupedCommand
