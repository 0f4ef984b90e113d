"""Renders the comparison of runbooks: a table, and the recoveries of all runs on one time axis that starts at the first action."""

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
TONES = ("n1", "n2", "n3", "n4", "n5", "n6")
COLUMNS = ("runbook", "recovered after", "links that did not recover", "failed requests", "lost lines", "lost lines against the control")

Curve = Sequence[tuple[float, float]]


@dataclass(frozen=True, slots=True)
class _Chart:
    title: str
    unit: str
    read: Callable[[History], Sequence[Sample]]
    summarize: Callable[[Sequence[float]], float]


_CHARTS = (
    _Chart("Failed requests", "share", lambda history: history.samples("requests_failed_ratio"), fmean),
    _Chart("Running pods", "pods", lambda history: history.samples("pods_running", "lab"), median),
    _Chart("Nodes NotReady", "nodes", lambda history: history.samples("nodes_not_ready", "cluster"), median),
    _Chart("Median read at Consul's servers", "answer ms", lambda history: latencies_ms(history, "consul_read_ms"), median),
)


@dataclass(frozen=True, slots=True)
class ComparedRun:
    """Holds what the comparison shows of one run, so that its history need not stay in memory.

    Args:
        runbook: the name of its runbook.
        href: the address of its report.
        recovery: from its verdict.
        counts: is false if its verdict is unknown.
        recovered_after_s: is infinite without a recovery, and None without a collapse.
        curves: the points of each chart by title, with times from the first action.
    """

    runbook: str
    href: str
    recovery: Recovery
    counts: bool
    recovered_after_s: float | None
    curves: Mapping[str, Curve]

    @property
    def is_control(self) -> bool:
        """Return whether this is a valid run whose runbook does nothing."""
        return self.counts and {(action.action, action.step is None) for action in self.recovery.actions} == {("do-nothing", False)}


def summarize_for_comparison(runbook: str, href: str, history: History, verdict: Verdict, recovery: Recovery) -> ComparedRun:
    """Reduce a run to what the comparison shows."""
    curves = {}
    for chart in _CHARTS:
        buckets = defaultdict(list)
        for at_s, value in timed_values(chart.read(history)):
            if -BEFORE_S <= (since_s := at_s - recovery.counted_from_s) < recovery.watched_s:
                buckets[math.floor(since_s / BUCKET_S)].append(value)
        curves[chart.title] = [((place + 0.5) * BUCKET_S, chart.summarize(values)) for place, values in sorted(buckets.items())]
    return ComparedRun(runbook, href, recovery, not verdict.is_inconclusive, recovery_count.recovered_after_s(verdict), curves)


def conclusion(runs: Sequence[ComparedRun]) -> list[str]:
    """Say how often each runbook ended a collapse, and whether the runs are too few to compare the runbooks."""
    times_s = {run.runbook: [other.recovered_after_s for other in runs if other.counts and other.runbook == run.runbook] for run in runs}
    counts = "; ".join(f"{runbook}: {recovery_count.format_recoveries(times)}" for runbook, times in times_s.items())
    return [f"Recovered with {counts}.", *filter(None, [recovery_count.undecided_sentence(times_s)])]


def markdown_table(runs: Sequence[ComparedRun]) -> str:
    """Return a table with one row for each run, followed by the conclusion and the notes."""
    lines = table_lines([COLUMNS, *(cells for _, cells in _table_rows(runs))])
    return "\n".join([*lines, "", *conclusion(runs), "", " ".join(_notes(runs))]) + "\n"


def screen_lines(runs: Sequence[ComparedRun], room: int, columns: int = screen.COLUMNS) -> list[str]:
    """Return the answer, the table and its notes for a terminal, in at most `room` lines."""
    opening = screen.wrap(" ".join(conclusion(runs)), 0, columns)
    notes = screen.wrap(" ".join(_notes(runs)), 0, columns)
    table = screen.table([COLUMNS, *(cells for _, cells in _table_rows(runs))], "  ", columns)
    return [*opening, "", *screen.first_lines(table, room - len(opening) - len(notes) - 2), "", *notes]


