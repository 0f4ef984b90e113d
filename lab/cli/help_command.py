"""Defines `lab help`, which lists all commands or explains one.

`lab --help` shows only the main commands, so that it fits on one screen.
"""

from typing import Annotated, Any

import typer

from lab.cli.help import register_command
from lab.cli.on_demand import write_command_list
from lab.core.errors import Refused

CommandArgument = Annotated[
    list[str] | None,
    typer.Argument(metavar="[COMMAND]", help="the command to explain", show_default=False),
]


@register_command("lab help", "lab help shipper test", see=("lab example",), name="help")
def show_help(context: typer.Context, words: CommandArgument = None) -> None:
    """List all commands, or show the help of one.

    Files: runs/UTC-NAME has the files of a run, ~/.cache/cascade-lab has downloads, builds and
    calibrations, and /var/tmp/cascade-lab has the state of the running cluster.

    Environment: CASCADE_LAB_CACHE sets the cache folder, CASCADE_LAB_REGISTRY a registry with the
    official images, and DOCKER_HOST the container engine. NO_COLOR disables colours.

    Documentation: run make docs in a checkout.
    """
    root_context = context.find_root()
    if words:
        typer.echo(_help_of_command(root_context, words))
    else:
        typer.echo(_list_of_all_commands(root_context))


def _list_of_all_commands(root_context: Any) -> str:
    formatter = root_context.make_formatter()
    write_command_list(formatter, only_main=False)

    formatter.write_paragraph()
    formatter.write_text(
        "lab help COMMAND explains one, and lab help --help lists files and variables."
    )
    return str(formatter.getvalue()).rstrip()


def _help_of_command(root_context: Any, words: list[str]) -> str:
    """Follow words such as `shipper test` down the tree of commands, and return the help there."""
    context = root_context
    for word in words:
        is_group = hasattr(context.command, "get_command")
        subcommand = context.command.get_command(context, word) if is_group else None
        if subcommand is None:
            tried = f"show the help of lab {' '.join(words)}"
            raise Refused(tried, "there is no such command", f"{context.command_path} --help")

        # Resilient parsing accepts that the command's required arguments are missing.
        context = subcommand.make_context(word, [], parent=context, resilient_parsing=True)
    return str(context.get_help())
