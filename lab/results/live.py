"""Provides the parts of `lab serve` that change while they are watched: pages and metrics.

A run in progress gets a *live page*, which all its viewers share and poll for updates. A *replay*
shows a finished run on such a page, with a player. Its metrics have no controls, and so run on a
clock of their own.
"""

from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from prometheus_client.core import Metric

from lab.backends.gc_control import gc_disabled
from lab.core.errors import Refused
from lab.core.stored import find_stored
from lab.history.history import HISTORY_FILE, History
from lab.history.tail import HistoryTail
from lab.report.folder import display_name, read_and_judge
from lab.report.serve.growing_run import GrowingRun, Replay
from lab.report.serve.live_metrics import LiveMetrics, no_active_run_metrics
from lab.report.serve.live_page import LivePage
from lab.report.serve.recording import ExperimentRecording, Recording, RenderedRecording
from lab.results.run_index import REPORT_FILE, RunIndex, read_run_file
from lab.results.table import kind_of

LIVE_PAGES_MAX = 4
RECORDINGS_MAX = 6
"""Each live page and each recording holds a history in memory, so only this many are kept."""


class ReplayRequest(NamedTuple):
    """Names a finished run, and says how many times as fast as real time to show it."""

    name: str
    speed: float


class LivePages:
    """Caches the pages of runs in progress, and recordings. The class is not thread-safe."""

    def __init__(self, index: RunIndex) -> None:
        self._index = index
        self._pages: dict[str, LivePage] = {}  # The oldest page comes first.
        self._read_recording = lru_cache(RECORDINGS_MAX)(_read_recording)

    def join_run(self, name: str) -> LivePage:
        """Return the page of a run in progress, and create it for the first viewer."""
        if name in self._pages:
            return self._pages[name]

        folder = self._index.require_folder(name)
        tail = HistoryTail.for_run(folder)
        run = GrowingRun(
            tail.read_new_events, self._index.clock, render=kind_of(folder).render_live
        )

        def final_report() -> bytes | None:
            return None if self._index.awaits_report(name) else read_run_file(folder, REPORT_FILE)

        if len(self._pages) == LIVE_PAGES_MAX:
            oldest_name = next(iter(self._pages))
            del self._pages[oldest_name]
        self._pages[name] = LivePage(run, final_report)
        return self._pages[name]

    def recording(self, name: str) -> Recording:
        """Return the recording of a run, or raise `Refused` if it has no readable history."""
        folder = self._index.require_folder(name)
        history_file = find_stored(folder / HISTORY_FILE)
        return self._read_recording(folder, history_file.stat().st_mtime if history_file else None)


@gc_disabled()
def _read_recording(folder: Path, _written_at_s: float | None) -> Recording:
    """Read a recording. The time is part of the cache's key, since a folder can be replaced."""
    render = kind_of(folder).render_live  # Only an experiment's run has no renderer of its own.
    if render:
        return RenderedRecording(History.read(folder / HISTORY_FILE), render)
    return ExperimentRecording(*read_and_judge(folder))


class _FollowedRun(NamedTuple):
    name: str
    tail: HistoryTail
    metrics: LiveMetrics


class _FollowedReplay(NamedTuple):
    request: ReplayRequest
    events: Replay
    metrics: LiveMetrics


class MetricsSource:
    """Supplies the metrics of the run in progress, or else those of the latest replay.

    If there is neither, a scrape starts `default_replay`. The class is not thread-safe.
    """

    def __init__(
        self, index: RunIndex, pages: LivePages, default_replay: ReplayRequest | None
    ) -> None:
        self._index = index
        self._pages = pages
        self._default_replay = default_replay
        self._run: _FollowedRun | None = None
        self._replay: _FollowedReplay | None = None

    def scrape(self) -> Iterator[Metric]:
        metrics = self._follow_active_run() or self._follow_replay()
        return metrics.metric_families() if metrics else no_active_run_metrics()

    def start_replay(self, request: ReplayRequest, begin_s: float | None = None) -> None:
        """Replay the metrics of a run from `begin_s` on, unless that replay is under way."""
        if self._replay and self._replay.request == request and not self._replay.events.is_overdue:
            return

        self._default_replay = None
        self._replay = None
        recording = self._pages.recording(request.name)
        if isinstance(recording, ExperimentRecording):  # The metrics know no other kind of event.
            events = Replay(recording.history.events, self._index.clock, request.speed, begin_s)
            self._replay = _FollowedReplay(request, events, LiveMetrics(display_name(request.name)))

    def _follow_active_run(self) -> LiveMetrics | None:
        folder = self._index.latest_active_folder()
        if folder is None:
            self._run = None
            return None

        if self._run is None or self._run.name != folder.name:
            tail = HistoryTail(folder / HISTORY_FILE, skip_damaged=True)
            self._run = _FollowedRun(folder.name, tail, LiveMetrics(display_name(folder.name)))

        metrics = self._run.metrics
        try:
            metrics.observe(self._run.tail.read_new_events())
        except Refused:  # The run was deleted in the meantime.
            return None
        return None if metrics.ended else metrics

    def _follow_replay(self) -> LiveMetrics | None:
        if self._default_replay:
            self.start_replay(self._default_replay)
        if self._replay is None:
            return None

        _, events, metrics = self._replay
        metrics.observe(events.read_due_events(), self._index.clock.utc().timestamp())
        was_killed = events.finished and not metrics.ended  # Its history has no end event.
        return None if was_killed else metrics
