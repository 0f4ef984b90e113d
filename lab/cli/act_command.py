"""Defines `lab act`, with which a user plays the operator during an incident.

A *held* run (`lab run --hold`) keeps its incident going until the user ends it. An *action* is
something that an operator can do meanwhile, such as adding CPU or shedding load. This command runs
in a second terminal, and sends each action to the run through `lab.runner.control`.
"""

import html
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.checkers.incident_clock import IncidentClock
from lab.cli.help import ABORT_EXIT_CODES, flag, register_command, repeatable
from lab.core import paths
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.core.formatting import unwrap
from lab.experiments.runbook_files import parse_manual_action
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import HISTORY_FILE, History
from lab.live.console import terminal
from lab.report.run.response import buttons_context
from lab.runner.control import (
    CONTROL_FOLDER_NAME,
    PAGE_ADDRESS_FILE,
    OperatorCommand,
    find_held_run,
    send_command,
)

END = "end"
"""This word takes the place of an action, and ends the run."""

NAME_COLUMNS = 16
TITLE_COLUMNS = 30

ActionArgument = Annotated[
    str | None,
    typer.Argument(
        metavar="ACTION",
        help=f"{', '.join(OPERATOR_ACTIONS)}, or {END} to end the run; "
        "without it, list the actions and their states",
        autocompletion=lambda: [*OPERATOR_ACTIONS, END],
    ),
]
SettingOption = Annotated[
    list[str] | None, repeatable("--set", "FIELD=VALUE", "a setting of the action")
]
ReleaseOption = Annotated[bool, flag("--release", "undo the action; shed load returns in steps")]
OpenUnlockedOption = Annotated[
    bool, flag("--open", "open the live page with its buttons unlocked, and print its address")
]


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
    name: ActionArgument = None,
    changes: SettingOption = None,
    release: ReleaseOption = False,
    open_page: OpenUnlockedOption = False,
) -> None:
    """Take an operator's action in a run that is held.

    Start the run in another terminal, with `lab run rehearsal --hold`. An action stays in place
    until you release it or the run ends. The report has a runbook that repeats what you did. Only
    the user who started the run can act.
    """
    command = _parse_command(name, changes or [], release=release)
    if open_page:
        _open_unlocked_page()

    if command:
        reply = send_command(command, paths.STATE, SystemClock())
        terminal().text(reply)
    elif not open_page:
        _list_actions()


def _parse_command(
    name: str | None, changes: list[str], *, release: bool
) -> OperatorCommand | None:
    """Return what to send to the run, or None if the user has named nothing."""
    if name is None or name == END:
        if changes or release:
            cause = "--set and --release need the name of an action"
            raise Refused("act in the run", cause, "lab act shed-queries --release")
        return OperatorCommand("end") if name == END else None

    settings = _parse_settings(changes)
    if release and settings:
        raise Refused(f"release {name}", "--set only works when an action starts", "remove --set")

    action = parse_manual_action(name, settings)
    return OperatorCommand("release" if release else "start", action.action, settings)


def _parse_settings(changes: list[str]) -> dict[str, str]:
    """Turn `["factor=3"]` into `{"factor": "3"}`."""
    settings = {}
    for change in changes:
        field, equals, value = change.partition("=")
        if not equals:
            advice = "write it as --set for_s=60"
            raise Refused(f"use --set {change}", "it is not FIELD=VALUE", advice)
        settings[field.strip()] = value
    return settings


def _list_actions() -> None:
    """Print each action with its state in the held run, or without such a run what it does."""
    console = terminal()
    try:
        history = History.read(find_held_run(paths.STATE) / HISTORY_FILE)
        buttons = buttons_context(history, IncidentClock.from_history(history).zero_s)
    except Refused as error:
        for name, action in OPERATOR_ACTIONS.items():
            console.text(f"{name:<{NAME_COLUMNS}}{unwrap(action.__doc__)}", hang=NAME_COLUMNS)
        console.text(f"You cannot act now, because {error.cause}. Try: " + error.next_step)
        return

    if not buttons:
        return
    for row in buttons["rows"]:
        line = f"{row['action']:<{NAME_COLUMNS}}{row['title']:<{TITLE_COLUMNS}}{row['state']}"
        console.text(line, hang=NAME_COLUMNS + TITLE_COLUMNS)
    if buttons["is_recovered"]:
        console.text("The platform has recovered. To end the run: lab act end")


def _open_unlocked_page() -> None:
    """Open the live page at the secret address that unlocks its buttons."""
    find_held_run(paths.STATE)  # This raises if no run is held.
    control_folder = paths.STATE / CONTROL_FOLDER_NAME

    # Other users can read the browser's command line, so it gets a private file that redirects.
    redirect_file = control_folder / "open.html"
    try:
        address = (control_folder / PAGE_ADDRESS_FILE).read_text(encoding="utf-8")
        redirect = f'<meta http-equiv="refresh" content="0; url={html.escape(address)}">'
        write_atomically(redirect_file, redirect, mode=0o600)
    except OSError as error:
        advice = "try again in a moment, or act with: lab act ACTION"
        raise Refused("open the live page", "the run has none yet", advice) from error

    # The lab's console would also write the address to the log.
    typer.echo(f"If no browser opens, use this address, and do not share it: {address}")
    typer.launch(redirect_file.as_uri())
