"""Lays out the causal timeline, the nodes' strips and the shaded periods, in percent of the time axis."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.actions import action_results
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links import metastable
from lab.checkers.links.log_flood import flood_period_s
from lab.checkers.links.nodes_not_ready import ready_intervals
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.core.formatting import number, offset, short_node
from lab.faults.table import ACTIONS
from lab.history.history import History
from lab.report.panels import Panel, embedded_chart_data, node_colour

ROW_HEIGHT_PX = 38
"""A link's row is this many pixels high, enough for a line of text and a bar."""
STEADY_SHOWN_S = 30
"""The report opens on the run from this long before the end of the steady phase. Earlier, the lab may still have been sizing the nodes."""
NODE_STRIPS_MAX = 24
"""This many strips fit on a screen. A simulated cluster has thousands of nodes."""


@dataclass(frozen=True, slots=True)
class TimeAxis:
    """Converts seconds on the run clock to percent of the width. Labels count their seconds from `origin_s`."""

    begin_s: float
    end_s: float
    origin_s: float = 0.0

    def percent_at(self, at_s: float) -> float:
        """Return the position of a time in percent, clamped to 0..100."""
        share = (at_s - self.begin_s) / max(self.end_s - self.begin_s, 1e-9)
        return round(100 * min(max(share, 0.0), 1.0), 3)

    def width_percent(self, begin_s: float, end_s: float) -> float:
        """Return the distance between two times in percent."""
        return round(self.percent_at(end_s) - self.percent_at(begin_s), 3)

    def period_geometry(self, begin_s: float, end_s: float) -> dict[str, Any]:
        """Return a period in seconds and in percent."""
        shown = {"begin_s": round(begin_s - self.origin_s, 2), "end_s": round(end_s - self.origin_s, 2)}
        return {**shown, "x": self.percent_at(begin_s), "width": self.width_percent(begin_s, end_s)}

    def ticks(self) -> list[tuple[float, str]]:
        """Return at most twelve round times with their labels."""
        step = next((step for step in (5, 10, 20, 30, 60, 120, 300, 600, 1800) if (self.end_s - self.begin_s) / step <= 12), 3600)
        first = int(-(-(self.begin_s - self.origin_s) // step) * step)
        label = offset if self.begin_s < self.origin_s else "{} s".format
        return [
            (self.percent_at(self.origin_s + at_s), label(at_s)) for at_s in range(first, math.floor(self.end_s - self.origin_s) + 1, step)
        ]


@dataclass(frozen=True, slots=True)
class LinkMark:
    """A mark shows one link in the timeline, with its start, end, cause and label."""

    result: LinkResult
    text: str
    x: float = 0.0
    width: float = 0.0
    from_row: int | None = None
    from_x: float = 0.0


def run_time_axis(history: History, times: RunTimes | None) -> TimeAxis:
    """Return the axis from the start of the steady phase to the end of the run."""
    end_s = times.end_s if times else history.end_s
    return TimeAxis(history.origin_s, max(end_s, history.origin_s + 1), IncidentClock.from_history(history).zero_s)


def incident_axis(whole: TimeAxis, times: RunTimes | None) -> TimeAxis:
    """Return the axis from shortly before the first fault to the end of the run."""
    return TimeAxis(max(whole.begin_s, times.steady_end_s - STEADY_SHOWN_S), whole.end_s, whole.origin_s) if times else whole


def zoomed_ruler(focus: TimeAxis, whole: TimeAxis) -> dict[str, Any]:
    """Return the ticks of `focus` in percent of the whole axis, and the CSS variables that zoom such positions to it."""
    start, share = whole.percent_at(focus.begin_s), max(whole.width_percent(focus.begin_s, focus.end_s), 0.001) / 100
    ticks = [(round(start + share * x, 3), label) for x, label in focus.ticks()]
    return {"ticks": ticks, "style": f"--from:{start};--zoom:{1 / share:.5f}"}


def link_marks(links: Sequence[LinkResult], time: TimeAxis, until_s: float | None = None) -> list[LinkMark]:
    """Return one row per link, in order of cause. `until_s` is the present time of a run in progress."""
    return [_link_mark(result, links, time, until_s) for result in links]


def _link_mark(result: LinkResult, links: Sequence[LinkResult], time: TimeAxis, until_s: float | None) -> LinkMark:
    at_s = result.fired_at_s
    if result.is_doubted:
        measured_s = result.as_measured().fired_at_s
        return LinkMark(result, f"uncertain: {'did not fire' if measured_s is None else f'fired at {offset(measured_s - time.origin_s)}'}")
    if at_s is None:
        texts = {"unknown": "not judged", "quiet": "did not fire"} if until_s is None else {}
        return LinkMark(result, "not measured" if result.status == "unmeasured" else texts.get(result.status, "has not fired"))
    width = time.width_percent(at_s, (until_s or time.end_s) if result.recovered_at_s is None else max(result.recovered_at_s, at_s))
    text = offset(at_s - time.origin_s)
    if result.after is None or result.lag_s is None or result.link == metastable.LINK_NUMBER:
        return LinkMark(result, text, time.percent_at(at_s), width)
    text += f", {result.lag_s:.0f} s after {name_preceding_link(result, links)}"
    return LinkMark(
        result, text, time.percent_at(at_s), width, [link.link for link in links].index(result.after), time.percent_at(at_s - result.lag_s)
    )


def name_preceding_link(result: LinkResult, links: Sequence[LinkResult]) -> str:
    """Name what a link's lag counts from. That is its cause, or the flood if the cause is a backlog that Kafka's return released."""
    cause = next((link for link in links if link.link == result.after), None)
    flood_s = cause.evidence.get("flood_at_s") if cause else None
    from_flood = flood_s is not None and flood_s <= (result.fired_at_s or 0)
    return f"the flood of link {result.after}" if from_flood else f"link {result.after}"


def shaded_periods(history: History, times: RunTimes | None, time: TimeAxis, origin_s: float = 0.0) -> list[dict[str, Any]]:
    """Return the shaded periods: each fault, each action, and the flood. `origin_s` is the run's time at 0 on the axis."""
    end_s = run_time_axis(history, times).end_s
    periods = []
    for fault in (fault for fault in history.faults if "injected" in fault.changes):
        kind = ACTIONS.get(fault.name)  # Another version may have other faults.
        spans_s = [(fault.injected_s, end_s if fault.healed_s == math.inf else fault.healed_s)]
        if kind and kind.acts_once:  # A kill is a moment, so it is drawn as one second.
            spans_s = [(at_s, at_s + 1) for at_s in sorted(set(fault.pods.values())) or [fault.injected_s]]
        periods += [(kind.title if kind else fault.name, "fault", *span_s) for span_s in spans_s]
    for action in action_results(history, {}):
        if (started_s := action.started_at_s) is not None:
            until_s = action.ended_at_s or max(end_s, started_s)
            periods.append((action.action, "action", started_s, until_s))
    if times and (flood := flood_period_s(history, times)):
        periods.append(("Log flood", "flood", *flood))
    return [{"label": label, "kind": kind, **time.period_geometry(begin - origin_s, end - origin_s)} for label, kind, begin, end in periods]


def node_strips(history: History, time: TimeAxis, until_s: float | None = None) -> list[dict[str, Any]]:
    """Return one strip per node with its Ready states. Nodes beyond `NODE_STRIPS_MAX` are summarized in one row."""
    by_node = ready_intervals(history, until_s or time.end_s)
    shown = sorted(by_node)[:NODE_STRIPS_MAX]
    rows = []
    for node in shown:
        states = by_node[node]
        bad_s = sum(s.end_s - max(s.begin_s, time.begin_s) for s in states if s.ready != "True" and s.end_s > time.begin_s)
        parts = [
            {**time.period_geometry(max(s.begin_s, time.begin_s), s.end_s), "ready": s.ready}
            for s in states
            if time.width_percent(s.begin_s, s.end_s) > 0
        ]
        words = "always Ready" if bad_s == 0 else f"not Ready for {number(bad_s, 's')}"
        rows.append({"node": short_node(node), "tone": node_colour(node, shown), "parts": parts, "words": words})
    if others := [states for node, states in by_node.items() if node not in shown]:
        lost = sum(any(stretch.ready != "True" for stretch in states) for states in others)
        rows.append(
            {"node": f"{len(others):,} more", "tone": "grey", "parts": [], "words": f"{lost:,} of them were not Ready at some time"}
        )
    return rows


def phase_spans(history: History, time: TimeAxis, origin_s: float = 0.0) -> list[dict[str, Any]]:
    """Return the phases that have a duration, for the ruler at the top."""
    spans = {name: span for name in ("steady", "outage", "flood", "recovery") if (span := history.phase_span_s(name))}
    placed = [{"name": name, **time.period_geometry(begin_s - origin_s, end_s - origin_s)} for name, (begin_s, end_s) in spans.items()]
    return [phase for phase in placed if phase["width"] > 0]


def chart_data(time: TimeAxis, clock: str, shaded: Sequence[dict[str, Any]], charts: Iterable[Panel]) -> dict[str, Any]:
    """Return the data that the scripts of a page draw. `clock` is the label of the time axis."""
    return {
        "begin_s": time.begin_s - time.origin_s,
        "end_s": time.end_s - time.origin_s,
        "rest": clock,
        "shades": [{name: shade[name] for name in ("kind", "begin_s", "end_s")} for shade in shaded],
        "panels": [embedded_chart_data(panel, time.begin_s, time.end_s, time.origin_s) for panel in charts],
    }
