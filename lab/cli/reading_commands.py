"""Defines `lab why`, `diff`, `export` and `serve`, which only read runs."""

import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite, host_name, listen
from lab.cli.completion import DEFAULT_RUNS_FOLDER
from lab.cli.help import register_command
from lab.cli.output import path_option, write_output
from lab.cli.run_commands import OpenBrowserOption, RunFolderArgument
from lab.cli.watch_command import active_run_folders
from lab.core.errors import Refused
from lab.core.stored import find_stored
from lab.history.history import HISTORY_FILE
from lab.live.console import terminal
from lab.report.diff import page as comparison
from lab.report.diff.sides import align_run
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT, ExportFormat
from lab.report.folder import read_and_judge
from lab.report.run import why as causes
from lab.report.run.sentence import is_simulated
from lab.results.routes import REPLAY_SPEED_DEFAULT, REPLAY_SPEED_MAX, REPLAY_SPEED_MIN, ReportSite
from lab.results.run_index import ListedRun, RunIndex, display_name, read_header
from lab.shippers.scorecard import diff as scorecards
from lab.shippers.scorecard import exports as scorecard_exports
from lab.shippers.scorecard.history import is_shipper_test
from lab.shippers.scorecard.stored import judge_folder

DEFAULT_SERVE_PORT = 8321
"""This port is unassigned, and the lab's cluster does not use it."""
SERVER_NICENESS = 10
"""The server runs at a low priority, so that it does not delay probes, nodes and load."""
EXAMPLE_RUN_FOLDER = "runs/20260101T120000Z-cascade"
EVENT_HELP = "number of an event (4420), a link (link3), or the name of a node, pod or member; default: all links that fired"


@register_command(
    f"lab why {EXAMPLE_RUN_FOLDER}",
    f"lab why {EXAMPLE_RUN_FOLDER} link4",
    f"lab why {EXAMPLE_RUN_FOLDER} worker3",
    f"lab why {EXAMPLE_RUN_FOLDER} 4420",
    see=("lab judge", "lab report"),
)
def why(
    run: RunFolderArgument, event: Annotated[str | None, typer.Argument(metavar="EVENT", help=EVENT_HELP, show_default=False)] = None
) -> None:
    """Explain what caused an event of a stored run.

    Shows the chain of causes back to the step of the timeline that started it. The report shows the same for each link. If nodes
    were lost, it also tells where their pods moved. Seconds count from the start of the steady phase.
    """
    history, verdict = read_and_judge(run)
    say = terminal().line
    if event is not None:
        answers = [causes.answer_question(history, verdict, event)]
    else:
        answers = [causes.explain_link(history, verdict, result.link) for result in verdict.links if result.status == "fired"]
    if is_simulated(history):
        say("simulated: figures from a model")
    for answer in answers:
        say(*causes.explanation_lines(answer, history.origin_s))
    say(causes.CAUSE_CAVEAT if any(answer.path for answer in answers) else "no link fired; ask about an event by its number")
    say(*causes.pod_move_lines(history, event))


@register_command(
    f"lab diff {EXAMPLE_RUN_FOLDER} runs/20260102T120000Z-baseline",
    f"lab diff {EXAMPLE_RUN_FOLDER} runs/20260102T120000Z-cascade --page both.html",
    see=("lab sweep", "lab serve"),
)
def diff(
    first: RunFolderArgument,
    second: RunFolderArgument,
    page: Annotated[Path | None, path_option("file for the page; default: SECOND/diff-FIRST.html")] = None,
) -> None:
    """Compare two stored runs.

    Prints a table, and writes a page with both runs in the same charts, aligned at the time when Kafka returned. For two shipper tests,
    the table and the page have both scorecards.
    """
    target = page or second / f"diff-{first.resolve().name}.html"
    if is_shipper_test(first) and is_shipper_test(second):
        judged = zip("AB", map(judge_folder, (first, second)), strict=True)
        tests = [scorecards.ComparedTest(letter, display_name(run.resolve().name), test.plan, card) for letter, (run, test, card) in judged]
        write_output(target, scorecards.render_page(*tests))
        terminal().line(*scorecards.format_text(*tests), f"page: {target}")
        return
    sides = [
        align_run(letter, display_name(run.resolve().name), *read_and_judge(run)) for letter, run in zip("AB", (first, second), strict=True)
    ]
    write_output(target, comparison.render_diff_page(*sides))
    terminal().line(*comparison.format_diff_text(*sides), f"page: {target}")


