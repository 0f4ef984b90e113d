"""Defines `lab act`, which takes an operator's action in a run that is held."""

import html
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.checkers.incident_clock import IncidentClock
from lab.cli.help import ABORT_EXIT_CODES, register_command
from lab.core import paths
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.core.formatting import unwrap
from lab.experiments.runbook_files import parse_manual_action
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import HISTORY_FILE, History
from lab.live.console import terminal
from lab.report.run.response import buttons_context
from lab.runner.control import CONTROL_FOLDER_NAME, PAGE_ADDRESS_FILE, Command, find_held_run, send_command

END = "end"


@register_command(
    "lab act",
    "lab act add-app-cpu --set factor=3",
    "lab act shed-queries",
    "lab act shed-queries --release",
    "lab act --open",
    "lab act end",
    exits=ABORT_EXIT_CODES,
    see=("lab run", "lab sweep", "lab experiments fields"),
)
def act(
    name: Annotated[
        str | None,
        typer.Argument(
            metavar="ACTION",
            help=f"{', '.join(OPERATOR_ACTIONS)}, or {END} to end the run; without it, list the actions and their states",
            autocompletion=lambda: [*OPERATOR_ACTIONS, END],
        ),
    ] = None,
    changes: Annotated[
        list[str] | None, typer.Option("--set", metavar="FIELD=VALUE", help="a setting of the action; can be repeated")
    ] = None,
    release: Annotated[bool, typer.Option("--release", help="undo the action; shed load returns in steps")] = False,
    open_page: Annotated[bool, typer.Option("--open", help="open the live page with its buttons unlocked, and print its address")] = False,
) -> None:
    """Take an operator's action in a run that is held.

    Start the run in another terminal, with `lab run rehearsal --hold`. An action stays in place until you release it or the run ends.
    The report has a runbook that repeats what you did. Only the user who started the run can act.
    """
    command = _parse_command(name, changes or [], release=release)
    if open_page:
        _open_unlocked_page()
    if command:
        terminal().text(send_command(command, paths.STATE, SystemClock()))
    elif not open_page:
        _list_actions()


def _parse_command(name: str | None, changes: list[str], *, release: bool) -> Command | None:
    if name in (None, END):
        if changes or release:
            raise Refused("act in the run", "--set and --release need the name of an action", "lab act shed-queries --release")
        return Command("end") if name else None
    if malformed := [change for change in changes if "=" not in change]:
        raise Refused(f"use --set {malformed[0]}", "it is not FIELD=VALUE", "write it as --set for_s=60")
    if release and changes:
        raise Refused(f"release {name}", "--set only works when an action starts", "remove --set")
    settings = {field.strip(): value for field, _, value in (change.partition("=") for change in changes)}
    action = parse_manual_action(str(name), settings)
    return Command("release" if release else "start", action.action, settings)


def _list_actions() -> None:
    console = terminal()
    try:
        history = History.read(find_held_run(paths.STATE) / HISTORY_FILE)
        buttons = buttons_context(history, IncidentClock.from_history(history).zero_s)
    except Refused as error:
        console.text(*(f"{name:<16}{unwrap(kind.__doc__)}" for name, kind in OPERATOR_ACTIONS.items()), hang=16)
        console.text(f"You cannot act now, because {error.cause}. Try: {error.next_step}")
        return
    for row in buttons["rows"] if buttons else ():
        console.text(f"{row['action']:<16}{row['title']:<30}{row['state']}", hang=46)
    if buttons and buttons["is_recovered"]:
        console.text("The platform has recovered. To end the run: lab act end")


def _open_unlocked_page() -> None:
    """Open the page through a private file that redirects to it, because other users can read the browser's command line."""
    find_held_run(paths.STATE)
    folder = paths.STATE / CONTROL_FOLDER_NAME
    try:
        address = (folder / PAGE_ADDRESS_FILE).read_text(encoding="utf-8")
        write_atomically(folder / "open.html", f'<meta http-equiv="refresh" content="0; url={html.escape(address)}">', mode=0o600)
    except OSError as error:
        raise Refused("open the live page", "the run has none yet", "try again in a moment, or act with: lab act ACTION") from error
    typer.echo(f"If no browser opens, use this address, and do not share it: {address}")  # The console would also write it to the log.
    typer.launch((folder / "open.html").as_uri())
