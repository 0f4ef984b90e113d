"""Puts two runs on one clock, so that a chart can show both.

Each run is a *side* of the comparison. Zero on the *common clock* is the moment of Kafka's return
in each run, or the event that the run has instead.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import NamedTuple

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, peak_value
from lab.checkers.system_cpu import worst_share_over_time
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import short_node
from lab.history.history import History, Sample
from lab.report.folder import name_run
from lab.report.panels import SYSTEM_SERVICES_PANEL, ChartLine, Panel, build_panels, legend_row
from lab.report.run.chain import STEADY_SHOWN_S, TimeAxis
from lab.report.run.overview import Overview

BUCKET_S = 2.0
"""The nodes are combined over this interval, which is their sampling interval."""

RUN_COLOURS = ("n1", "n2")

Legend = list[dict[str, str]]


@dataclass(frozen=True, slots=True)
class AlignedRun:
    """Holds one of the two compared runs.

    Args:
        label: the run's name in tables and charts, such as `A cascade`.
        name: the name of the run's folder.
        times: the run's times on its own clock.
        clock: says which moment of the run is zero on the common clock.
    """

    label: str
    name: str
    history: History
    verdict: Verdict
    times: RunTimes
    clock: IncidentClock

    @property
    def letter(self) -> str:
        return self.label.partition(" ")[0]

    @property
    def introduction(self) -> str:
        """Return the line that tells readers which run the label stands for."""
        return f"{self.label}: {self.name}, aligned on {self.clock.event}"

    @property
    def origin_s(self) -> float:
        """Return the run's time that is 0 on the common clock."""
        return self.clock.zero_s

    @property
    def axis(self) -> TimeAxis:
        """Return the run's time axis on the common clock."""
        return TimeAxis(self.times.begin_s - self.origin_s, self.times.end_s - self.origin_s)

    def to_common_clock(self, at_s: float | None) -> float | None:
        return None if at_s is None else at_s - self.origin_s


class _SourceLine(NamedTuple):
    """Holds a line of one run's report, and the panel that it is from."""

    panel: Panel
    points: Series


@dataclass(frozen=True, slots=True)
class _OverlaidLines:
    """Collects the same line from each run, and the panel that it is from by the run's letter."""

    panels: dict[str, Panel] = field(default_factory=dict)
    lines: list[ChartLine] = field(default_factory=list)
    legend: Legend = field(default_factory=list)


def align_run(letter: str, name: str, history: History, verdict: Verdict) -> AlignedRun:
    """Prepare a run as side `letter` of a comparison.

    Raises:
        Refused: the run has no complete steady phase.
    """
    times = RunTimes.from_history(history)
    if times is None:
        cause = "its steady phase never ended, so it cannot be aligned"
        raise Refused(f"compare {name}", cause, "choose another run")

    label = f"{letter} {name_run(history.header.fields)}"
    return AlignedRun(label, name, history, verdict, times, IncidentClock.from_history(history))


def common_axis(sides: Sequence[AlignedRun]) -> TimeAxis:
    """Return the axis from the earlier start to the later end."""
    begin_s = min(run.axis.begin_s for run in sides)
    end_s = max(run.axis.end_s for run in sides)
    return TimeAxis(begin_s, end_s)


def common_incident_axis(sides: Sequence[AlignedRun]) -> TimeAxis:
    """Return the part of `common_axis` from shortly before the earlier fault."""
    whole = common_axis(sides)
    first_fault_s = min(run.times.steady_end_s - run.origin_s for run in sides)
    return TimeAxis(max(whole.begin_s, first_fault_s - STEADY_SHOWN_S), whole.end_s)


def build_overviews(sides: Sequence[AlignedRun]) -> list[Overview]:
    """Return the overview of each run, with the same time axis and the same scales."""
    incident = common_incident_axis(sides)
    scale_bytes = max(_backlog_scale_bytes(run.verdict) for run in sides)
    members = [peak_value(run.history.samples("stand_in_members_total")) or 0 for run in sides]

    overviews = []
    for run in sides:
        axis = TimeAxis(
            incident.begin_s + run.origin_s, incident.end_s + run.origin_s, run.origin_s
        )
        overview = Overview.of_judged_run(run.history, run.verdict)
        overview = replace(overview, backlog_scale_bytes=scale_bytes, members_scale=max(members))
        overviews.append(replace(overview, time=axis, limits=()))
    return overviews