def render_comparison(runs: Sequence[ComparedRun], changes: Sequence[str]) -> str:
    """Render the page. `changes` are the settings that all runs of the command had."""
    counted = [run for run in runs if run.counts]
    end_s = 60.0 * max(1, math.ceil(max((run.recovery.watched_s for run in counted), default=0) / 60))
    names = list(dict.fromkeys(run.runbook for run in counted if not run.is_control))
    tones = {run.runbook: "soft" if run.is_control else TONES[names.index(run.runbook) % len(TONES)] for run in counted}

    def x(at_s: float) -> float:
        return round(100 * (min(at_s, end_s) + BEFORE_S) / (end_s + BEFORE_S), 2)

    return render_template(
        "runbooks.html.j2",
        None,
        changes=" ".join(changes),
        conclusion=conclusion(runs),
        columns=COLUMNS,
        rows=_table_rows(runs),
        notes=_notes(runs),
        tones=tones,
        ticks=[(x(at_s), at_s // 60) for at_s in range(0, int(end_s) + 1, 60 * math.ceil(end_s / 720))],
        lanes=[_lane(run, x) for run in counted],
        charts=[_chart_context(chart, counted, x) for chart in _CHARTS if any(run.curves[chart.title] for run in counted)],
    )


def _table_rows(runs: Sequence[ComparedRun]) -> list[tuple[str, list[str]]]:
    control_losses = [run.recovery.lost_lines for run in runs if run.is_control and run.recovery.lost_lines is not None]
    rows = []
    for run in (run for run in runs if run.counts):
        recovery = run.recovery
        lost = recovery.lost_lines
        cells = [
            run.runbook,
            _describe_time(run),
            ", ".join(str(link.link) for link in recovery.links if link.after_s is None) or "none",
            "-" if recovery.requests is None else f"{recovery.requests_failed:,} of {recovery.requests:,}",
            "-" if lost is None else f"{lost:,}",
            "-" if lost is None or run.is_control or not control_losses else f"{lost - median(control_losses):+,.0f}",
        ]
        rows.append((run.href, cells))
    return rows


def _describe_time(run: ComparedRun) -> str:
    recovery = run.recovery
    if run.recovered_after_s is None:
        return recovery_count.NO_COLLAPSE
    if recovery.after_s is not None:
        return f"{recovery.after_s:.0f} s"
    return f"{'not within' if recovery.status == 'not recovered' else 'too soon to tell after'} {recovery.watched_s:.0f} s"


def _notes(runs: Sequence[ComparedRun]) -> list[str]:
    stable = " or ".join(f"{stable_s:g}" for stable_s in sorted({run.recovery.stable_s for run in runs}))
    notes = [
        f"Each row is one run, and times count from its first action. Recovered means steady for {stable} s at full load.",
        recovery_count.RULE,
        "Requests are counted until the recovery or the end of the run, and lost lines over the whole run, however long it was.",
    ]
    if unknown := [run.runbook for run in runs if not run.counts]:
        notes.append(f"These runs are left out, because their verdict is unknown: {', '.join(unknown)}.")
    if not any(run.is_control for run in runs):
        notes.append("There is no control run, so the platform might also have recovered by itself.")
    if any(run.runbook.endswith("(stored)") for run in runs):
        notes.append("A stored run may differ from the others in more than its runbook.")
    return notes


def _lane(run: ComparedRun, x: Callable[[float], float]) -> dict[str, Any]:
    """Return the bars of a run: the outage until the recovery, the steady time after it, and each action."""
    recovery = run.recovery
    back_s = recovery.watched_s if recovery.after_s is None else recovery.after_s
    actions = []
    for action in recovery.actions:
        if action.started_at_s is not None and action.action != "do-nothing":
            end_s = recovery.watched_s if action.ended_at_s is None else action.ended_at_s - recovery.counted_from_s
            actions.append((action.action, x(action.started_at_s - recovery.counted_from_s), x(end_s)))
    spans = {"down": (x(0), x(back_s)), "steady": (x(back_s), x(recovery.watched_s))}
    return {"runbook": run.runbook, "href": run.href, "label": _describe_time(run), "actions": actions, **spans}


def _chart_context(chart: _Chart, runs: Sequence[ComparedRun], x: Callable[[float], float]) -> dict[str, Any]:
    top = max(value for run in runs for _, value in run.curves[chart.title]) or 1.0
    lines = [(run.runbook, " ".join(f"{x(at_s)},{100 - 100 * value / top:.1f}" for at_s, value in run.curves[chart.title])) for run in runs]
    return {"title": chart.title, "top": number(top, chart.unit), "lines": lines}
