"""Declares commands, each with the epilog of its help: exit codes, examples and related commands."""

import functools
import inspect
from collections.abc import Callable, Sequence
from typing import Annotated, Any

import typer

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


def help_epilog(*commands: str, exits: str = BASIC_EXIT_CODES, see: Sequence[str] = ()) -> str:
    r"""Return the epilog of a command's help. `\\b` keeps each example on its own line.

    Args:
        commands: the examples.
        exits: the meaning of the exit codes; it is empty for a group of commands.
        see: related commands.
    """
    shown = [EXAMPLES_HEADING, "\b\n" + "\n".join(f"  {command}" for command in commands)]
    return "\n\n".join([*([f"Exit codes: {exits}."] if exits else []), *shown, *([f"See also: {', '.join(see)}."] if see else [])])


def register_command(
    *lines: str,
    exits: str = BASIC_EXIT_CODES,
    see: Sequence[str] = (),
    name: str | None = None,
    group: typer.Typer = LOADED_COMMANDS,
    verbose: bool = False,
) -> Callable[[Any], Any]:
    """Register a function as a command of `group`, by default under the function's name.

    `verbose` adds the option `--verbose`, which the command reads as `console.verbose`. The other arguments go to `help_epilog`.
    """

    def register(function: Any) -> Any:
        group.command(name, epilog=help_epilog(*lines, exits=exits, see=see))(_with_verbose_option(function) if verbose else function)
        return function

    return register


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