def _backlog_scale_bytes(verdict: Verdict) -> float:
    flood = verdict.link(1)
    bound_bytes: float = flood.evidence.get("backlog_bound_bytes", 0)
    return max(flood.peak or 0, bound_bytes)


def overlay_charts(sides: Sequence[AlignedRun]) -> list[tuple[Panel, Legend]]:
    """Return a chart for each line of a run's report, with that line from both runs."""
    overlays: dict[tuple[str, str], _OverlaidLines] = {}
    for run, tone in zip(sides, RUN_COLOURS, strict=True):
        for key, (panel, points) in _lines_to_compare(run).items():
            overlay = overlays.setdefault(key, _OverlaidLines())
            overlay.panels[run.letter] = panel
            shifted = [Sample(point.at_s - run.origin_s, point.value) for point in points]
            overlay.lines.append(ChartLine(run.label, tone, shifted))
            overlay.legend.append(legend_row(ChartLine(run.label, tone, points), panel, run.times))

    charts = []
    for (panel_id, label), overlay in overlays.items():
        chart = replace(_shared_panel(overlay.panels), lines=overlay.lines, tall=False)

        # A panel with several lines has become several charts, which need their own titles and ids.
        labels = [line_label for source_id, line_label in overlays if source_id == panel_id]
        if len(labels) > 1:
            chart = replace(chart, title=f"{chart.title}: {label}")
        if label != labels[0]:
            chart = replace(chart, id=f"{panel_id}-{labels.index(label)}")
        charts.append((chart, overlay.legend))
    return charts


def _shared_panel(panels: Mapping[str, Panel]) -> Panel:
    """Return the first run's panel. A note or a bound that is not true of both names its run."""
    (letter, first), *others = panels.items()

    if any(panel.note != first.note for _, panel in others):
        notes = [f"{letter}: {panel.note}" for letter, panel in panels.items() if panel.note]
        first = replace(first, note=" ".join(notes))
    if first.bound and any(panel.bound != first.bound for _, panel in others):
        value, label = first.bound
        first = replace(first, bound=(value, f"{letter}: {label}"))
    return first


def _lines_to_compare(run: AlignedRun) -> dict[tuple[str, str], _SourceLine]:
    """Return the lines of the run's report, keyed by the id of their panel and by their label."""
    nodes = {short_node(event["node"]) for event in run.history.events_of("node")}

    lines = {}
    for panel in build_panels(run.history):
        if panel.id == SYSTEM_SERVICES_PANEL:
            lines[panel.id, "nodes"] = _worst_cpu_share(run, panel)
            continue

        if all(line.label in nodes for line in panel.lines):
            combined = replace(panel, note=f"{panel.note} Maximum of all nodes.".strip())
            maxima = bucket_maxima([line.points for line in panel.lines])
            lines[panel.id, "nodes"] = _SourceLine(combined, maxima)
            continue

        # Single samples are skipped if there is a line with their percentile.
        curves = [line for line in panel.lines if line.style not in {"dots", "rings"}]
        for line in curves or panel.lines:
            # The note of a stacked panel is not true of its unstacked values.
            source = panel if line.own is None else replace(panel, note="")
            lines[panel.id, line.label] = _SourceLine(source, line.unstacked_points)
    return {key: line for key, line in lines.items() if line.points}


def _worst_cpu_share(run: AlignedRun, panel: Panel) -> _SourceLine:
    """Return the line of the most starved node. Here the worst value is the lowest."""
    note = "The share of their steady use that they got on the worst app node."
    shares = replace(panel, unit="share", note=note, extreme="low")
    return _SourceLine(shares, worst_share_over_time(run.history, run.times))


def bucket_maxima(lines: Sequence[Series]) -> list[Sample]:
    """Return the maximum of all lines in each `BUCKET_S`. A bucket without a value is a gap."""
    merged = [point for line in lines for point in line]
    merged.sort(key=lambda point: point.at_s)

    buckets = groupby(merged, key=lambda point: point.at_s // BUCKET_S)
    return [Sample((index + 0.5) * BUCKET_S, peak_value(list(points))) for index, points in buckets]
