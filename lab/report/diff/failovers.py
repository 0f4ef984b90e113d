"""Compares how long the failovers of two runs took.

A *failover* is the platform's reaction to a loss, such as moving the pods of a lost node. A run can
have several of each kind, and only the longest is compared.
"""

from lab.checkers.failover import failover_samples
from lab.core.formatting import NBSP
from lab.history.history import Sample
from lab.report.diff.rows import DiffRow, DiffTable
from lab.report.diff.sides import AlignedRun

FAILOVERS_TITLE = "Failover: longest time"

SERIES_TITLES = {
    "node_detection_s": "node NotReady after",
    "pod_move_s": "pods ran elsewhere after",
    "node_return_s": "restarted node Ready after",
    "pod_replacement_s": "killed pod replaced after",
    "consul_leaderless_s": "Consul had no leader for",
}


def compare_failovers(first: AlignedRun, second: AlignedRun) -> DiffTable:
    """Return a row for each kind of failover that either run has."""
    rows = []
    for series, title in SERIES_TITLES.items():
        in_first = _longest_failover(first, series)
        in_second = _longest_failover(second, series)
        if in_first or in_second:
            change = _format_change(in_first, in_second)
            rows.append(DiffRow(title, _format_time(in_first), _format_time(in_second), change))
    return DiffTable(FAILOVERS_TITLE, rows, "B less A")


def _longest_failover(run: AlignedRun, series: str) -> Sample | None:
    """Return the longest failover. An unfinished one counts as longer than any finished one."""
    failovers = failover_samples(series, run.history, run.times.end_s)
    unfinished = [failover for failover in failovers if _is_unfinished(failover)]
    candidates = unfinished or failovers
    return max(candidates, key=lambda failover: failover.value or 0, default=None)


def _is_unfinished(failover: Sample) -> bool:
    return failover.reason is not None


def _format_time(failover: Sample | None) -> str:
    if failover is None:
        return "-"
    if _is_unfinished(failover):
        return f">{failover.value:.0f}{NBSP}s, unfinished"
    return f"{failover.value:.1f}{NBSP}s"


def _format_change(first: Sample | None, second: Sample | None) -> str:
    if first is None or second is None or _is_unfinished(first) or _is_unfinished(second):
        return ""

    change_s = (second.value or 0) - (first.value or 0)
    return f"{change_s:+.1f} s"
