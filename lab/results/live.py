"""Provides the parts of `lab serve` that change while they are watched: pages and metrics.

A run in progress gets a *live page*, which the browser polls for updates. A *replay* shows a
finished run on such a page, as if it were happening now. All viewers of a run share one page.
"""

from collections.abc import Iterator
from typing import NamedTuple
from weakref import WeakKeyDictionary

from prometheus_client.core import Metric

from lab.core.errors import Refused
from lab.history.history import HISTORY_FILE, History
from lab.history.tail import HistoryTail
from lab.report.folder import display_name
from lab.report.serve.growing_run import REPLAY_CPU_FACTOR, GrowingRun, Replay
from lab.report.serve.live_metrics import LiveMetrics, no_active_run_metrics
from lab.report.serve.live_page import LivePage
from lab.results.run_index import REPORT_FILE, RunIndex, read_run_file
from lab.results.table import kind_of

LIVE_PAGES_MAX = 4
"""Each live page holds a history in memory, so only this many are kept."""


class ReplayRequest(NamedTuple):
    """Names a finished run, and says how many times as fast as real time to show it."""

    name: str
    speed: float


class StartedReplay(NamedTuple):
    """Holds a replay's events with a reader of their own, since its page consumes the original."""

    name: str
    reader: Replay
    is_experiment: bool


class LivePages:
    """Caches the pages of runs in progress and of replays. The class is not thread-safe."""

    def __init__(self, index: RunIndex) -> None:
        self._index = index
        self._pages: dict[str | ReplayRequest, LivePage] = {}  # The oldest page comes first.
        self._replay_by_page: WeakKeyDictionary[LivePage, Replay] = WeakKeyDictionary()
        self.latest_replay: StartedReplay | None = None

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

        page = LivePage(run, final_report)
        self._cache_page(name, page)
        return page

    def join_replay(self, request: ReplayRequest, *, is_poll: bool) -> LivePage:
        """Return a replay's page. Loading it restarts a finished replay, but a poll does not."""
        page = self._pages.get(request)
        if page is None:
            return self.start_replay(request)
        if is_poll:
            return page

        page.refresh()  # A replay advances only when its page does.
        return self.start_replay(request) if self._replay_by_page[page].finished else page

    def start_replay(self, request: ReplayRequest) -> LivePage:
        clock = self._index.clock
        folder = self._index.require_folder(request.name)
        replay = Replay(History.read(folder / HISTORY_FILE).events, clock, request.speed)
        render = kind_of(folder).render_live  # Only an experiment's run has no renderer of its own.
        run = GrowingRun(replay.read_due_events, clock, cpu_factor=REPLAY_CPU_FACTOR, render=render)

        def final_report() -> bytes | None:
            return read_run_file(folder, REPORT_FILE) if replay.finished else None

        page = LivePage(run, final_report, f"replay, {request.speed:g}\N{MULTIPLICATION SIGN}")
        self._cache_page(request, page)
        self._replay_by_page[page] = replay
        self.latest_replay = StartedReplay(
            request.name, replay.second_reader(), is_experiment=render is None
        )
        return page

    def _cache_page(self, key: str | ReplayRequest, page: LivePage) -> None:
        self._pages.pop(key, None)  # A replaced page must move to the end.
        self._pages[key] = page
        if len(self._pages) > LIVE_PAGES_MAX:
            oldest_key = next(iter(self._pages))
            del self._pages[oldest_key]


class _FollowedRun(NamedTuple):
    name: str
    tail: HistoryTail
    metrics: LiveMetrics


class _FollowedReplay(NamedTuple):
    replay: StartedReplay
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
        if self._default_replay and self._pages.latest_replay is None:
            self._pages.start_replay(self._default_replay)

        replay = self._pages.latest_replay
        if replay is None or not replay.is_experiment:  # The metrics know no other kind of event.
            return None
        if self._replay is None or self._replay.replay is not replay:
            self._replay = _FollowedReplay(replay, LiveMetrics(display_name(replay.name)))

        metrics = self._replay.metrics
        metrics.observe(replay.reader.read_due_events(), self._index.clock.utc().timestamp())
        was_killed = replay.reader.finished and not metrics.ended  # Its history has no end event.
        return None if was_killed else metrics
