"""Lays out a run along its time axis: the chain of links, the nodes' strips and shaded periods.

A `TimeAxis` turns seconds into percent of the width, so the templates can draw these graphics at
any size and without a script. The *chain* has one row per link. A row shows when the link fired,
how long it lasted, and a line from the link that preceded it.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from lab.checkers.actions import action_results
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.log_flood import flood_period_s
from lab.checkers.links.nodes_not_ready import ReadyInterval, ready_intervals
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.core.formatting import number, offset, short_node
from lab.experiments.links import METASTABLE_LINK
from lab.faults.table import FAULTS
from lab.history.history import History
from lab.report.panels import Panel, embedded_chart_data, node_colour
from lab.report.run.actions import action_title

ROW_HEIGHT_PX = 38
"""A link's row has room for a line of text and a bar."""
STEADY_SHOWN_S = 30
"""The report opens on this much of the end of the steady phase. Earlier, the lab may still have
been sizing the nodes."""
NODE_STRIPS_MAX = 24
"""This many strips fit on a screen. A simulated cluster has thousands of nodes."""

_TICK_STEPS_S = (5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600)
_TICK_INTERVALS_MAX = 12


class Tick(NamedTuple):
    """Marks a round time on an axis. `x` is in percent."""

    x: float
    label: str


