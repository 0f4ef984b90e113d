"""Generates the reference of commands from the `--help` of each command.

Typer gives the command line as a tree of groups and commands. A command's *path* is the words that
call it, such as `lab experiments show`. Tests also use `all_commands` to check every command.

The page explains the options that many commands share only once, in its first section.
"""

from collections.abc import Iterator
from copy import copy
from typing import Any

import typer

from lab.cli.help import long_name_of
from lab.cli.main import app
from scripts.manual.markdown import BLOCK_COLUMNS, code_block, markdown_table

SHARED_OPTIONS = (
    "--verbose",
    "--context",
    "--kubeconfig",
    "--images-from",
    "--pull-secret",
    "--yes",
    "--allow-egress",
)
"""These options mean the same in every command that has them."""


def render() -> str:
    """Return a section for each command."""
    blocks = ["## Shared options", _shared_options_table()]
    for path, command in all_commands():
        blocks += _command_blocks(path, command)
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


def _shared_options_table() -> str:
    command = dict(all_commands())["lab run"]  # This command has all of them.
    context = typer.Context(command)

    rows = []
    for option in command.params:
        if _is_shared(option):
            usage, description = option.get_help_record(context)
            rows.append((f"`{usage}`", description))
    return markdown_table(("option", "effect"), rows)


def _command_blocks(path: str, command: Any) -> Iterator[str]:
    """Yield a command's heading, its help without the shared options, and then their names."""
    shown = copy(command)
    shown.params = [parameter for parameter in command.params if not _is_shared(parameter)]
    shown.add_help_option = False

    yield f"## `{path}`"
    yield code_block(_help_text(path, shown))

    names = [f"`{long_name_of(option)}`" for option in command.params if _is_shared(option)]
    if names:
        yield f"[Shared options](#shared-options): {', '.join(names)}."


def _is_shared(parameter: Any) -> bool:
    return long_name_of(parameter) in SHARED_OPTIONS


def _help_text(path: str, command: Any) -> str:
    context = command.make_context(
        path,
        [],
        resilient_parsing=True,  # Otherwise a command with a required argument would fail.
        terminal_width=BLOCK_COLUMNS,
        max_content_width=BLOCK_COLUMNS,
    )
    return str(command.get_help(context)).rstrip()
