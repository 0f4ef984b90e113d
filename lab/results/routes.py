"""Maps the addresses of `lab serve` to pages. The HTTP server itself is `lab.adapters.site`.

A finished run is served from its files, and its replay by `lab.report.serve.player`. A run in
progress gets a `LivePage`, which the browser polls for updates.
"""

import math
import re
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from lab.core.errors import LabError, Refused
from lab.history.history import LOGS_FOLDER
from lab.report.exports.dashboard import live_dashboard
from lab.report.exports.openmetrics import prometheus_text
from lab.report.serve.live_page import HTML_CONTENT_TYPE, JSON_CONTENT_TYPE, HttpReply, LivePage
from lab.report.serve.player import player_frame, player_page, run_time_s
from lab.report.template import render_template
from lab.results.live import LivePages, MetricsSource, ReplayRequest
from lab.results.run_index import CONTENT_TYPE_BY_RUN_FILE, ListedRun, RunIndex, read_run_file
from lab.results.table import open_pair

METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
LOG_CONTENT_TYPE = "text/plain; charset=utf-8"
_LOG_FILE_NAME = re.compile(r"[\w.-]+\.log")
_LINK_TO_LIST = (
    # The style is inside the link's element, which is all that a live page keeps when it rebuilds.
    b'<nav id="all-runs" aria-label="Site">'
    b"<style>#all-runs { padding: 4px 12px 0; font-size: 12px; }"
    b".large #all-runs { display: none; }"
    b"@media (min-width: 1300px) { #all-runs { position: absolute; } }</style>"
    b'<a href="/">&larr; All runs</a></nav>'
)
"""The link has its own style, because older pages know nothing of it. It stands above the page, or
in the margin of a window that is wide enough."""

REPLAY_SPEED_DEFAULT = 5.0
"""At this speed, the replay of a cascade takes a minute or two."""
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
            reply = target.answer(query) if isinstance(target, LivePage) else target
            return reply if url.path == "/" else _with_link_to_list(reply)
        except LabError as error:
            return _error_page(error, status=404)
        except Exception as error:  # noqa: BLE001  # One damaged run must not stop the site.
            problem = f"{type(error).__name__}: {error}"
            return _error_page(LabError("create this page", problem), status=500)

    def _route(self, path: str, query: Mapping[str, str]) -> HttpReply | LivePage:
        segments = [unquote(segment, errors="surrogateescape") for segment in path.split("/")[1:]]
        match segments:
            case [""]:
                return self._list_reply()
            case ["metrics"]:
                return HttpReply(200, METRICS_CONTENT_TYPE, prometheus_text(self._metrics.scrape()))
            case ["dashboard.json"]:
                return HttpReply(200, JSON_CONTENT_TYPE, live_dashboard())
            case ["diff"]:
                return self._diff_reply(query)
            case ["runs", name, *rest] if target := self._route_run(name, rest, query):
                return target
            case _:
                raise Refused(f"show {path}", "there is no such page", "choose a run from the list")

    def _route_run(
        self, name: str, segments: list[str], query: Mapping[str, str]
    ) -> HttpReply | LivePage | None:
        """Route the segments after `/runs/NAME`, or return None if they name no page."""
        is_poll = "have" in query  # A live page sends the version that it already has.

        match segments:
            case ["replay"]:
                return self._replay_reply(name, query)
            case ["report.html"] if is_poll or self._index.awaits_report(name):
                return self._pages.join_run(name)
            case _:
                return self._file_reply(self._index.require_folder(name), segments)

    def _replay_reply(self, name: str, query: Mapping[str, str]) -> HttpReply:
        """Return the page of a replay, or the frame for which its player asks."""
        recording = self._pages.recording(name)
        if "frame" in query:
            return player_frame(recording, _parse_moment_s(query["frame"]))

        speed = _parse_replay_speed(query)
        moment_s = _parse_moment_s(query["at"]) if "at" in query else None
        begin_s = run_time_s(recording.track, moment_s)
        self._metrics.start_replay(ReplayRequest(name, speed), begin_s)
        return player_page(recording, speed, moment_s)

    def _file_reply(self, folder: Path, segments: list[str]) -> HttpReply | None:
        """Return a file of a run, or of a run within it, such as one of a sweep or of a fix."""
        match segments:
            case [file] if file in CONTENT_TYPE_BY_RUN_FILE:
                return HttpReply(200, CONTENT_TYPE_BY_RUN_FILE[file], read_run_file(folder, file))
            case [logs, log] if logs == LOGS_FOLDER and _LOG_FILE_NAME.fullmatch(log):
                content = read_run_file(folder, f"{LOGS_FOLDER}/{log}")
                return HttpReply(200, LOG_CONTENT_TYPE, content)
            case [inner_name, *rest] if rest:
                # An index finds only existing subfolders, so ".." cannot leave the run.
                inner = RunIndex(folder, self._index.clock).folder_of(inner_name)
                return self._file_reply(inner, rest) if inner else None
            case _:
                return None

    def _list_reply(self) -> HttpReply:
        entries = self._index.list_runs()
        pair = _suggest_pair(entries)
        page = render_template("site/site.html.j2", None, entries=entries, pair=pair)
        return HttpReply(200, HTML_CONTENT_TYPE, page.encode())

    def _diff_reply(self, query: Mapping[str, str]) -> HttpReply:
        if "a" not in query or "b" not in query:
            advice = "in the list of all runs, mark one run as A and another as B"
            raise Refused("compare two runs", "fewer than two are chosen", advice)

        folders = [self._index.require_folder(query[side]) for side in "ab"]
        result_a, result_b = open_pair(*folders)
        _, page = result_a.compare(result_b)
        return HttpReply(200, HTML_CONTENT_TYPE, page.encode())


def _suggest_pair(runs: Sequence[ListedRun]) -> tuple[ListedRun, ListedRun] | None:
    """Return the two latest runs that can be compared, the older one first, if there are two."""
    comparable = [run for run in runs if run.listing.is_comparable]
    # A run without a clear verdict may have no steady phase, on which the comparison is aligned.
    comparable.sort(key=lambda run: run.listing.outcome in ("", "unknown"))
    if len(comparable) < 2:
        return None
    return comparable[1], comparable[0]


def _with_link_to_list(reply: HttpReply) -> HttpReply:
    """Add the link that a stored page cannot have, because it also works without the site."""
    if reply.kind != HTML_CONTENT_TYPE:
        return reply
    body = reply.body.replace(b"<body>", b"<body>" + _LINK_TO_LIST, 1)
    return HttpReply(reply.status, reply.kind, body)


def _parse_replay_speed(query: Mapping[str, str]) -> float:
    with suppress(ValueError):
        speed = float(query.get("speed", REPLAY_SPEED_DEFAULT))
        if REPLAY_SPEED_MIN <= speed <= REPLAY_SPEED_MAX:
            return speed

    cause = f"speed must be a number from {REPLAY_SPEED_MIN:g} to {REPLAY_SPEED_MAX:g}"
    raise Refused("replay the run", cause, f"replay?speed={REPLAY_SPEED_DEFAULT:g}")


def _parse_moment_s(text: str) -> float:
    with suppress(ValueError):
        if math.isfinite(moment_s := float(text)):
            return moment_s

    cause = "the moment must be a number of seconds, as the replay's clock shows them"
    raise Refused("replay the run", cause, "replay?at=60")


def _error_page(error: LabError, status: int) -> HttpReply:
    page = render_template("site/nothing.html.j2", None, error=error)
    return HttpReply(status, HTML_CONTENT_TYPE, page.encode(errors="replace"))
