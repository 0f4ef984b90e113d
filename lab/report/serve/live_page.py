"""Serves the report of a growing run. All work is done once for all viewers, and only on request.

A viewer loads the page and then long-polls for updates, which come every second or two. An update
has the board, the overview, the timeline and the samples since the page was last rendered in full.
It also has that page, if the viewer's version is older. So the server only counts its viewers, and
a viewer that comes late or reconnects needs one request to catch up. The last update is the stored
report.
"""

import json
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from lab.history.history import History
from lab.report.panels import points_to_append
from lab.report.run import page
from lab.report.serve.growing_run import GrowingRun, LiveRenderer

RENDERING_CPU_SHARE = 0.003
"""Full renderings may use this share of one core. Between them the charts grow by appended samples,
which costs much less."""

OVERVIEW_CPU_SHARE = 0.005
"""The overview may use this share of one core. It is computed from the whole history, so it is
renewed less often as the run grows."""

CUSTOM_PAGE_CPU_SHARE = 0.02
"""A page with its own renderer is rendered as often as this share of one core allows."""

CUSTOM_PAGE_PAUSE_S_MAX = 10.0
"""Such a page is rendered at least this often, whatever it costs."""

VIEWERS_AT_FULL_RATE_MAX = 4
"""With more viewers than this, a run in progress is updated every two seconds instead of every
second, to stay below 2 % of a core."""

VIEWER_TIMEOUT_S = 20.0
"""A viewer that has not polled for this long has left. A browser on a saturated machine can stall
for several seconds."""

LABEL = "live"
HTML_CONTENT_TYPE = "text/html; charset=utf-8"
JSON_CONTENT_TYPE = "application/json"


@dataclass(frozen=True, slots=True)
class HttpReply:
    """Holds what the server sends back. `kind` is the content type."""

    status: int
    kind: str
    body: bytes


