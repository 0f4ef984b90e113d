"""Serves the report of a growing run. All work is done once for all viewers, and only when one of them asks.

A viewer loads the page and then long-polls for updates, which come every second or two. An update has the board, the overview, the
timeline and the samples since the page was last rendered in full. It also has that page, if the viewer's is older. So the server only
counts its viewers, and a viewer that comes late or reconnects needs one request to catch up. The last update is the stored report.
"""

import json
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.history.history import History
from lab.report.panels import points_to_append
from lab.report.run import page
from lab.report.serve.growing_run import GrowingRun, LiveRenderer

RENDERING_CPU_SHARE = 0.003
"""Full renderings may use this share of one core. Between them the charts grow by appended samples, which costs much less."""
OVERVIEW_CPU_SHARE = 0.005
"""The overview may use this share of one core. It is computed from the whole history, so it is renewed less often as the run grows."""
OWN_PAGE_CPU_SHARE, OWN_PAGE_PAUSE_S_MAX = 0.02, 10.0
"""A page with its own renderer is rendered again as often as this share of one core allows, but at least every 10 s."""
VIEWERS_AT_FULL_RATE_MAX = 4
"""With more viewers than this, a run in progress is updated every two seconds instead of every second, to stay below 2 % of a core."""
VIEWER_TIMEOUT_S = 20.0
"""A viewer that has not polled for this long has left. A browser on a saturated machine can stall for several seconds."""
HTML_CONTENT_TYPE = "text/html; charset=utf-8"
JSON_CONTENT_TYPE = "application/json"


@dataclass(frozen=True, slots=True)
class HttpReply:
    """A reply has an HTTP status, a content type and a body."""

    status: int
    kind: str
    body: bytes


class LivePage:
    """Answers the requests of all viewers of one run. It is thread-safe.

    Args:
        run: the run that is shown.
        final_report: returns the stored report once the run is over, and None until then.
        label: the text that tells viewers what the page shows, such as `live`.
    """

    def __init__(self, run: GrowingRun, final_report: Callable[[], bytes | None], label: str = "live") -> None:
        self._run = run
        self._final_report = final_report
        self._label = label
        self._second: int | None = None
        self._report: bytes | None = None
        self._page = self._page_json = self._update = b""
        self._version = self._overview = ""
        self._axis: object = None
        self._render_at_s = self._overview_at_s = 0.0
        self._charted_events = 0
        self._batches: list[str] = []
        self._polled_at_s: dict[str, float] = {}

    def answer(self, query: Mapping[str, str]) -> HttpReply:
        """Return the page, or an update if the query has `have`, the viewer's version. With `wait`, wait for the next update.

        Raises:
            Refused: the history cannot be read.
        """
        clock = self._run.clock
        if "wait" in query:
            interval_s = 2 if self.count_viewers() > VIEWERS_AT_FULL_RATE_MAX * self._run.cpu_factor else 1
            clock.sleep(interval_s - clock.now_s() % interval_s)
        with self._run.lock:
            self._refresh_page_and_update(clock.now_s())
            if "have" not in query:
                return HttpReply(200, HTML_CONTENT_TYPE, self._report or self._page)
            if self._report:
                self._polled_at_s.pop(query.get("viewer", ""), None)
            else:
                self._polled_at_s[query.get("viewer", "")] = clock.now_s()
            full_page = b"null" if query["have"] == self._version and not self._report else self._page_json
            return HttpReply(200, JSON_CONTENT_TYPE, b'{"page":%b,%b}' % (full_page, self._update))

    def count_viewers(self) -> int:
        """Return the number of viewers that are still following the run, and so do not have the final report yet."""
        with self._run.lock:
            since_s = self._run.clock.now_s() - VIEWER_TIMEOUT_S
            self._polled_at_s = {viewer: at_s for viewer, at_s in self._polled_at_s.items() if at_s >= since_s}
            return len(self._polled_at_s)

    def _refresh_page_and_update(self, now_s: float) -> None:
        """Render the live page and the JSON that browsers poll for, at most once a second."""
        if self._report or int(now_s) == self._second:
            return
        run = self._run
        run.update()
        if report := self._final_report():
            self._report, self._update = report, b'"ended":true'
            self._page_json = json.dumps(report.decode(errors="replace")).encode()
            return
        if run.render and run.history.events:
            self._render_with(run.render, now_s)
            return
        view = page.PartialRun(run.history, run.tracker.snapshot(0.0), run.links, self._label)
        is_page_due = now_s >= self._render_at_s or view.axis != self._axis
        if is_page_due or now_s >= self._overview_at_s:
            self._render_overview(view, now_s)
        if is_page_due:
            self._render_full_page(view, now_s)
        else:
            self._append_samples(view)
        parts, shades = json.dumps(page.render_live_parts(view) + self._overview), json.dumps(view.shades)
        self._update = f'"version":"{self._version}","parts":{parts},"shades":{shades},"samples":[{",".join(self._batches)}]'.encode()
        self._second = int(now_s)

    def _render_with(self, render: LiveRenderer, now_s: float) -> None:
        """Render the whole page whenever the CPU budget allows it. Its charts are few, so no samples are appended in between."""
        self._second = int(now_s)
        if self._axis is render and now_s < self._render_at_s:
            return
        started_s = time.thread_time()
        self._version, self._axis = f"{now_s:.3f}", render
        html, parts = render(self._run.history, self._label, self._version)
        self._page, self._page_json = html.encode(errors="replace"), json.dumps(html).encode()
        self._update = f'"version":"{self._version}","parts":{json.dumps(parts)},"shades":[],"samples":[]'.encode()
        pause_s = (time.thread_time() - started_s) / (OWN_PAGE_CPU_SHARE * self._run.cpu_factor)
        self._render_at_s = now_s + min(pause_s, OWN_PAGE_PAUSE_S_MAX)

    def _render_overview(self, view: page.PartialRun, now_s: float) -> None:
        started_s = time.thread_time()
        self._overview = page.render_live_overview(view)
        self._overview_at_s = now_s + (time.thread_time() - started_s) / (OVERVIEW_CPU_SHARE * self._run.cpu_factor)

    def _render_full_page(self, view: page.PartialRun, now_s: float) -> None:
        started_s = time.thread_time()
        self._version = f"{now_s:.3f}"
        html = page.render_live_report(view, self._version)
        self._page, self._page_json = html.encode(errors="replace"), json.dumps(html).encode()
        self._axis, self._charted_events, self._batches = view.axis, len(view.history.events), []
        self._render_at_s = now_s + (time.thread_time() - started_s) / (RENDERING_CPU_SHARE * self._run.cpu_factor)

    def _append_samples(self, view: page.PartialRun) -> None:
        """Chart the new events. The samples of the newest moment wait, because a sum over all nodes needs every one of them."""
        events = view.history.events
        end = len(events)
        while end > self._charted_events and events[end - 1].at_s == events[-1].at_s:
            end -= 1
        if samples := [event for event in events[self._charted_events : end] if event.kind == "sample"]:
            batch = History([view.history.header, *samples])
            self._batches.append(json.dumps(points_to_append(batch, view.state.clock.zero_s), separators=(",", ":")))
        self._charted_events = end
