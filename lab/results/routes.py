"""Maps the addresses of `lab serve` to pages. The HTTP server is in `lab.adapters.site`."""

import math
import re
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from prometheus_client.core import Metric

from lab.core.errors import LabError, Refused
from lab.core.stored import find_stored, open_stored
from lab.history.history import HISTORY_FILE, LOGS_FOLDER, History
from lab.history.tail import HistoryTail
from lab.report.exports.dashboard import live_dashboard
from lab.report.exports.openmetrics import prometheus_text
from lab.report.folder import display_name
from lab.report.serve.growing_run import REPLAY_CPU_FACTOR, GrowingRun, Replay
from lab.report.serve.live_metrics import LiveMetrics, no_active_run_metrics
from lab.report.serve.live_page import HTML_CONTENT_TYPE, JSON_CONTENT_TYPE, HttpReply, LivePage
from lab.report.template import render_template
from lab.results.run_index import CONTENT_TYPE_BY_RUN_FILE, RunIndex
from lab.results.table import kind_of, open_pair, open_result

METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
REPLAY_SPEED_DEFAULT, REPLAY_SPEED_MIN, REPLAY_SPEED_MAX = 5.0, 0.1, 1000.0
"""At the default speed, the replay of a cascade takes about a minute."""
LIVE_PAGES_MAX = 4
"""Each live page holds a history in memory, so only this many are kept."""


