"""Defines `lab why`, `diff`, `export` and `serve`, which only read runs."""

import os
import re
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite, host_name, listen
from lab.backends.judging import JudgedRun
from lab.checkers.incident_clock import IncidentClock
from lab.cli.completion import DEFAULT_RUNS_FOLDER
from lab.cli.help import register_command
from lab.cli.last_run import last_run_folder
from lab.cli.output import path_option, write_output
from lab.cli.run_commands import LastRunArgument, OpenBrowserOption, RunFolderArgument
from lab.cli.watch_command import active_run_folders
from lab.core import screen
from lab.core.errors import Refused
from lab.live.console import terminal
from lab.report.exports.table import ExportFormat
from lab.report.folder import read_and_judge, read_header
from lab.report.run import why as causes
from lab.results.routes import REPLAY_SPEED_DEFAULT, REPLAY_SPEED_MAX, REPLAY_SPEED_MIN, ReportSite
from lab.results.run_index import ListedRun, RunIndex
from lab.results.table import kind_of, open_pair, open_result, require_run

DEFAULT_SERVE_PORT = 8321
"""This port is unassigned, and the lab's cluster does not use it."""
SERVER_NICENESS = 10
"""The server runs at a low priority, so that it does not delay probes, nodes and load."""
EXAMPLE_RUN_FOLDER = "runs/20260101T120000Z-cascade"
EVENT_HELP = "number of an event (4420), a link (link3), or the name of a node, pod or member; default: all links that fired"


@register_command(
    "lab why",
    "lab why link7",
    f"lab why {EXAMPLE_RUN_FOLDER} link4",
    f"lab why {EXAMPLE_RUN_FOLDER} worker3",
    f"lab why {EXAMPLE_RUN_FOLDER} 4420",
    see=("lab report", "lab diff"),
    verbose=True,
)
def why(
    run: LastRunArgument = None,
    event: Annotated[str | None, typer.Argument(metavar="EVENT", help=EVENT_HELP, show_default=False)] = None,
) -> None:
    """Explain what caused an event of a stored run.

    Shows the chain of causes back to the step of the timeline that started it. Without EVENT, it shows the first evidence of each link, and
    `--verbose` all their chains. If nodes
    were lost, it also tells where their pods moved. Seconds count from Kafka's return, as in the report.
    """
    if run and event is None and re.fullmatch(r"(link|worker)?\d+", str(run)) and not run.exists():
        run, event = None, str(run)
    run = run or last_run_folder([JudgedRun])
    require_run(run)
    history, verdict = read_and_judge(run)
    console = terminal()
    fired = [result.link for result in verdict.links if result.status == "fired"]
    notice = ["simulated: figures from a model"] if history.is_simulated else []
    if event is None and fired and not console.verbose:
        console.line(*notice, *screen.first_lines(list(causes.overview_lines(history, verdict, console.columns)), screen.LINES - 5))
        console.next_steps((f"lab why {quote(str(run))} link{fired[len(fired) // 2]}", "follow one link back to its first cause"))
        return
    if event is not None:
        answers = [causes.answer_question(history, verdict, event)]
    else:
        answers = [causes.explain_link(history, verdict, link) for link in fired]
    caveat = causes.CAUSE_CAVEAT if any(answer.path for answer in answers) else "no link fired; ask about an event by its number"
    clock = IncidentClock.from_history(history)
    chains = [line for answer in answers for line in causes.explanation_lines(answer, clock.zero_s)]
    lines = screen.wrap("\n".join([*notice, *chains, f"{clock.note} {caveat}", *causes.pod_move_lines(history, event)]), 2, console.columns)
    console.line(*(lines if console.verbose else screen.first_lines(lines, screen.LINES)))


@register_command(
    f"lab diff {EXAMPLE_RUN_FOLDER} runs/20260102T120000Z-baseline",
    f"lab diff {EXAMPLE_RUN_FOLDER} runs/20260102T120000Z-cascade --page both.html",
    see=("lab sweep", "lab serve"),
    verbose=True,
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
    console, (one, other) = terminal(), open_pair(first, second)
    lines, html = one.compare(other)
    write_output(target, html)
    console.line(*(lines if console.verbose else one.compare_briefly(other, screen.LINES - 3, console.columns)), f"page: {target}")


@register_command(
    f"lab export {EXAMPLE_RUN_FOLDER} --format junit", f"lab export {EXAMPLE_RUN_FOLDER} --format parquet --out series", see=("lab serve",)
)
def export(
    run: RunFolderArgument,
    form: Annotated[ExportFormat, typer.Option("--format", help="output format", show_default=False)],
    out: Annotated[Path | None, path_option("folder for the files; default: RUN/FORMAT")] = None,
) -> None:
    """Export a stored run to another format.

    junit: build servers. openmetrics: Prometheus, with a Grafana dashboard. parquet: pandas, polars, DuckDB. csv: everything else.
    chaostoolkit: experiment and journal. A shipper test has junit and csv.
    """
    folder = out or run / form
    for name, content in open_result(run).export(form).items():
        write_output(folder / name, content)
        terminal().line(str(folder / name))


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

    Also serves metrics of the active run or of a replay for Prometheus (/metrics), and a Grafana dashboard for them (/dashboard.json).
    The site is read-only, and only reachable on 127.0.0.1. Ctrl-C stops it.
    """
    if replay:
        if not kind_of(replay).render_live:
            require_run(replay)
            read_header(replay)
        replay = Path(os.path.normpath(replay.absolute()))
        runs = replay.parent
    elif runs != DEFAULT_RUNS_FOLDER and not runs.is_dir():
        raise Refused(f"serve the runs in {runs}", "there is no such folder", "choose the folder with your runs: lab serve --runs runs")
    if wrong := [host for host in hosts or () if not host_name(host) or "*" in host]:
        raise Refused(f"allow the host {wrong[0]!r}", "it is not a single host name", "lab serve --allow-host lab.example.com")
    pages = ReportSite(RunIndex(runs, SystemClock(), active_run_folders), (replay.name, speed) if replay else None)
    site = LocalSite(pages.answer, listen(port), [host_name(host) for host in hosts or ()])
    terminal().text(f"{site.address} shows the runs in {runs}/; metrics: {site.address}metrics; Ctrl-C stops it")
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
