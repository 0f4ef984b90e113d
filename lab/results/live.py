"""Provides the parts of `lab serve` that change while they are watched: pages and metrics.

A run in progress gets a *live page*, which the browser polls for updates. A *replay* shows a
finished run on such a page, as if it were happening now. All viewers of a run share one page.
"""

from collections.abc import Iterator
from typing import NamedTuple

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


class _PageKey(NamedTuple):
    run: str
    replay_speed: float | None = None  # Only a replay has a speed.


class _CachedPage(NamedTuple):
    page: LivePage
    replay: Replay | None = None


class _FollowedRun(NamedTuple):
    name: str
    tail: HistoryTail
    metrics: LiveMetrics


class LiveViews:
    """Keeps the live pages and the metrics of a site. The class is not thread-safe.

    Args:
        index: finds the runs.
        pending_replay: the name and speed of a replay that the first scrape of the metrics starts,
            unless a viewer has started one before.
    """

    def __init__(self, index: RunIndex, pending_replay: tuple[str, float] | None) -> None:
        self._index = index
        self._pending_replay = pending_replay
        self._pages: dict[_PageKey, _CachedPage] = {}  # The oldest page comes first.

        # The metrics come from the first of these two sources that has any.
        self._followed_run: _FollowedRun | None = None
        self._followed_replay: tuple[Replay, LiveMetrics] | None = None

    def join_run(self, name: str) -> LivePage:
        """Return the page of a run in progress, and create it for the first viewer."""
        if cached := self._pages.get(_PageKey(name)):
            return cached.page

        folder = self._index.require_folder(name)
        tail = HistoryTail.for_run(folder)
        run = GrowingRun(
            tail.read_new_events, self._index.clock, render=kind_of(folder).render_live
        )

        def final_report() -> bytes | None:
            return None if self._index.awaits_report(name) else read_run_file(folder, REPORT_FILE)

        page = LivePage(run, final_report)
        self._cache_page(_PageKey(name), _CachedPage(page))
        return page

    def join_replay(self, name: str, speed: float, *, is_poll: bool) -> LivePage:
        """Return the page of the replay at this speed, and start the replay if necessary."""
        key = _PageKey(name, speed)
        cached = self._pages.get(key)

        if cached is None:
            self._start_replay(name, speed)
        elif not is_poll:
            # Loading the page restarts a replay that is over, whereas a poll gets its end.
            cached.page.answer({})  # A replay advances only when its page is requested.
            if cached.replay and cached.replay.finished:
                self._start_replay(name, speed)
        return self._pages[key].page

    def scrape(self) -> Iterator[Metric]:
        """Update and return the metrics of the run that is writing, or else of the last replay."""
        live = self._follow_active_run()
        if live and not live.ended:
            return live.metric_families()

        if self._pending_replay:
            name, speed = self._pending_replay
            self._start_replay(name, speed)

        if self._followed_replay:
            replay, metrics = self._followed_replay
            metrics.observe(replay.read_due_events())
            was_killed = replay.finished and not metrics.ended  # Such a history has no end event.
            if not was_killed:
                return metrics.metric_families()
        return no_active_run_metrics()

    def _follow_active_run(self) -> LiveMetrics | None:
        """Read the new events of the run that is writing, if any is, and return its metrics."""
        folder = self._index.latest_active_folder()
        if folder is None:
            self._followed_run = None
            return None

        name = folder.name
        if self._followed_run is None or self._followed_run.name != name:
            tail = HistoryTail(folder / HISTORY_FILE, skip_damaged=True)
            self._followed_run = _FollowedRun(name, tail, LiveMetrics(display_name(name)))

        try:
            self._followed_run.metrics.observe(self._followed_run.tail.read_new_events())
        except Refused:  # The run was deleted in the meantime.
            return None
        return self._followed_run.metrics

    def _start_replay(self, name: str, speed: float) -> None:
        """Cache the page of a new replay, and make the metrics follow that replay."""
        clock = self._index.clock
        folder = self._index.require_folder(name)
        replay = Replay(History.read(folder / HISTORY_FILE).events, clock, speed)
        custom_renderer = kind_of(folder).render_live
        run = GrowingRun(replay.read_due_events, clock, REPLAY_CPU_FACTOR, render=custom_renderer)

        def final_report() -> bytes | None:
            return read_run_file(folder, REPORT_FILE) if replay.finished else None

        page = LivePage(run, final_report, f"replay, {speed:g}\N{MULTIPLICATION SIGN}")
        self._cache_page(_PageKey(name, speed), _CachedPage(page, replay))

        self._pending_replay = None
        if custom_renderer:
            # Such a result, for example a shipper test, has events that the metrics do not know.
            self._followed_replay = None
        else:
            # The page and the metrics each need every event, so they cannot share a reader.
            self._followed_replay = (replay.second_reader(), LiveMetrics(display_name(name)))

    def _cache_page(self, key: _PageKey, cached: _CachedPage) -> None:
        self._pages.pop(key, None)  # A replaced page must move to the end.
        self._pages[key] = cached
        if len(self._pages) > LIVE_PAGES_MAX:
            oldest_key = next(iter(self._pages))
            del self._pages[oldest_key]
