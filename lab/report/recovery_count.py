"""Counts the recoveries in repeated runs of a runbook. Only a run that collapsed can recover."""

import math
from collections.abc import Mapping, Sequence

from lab.checkers.verdict import Verdict
from lab.core.formatting import join_with_and, pluralize

EVICTED_SHARE_MIN = 0.5
"""Chosen: runs that lost one or two of five nodes had a fifth of their pods evicted, and the others at least three fifths."""
COLLAPSES_MIN = 3
"""Chosen: collapses differ so much in depth that one or two do not tell runbooks apart."""
RULE = "A run counts for the recovery only if it collapsed: at least half of the pods were evicted, or Vault was down."
NO_COLLAPSE = "no collapse"
VAULT_LINK = 7


def is_collapse(pods_evicted_share: float, *, was_vault_down: bool) -> bool:
    """Return whether a run with these results counts as a collapse."""
    return was_vault_down or pods_evicted_share >= EVICTED_SHARE_MIN


def has_collapsed(verdict: Verdict) -> bool:
    """Return whether the platform collapsed in this run."""
    claims = verdict.evidence.claims
    return is_collapse(claims.pods_evicted_share if claims else 0.0, was_vault_down=verdict.link(VAULT_LINK).status == "fired")


def recovered_after_s(verdict: Verdict) -> float | None:
    """Return the time to recover: infinity if the run ended first, and None if it has no recovery or did not collapse."""
    if verdict.recovery is None or not has_collapsed(verdict):
        return None
    return math.inf if verdict.recovery.after_s is None else verdict.recovery.after_s


def format_recoveries(times_s: Sequence[float | None]) -> str:
    """Format the `recovered_after_s` of some runs as a count, such as `1 of 2 collapses`."""
    collapses = [time_s for time_s in times_s if time_s is not None]
    return f"{sum(map(math.isfinite, collapses))} of {pluralize(len(collapses), 'collapse')}" if collapses else NO_COLLAPSE


def undecided_sentence(times_s: Mapping[str, Sequence[float | None]]) -> str | None:
    """Say which variants have too few collapses to be compared, or return None if all have enough."""
    counts = {variant: sum(time_s is not None for time_s in runs) for variant, runs in times_s.items()}
    too_few = [f"{variant} has {count}" for variant, count in counts.items() if count < COLLAPSES_MIN]
    return f"Not decided: a comparison needs {COLLAPSES_MIN} collapses of each variant, but {join_with_and(too_few)}." if too_few else None