class ReportSite:
    """Serves the runs in a folder. It is thread-safe, and renders stored reports one at a time.

    Args:
        index: lists the runs.
        replay: the name and speed of a replay that the first scrape of `/metrics` starts, unless a viewer has started one.
    """

    def __init__(self, index: RunIndex, replay: tuple[str, float] | None = None) -> None:
        self._index = index
        self._first_replay = replay
        self._replayed: tuple[Replay, LiveMetrics] | None = None
        self._clock = index.clock
        self._lock = threading.Lock()
        self._live: dict[tuple[str, float | None], tuple[LivePage, Replay | None]] = {}

    def answer(self, address: str) -> HttpReply:
        """Return the page at `/path?query`. An unknown path gives 404 with a link to the runs."""
        try:
            parts = urlsplit(address)
            query = dict(parse_qsl(parts.query))
            with self._lock:
                found = self._route(parts.path, query)
            return found.answer(query) if isinstance(found, LivePage) else found  # A long poll must not hold the lock.
        except LabError as error:
            return _error_page(str(error))
        except Exception as error:  # noqa: BLE001  # One damaged run must not stop the site.
            return _error_page(f"This page cannot be created: {type(error).__name__}: {error}", status=500)

    def _route(self, path: str, query: Mapping[str, str]) -> HttpReply | LivePage:  # noqa: PLR0911  # Each route returns.
        match [unquote(step, errors="surrogateescape") for step in path.split("/")[1:]]:
            case [""]:
                return HttpReply(200, HTML_CONTENT_TYPE, render_template("site.html.j2", None, entries=self._index.list_runs()).encode())
            case ["metrics"]:
                return HttpReply(200, METRICS_CONTENT_TYPE, prometheus_text(self._metric_families()))
            case ["dashboard.json"]:
                return HttpReply(200, JSON_CONTENT_TYPE, live_dashboard())
            case ["diff"]:
                return self._diff_reply(query)
            case ["runs", name, "replay"]:
                return self._replay_page_for(name, _parse_replay_speed(query), is_poll="have" in query)
            case ["runs", name, "report.html"] if "have" in query or self._index.is_in_progress(name):
                return self._live_page_for(name)
            case ["runs", name, file] if file in CONTENT_TYPE_BY_RUN_FILE:
                return HttpReply(200, CONTENT_TYPE_BY_RUN_FILE[file], _read_run_file(self._run_folder(name), file))
            case ["runs", name, part, file] if part == LOGS_FOLDER and re.fullmatch(r"[\w.-]+\.log", file):
                return HttpReply(200, "text/plain; charset=utf-8", _read_run_file(self._run_folder(name), f"{part}/{file}"))
            case ["runs", name, part, "report.html"]:
                return HttpReply(200, HTML_CONTENT_TYPE, _read_run_file(self._inner_folder(name, part), "report.html"))
            case _:
                return _error_page(f"There is no page {path}.")

    def _metric_families(self) -> Iterator[Metric]:
        """Return the metrics of the active run, or else of the replay that began last."""
        if (active := self._index.live_metrics()) and not active.ended:
            return active.metric_families()
        if self._first_replay:
            self._replay_page_for(*self._first_replay, is_poll=True)
        if self._replayed:
            replay, metrics = self._replayed
            metrics.observe(replay.read_due_events())
            if metrics.ended or not replay.finished:  # The history of a killed run has no end.
                return metrics.metric_families()
        return no_active_run_metrics()

    def _run_folder(self, name: str) -> Path:
        if (folder := self._index.folder_of(name)) is None:
            raise Refused(f"show the run {name}", "there is no such run", "choose one from the list")
        return folder

    def _inner_folder(self, name: str, part: str) -> Path:
        """Return the folder of a result within another one, such as a test of a shipper fix."""
        if (folder := RunIndex(self._run_folder(name), self._clock).folder_of(part)) is None:
            raise Refused(f"show {part} of {name}", "it has no such test", f"choose one on the page of {name}")
        return folder

    def _live_page_for(self, name: str) -> LivePage:
        """Return the page of a run in progress. It becomes the report when the run has ended or was killed."""
        if (name, None) not in self._live:
            folder = self._run_folder(name)
            run = GrowingRun(HistoryTail.for_run(folder).read_new_events, self._clock, render=kind_of(folder).render_live)
            live = LivePage(run, lambda: None if self._index.is_in_progress(name) else _read_run_file(folder, "report.html"))
            self._cache_live_page((name, None), live, None)
        return self._live[name, None][0]

    def _replay_page_for(self, name: str, speed: float, *, is_poll: bool) -> LivePage:
        """Return the replay that all viewers at this speed share. Loading the page after its end starts it again."""
        live, replay = self._live.get((name, speed), (None, None))
        if live and replay and not is_poll:
            live.answer({})  # A replay only advances when it is asked, so it may have ended unwatched.
        if live and replay and (is_poll or not replay.finished):
            return live
        folder = self._run_folder(name)
        started = Replay(History.read(folder / HISTORY_FILE).events, self._clock, speed)
        run = GrowingRun(started.read_due_events, self._clock, REPLAY_CPU_FACTOR, render=kind_of(folder).render_live)
        live = LivePage(run, lambda: _read_run_file(folder, "report.html") if started.finished else None, f"replay, {speed:g}\u00d7")
        self._cache_live_page((name, speed), live, started)
        self._first_replay = None
        self._replayed = None if run.render else (started.second_reader(), LiveMetrics(display_name(name)))
        return live

    def _cache_live_page(self, key: tuple[str, float | None], live: LivePage, replay: Replay | None) -> None:
        self._live.pop(key, None)
        self._live[key] = (live, replay)
        if len(self._live) > LIVE_PAGES_MAX:
            del self._live[next(iter(self._live))]

    def _diff_reply(self, query: Mapping[str, str]) -> HttpReply:
        first, second = (self._index.folder_of(query.get(letter, "")) for letter in "ab")
        if first is None or second is None:
            return _error_page("To compare two runs use /diff?a=RUN&b=RUN.")
        one, other = open_pair(first, second)
        _, page = one.compare(other)
        return HttpReply(200, HTML_CONTENT_TYPE, page.encode())


def _read_run_file(folder: Path, file: str) -> bytes:
    """Return a file of a run. A missing report is rendered."""
    if find_stored(folder / file):
        with open_stored(folder / file) as stored:
            return stored.read()
    if file != "report.html":
        raise Refused(f"show {file}", f"the run {display_name(folder.name)} has no such file", "choose one from the list")
    return open_result(folder).page().encode()


def _parse_replay_speed(query: Mapping[str, str]) -> float:
    try:
        speed = float(query.get("speed", REPLAY_SPEED_DEFAULT))
    except ValueError:
        speed = math.nan
    if not REPLAY_SPEED_MIN <= speed <= REPLAY_SPEED_MAX:
        raise Refused(
            "replay the run",
            f"speed must be a number from {REPLAY_SPEED_MIN:g} to {REPLAY_SPEED_MAX:g}",
            f"replay?speed={REPLAY_SPEED_DEFAULT:g}",
        )
    return speed


def _error_page(why: str, status: int = 404) -> HttpReply:
    return HttpReply(status, HTML_CONTENT_TYPE, render_template("nothing.html.j2", None, why=why).encode(errors="replace"))
