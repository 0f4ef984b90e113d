"""Generates the reference of commands from the `--help` of each command.

Typer gives the command line as a tree of groups and commands. A command's *path* is the words that
call it, such as `lab experiments show`. Tests also use `all_commands` to check every command.
"""

from collections.abc import Iterator
from typing import Any

import typer

from lab.cli.main import app
from lab.cli.on_demand import OLDER_NAMES
from scripts.manual.markdown import BLOCK_COLUMNS, code_block, markdown_table


def render() -> str:
    """Return a section for each command. An older name of a command only gets a row in a table."""
    current_by_older_path = {
        f"lab {older}": f"lab {current}" for older, (_, current) in OLDER_NAMES.items()
    }

    blocks = []
    for path, command in all_commands():
        if path not in current_by_older_path:
            blocks += [f"## `{path}`", code_block(_help_text(path, command))]

    rows = [(f"`{older}`", f"`{current}`") for older, current in current_by_older_path.items()]
    blocks += ["## Older names", markdown_table(("still works", "see"), rows)]
    return "\n\n".join(blocks)


def all_commands() -> Iterator[tuple[str, Any]]:
    """Yield `(path, command)` for `lab` and all of its commands, in the order of the help."""
    return _walk_commands("lab", typer.main.get_command(app))


def _walk_commands(path: str, command: Any) -> Iterator[tuple[str, Any]]:
    yield path, command

    is_group = hasattr(command, "list_commands")
    if not is_group:
        return
    for name in command.list_commands(typer.Context(command)):
        subcommand = command.get_command(typer.Context(command), name)
        yield from _walk_commands(f"{path} {name}", subcommand)


def _help_text(path: str, command: Any) -> str:
    context = command.make_context(
        path,
        [],
        resilient_parsing=True,  # Otherwise a command with a required argument would fail.
        terminal_width=BLOCK_COLUMNS,
        max_content_width=BLOCK_COLUMNS,
    )
    return str(command.get_help(context)).rstrip()
