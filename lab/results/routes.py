"""Maps the addresses of `lab serve` to pages. The HTTP server itself is `lab.adapters.site`.

A finished run is served from its files. A run in progress gets a *live page*, which the browser
polls for updates. A *replay* shows a finished run on such a page, as if it were happening now.
"""

import re
import threading
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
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
from lab.results.run_index import CONTENT_TYPE_BY_RUN_FILE, REPORT_FILE, RunIndex
from lab.results.table import has_live_metrics, kind_of, open_pair, open_result

METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
LOG_CONTENT_TYPE = "text/plain; charset=utf-8"
_LOG_FILE_NAME = re.compile(r"[\w.-]+\.log")

REPLAY_SPEED_DEFAULT = 5.0
"""At this speed, the replay of a cascade takes about a minute."""
REPLAY_SPEED_MIN = 0.1
REPLAY_SPEED_MAX = 1000.0

LIVE_PAGES_MAX = 4
"""Each live page holds a history in memory, so only this many are kept."""


class _PageKey(NamedTuple):
    """Identifies a live page. Only a replay has a speed."""

    run: str
    replay_speed: float | None = None


class _CachedPage(NamedTuple):
    page: LivePage
    replay: Replay | None = None

    def advance(self) -> None:
        """Bring the page up to date. A page reads its new events only when it is requested."""
        self.page.answer({})


