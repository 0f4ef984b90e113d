"""Suggests what to run after a shipper test: the command that makes a patch, and useful options."""

import os
import shlex
from pathlib import Path
from typing import NamedTuple

from lab.shippers.results import Plan
from lab.shippers.scorecard.advice import can_be_patched
from lab.shippers.scorecard.verdicts import Scorecard

SHORTEST_FILE = "shortest-loss.yaml"
"""This file gets the shortest sequence of steps in which `--explore` found a loss."""
FIX_COMMANDS_MAX = 3
_OPTIONS_THAT_FIX_LACKS = {"--variant", "--explore", "--all-nodes"}


class NextStep(NamedTuple):
    """Holds a command that the user may run next."""

    command: str
    purpose: str


def next_steps(plan: Plan, card: Scorecard, folder: Path, *, verbose: bool) -> list[NextStep]:
    """Return the commands to go on with. Unless `verbose`, only a few that can run are listed."""
    shippers_by_command: dict[str, list[str]] = {}
    for name, command in fix_commands(plan, card, folder).items():
        shippers_by_command.setdefault(command, []).append(name)

    commands = list(shippers_by_command)
    if not verbose:
        runnable = [command for command in commands if not _input_is_missing(command)]
        commands = runnable[:FIX_COMMANDS_MAX]

    steps = []
    for command in commands:
        names = " or ".join(shippers_by_command[command])
        steps.append(NextStep(command, f"make and prove a patch for {names}"))

    open_report = f"lab report {shell_path(folder)} --open"
    return [*steps, NextStep(open_report, "read the counts, the advice and the charts")]


def _input_is_missing(command: str) -> bool:
    """Return whether `lab shipper fix INPUT ...` has no input, or a path that does not exist."""
    try:
        _lab, _shipper, _fix, source, *_options = shlex.split(command)
    except ValueError:  # The command is from a history, which may be damaged.
        return True

    # The names of charts and stock shippers have no suffix.
    has_suffix = bool(Path(source).suffix) and "://" not in source
    is_path = source.startswith((".", "/")) or has_suffix

    # The methods of `Path` raise an error for an unknown `~user`, or a name that is too long.
    return is_path and not os.path.exists(os.path.expanduser(source))  # noqa: PTH110, PTH111


def fix_commands(plan: Plan, card: Scorecard, folder: Path) -> dict[str, str]:
    """Return the `lab shipper fix` command of each shipper that a patch may help, by its name."""
    if plan.command.startswith("lab shipper fix"):  # This test is already a part of a fix.
        return {}

    commands = {}
    for planned, verdict in zip(plan.shippers, card.shippers, strict=True):
        if can_be_patched(planned, verdict.advice):
            command = planned.advice.command if planned.advice else _derive_fix_command(plan)
            commands[planned.name] = f"{command} --from {shell_path(folder)}"
    return commands


def _derive_fix_command(plan: Plan) -> str:
    """Derive the fix command from the test's command, for a history that stores none."""
    words = plan.command.split()
    tests_one_input = len(plan.shippers) == 1 and words[:3] == ["lab", "shipper", "test"]
    if tests_one_input and _OPTIONS_THAT_FIX_LACKS.isdisjoint(words):
        return plan.command.replace("test", "fix", 1)
    return "lab shipper fix INPUT"


def option_hints(card: Scorecard, folder: Path) -> list[str]:
    """Return a line on the option that repeats or accepts a loss, if there was one."""
    if card.exploration and card.exploration.shortest:
        scenario_file = shell_path(folder / SHORTEST_FILE)
        return [f"to repeat this loss, replace --explore by: --scenario {scenario_file}"]

    for shipper in card.shippers:
        for verdict in shipper.scenarios:
            if verdict.outcome == "failed" and verdict.is_loss:
                scenario = shlex.quote(verdict.base_scenario)
                return [f"to accept a known loss, add for example: --accept {scenario}"]
    return []


def shell_path(path: Path) -> str:
    """Return a path as a word of a command, with a replacement character for each invalid byte."""
    return shlex.quote(os.fsencode(path).decode(errors="replace"))
