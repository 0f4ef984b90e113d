"""Defines `lab serve`, which shows a folder of runs as a read-only website on this machine.

`lab.results.routes` has the pages, and `lab.adapters.site` the HTTP server. A *replay* shows a
stored result on the live page, as if it were happening now.
"""

import os
from pathlib import Path
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite, host_name, listen
from lab.cli.completion import DEFAULT_RUNS_FOLDER
from lab.cli.help import register_command, repeatable
from lab.cli.last_run import active_run_folders
from lab.cli.output import OpenBrowserOption, path_option
from lab.core.errors import Command, Refused
from lab.live.console import terminal
from lab.report.folder import read_header
from lab.results.live import ReplayRequest
from lab.results.routes import REPLAY_SPEED_DEFAULT, REPLAY_SPEED_MAX, REPLAY_SPEED_MIN, ReportSite
from lab.results.run_index import ListedRun, RunIndex
from lab.results.table import kind_of, require_run

DEFAULT_PORT = 8321
"""This port is unassigned, and the lab's cluster does not use it."""

NICENESS = 10
"""The server runs at a low priority, so that it does not delay probes, nodes and load."""

PortOption = Annotated[
    int, typer.Option(min=0, max=65535, help="port on 127.0.0.1; 0 for a free one")
]
ReplayOption = Annotated[
    Path | None,
    path_option("folder of a stored run to replay; the site then has the runs next to it"),
]
SpeedOption = Annotated[
    float,
    typer.Option(
        min=REPLAY_SPEED_MIN,
        max=REPLAY_SPEED_MAX,
        help="speed of --replay, as a multiple of real time",
    ),
]
AllowHostOption = Annotated[
    list[str] | None,
    repeatable("--allow-host", "NAME", "also answer to this host name, as behind a reverse proxy"),
]


@register_command(
    "lab serve",
    "lab serve --replay runs/example --speed 10 --open",
    "lab serve --runs elsewhere --port 9000",
    "lab serve --allow-host host.docker.internal",
    see=("lab report", "lab watch"),
)
def serve(
    runs: Annotated[Path, path_option("folder with the runs")] = DEFAULT_RUNS_FOLDER,
    port: PortOption = DEFAULT_PORT,
    replay: ReplayOption = None,
    speed: SpeedOption = REPLAY_SPEED_DEFAULT,
    open_page: OpenBrowserOption = False,
    *,
    hosts: AllowHostOption = None,
) -> None:
    """Show stored, live or replayed runs in the browser.

    Also serves metrics of the active run or of a replay for Prometheus (/metrics), and a Grafana
    dashboard for them (/dashboard.json). The site is read-only, and only reachable on 127.0.0.1.
    Ctrl-C stops it.
    """
    if replay:
        _require_replayable(replay)
        replay = Path(os.path.normpath(replay.absolute()))
        runs = replay.parent
    elif runs != DEFAULT_RUNS_FOLDER and not runs.is_dir():
        advice = "choose the folder with your runs: " + Command("lab serve --runs runs")
        raise Refused(f"serve the runs in {runs}", "there is no such folder", advice)
    allowed_hosts = [_parse_host(host) for host in hosts or ()]

    index = RunIndex(runs, SystemClock(), active_run_folders)
    pages = ReportSite(index, ReplayRequest(replay.name, speed) if replay else None)
    site = LocalSite(pages.answer, listen(port), allowed_hosts)

    console = terminal()
    console.text(
        f"{site.address} shows the runs in {runs}/; metrics: {site.address}metrics; Ctrl-C stops it"
    )
    start_page = site.address
    if replay:
        start_page += f"runs/{ListedRun(replay.name).url_segment}/replay?speed={speed:g}"
        console.line(f"replay: {start_page}")
    if open_page:
        typer.launch(start_page)

    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    try:
        site.serve()
    except KeyboardInterrupt:
        console.line("stopped")
    finally:
        site.close()


def _require_replayable(folder: Path) -> None:
    """Refuse a folder unless it has a readable run, or a result with a live page of its own."""
    if not kind_of(folder).render_live:
        require_run(folder)
        read_header(folder)


def _parse_host(host: str) -> str:
    name = host_name(host)
    if not name or "*" in host:
        advice = Command("lab serve --allow-host lab.example.com")
        raise Refused(f"allow the host {host!r}", "it is not a single host name", advice)
    return name
