"""Defines `lab doctor`, which says whether this machine can run the lab.

Each check in `lab.clusters.kind.doctor` gives a *finding*: what it saw, how serious that is, and
how to fix it. This file collects and prints the findings.
"""

import shlex
from dataclasses import asdict

import typer

from lab.backends.kind import local_lab
from lab.backends.kind.registry_check import check_registry
from lab.cli.help import register_command
from lab.cli.output import JsonOption
from lab.clusters.kind import doctor
from lab.core import screen
from lab.core.errors import Command, Refused, join_messages
from lab.core.formatting import join_with_and
from lab.live import command_log
from lab.live.console import LabConsole, terminal

LABEL_AND_COLOUR_BY_LEVEL = {
    "ok": ("ok", "green"),
    "warn": ("note", "yellow"),
    "missing": ("missing", "red"),
}
LABEL_COLUMNS = 10
SUBJECT_COLUMNS = 13


@register_command(
    "lab doctor",
    "lab doctor --json",
    exits="0 nothing is missing, 2 something is missing",
    see=("lab up",),
    name="doctor",
)
def doctor_command(as_json: JsonOption = False) -> None:
    """Check this machine and show how to fix it.

    Checks processor, power mode, memory, disks, container engine, registry, build tools, kernel
    limits and ports. Changes nothing.
    """
    is_light = local_lab.is_light()
    host = local_lab.inspect_host(light=is_light)
    findings = [
        *doctor.check_host(host, light=is_light),
        *check_registry(host, light=is_light),
        _command_log_finding(),
    ]
    missing_subjects = [finding.subject for finding in findings if finding.level == "missing"]

    console = terminal()
    if as_json:
        console.rich.print_json(data=[asdict(finding) for finding in findings])
    else:
        for finding in findings:
            _print_finding(finding, console)
        _print_conclusion(missing_subjects, console)

    if missing_subjects:
        raise typer.Exit(Refused.exit_code)


def _command_log_finding() -> doctor.Diagnosis:
    """Return a finding that says where the logs of the lab's commands are."""
    failed_log = command_log.last_failed_command_log()
    command = Command(f"less {shlex.quote(str(failed_log))}")
    advice = "last failed command: " + command if failed_log else ""
    location = f"output of all commands: {command_log.log_folder()}"
    return doctor.Diagnosis("logs", "ok", location, advice)


def _print_finding(finding: doctor.Diagnosis, console: LabConsole) -> None:
    """Print a finding in three columns: its level, its subject, and the wrapped text."""
    text = join_messages("\n", filter(None, (finding.saw, finding.fix)))
    indent = LABEL_COLUMNS + SUBJECT_COLUMNS
    first_line, *further_lines = screen.wrap(text, hang=0, columns=console.columns - indent)

    label, colour = LABEL_AND_COLOUR_BY_LEVEL[finding.level]
    subject = finding.subject.ljust(SUBJECT_COLUMNS)
    console.styled_line([(label.ljust(LABEL_COLUMNS), colour), (subject + first_line, "")])
    for line in further_lines:
        console.line(" " * indent + line)


def _print_conclusion(missing_subjects: list[str], console: LabConsole) -> None:
    if missing_subjects:
        advice = f"fix {join_with_and(missing_subjects)} as shown above, then run "
        console.text(f"This machine is not ready: {advice}" + Command("lab doctor") + " again.")
    else:
        console.line("This machine is ready.")
        console.next_steps(("lab up", "start the lab"))