class LivePage:
    """Answers the requests of all viewers of one run. It is thread-safe.

    Args:
        run: the run that is shown.
        final_report: returns the stored report once the run is over, and None until then.
    """

    def __init__(self, run: GrowingRun, final_report: Callable[[], bytes | None]) -> None:
        self._run = run
        self._final_report = final_report
        self._polled_at_s: dict[str, float] = {}

        # The last full rendering. Its layout is the time axis, or the custom renderer that made it.
        self._page = b""
        self._page_json = b""
        self._version = ""
        self._layout: object = None
        self._report: bytes | None = None

        # What has changed since then. The update is the rest of a JSON object, after its "page".
        self._update = b""
        self._overview = ""
        self._sample_batches: list[str] = []
        self._charted_event_count = 0

        self._refreshed_in_second: int | None = None
        self._page_due_s = 0.0
        self._overview_due_s = 0.0

    def answer(self, query: Mapping[str, str]) -> HttpReply:
        """Return the page, or an update if the query has `have`, which is the viewer's version.

        With `wait` in the query, wait for the next update first.

        Raises:
            Refused: the history cannot be read.
        """
        if "wait" in query:
            self._wait_for_next_update()

        with self._run.lock:
            self._refresh(self._run.clock.now_s())
            if "have" not in query:
                return HttpReply(200, HTML_CONTENT_TYPE, self._report or self._page)

            viewer = query.get("viewer", "")
            if self._report:
                self._polled_at_s.pop(viewer, None)
            else:
                self._polled_at_s[viewer] = self._run.clock.now_s()

            has_current_page = query["have"] == self._version and not self._report
            page_json = b"null" if has_current_page else self._page_json
            return HttpReply(200, JSON_CONTENT_TYPE, b'{"page":%b,%b}' % (page_json, self._update))

    def count_viewers(self) -> int:
        """Return how many viewers still follow the run, and so do not have the final report yet."""
        with self._run.lock:
            since_s = self._run.clock.now_s() - VIEWER_TIMEOUT_S
            polls = self._polled_at_s.items()
            self._polled_at_s = {viewer: at_s for viewer, at_s in polls if at_s >= since_s}
            return len(self._polled_at_s)

    def _wait_for_next_update(self) -> None:
        is_crowded = self.count_viewers() > VIEWERS_AT_FULL_RATE_MAX
        interval_s = 2 if is_crowded else 1
        clock = self._run.clock
        clock.sleep(interval_s - clock.now_s() % interval_s)

    def _refresh(self, now_s: float) -> None:
        """Bring the page and the update up to date, at most once a second."""
        if self._report or int(now_s) == self._refreshed_in_second:
            return

        self._run.update()
        report = self._final_report()
        if report:
            self._report = report
            self._update = b'"ended":true'
            self._page_json = json.dumps(report.decode(errors="replace")).encode()
        elif self._run.render and self._run.history.events:
            self._refresh_custom_page(self._run.render, now_s)
        else:
            self._refresh_experiment_page(now_s)

    def _refresh_custom_page(self, render: LiveRenderer, now_s: float) -> None:
        """Render the whole page if it is due. Its charts are few, so no samples are appended."""
        self._refreshed_in_second = int(now_s)
        if self._layout is render and now_s < self._page_due_s:
            return

        cpu_before_s = time.thread_time()
        self._version = f"{now_s:.3f}"
        self._layout = render
        html, parts = render(self._run.history, LABEL, self._version)
        self._store_page(html)
        self._store_update(parts, shades=[], sample_batches=[])

        pause_s = self._pause_s(cpu_before_s, CUSTOM_PAGE_CPU_SHARE)
        self._page_due_s = now_s + min(pause_s, CUSTOM_PAGE_PAUSE_S_MAX)

    def _refresh_experiment_page(self, now_s: float) -> None:
        run = self._run
        view = page.PartialRun(run.history, run.tracker.snapshot(0.0), run.links, LABEL)

        is_page_due = now_s >= self._page_due_s or view.axis != self._layout
        if is_page_due or now_s >= self._overview_due_s:
            self._render_overview(view, now_s)
        if is_page_due:
            self._render_full_page(view, now_s)
        else:
            self._append_samples(view)

        parts = page.render_live_parts(view) + self._overview
        self._store_update(parts, view.shades, self._sample_batches)
        self._refreshed_in_second = int(now_s)

    def _render_overview(self, view: page.PartialRun, now_s: float) -> None:
        cpu_before_s = time.thread_time()
        self._overview = page.render_live_overview(view)
        self._overview_due_s = now_s + self._pause_s(cpu_before_s, OVERVIEW_CPU_SHARE)

    def _render_full_page(self, view: page.PartialRun, now_s: float) -> None:
        cpu_before_s = time.thread_time()
        self._version = f"{now_s:.3f}"
        self._store_page(page.render_live_report(view, self._version))

        self._layout = view.axis
        self._charted_event_count = len(view.history.events)
        self._sample_batches = []
        self._page_due_s = now_s + self._pause_s(cpu_before_s, RENDERING_CPU_SHARE)

    def _append_samples(self, view: page.PartialRun) -> None:
        """Add the samples that no chart has yet to the update, as one batch."""
        events = view.history.events
        start = self._charted_event_count

        # The samples of the newest moment wait, because a sum over all nodes needs all of them.
        end = len(events)
        while end > start and events[end - 1].at_s == events[-1].at_s:
            end -= 1

        samples = [event for event in events[start:end] if event.kind == "sample"]
        if samples:
            batch = History([view.history.header, *samples])
            points = points_to_append(batch, view.state.clock.zero_s)
            self._sample_batches.append(json.dumps(points, separators=(",", ":")))
        self._charted_event_count = end

    def _store_page(self, html: str) -> None:
        self._page = html.encode(errors="replace")
        self._page_json = json.dumps(html).encode()

    def _store_update(self, parts: str, shades: object, sample_batches: Sequence[str]) -> None:
        """Assemble the update as text, since each of `sample_batches` is already JSON."""
        self._update = (
            f'"version":"{self._version}","parts":{json.dumps(parts)},'
            f'"shades":{json.dumps(shades)},"samples":[{",".join(sample_batches)}]'
        ).encode()

    def _pause_s(self, cpu_before_s: float, cpu_share: float) -> float:
        """Return the pause that keeps the work since `cpu_before_s` within this share of a core."""
        cpu_s = time.thread_time() - cpu_before_s
        return cpu_s / cpu_share
