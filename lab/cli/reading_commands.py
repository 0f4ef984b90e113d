"""Defines `lab why`, `lab diff` and `lab export`, which explain, compare and convert stored runs.

These commands only read a run's history, so they need no cluster. A *link* is one step of the
cascade, and it *fired* if its measurement passed the threshold.
"""

import re
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from lab.backends.judging import JudgedRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.verdict import Verdict
from lab.cli.help import register_command
from lab.cli.last_run import last_run_folder
from lab.cli.options import LastRunArgument, RunFolderArgument
from lab.cli.output import path_option, write_output
from lab.core import screen
from lab.history.history import History
from lab.live.console import LabConsole, terminal
from lab.report.exports.table import ExportFormat
from lab.report.folder import read_and_judge
from lab.report.run import why as causes
from lab.results.table import open_pair, open_result, require_run

EXAMPLE_RUN_FOLDER = "runs/20260101T120000Z-cascade"
SIMULATED_NOTICE = "simulated: figures from a model"

EventArgument = Annotated[
    str | None,
    typer.Argument(
        metavar="EVENT",
        help="number of an event (4420), a link (link3), or the name of a node, pod or member; "
        "default: all links that fired",
        show_default=False,
    ),
]
DiffPageOption = Annotated[
    Path | None, path_option("file for the page; default: SECOND/diff-FIRST.html")
]
FormatOption = Annotated[
    ExportFormat, typer.Option("--format", help="output format", show_default=False)
]
ExportFolderOption = Annotated[
    Path | None, path_option("folder for the files; default: RUN/FORMAT")
]


@register_command(
    "lab why",
    "lab why link7",
    f"lab why {EXAMPLE_RUN_FOLDER} link4",
    f"lab why {EXAMPLE_RUN_FOLDER} worker3",
    f"lab why {EXAMPLE_RUN_FOLDER} 4420",
    see=("lab report", "lab diff"),
    verbose=True,
)
def why(run: LastRunArgument = None, event: EventArgument = None) -> None:
    """Explain what caused an event of a stored run.

    Shows the chain of causes back to the step of the timeline that started it. Without EVENT, it
    shows the first evidence of each link, and `--verbose` all their chains. If nodes were lost, it
    also tells where their pods moved. Seconds count from Kafka's return, as in the report.
    """
    # In `lab why link7`, the only argument arrives as the run, although it is the event.
    if run and event is None and _looks_like_event(run):
        event = str(run)
        run = None

    folder = run or last_run_folder([JudgedRun])
    require_run(folder)
    history, verdict = read_and_judge(folder)

    console = terminal()
    if event is None and _fired_links(verdict) and not console.verbose:
        _print_overview_of_links(folder, history, verdict, console)
    else:
        _print_chains_of_causes(event, history, verdict, console)


def _looks_like_event(argument: Path) -> bool:
    has_form_of_event = re.fullmatch(r"(link|worker)?\d+", str(argument)) is not None
    return has_form_of_event and not argument.exists()


def _fired_links(verdict: Verdict) -> list[int]:
    return [result.link for result in verdict.links if result.status == "fired"]


def _print_overview_of_links(
    folder: Path, history: History, verdict: Verdict, console: LabConsole
) -> None:
    """Print the first evidence of each fired link, and suggest following one of them."""
    lines = list(causes.overview_lines(history, verdict, console.columns))
    if history.is_simulated:
        console.line(SIMULATED_NOTICE)
    console.line(*screen.first_lines(lines, screen.LINES - 5))

    fired_links = _fired_links(verdict)
    middle_link = fired_links[len(fired_links) // 2]
    command = f"lab why {quote(str(folder))} link{middle_link}"
    console.next_steps((command, "follow one link back to its first cause"))


def _print_chains_of_causes(
    event: str | None, history: History, verdict: Verdict, console: LabConsole
) -> None:
    """Print what led to the event, or without an event what led to each fired link."""
    if event is None:
        answers = [causes.explain_link(history, verdict, link) for link in _fired_links(verdict)]
    else:
        answers = [causes.answer_question(history, verdict, event)]

    clock = IncidentClock.from_history(history)
    paragraphs = [SIMULATED_NOTICE] if history.is_simulated else []
    for answer in answers:
        paragraphs += causes.explanation_lines(answer, clock.zero_s)
    if any(answer.path for answer in answers):
        paragraphs.append(f"{clock.note} {causes.CAUSE_CAVEAT}")
    elif not answers:
        paragraphs.append("No link fired; ask about an event by its number.")
    paragraphs += causes.pod_move_lines(history, event)

    lines = screen.wrap("\n".join(paragraphs), hang=2, columns=console.columns)
    if not console.verbose:
        lines = screen.first_lines(lines, screen.LINES)
    console.line(*lines)


@register_command(
    f"lab diff {EXAMPLE_RUN_FOLDER} runs/20260102T120000Z-baseline",
    f"lab diff {EXAMPLE_RUN_FOLDER} runs/20260102T120000Z-cascade --page both.html",
    see=("lab sweep", "lab serve"),
    verbose=True,
)
def diff(first: RunFolderArgument, second: RunFolderArgument, page: DiffPageOption = None) -> None:
    """Compare two stored runs.

    Prints a table, and writes a page with both runs in the same charts, aligned at the time when
    Kafka returned. For two shipper tests, the table and the page have both scorecards.
    """
    page = page or second / f"diff-{first.resolve().name}.html"
    first_result, second_result = open_pair(first, second)
    lines, html = first_result.compare(second_result)
    write_output(page, html)

    console = terminal()
    if not console.verbose:
        lines = first_result.compare_briefly(second_result, screen.LINES - 3, console.columns)
    console.line(*lines, f"page: {page}")


@register_command(
    f"lab export {EXAMPLE_RUN_FOLDER} --format junit",
    f"lab export {EXAMPLE_RUN_FOLDER} --format parquet --out series",
    see=("lab serve",),
)
def export(run: RunFolderArgument, form: FormatOption, out: ExportFolderOption = None) -> None:
    """Export a stored run to another format.

    junit: build servers. openmetrics: Prometheus, with a Grafana dashboard. parquet: pandas,
    polars, DuckDB. csv: everything else. chaostoolkit: experiment and journal. svg, png: the
    report's overview. A shipper test has junit and csv.
    """
    folder = out or run / form
    files = open_result(run).export(form)
    for name, content in files.items():
        write_output(folder / name, content)
        terminal().line(str(folder / name))
