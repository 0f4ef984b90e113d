"""Tells that a run lost log lines, and decides whether a variant lost clearly more than another.

A variant can keep the platform up by dropping logs, so a result must not be read without them.
"""

from collections.abc import Sequence

from lab.checkers.verdict import Verdict
from lab.core.formatting import number, pluralize
from lab.report.chain_figures import LOST_LINES_FIGURE

CLEARLY_MORE_SHARE = 0.01
"""Chosen: a collapse loses up to 1 % of the lines with its pods, so runs differ by that much."""


def with_lost_lines(text: str, verdict: Verdict) -> str:
    """Add a run's missing lines, if it has any, to the first sentence of a text."""
    logs = verdict.logs
    if verdict.has_missing_lines:
        clause = "log lines are missing"  # The summary has the count of each shipper.
    elif logs and logs.lost and logs.written:
        lines = pluralize(logs.lost, "log line")
        verb = "was" if logs.lost == 1 else "were"
        clause = f"{lines} ({number(logs.lost / logs.written, 'share')}) {verb} lost"
    else:
        return text

    first_sentence, _, rest = text.removesuffix(".").partition(". ")
    return f"{first_sentence}; {clause}. {rest}." if rest else f"{first_sentence}; {clause}."


def has_lost_many_lines(verdict: Verdict) -> bool:
    """Return whether a shipper lost lines, or the run lost more than a collapse does anyway."""
    return verdict.has_missing_lines or worst_lost_share([verdict]) > CLEARLY_MORE_SHARE


def describe_extra_loss(runs: Sequence[Verdict], controls: Sequence[Verdict]) -> str | None:
    """Return words such as "21 % of the log lines, against 0.3 %", or None for no clear excess.

    The worst runs of both sides are compared. Without a control, any loss counts as extra.
    """
    share = worst_lost_share(runs)
    control_share = worst_lost_share(controls)
    if share <= control_share + CLEARLY_MORE_SHARE:
        return None

    loss = f"{number(share, 'share')} of the log lines"
    return f"{loss}, against {number(control_share, 'share')}" if controls else loss


def worst_lost_share(runs: Sequence[Verdict]) -> float:
    """Return the largest share of its lines that one of the runs lost, or 0."""
    return max((LOST_LINES_FIGURE.of(run) or 0.0 for run in runs), default=0.0)
