"""Renders the comparison of runbooks for the terminal, as Markdown and as a page.

A *runbook* is a list of actions that should end a collapse, and the *control* is a run whose
runbook does nothing. Every form has a table with one row for each run. The page also draws all
recoveries on one time axis, whose zero is each run's first action.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean, median
from typing import Any

from lab.checkers.recovery import Recovery
from lab.checkers.series import latencies_ms, timed_values
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import number
from lab.history.history import History, Sample
from lab.report import recovery_count
from lab.report.markdown import table_lines
from lab.report.template import render_template

BEFORE_S = 60.0
"""The axis starts this long before the first action, to show the state that the action met."""

BUCKET_S = 10.0
"""A point of a curve summarizes this many seconds, which is about 100 requests."""

TICK_INTERVALS_MAX = 12
TONES = ("n1", "n2", "n3", "n4", "n5", "n6")
COLUMNS = (
    "runbook",
    "recovered after",
    "links that did not recover",
    "failed requests",
    "lost lines",
    "lost lines against the control",
)

Curve = Sequence[tuple[float, float]]
"""Each point has the seconds since the first action, and a value."""


@dataclass(frozen=True, slots=True)
class _ChartDefinition:
    """Defines a chart. `summarize` reduces the values of one `BUCKET_S` to a point."""

    title: str
    unit: str
    read: Callable[[History], Sequence[Sample]]
    summarize: Callable[[Sequence[float]], float] = median


_CHARTS = (
    _ChartDefinition(
        "Failed requests", "share", lambda run: run.samples("requests_failed_ratio"), fmean
    ),
    _ChartDefinition("Running pods", "pods", lambda run: run.samples("pods_running", "lab")),
    _ChartDefinition(
        "Nodes NotReady", "nodes", lambda run: run.samples("nodes_not_ready", "cluster")
    ),
    _ChartDefinition(
        title="Median read at Consul's servers",
        unit="answer ms",
        read=lambda run: latencies_ms(run, "consul_read_ms"),
    ),
)


@dataclass(frozen=True, slots=True)
class RunbookRun:
    """Holds what the comparison shows of one run, so that its history need not stay in memory.

    Args:
        runbook: the name of the run's runbook.
        href: the address of the run's report.
        counts: is false if the verdict is unknown.
        recovered_after_s: is infinite without a recovery, and None without a collapse.
        curves: the points of each chart, by the chart's title.
    """

    runbook: str
    href: str
    recovery: Recovery
    counts: bool
    recovered_after_s: float | None
    curves: Mapping[str, Curve]

    @property
    def is_control(self) -> bool:
        """Return whether the run counts, and all its actions are runbook steps that do nothing."""
        actions = self.recovery.actions
        if not self.counts or not actions:
            return False
        return all(action.action == "do-nothing" and action.step is not None for action in actions)


@dataclass(frozen=True, slots=True)
class _Axis:
    """Lays out the time from `BEFORE_S` before the first action until `end_s` after it."""

    end_s: float

    def percent_at(self, at_s: float) -> float:
        return round(100 * (min(at_s, self.end_s) + BEFORE_S) / (self.end_s + BEFORE_S), 2)

    def ticks(self) -> list[tuple[float, int]]:
        """Return the position and the minute of each tick."""
        step_s = 60 * math.ceil(self.end_s / (60 * TICK_INTERVALS_MAX))
        ticks_s = range(0, int(self.end_s) + 1, step_s)
        return [(self.percent_at(at_s), at_s // 60) for at_s in ticks_s]


def summarize_for_comparison(
    runbook: str, href: str, history: History, verdict: Verdict, recovery: Recovery
) -> RunbookRun:
    """Reduce a run to what the comparison shows."""
    return RunbookRun(
        runbook=runbook,
        href=href,
        recovery=recovery,
        counts=not verdict.is_inconclusive,
        recovered_after_s=recovery_count.recovered_after_s(verdict),
        curves={chart.title: _build_curve(chart, history, recovery) for chart in _CHARTS},
    )


def _build_curve(chart: _ChartDefinition, history: History, recovery: Recovery) -> Curve:
    values_by_bucket = defaultdict(list)
    for at_s, value in timed_values(chart.read(history)):
        since_s = at_s - recovery.counted_from_s
        if -BEFORE_S <= since_s < recovery.watched_s:
            values_by_bucket[math.floor(since_s / BUCKET_S)].append(value)

    buckets = sorted(values_by_bucket.items())
    return [((index + 0.5) * BUCKET_S, chart.summarize(values)) for index, values in buckets]


def conclusion(runs: Sequence[RunbookRun]) -> list[str]:
    """Say how often each runbook ended a collapse, and whether the runs are too few to compare."""
    times_by_runbook: dict[str, list[float | None]] = {run.runbook: [] for run in runs}
    for run in runs:
        if run.counts:
            times_by_runbook[run.runbook].append(run.recovered_after_s)

    counts = [
        f"{runbook}: {recovery_count.format_recoveries(times_s)}"
        for runbook, times_s in times_by_runbook.items()
    ]
    sentences = [f"Recovered with {'; '.join(counts)}."]

    undecided = recovery_count.undecided_sentence(times_by_runbook)
    if undecided:
        sentences.append(undecided)
    return sentences


def markdown_table(runs: Sequence[RunbookRun]) -> str:
    """Return a table with one row for each run, followed by the conclusion and the notes."""
    rows = [cells for _, cells in _linked_rows(runs)]
    lines = [*table_lines([COLUMNS, *rows]), "", *conclusion(runs), "", " ".join(_notes(runs))]
    return "\n".join(lines) + "\n"


def screen_lines(runs: Sequence[RunbookRun], room: int, columns: int = screen.COLUMNS) -> list[str]:
    """Return the conclusion, the table and its notes for a terminal, in at most `room` lines."""
    opening = [*screen.wrap(" ".join(conclusion(runs)), 0, columns), ""]
    closing = ["", *screen.wrap(" ".join(_notes(runs)), 0, columns)]

    rows = [cells for _, cells in _linked_rows(runs)]
    table = screen.table([COLUMNS, *rows], "  ", columns)
    return [*opening, *screen.first_lines(table, room - len(opening) - len(closing)), *closing]


def render_comparison(runs: Sequence[RunbookRun], changes: Sequence[str]) -> str:
    """Render the page. `changes` are the settings that all runs of the command had."""
    counted = [run for run in runs if run.counts]
    longest_s = max((run.recovery.watched_s for run in counted), default=0)
    axis = _Axis(end_s=60.0 * max(1, math.ceil(longest_s / 60)))

    charts = []
    for chart in _CHARTS:
        has_points = any(run.curves[chart.title] for run in counted)
        if has_points:
            charts.append(_lay_out_chart(chart, counted, axis))

    return render_template(
        "runbooks.html.j2",
        chart_data=None,
        changes=" ".join(changes),
        conclusion=conclusion(runs),
        columns=COLUMNS,
        rows=_linked_rows(runs),
        notes=_notes(runs),
        tones=_tones_by_runbook(counted),
        ticks=axis.ticks(),
        lanes=[_lay_out_lane(run, axis) for run in counted],
        charts=charts,
    )


def _linked_rows(runs: Sequence[RunbookRun]) -> list[tuple[str, list[str]]]:
    """Return for each run that counts the address of its report, and its cells under `COLUMNS`."""
    losses = [run.recovery.lost_lines for run in runs if run.is_control]
    control_losses = [lost for lost in losses if lost is not None]
    return [(run.href, _row_cells(run, control_losses)) for run in runs if run.counts]


def _row_cells(run: RunbookRun, control_losses: Sequence[int]) -> list[str]:
    recovery = run.recovery
    unrecovered = [str(link.link) for link in recovery.links if link.after_s is None]
    links = ", ".join(unrecovered) or "none"

    requests = lost = against_control = "-"
    if recovery.requests is not None:
        requests = f"{recovery.requests_failed:,} of {recovery.requests:,}"
    if recovery.lost_lines is not None:
        lost = f"{recovery.lost_lines:,}"
        if control_losses and not run.is_control:
            against_control = f"{recovery.lost_lines - median(control_losses):+,.0f}"

    return [run.runbook, _describe_recovery_time(run), links, requests, lost, against_control]


def _describe_recovery_time(run: RunbookRun) -> str:
    recovery = run.recovery
    if run.recovered_after_s is None:
        return recovery_count.NO_COLLAPSE
    if recovery.after_s is not None:
        return f"{recovery.after_s:.0f} s"
    if recovery.status == "not recovered":
        return f"not within {recovery.watched_s:.0f} s"
    return f"too soon to tell after {recovery.watched_s:.0f} s"


def _notes(runs: Sequence[RunbookRun]) -> list[str]:
    stable_periods_s = sorted({run.recovery.stable_s for run in runs})
    stable = " or ".join(f"{stable_s:g}" for stable_s in stable_periods_s)
    times_note = (
        "Each row is one run, and times count from its first action. "
        f"Recovered means steady for {stable} s at full load."
    )
    counts_note = (
        "Requests are counted until the recovery or the end of the run, "
        "and lost lines over the whole run, however long it was."
    )
    notes = [times_note, recovery_count.RULE, counts_note]

    left_out = [run.runbook for run in runs if not run.counts]
    if left_out:
        names = ", ".join(left_out)
        notes.append(f"These runs are left out, because their verdict is unknown: {names}.")
    if not any(run.is_control for run in runs):
        notes.append(
            "There is no control run, so the platform might also have recovered by itself."
        )
    if any(run.runbook.endswith("(stored)") for run in runs):
        notes.append("A stored run may differ from the others in more than its runbook.")
    return notes


def _tones_by_runbook(runs: Sequence[RunbookRun]) -> dict[str, str]:
    runbooks = list(dict.fromkeys(run.runbook for run in runs if not run.is_control))

    tones = {}
    for run in runs:
        if run.is_control:
            tones[run.runbook] = "soft"
        else:
            tones[run.runbook] = TONES[runbooks.index(run.runbook) % len(TONES)]
    return tones


def _lay_out_lane(run: RunbookRun, axis: _Axis) -> dict[str, Any]:
    """Return the bars of a run: the outage, the steady time after the recovery, and each action."""
    recovery = run.recovery

    action_bars = []
    for action in recovery.actions:
        if action.started_at_s is None or action.action == "do-nothing":
            continue
        begin_s = action.started_at_s - recovery.counted_from_s
        if action.ended_at_s is None:
            end_s = recovery.watched_s
        else:
            end_s = action.ended_at_s - recovery.counted_from_s
        action_bars.append((action.action, axis.percent_at(begin_s), axis.percent_at(end_s)))

    outage_end_s = recovery.watched_s if recovery.after_s is None else recovery.after_s
    return {
        "runbook": run.runbook,
        "href": run.href,
        "label": _describe_recovery_time(run),
        "actions": action_bars,
        "down": (axis.percent_at(0), axis.percent_at(outage_end_s)),
        "steady": (axis.percent_at(outage_end_s), axis.percent_at(recovery.watched_s)),
    }


def _lay_out_chart(
    chart: _ChartDefinition, runs: Sequence[RunbookRun], axis: _Axis
) -> dict[str, Any]:
    """Return a chart with a line for each run, as SVG points in a box of 100 by 100."""
    values = []
    for run in runs:
        values += [value for _, value in run.curves[chart.title]]
    top = max(values) or 1.0

    lines = []
    for run in runs:
        curve = run.curves[chart.title]
        points = [f"{axis.percent_at(at_s)},{100 - 100 * value / top:.1f}" for at_s, value in curve]
        lines.append((run.runbook, " ".join(points)))
    return {"title": chart.title, "top": number(top, chart.unit), "lines": lines}
