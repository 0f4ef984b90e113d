"""Defines `lab help`, which lists the commands that `lab --help` leaves out."""

from typing import Annotated, Any

import typer

from lab.cli.help import register_command
from lab.cli.on_demand import OLDER_NAMES, write_command_list
from lab.core.errors import Refused


@register_command("lab help", "lab help shipper test", see=("lab example",), name="help")
def show_help(
    context: typer.Context,
    words: Annotated[list[str] | None, typer.Argument(metavar="[COMMAND]", help="the command to explain", show_default=False)] = None,
) -> None:
    """List all commands, or show the help of one.

    Files: runs/UTC-NAME has the files of a run, ~/.cache/cascade-lab has downloads, builds and calibrations, and /var/tmp/cascade-lab has
    the state of the running cluster.

    Environment: CASCADE_LAB_CACHE sets the cache folder, CASCADE_LAB_REGISTRY a registry with the official images, and DOCKER_HOST the
    container engine. NO_COLOR disables colours.

    Documentation: run make docs in a checkout.
    """
    current: Any = context.find_root()
    if not words:
        formatter = current.make_formatter()
        write_command_list(formatter, only_main=False)
        formatter.write_paragraph()
        formatter.write_text(f"These names also work: {', '.join(f'{name} ({now})' for name, (_, now) in OLDER_NAMES.items())}.")
        formatter.write_text("lab help COMMAND explains one, and lab help --help lists files and variables.")
        typer.echo(formatter.getvalue().rstrip())
        return
    for word in words:
        command = current.command.get_command(current, word) if hasattr(current.command, "get_command") else None
        if command is None:
            raise Refused(f"show the help of lab {' '.join(words)}", "there is no such command", f"{current.command_path} --help")
        current = command.make_context(word, [], parent=current, resilient_parsing=True)
    typer.echo(current.get_help())
