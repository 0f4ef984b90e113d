"""Finds the cause of each fired link, and checks that the links fired in order of cause.

A *link* is one numbered step of the cascade, and *fires* if that step happened. The chain branches:
starved nodes slow down their agents at once, and again later, when Kubernetes moves the pods. So a
link is in order if one of its causes fired before it, whatever the other links did.
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise

from lab.checkers.links.link_numbers import DEPLOY_LINK, EVICTION_LINK, GOSSIP_LINK, KAFKA_LINK
from lab.checkers.links.table import LINKS
from lab.checkers.result import LinkResult
from lab.core.formatting import join_with_and

ORDER_TOLERANCE_S = 5.0
"""An effect may be measured this long before its cause, which is two sampling intervals of each."""
AFTEREFFECT_S_MAX = 60.0
"""A link can cause another one until this long after it has recovered. Chosen: a starved node is
lost after at most 50 s."""
LINKS_AFTER_EVICTIONS = range(GOSSIP_LINK, DEPLOY_LINK + 1)
"""In the recorded run of `cascade`, these links follow the first eviction."""


def with_causes_and_lags(results: Sequence[LinkResult]) -> list[LinkResult]:
    """Return the results, in which each fired link has its cause and the seconds since then."""
    by_number = {result.link: result for result in results}
    return [_with_cause_and_lag(result, by_number) for result in results]


def _with_cause_and_lag(result: LinkResult, by_number: Mapping[int, LinkResult]) -> LinkResult:
    at_s = result.fired_at_s
    if at_s is None:
        return result

    candidates = result.ranked_causes
    if candidates is None:
        candidates = sorted(LINKS[result.link].causes, reverse=True)  # The nearest comes first.

    for number in candidates:
        cause = by_number.get(number)
        acting_since_s = _acting_since_s(cause, at_s) if cause else None
        if acting_since_s is not None:
            lag_s = round(max(0.0, at_s - acting_since_s), 3)
            return result.model_copy(update={"after": number, "lag_s": lag_s})
    return result


def _acting_since_s(cause: LinkResult, effect_s: float) -> float | None:
    """Return since when a link has acted, or None if it fired after the effect or is long over."""
    # A cause must come first. Only Kafka's outage may be measured later than its effect, because
    # the pods imitate a long outage with a burst of logs that can precede the first failed probe.
    tolerance_s = ORDER_TOLERANCE_S if cause.link == KAFKA_LINK else 0.0
    if cause.fired_at_s is None or cause.fired_at_s > effect_s + tolerance_s:
        return None
    if cause.recovered_at_s is not None and cause.recovered_at_s + AFTEREFFECT_S_MAX < effect_s:
        return None

    # Logs that wait for Kafka harm nothing until it is back, so they act from that moment on.
    flood_s: float | None = cause.evidence.get("flood_at_s")
    return flood_s if flood_s is not None and flood_s <= effect_s else cause.fired_at_s


def out_of_order_reasons(results: Sequence[LinkResult]) -> list[str]:
    """Return a sentence for each link that fired clearly before all of its fired causes."""
    fired_at_s = _firing_times_s(results)
    fired_by_faults = {result.link for result in results if result.causing_faults}

    reasons = []
    for link, at_s in fired_at_s.items():
        # Without a fired cause, something else fired the link, such as a flood without an outage.
        causes = [cause for cause in LINKS[link].causes if cause in fired_at_s]
        if not causes or link in fired_by_faults:
            continue

        first_cause_s = min(fired_at_s[cause] for cause in causes)
        if first_cause_s > at_s + ORDER_TOLERANCE_S:
            early_s = first_cause_s - at_s
            reasons.append(f"link {link} fired {early_s:.1f} s before any of its causes {causes}")
    return reasons


def fired_in_number_order(results: Sequence[LinkResult]) -> bool:
    """Return whether the links fired in the order of their numbers, which is the stricter order."""
    times_s = [at_s for _, at_s in sorted(_firing_times_s(results).items())]
    return all(later >= earlier - ORDER_TOLERANCE_S for earlier, later in pairwise(times_s))


def simulated_order_warnings(results: Sequence[LinkResult]) -> list[str]:
    """Given the results of a simulation, warn if containers give another order."""
    fired_at_s = _firing_times_s(results)
    eviction_s = fired_at_s.get(EVICTION_LINK)
    if KAFKA_LINK not in fired_at_s or eviction_s is None:
        return []

    fired = [link for link in LINKS_AFTER_EVICTIONS if link in fired_at_s]
    early = [link for link in fired if fired_at_s[link] < eviction_s]
    if not early:
        return []

    noun = "links" if len(early) > 1 else "link"
    numbers = join_with_and([str(link) for link in early])
    warning = (
        f"the simulator fires {noun} {numbers} before the first eviction, "
        "unlike the recorded run of cascade on containers (lab example); "
        "rely on which links fire, not on their order or their causes"
    )
    return [warning]


def _firing_times_s(results: Sequence[LinkResult]) -> dict[int, float]:
    return {result.link: result.fired_at_s for result in results if result.fired_at_s is not None}