@dataclass(frozen=True, slots=True)
class TimeAxis:
    """Converts seconds on the run clock to percent of the width. Labels count from `origin_s`."""

    begin_s: float
    end_s: float
    origin_s: float = 0.0

    def percent_at(self, at_s: float) -> float:
        """Return the position of a time in percent, clamped to 0..100."""
        share = (at_s - self.begin_s) / max(self.end_s - self.begin_s, 1e-9)
        return round(100 * min(max(share, 0.0), 1.0), 3)

    def width_percent(self, begin_s: float, end_s: float) -> float:
        return round(self.percent_at(end_s) - self.percent_at(begin_s), 3)

    def period_geometry(self, begin_s: float, end_s: float) -> dict[str, Any]:
        """Return a period's times from the origin, and its position and width in percent."""
        return {
            "begin_s": round(begin_s - self.origin_s, 2),
            "end_s": round(end_s - self.origin_s, 2),
            "x": self.percent_at(begin_s),
            "width": self.width_percent(begin_s, end_s),
        }

    def ticks(self) -> list[Tick]:
        """Return round times with their labels, which are signed if the axis begins before 0."""
        step_s = self._tick_step_s()
        first_s = int(-((self.origin_s - self.begin_s) // step_s) * step_s)  # This rounds up.
        last_s = math.floor(self.end_s - self.origin_s)

        ticks = []
        for at_s in range(first_s, last_s + 1, step_s):
            label = offset(at_s) if self.begin_s < self.origin_s else f"{at_s} s"
            ticks.append(Tick(self.percent_at(self.origin_s + at_s), label))
        return ticks

    def _tick_step_s(self) -> int:
        for step_s in _TICK_STEPS_S:
            if (self.end_s - self.begin_s) / step_s <= _TICK_INTERVALS_MAX:
                return step_s
        return _TICK_STEPS_S[-1]


@dataclass(frozen=True, slots=True)
class LinkMark:
    """Describes the row of one link in the chain.

    Args:
        result: the link.
        text: the label, such as "+21 s, 9 s after link 2" or "did not fire".
        x, width: the bar of a link that fired, in percent.
        from_row, from_x: where the line from the preceding link starts, if there is such a line.
    """

    result: LinkResult
    text: str
    x: float = 0.0
    width: float = 0.0
    from_row: int | None = None
    from_x: float = 0.0


class _Shade(NamedTuple):
    label: str
    kind: str
    begin_s: float
    end_s: float


def run_time_axis(history: History, times: RunTimes | None) -> TimeAxis:
    """Return the axis from the start of the steady phase to the end of the run."""
    end_s = times.end_s if times else history.end_s
    zero_s = IncidentClock.from_history(history).zero_s
    return TimeAxis(history.origin_s, max(end_s, history.origin_s + 1), zero_s)


def incident_axis(whole: TimeAxis, times: RunTimes | None) -> TimeAxis:
    """Return the axis from shortly before the first fault to the end of the run."""
    if not times:
        return whole
    return replace(whole, begin_s=max(whole.begin_s, times.steady_end_s - STEADY_SHOWN_S))


def zoomed_ruler(focus: TimeAxis, whole: TimeAxis) -> dict[str, Any]:
    """Return the ticks of `focus` in percent of `whole`, and the CSS that zooms in on `focus`."""
    start = whole.percent_at(focus.begin_s)
    share = max(whole.width_percent(focus.begin_s, focus.end_s), 0.001) / 100
    ticks = [Tick(round(start + share * tick.x, 3), tick.label) for tick in focus.ticks()]
    return {"ticks": ticks, "style": f"--from:{start};--zoom:{1 / share:.5f}"}


def link_marks(
    links: Sequence[LinkResult], time: TimeAxis, until_s: float | None = None
) -> list[LinkMark]:
    """Return the rows of the chain. `until_s` is the present time of a run in progress."""
    return [_link_mark(result, links, time, until_s) for result in links]


def _link_mark(
    result: LinkResult, links: Sequence[LinkResult], time: TimeAxis, until_s: float | None
) -> LinkMark:
    if result.is_doubted:
        measured_s = result.as_measured().fired_at_s
        if measured_s is None:
            return LinkMark(result, "uncertain: did not fire")
        return LinkMark(result, f"uncertain: fired at {offset(measured_s - time.origin_s)}")

    fired_s = result.fired_at_s
    if fired_s is None:
        return LinkMark(result, _label_unfired(result.status, has_run_ended=until_s is None))

    if result.recovered_at_s is None:
        end_s = until_s or time.end_s
    else:
        end_s = max(result.recovered_at_s, fired_s)
    when = offset(fired_s - time.origin_s)
    mark = LinkMark(result, when, time.percent_at(fired_s), time.width_percent(fired_s, end_s))

    if result.after is None or result.lag_s is None or result.link == METASTABLE_LINK:
        return mark
    return replace(
        mark,
        text=f"{when}, {result.lag_s:.0f} s after {name_preceding_link(result, links)}",
        from_row=[link.link for link in links].index(result.after),
        from_x=time.percent_at(fired_s - result.lag_s),
    )


def _label_unfired(status: str, *, has_run_ended: bool) -> str:
    if status == "unmeasured":
        return "not measured"
    if has_run_ended and status == "unknown":
        return "not judged"
    if has_run_ended and status == "quiet":
        return "did not fire"
    return "has not fired"


def name_preceding_link(result: LinkResult, links: Sequence[LinkResult]) -> str:
    """Name what a link's lag counts from, such as "link 2".

    If the cause is a backlog that Kafka's return has released, the lag counts from that flood.
    """
    cause = next((link for link in links if link.link == result.after), None)
    flood_s = cause.evidence.get("flood_at_s") if cause else None
    if flood_s is not None and flood_s <= (result.fired_at_s or 0):
        return f"the flood of link {result.after}"
    return f"link {result.after}"


def shaded_periods(
    history: History, times: RunTimes | None, time: TimeAxis, origin_s: float = 0.0
) -> list[dict[str, Any]]:
    """Return the label, kind and geometry of each fault, each action, and the flood.

    `origin_s` is the run's time at 0 on the axis.
    """
    end_s = run_time_axis(history, times).end_s
    shades = [*_fault_shades(history, end_s), *_action_shades(history, end_s)]
    if times and (flood_s := flood_period_s(history, times)):
        shades.append(_Shade("Log flood", "flood", *flood_s))

    periods = []
    for shade in shades:
        geometry = time.period_geometry(shade.begin_s - origin_s, shade.end_s - origin_s)
        periods.append({"label": shade.label, "kind": shade.kind, **geometry})
    return periods


def _fault_shades(history: History, run_end_s: float) -> Iterator[_Shade]:
    for fault in history.faults:
        if "injected" not in fault.changes:
            continue

        fault_class = FAULTS.get(fault.name)  # Another version may have other faults.
        label = fault_class.title if fault_class else fault.name
        if fault_class and fault_class.acts_once:
            # A kill is a moment, so it is drawn as one second.
            kills_s = sorted(set(fault.pods.values())) or [fault.injected_s]
            for at_s in kills_s:
                yield _Shade(label, "fault", at_s, at_s + 1)
        else:
            end_s = run_end_s if fault.healed_s == math.inf else fault.healed_s
            yield _Shade(label, "fault", fault.injected_s, end_s)


def _action_shades(history: History, run_end_s: float) -> Iterator[_Shade]:
    for action in action_results(history):
        if action.started_at_s is not None:
            end_s = action.ended_at_s or max(run_end_s, action.started_at_s)
            yield _Shade(action_title(action), "action", action.started_at_s, end_s)


def node_strips(
    history: History, time: TimeAxis, until_s: float | None = None
) -> list[dict[str, Any]]:
    """Return a strip of Ready states per node. Nodes beyond `NODE_STRIPS_MAX` share one row."""
    by_node = ready_intervals(history, until_s or time.end_s)
    shown = sorted(by_node)[:NODE_STRIPS_MAX]
    strips = [_node_strip(node, node_colour(node, shown), by_node[node], time) for node in shown]

    hidden = [node for node in by_node if node not in shown]
    if hidden:
        lost = [node for node in hidden if _was_ever_lost(by_node[node])]
        words = f"{len(lost):,} of them were not Ready at some time"
        label = f"{len(hidden):,} more"
        strips.append({"node": label, "tone": "grey", "parts": [], "words": words})
    return strips


def _was_ever_lost(intervals: Sequence[ReadyInterval]) -> bool:
    return any(interval.ready != "True" for interval in intervals)


def _node_strip(
    node: str, tone: str, intervals: Sequence[ReadyInterval], time: TimeAxis
) -> dict[str, Any]:
    parts = []
    outages_s = []
    for interval in intervals:
        begin_s = max(interval.begin_s, time.begin_s)
        if time.width_percent(begin_s, interval.end_s) > 0:
            parts.append({**time.period_geometry(begin_s, interval.end_s), "ready": interval.ready})
        if interval.ready != "True" and interval.end_s > time.begin_s:
            outages_s.append(interval.end_s - begin_s)

    not_ready_s = sum(outages_s)
    words = "always Ready" if not_ready_s == 0 else f"not Ready for {number(not_ready_s, 's')}"
    return {"node": short_node(node), "tone": tone, "parts": parts, "words": words}


def phase_spans(history: History, time: TimeAxis, origin_s: float = 0.0) -> list[dict[str, Any]]:
    """Return the name and geometry of each phase that has a width, for the ruler at the top."""
    phases = []
    for name in ("steady", "outage", "flood", "recovery"):
        span_s = history.phase_span_s(name)
        if not span_s:
            continue

        begin_s, end_s = span_s
        geometry = time.period_geometry(begin_s - origin_s, end_s - origin_s)
        if geometry["width"] > 0:
            phases.append({"name": name, **geometry})
    return phases


def chart_data(
    time: TimeAxis, clock: str, shaded: Sequence[dict[str, Any]], charts: Iterable[Panel]
) -> dict[str, Any]:
    """Return the data that `charts.js` draws. `clock` is the label of the time axis."""
    shades = [
        {"kind": shade["kind"], "begin_s": shade["begin_s"], "end_s": shade["end_s"]}
        for shade in shaded
    ]
    panels = [
        embedded_chart_data(panel, time.begin_s, time.end_s, time.origin_s) for panel in charts
    ]
    return {
        "begin_s": time.begin_s - time.origin_s,
        "end_s": time.end_s - time.origin_s,
        "rest": clock,
        "shades": shades,
        "panels": panels,
    }