class ReportSite:
    """Serves the runs in a folder.

    `answer` is thread-safe. It holds one lock around all private methods, so these may change the
    site's state, and stored reports are rendered one at a time.

    Args:
        index: lists the runs.
        replay: the name and speed of a replay that the first scrape of `/metrics` starts, unless a
            viewer has started one before.
    """

    def __init__(self, index: RunIndex, replay: tuple[str, float] | None = None) -> None:
        self._index = index
        self._clock = index.clock
        self._lock = threading.Lock()

        self._pages: dict[_PageKey, _CachedPage] = {}  # The oldest page comes first.
        # Only `_start_replay` changes the next two: it clears the first, and replaces the second.
        self._pending_replay = replay
        self._replay_for_metrics: tuple[Replay, LiveMetrics] | None = None

    def answer(self, address: str) -> HttpReply:
        """Return the reply to `/path?query`. An error becomes a page that links to the runs."""
        try:
            url = urlsplit(address)
            query = dict(parse_qsl(url.query))
            with self._lock:
                target = self._route(url.path, query)
            # A live page may wait for its next update, and must not hold the lock meanwhile.
            return target.answer(query) if isinstance(target, LivePage) else target
        except LabError as error:
            return _error_page(str(error))
        except Exception as error:  # noqa: BLE001  # One damaged run must not stop the site.
            problem = f"{type(error).__name__}: {error}"
            return _error_page(f"This page cannot be created: {problem}", status=500)

    def _route(self, path: str, query: Mapping[str, str]) -> HttpReply | LivePage:  # noqa: PLR0911  # Each route returns.
        segments = [unquote(segment, errors="surrogateescape") for segment in path.split("/")[1:]]
        is_poll = "have" in query  # A live page sends the version that it already has.

        match segments:
            case [""]:
                page = render_template("site.html.j2", None, entries=self._index.list_runs())
                return HttpReply(200, HTML_CONTENT_TYPE, page.encode())
            case ["metrics"]:
                return HttpReply(200, METRICS_CONTENT_TYPE, prometheus_text(self._scrape()))
            case ["dashboard.json"]:
                return HttpReply(200, JSON_CONTENT_TYPE, live_dashboard())
            case ["diff"]:
                return self._diff_reply(query)
            case ["runs", name, "replay"]:
                return self._join_replay(name, _parse_replay_speed(query), is_poll=is_poll)
            case ["runs", name, "report.html"] if is_poll or self._index.is_in_progress(name):
                return self._join_live_run(name)
            case ["runs", name, file] if file in CONTENT_TYPE_BY_RUN_FILE:
                content = _read_run_file(self._run_folder(name), file)
                return HttpReply(200, CONTENT_TYPE_BY_RUN_FILE[file], content)
            case ["runs", name, part, log] if part == LOGS_FOLDER and _LOG_FILE_NAME.fullmatch(log):
                content = _read_run_file(self._run_folder(name), f"{LOGS_FOLDER}/{log}")
                return HttpReply(200, LOG_CONTENT_TYPE, content)
            case ["runs", name, part, "report.html"]:
                content = _read_run_file(self._inner_folder(name, part), REPORT_FILE)
                return HttpReply(200, HTML_CONTENT_TYPE, content)
            case _:
                return _error_page(f"There is no page {path}.")

    def _run_folder(self, name: str) -> Path:
        folder = self._index.folder_of(name)
        if folder is None:
            what = f"show the run {name}"
            raise Refused(what, "there is no such run", "choose one from the list")
        return folder

    def _inner_folder(self, name: str, part: str) -> Path:
        """Return the folder of a result within another one, such as a test of a shipper fix."""
        folder = RunIndex(self._run_folder(name), self._clock).folder_of(part)
        if folder is None:
            advice = f"choose one on the page of {name}"
            raise Refused(f"show {part} of {name}", "it has no such test", advice)
        return folder

    def _diff_reply(self, query: Mapping[str, str]) -> HttpReply:
        folder_a = self._index.folder_of(query.get("a", ""))
        folder_b = self._index.folder_of(query.get("b", ""))
        if folder_a is None or folder_b is None:
            return _error_page("To compare two runs use /diff?a=RUN&b=RUN.")

        result_a, result_b = open_pair(folder_a, folder_b)
        _, page = result_a.compare(result_b)
        return HttpReply(200, HTML_CONTENT_TYPE, page.encode())

    def _scrape(self) -> Iterator[Metric]:
        """Update and return the metrics of the run that is writing, or else of the last replay."""
        live = self._index.update_live_metrics()
        if live and not live.ended:
            return live.metric_families()

        if self._pending_replay:
            name, speed = self._pending_replay
            self._start_replay(name, speed)

        if self._replay_for_metrics:
            replay, metrics = self._replay_for_metrics
            metrics.observe(replay.read_due_events())
            was_killed = replay.finished and not metrics.ended  # Such a history has no end event.
            if not was_killed:
                return metrics.metric_families()
        return no_active_run_metrics()

    def _join_live_run(self, name: str) -> LivePage:
        """Return the page that all viewers of a run share, and create it for the first viewer."""
        if cached := self._pages.get(_PageKey(name)):
            return cached.page

        folder = self._run_folder(name)
        tail = HistoryTail.for_run(folder)
        run = GrowingRun(tail.read_new_events, self._clock, render=kind_of(folder).render_live)

        def final_report() -> bytes | None:
            return None if self._index.is_in_progress(name) else _read_run_file(folder, REPORT_FILE)

        page = LivePage(run, final_report)
        self._cache_page(_PageKey(name), _CachedPage(page))
        return page

    def _join_replay(self, name: str, speed: float, *, is_poll: bool) -> LivePage:
        """Return the replay that all viewers at this speed share, and start it if necessary."""
        key = _PageKey(name, speed)
        cached = self._pages.get(key)

        if cached is None:
            self._start_replay(name, speed)
        elif not is_poll:
            # Loading the page restarts a replay that is over, whereas a poll gets its end.
            cached.advance()
            if cached.replay and cached.replay.finished:
                self._start_replay(name, speed)
        return self._pages[key].page

    def _start_replay(self, name: str, speed: float) -> None:
        """Cache the page of a new replay, and make `/metrics` follow that replay."""
        folder = self._run_folder(name)
        replay = Replay(History.read(folder / HISTORY_FILE).events, self._clock, speed)
        render = kind_of(folder).render_live
        run = GrowingRun(replay.read_due_events, self._clock, REPLAY_CPU_FACTOR, render=render)

        def final_report() -> bytes | None:
            return _read_run_file(folder, REPORT_FILE) if replay.finished else None

        page = LivePage(run, final_report, f"replay, {speed:g}\N{MULTIPLICATION SIGN}")
        self._cache_page(_PageKey(name, speed), _CachedPage(page, replay))

        self._pending_replay = None
        if has_live_metrics(folder):
            # The page and the metrics each need every event, so they cannot share a reader.
            self._replay_for_metrics = (replay.second_reader(), LiveMetrics(display_name(name)))
        else:
            self._replay_for_metrics = None

    def _cache_page(self, key: _PageKey, cached: _CachedPage) -> None:
        self._pages.pop(key, None)  # A replaced page must move to the end.
        self._pages[key] = cached
        if len(self._pages) > LIVE_PAGES_MAX:
            oldest_key = next(iter(self._pages))
            del self._pages[oldest_key]


def _read_run_file(folder: Path, file: str) -> bytes:
    """Return the content of a run's file. A missing report is rendered instead."""
    if find_stored(folder / file):
        with open_stored(folder / file) as stored:
            return stored.read()

    if file == REPORT_FILE:
        return open_result(folder).page().encode()

    cause = f"the run {display_name(folder.name)} has no such file"
    raise Refused(f"show {file}", cause, "choose one from the list")


def _parse_replay_speed(query: Mapping[str, str]) -> float:
    with suppress(ValueError):
        speed = float(query.get("speed", REPLAY_SPEED_DEFAULT))
        if REPLAY_SPEED_MIN <= speed <= REPLAY_SPEED_MAX:
            return speed

    cause = f"speed must be a number from {REPLAY_SPEED_MIN:g} to {REPLAY_SPEED_MAX:g}"
    raise Refused("replay the run", cause, f"replay?speed={REPLAY_SPEED_DEFAULT:g}")


def _error_page(why: str, status: int = 404) -> HttpReply:
    page = render_template("nothing.html.j2", None, why=why)
    return HttpReply(status, HTML_CONTENT_TYPE, page.encode(errors="replace"))
