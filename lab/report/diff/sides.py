"""Aligns two runs at Kafka's return, or at what each has instead, so that charts can show both."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import PurePath

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, peak_value
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import join_with_and, short_node
from lab.history.history import History, Sample
from lab.report.panels import ChartLine, Panel, build_panels, legend_row
from lab.report.run.chain import STEADY_SHOWN_S, TimeAxis
from lab.report.run.overview import Overview

BUCKET_S = 2.0
"""The nodes are combined over this interval, which is their sampling interval."""

RUN_COLOURS = ("n1", "n2")


@dataclass(frozen=True, slots=True)
class AlignedRun:
    """A side is one of the two compared runs.

    Args:
        label: such as `A cascade`.
        name: of its folder.
        times: its times on its own clock.
        clock: its zero is that of the common clock.
    """

    label: str
    name: str
    history: History
    verdict: Verdict
    times: RunTimes
    clock: IncidentClock

    @property
    def origin_s(self) -> float:
        """Return the run's time that is 0 on the common clock."""
        return self.clock.zero_s

    @property
    def axis(self) -> TimeAxis:
        """Return the run's time axis on the common clock."""
        return TimeAxis(self.times.begin_s - self.origin_s, self.times.end_s - self.origin_s)

    def to_common_clock(self, at_s: float | None) -> float | None:
        """Convert a time from the run's clock to the common clock."""
        return None if at_s is None else at_s - self.origin_s


def align_run(letter: str, name: str, history: History, verdict: Verdict) -> AlignedRun:
    """Prepare a run for a comparison.

    Raises:
        Refused: it has no complete steady phase, so it cannot be aligned.
    """
    times = RunTimes.from_history(history)
    if times is None:
        raise Refused(f"compare {name}", "its steady phase never ended, so it cannot be aligned", "choose another run")
    clock = IncidentClock.from_history(history)
    label = f"{letter} {history.header['experiment']['name']}{_describe_fixes(history)}{' (simulated)' if history.is_simulated else ''}"
    return AlignedRun(label, name, history, verdict, times, clock)


def _describe_fixes(history: History) -> str:
    """Return the fixes in the run's command, as ` with broker-quota`, or "" if it has none."""
    names = re.findall(r" --fix[ =]('[^']+'|\S+)", str(history.header.get("command", "")))
    fixes = [PurePath(name.strip("'")).name or name for name in names]
    return f" with {join_with_and(fixes)}" if fixes else ""


def common_axis(sides: Sequence[AlignedRun]) -> TimeAxis:
    """Return the axis from the earlier start to the later end."""
    return TimeAxis(min(run.axis.begin_s for run in sides), max(run.axis.end_s for run in sides))


def common_incident_axis(sides: Sequence[AlignedRun]) -> TimeAxis:
    """Return the part of `common_axis` from shortly before the earlier fault."""
    whole = common_axis(sides)
    return TimeAxis(max(whole.begin_s, min(run.times.steady_end_s - run.origin_s for run in sides) - STEADY_SHOWN_S), whole.end_s)


def build_overviews(sides: Sequence[AlignedRun]) -> list[Overview]:
    """Return the overview of each run, with the same time axis and the same scales."""
    time = common_incident_axis(sides)
    scale_bytes = max(max(link.peak or 0, link.evidence.get("backlog_bound_bytes", 0)) for link in (run.verdict.link(1) for run in sides))
    axes = (TimeAxis(time.begin_s + run.origin_s, time.end_s + run.origin_s, run.origin_s) for run in sides)
    return [
        Overview(run.history, run.verdict.as_measured().links, run.verdict.requests, run.clock, axis, run.times.end_s, scale_bytes)
        for run, axis in zip(sides, axes, strict=True)
    ]


def overlay_charts(sides: Sequence[AlignedRun]) -> list[tuple[Panel, list[dict[str, str]]]]:
    """Return one chart for each line of the report, with both runs and their figures as text.

    The lines of all nodes are combined to their maximum. Single samples are skipped if there is a line with their percentile.
    """
    charts: dict[tuple[str, str], tuple[Panel, list[ChartLine], list[dict[str, str]]]] = {}
    for run, tone in zip(sides, RUN_COLOURS, strict=True):
        for key, (panel, points) in _chart_lines_by_key(run).items():
            _, lines, words = charts.setdefault(key, (panel, [], []))
            lines.append(ChartLine(run.label, tone, [Sample(point.at_s - run.origin_s, point.value) for point in points]))
            words.append(legend_row(ChartLine(run.label, tone, points), panel, run.times))
    named = []
    for (panel_id, label), (panel, lines, words) in charts.items():
        labels = [name for other_id, name in charts if other_id == panel_id]
        own_id = f"{panel_id}-{place}" if (place := labels.index(label)) else panel_id
        title = f"{panel.title}: {label}" if len(labels) > 1 else panel.title
        named.append((replace(panel, id=own_id, title=title, lines=lines, tall=False), words))
    return named


def _chart_lines_by_key(run: AlignedRun) -> dict[tuple[str, str], tuple[Panel, Series]]:
    """Return the chart and the points of each line of the run, keyed by chart and line name."""
    nodes = {short_node(event["node"]) for event in run.history.events_of("node")}
    lines: dict[tuple[str, str], tuple[Panel, Series]] = {}
    for panel in build_panels(run.history):
        if all(line.label in nodes for line in panel.lines):
            frame = replace(panel, note=f"{panel.note} Maximum of all nodes.".strip())
            lines[panel.id, "nodes"] = (frame, bucket_maxima([line.points for line in panel.lines]))
            continue
        for line in [line for line in panel.lines if line.style not in {"dots", "rings"}] or panel.lines:
            lines[panel.id, line.label] = (panel, line.points) if line.own is None else (replace(panel, note=""), line.own)
    return lines


def bucket_maxima(many: Sequence[Series]) -> list[Sample]:
    """Return the maximum in each `BUCKET_S`. A bucket without a value gives a missing sample."""
    merged = sorted((point for points in many for point in points), key=lambda point: point.at_s)
    buckets = groupby(merged, key=lambda point: point.at_s // BUCKET_S)
    return [Sample((bucket + 0.5) * BUCKET_S, peak_value(list(points))) for bucket, points in buckets]
