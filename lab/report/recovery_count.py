"""Counts how often a runbook ended a collapse in repeated runs.

Only a run that collapsed can recover. So a run's time to recover has three forms: a number of
seconds, infinity if the run ended first, and None if the run does not count.
"""

import math
from collections.abc import Mapping, Sequence

from lab.checkers.links.link_numbers import VAULT_LINK
from lab.checkers.verdict import Verdict
from lab.core.formatting import join_with_and, pluralize

EVICTED_SHARE_MIN = 0.5
"""Chosen: runs that lost one or two of five nodes had a fifth of their pods evicted, and the others
at least three fifths."""

COLLAPSES_MIN = 3
"""Chosen: collapses differ so much in depth that one or two do not tell runbooks apart."""

RULE = (
    "A run counts for the recovery only if it collapsed: "
    "at least half of the pods were evicted, or Vault was down."
)
NO_COLLAPSE = "no collapse"


def is_collapse(pods_evicted_share: float, *, was_vault_down: bool) -> bool:
    """Return whether a run with these results counts as a collapse."""
    return was_vault_down or pods_evicted_share >= EVICTED_SHARE_MIN


def has_collapsed(verdict: Verdict) -> bool:
    """Return whether the platform collapsed in this run."""
    claims = verdict.evidence.claims
    pods_evicted_share = claims.pods_evicted_share if claims else 0.0
    was_vault_down = verdict.link(VAULT_LINK).status == "fired"
    return is_collapse(pods_evicted_share, was_vault_down=was_vault_down)


def recovered_after_s(verdict: Verdict) -> float | None:
    """Return the time to recover, or None if the run did not collapse or measured no recovery."""
    if verdict.recovery is None or not has_collapsed(verdict):
        return None
    if verdict.recovery.after_s is None:
        return math.inf
    return verdict.recovery.after_s


def format_recoveries(times_s: Sequence[float | None]) -> str:
    """Format the `recovered_after_s` of some runs as a count, such as `1 of 2 collapses`."""
    collapses = [time_s for time_s in times_s if time_s is not None]
    if not collapses:
        return NO_COLLAPSE

    recovered = sum(math.isfinite(time_s) for time_s in collapses)
    return f"{recovered} of {pluralize(len(collapses), 'collapse')}"


def undecided_sentence(times_s: Mapping[str, Sequence[float | None]]) -> str | None:
    """Say which variants have too few collapses to compare, or return None if all have enough."""
    shortfalls = []
    for variant, variant_times_s in times_s.items():
        collapses = sum(time_s is not None for time_s in variant_times_s)
        if collapses < COLLAPSES_MIN:
            shortfalls.append(f"{variant} has {collapses}")

    if not shortfalls:
        return None
    return (
        f"Not decided: a comparison needs {COLLAPSES_MIN} collapses of each variant, "
        f"but {join_with_and(shortfalls)}."
    )
