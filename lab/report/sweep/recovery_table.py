"""Builds a sweep's table of recoveries, with one row for each run that timed its recovery.

Collapses differ so much in depth that a median hides how a runbook did. A *control* is a run whose
runbook does nothing.
"""

from collections.abc import Sequence
from statistics import median

from lab.checkers.recovery import Recovery
from lab.checkers.verdict import Verdict
from lab.report import recovery_count
from lab.report.sweep.attempts import AttemptsByVariant, labelled_attempts

TITLE = "Time to recover, and its cost"
COLUMNS = (
    "run",
    "recovered after",
    "links that did not recover",
    "failed requests",
    "lost lines",
    "lost lines against the control",
)


def is_control(verdict: Verdict) -> bool:
    """Return whether the run counts, and all its actions are runbook steps that do nothing."""
    actions = verdict.recovery.actions if verdict.recovery else []
    if verdict.is_inconclusive or not actions:
        return False
    return all(action.action == "do-nothing" and action.step is not None for action in actions)


def table_and_caption(attempts: AttemptsByVariant) -> tuple[list[list[str]], str]:
    """Return the head and the rows, and a caption. Both are empty if no run took an action."""
    runs = [
        (label, verdict, verdict.recovery)
        for label, attempt in labelled_attempts(attempts)
        if (verdict := attempt.counted_verdict) and verdict.recovery
    ]
    if not any(recovery.has_acted for _, _, recovery in runs):
        return [], ""

    controls = [recovery for _, verdict, recovery in runs if is_control(verdict)]
    rows = [list(COLUMNS)]
    for label, verdict, recovery in runs:
        costs = _cost_cells(recovery, [] if is_control(verdict) else controls)
        rows.append([label, _describe_time(verdict, recovery), *costs])

    stable_periods_s = sorted({recovery.stable_s for _, _, recovery in runs})
    stable = " or ".join(f"{stable_s:g}" for stable_s in stable_periods_s)
    caption = (
        "Times count from a run's first action. "
        f"Recovered means steady for {stable} s at full load. "
        "Requests are counted until the recovery or the end of the run, "
        "and lost lines over the whole run, however long it was."
    )
    if not controls:
        caption += " No runbook did nothing, so the platform might also have recovered by itself."
    return rows, caption


def _describe_time(verdict: Verdict, recovery: Recovery) -> str:
    if not recovery_count.has_collapsed(verdict):
        return recovery_count.NO_COLLAPSE
    if recovery.after_s is not None:
        return f"{recovery.after_s:.0f} s"
    if recovery.status == "not recovered":
        return f"not within {recovery.watched_s:.0f} s"
    return f"too soon to tell after {recovery.watched_s:.0f} s"


def _cost_cells(recovery: Recovery, controls: Sequence[Recovery]) -> list[str]:
    unrecovered = [str(link.link) for link in recovery.links if link.after_s is None]
    control_losses = [control.lost_lines for control in controls if control.lost_lines is not None]

    requests = lost = against_control = "-"
    if recovery.requests is not None:
        requests = f"{recovery.requests_failed:,} of {recovery.requests:,}"
    if recovery.lost_lines is not None:
        lost = f"{recovery.lost_lines:,}"
        if control_losses:
            against_control = f"{recovery.lost_lines - median(control_losses):+,.0f}"
    return [", ".join(unrecovered) or "none", requests, lost, against_control]
