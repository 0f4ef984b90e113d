"""Maps the addresses of `lab serve` to pages. The HTTP server itself is `lab.adapters.site`.

A finished run is served from its files. A run in progress, or the replay of a finished one, gets a
`LivePage`, which the browser polls for updates.
"""

import re
import threading
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from lab.core.errors import LabError, Refused
from lab.history.history import LOGS_FOLDER
from lab.report.exports.dashboard import live_dashboard
from lab.report.exports.openmetrics import prometheus_text
from lab.report.serve.live_page import HTML_CONTENT_TYPE, JSON_CONTENT_TYPE, HttpReply, LivePage
from lab.report.template import render_template
from lab.results.live import LivePages, MetricsSource, ReplayRequest
from lab.results.run_index import CONTENT_TYPE_BY_RUN_FILE, REPORT_FILE, RunIndex, read_run_file
from lab.results.table import open_pair

METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
LOG_CONTENT_TYPE = "text/plain; charset=utf-8"
_LOG_FILE_NAME = re.compile(r"[\w.-]+\.log")

REPLAY_SPEED_DEFAULT = 5.0
"""At this speed, the replay of a cascade takes about a minute."""
REPLAY_SPEED_MIN = 0.1
REPLAY_SPEED_MAX = 1000.0


class ReportSite:
    """Serves the runs in `index`. `/metrics` shows `replay` while nothing else is going on.

    `answer` is thread-safe. Its lock guards the live views, and serializes slow rendering.
    """

    def __init__(self, index: RunIndex, replay: ReplayRequest | None = None) -> None:
        self._index = index
        self._pages = LivePages(index)
        self._metrics = MetricsSource(index, self._pages, replay)
        self._lock = threading.Lock()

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

    def _route(self, path: str, query: Mapping[str, str]) -> HttpReply | LivePage:
        segments = [unquote(segment, errors="surrogateescape") for segment in path.split("/")[1:]]
        match segments:
            case [""]:
                page = render_template("site.html.j2", None, entries=self._index.list_runs())
                return HttpReply(200, HTML_CONTENT_TYPE, page.encode())
            case ["metrics"]:
                return HttpReply(200, METRICS_CONTENT_TYPE, prometheus_text(self._metrics.scrape()))
            case ["dashboard.json"]:
                return HttpReply(200, JSON_CONTENT_TYPE, live_dashboard())
            case ["diff"]:
                return self._diff_reply(query)
            case ["runs", name, *rest]:
                return self._route_run(name, rest, query) or _no_such_page(path)
            case _:
                return _no_such_page(path)

    def _route_run(
        self, name: str, segments: list[str], query: Mapping[str, str]
    ) -> HttpReply | LivePage | None:
        """Route the segments after `/runs/NAME`, or return None if they name no page."""
        is_poll = "have" in query  # A live page sends the version that it already has.

        match segments:
            case ["replay"]:
                request = ReplayRequest(name, _parse_replay_speed(query))
                return self._pages.join_replay(request, is_poll=is_poll)
            case ["report.html"] if is_poll or self._index.awaits_report(name):
                return self._pages.join_run(name)
            case [file] if file in CONTENT_TYPE_BY_RUN_FILE:
                content = read_run_file(self._index.require_folder(name), file)
                return HttpReply(200, CONTENT_TYPE_BY_RUN_FILE[file], content)
            case [folder, log] if folder == LOGS_FOLDER and _LOG_FILE_NAME.fullmatch(log):
                content = read_run_file(self._index.require_folder(name), f"{LOGS_FOLDER}/{log}")
                return HttpReply(200, LOG_CONTENT_TYPE, content)
            case [test, "report.html"]:
                content = read_run_file(self._test_folder(name, test), REPORT_FILE)
                return HttpReply(200, HTML_CONTENT_TYPE, content)
            case _:
                return None

    def _test_folder(self, name: str, test: str) -> Path:
        """Return the folder of a result within another one, such as a test of a shipper fix."""
        # An index finds only existing subfolders, so a name such as ".." cannot leave the run.
        tests = RunIndex(self._index.require_folder(name), self._index.clock)
        folder = tests.folder_of(test)
        if folder is None:
            advice = f"choose one on the page of {name}"
            raise Refused(f"show {test} of {name}", "it has no such test", advice)
        return folder

    def _diff_reply(self, query: Mapping[str, str]) -> HttpReply:
        folder_a = self._index.folder_of(query.get("a", ""))
        folder_b = self._index.folder_of(query.get("b", ""))
        if folder_a is None or folder_b is None:
            return _error_page("To compare two runs use /diff?a=RUN&b=RUN.")

        result_a, result_b = open_pair(folder_a, folder_b)
        _, page = result_a.compare(result_b)
        return HttpReply(200, HTML_CONTENT_TYPE, page.encode())


def _parse_replay_speed(query: Mapping[str, str]) -> float:
    with suppress(ValueError):
        speed = float(query.get("speed", REPLAY_SPEED_DEFAULT))
        if REPLAY_SPEED_MIN <= speed <= REPLAY_SPEED_MAX:
            return speed

    cause = f"speed must be a number from {REPLAY_SPEED_MIN:g} to {REPLAY_SPEED_MAX:g}"
    raise Refused("replay the run", cause, f"replay?speed={REPLAY_SPEED_DEFAULT:g}")


def _no_such_page(path: str) -> HttpReply:
    return _error_page(f"There is no page {path}.")


def _error_page(why: str, status: int = 404) -> HttpReply:
    page = render_template("nothing.html.j2", None, why=why)
    return HttpReply(status, HTML_CONTENT_TYPE, page.encode(errors="replace"))