@register_command(
    f"lab export {EXAMPLE_RUN_FOLDER} --format junit", f"lab export {EXAMPLE_RUN_FOLDER} --format parquet --out series", see=("lab serve",)
)
def export(
    run: RunFolderArgument,
    form: Annotated[ExportFormat, typer.Option("--format", help="output format", show_default=False)],
    out: Annotated[Path | None, path_option("folder for the files; default: RUN/FORMAT")] = None,
) -> None:
    """Export a stored run to another format.

    junit: build servers. openmetrics: Prometheus. parquet: pandas, polars, DuckDB. csv: everything else. chaostoolkit: experiment and
    journal. A shipper test has junit and csv.
    """
    files = _export_shipper_test(run, form) if is_shipper_test(run) else _export_run(run, form)
    folder = out or run / form
    for name, content in files.items():
        write_output(folder / name, content)
        terminal().line(str(folder / name))


def _export_run(run: Path, form: ExportFormat) -> ExportedFiles:
    history, verdict = read_and_judge(run)
    path = run / HISTORY_FILE
    made = datetime.fromtimestamp((find_stored(path) or path).stat().st_mtime, UTC)
    return EXPORTERS_BY_FORMAT[form](StoredRun(display_name(run.resolve().name), history, verdict, made))


def _export_shipper_test(run: Path, form: ExportFormat) -> ExportedFiles:
    exporters = scorecard_exports.EXPORTERS_BY_FORMAT
    if form not in exporters:
        raise Refused(f"export {run} as {form}", "a shipper test has no such export", f"use --format {' or --format '.join(exporters)}")
    judged = judge_folder(run)
    return exporters[form](judged.test, judged.scorecard)


@register_command(
    "lab serve",
    "lab serve --replay runs/example --speed 10 --open",
    "lab serve --runs elsewhere --port 9000",
    "lab serve --allow-host host.docker.internal",
    see=("lab report", "lab watch"),
)
def serve(
    runs: Annotated[Path, path_option("folder with the runs")] = DEFAULT_RUNS_FOLDER,
    port: Annotated[int, typer.Option(min=0, max=65535, help="port on 127.0.0.1; 0 for a free one")] = DEFAULT_SERVE_PORT,
    replay: Annotated[Path | None, path_option("folder of a stored run to replay; the site then has the runs next to it")] = None,
    speed: Annotated[
        float, typer.Option(min=REPLAY_SPEED_MIN, max=REPLAY_SPEED_MAX, help="speed of --replay, as a multiple of real time")
    ] = REPLAY_SPEED_DEFAULT,
    open_page: OpenBrowserOption = False,
    *,
    hosts: Annotated[
        list[str] | None,
        typer.Option("--allow-host", metavar="NAME", help="also answer to this host name, as behind a reverse proxy; can be repeated"),
    ] = None,
) -> None:
    """Show stored, live or replayed runs in the browser.

    Also serves metrics of the active run for Prometheus (/metrics), and a Grafana dashboard for them (/dashboard.json).
    The site is read-only, and only reachable on 127.0.0.1. Ctrl-C stops it.
    """
    if replay:
        if not is_shipper_test(replay):
            read_header(replay)
        replay = Path(os.path.normpath(replay.absolute()))
        runs = replay.parent
    elif runs != DEFAULT_RUNS_FOLDER and not runs.is_dir():
        raise Refused(f"serve the runs in {runs}", "there is no such folder", "choose the folder with your runs: lab serve --runs runs")
    if wrong := [host for host in hosts or () if not host_name(host) or "*" in host]:
        raise Refused(f"allow the host {wrong[0]!r}", "it is not a single host name", "lab serve --allow-host lab.example.com")
    site = LocalSite(
        ReportSite(RunIndex(runs, SystemClock(), active_run_folders)).answer, listen(port), [host_name(host) for host in hosts or ()]
    )
    terminal().line(f"{site.address} shows the runs in {runs}/; metrics: {site.address}metrics; Ctrl-C stops it")
    address = f"{site.address}runs/{ListedRun(replay.name).url_segment}/replay?speed={speed:g}" if replay else site.address
    if replay:
        terminal().line(f"replay: {address}")
    if open_page:
        typer.launch(address)
    os.setpriority(os.PRIO_PROCESS, 0, SERVER_NICENESS)
    try:
        site.serve()
    except KeyboardInterrupt:
        terminal().line("stopped")
    finally:
        site.close()
