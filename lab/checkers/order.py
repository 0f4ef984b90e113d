"""Checks whether the links of a run fired in order of cause.

The chain branches: starved nodes slow down their agents at once, and again later, when Kubernetes moves the pods. So a link is in order if
one of its causes fired before it, not only if all lower numbers did.
"""

import itertools
import math
from collections.abc import Mapping, Sequence

from lab.checkers.links import broker_away
from lab.checkers.links.table import LINKS
from lab.checkers.result import LinkResult
from lab.core.formatting import join_with_and

ORDER_TOLERANCE_S = 5.0
"""An effect may be measured this many seconds before its cause, which allows for two sampling intervals of each."""
AFTEREFFECT_S_MAX = 60.0
"""A link can cause another one until this long after it has recovered. Chosen: a starved node is lost after at most 50 s."""
LINKS_AFTER_EVICTIONS = range(5, 10)
"""In the recorded run of `cascade`, these links follow the evictions of link 4."""


def with_causes_and_lags(results: Sequence[LinkResult]) -> list[LinkResult]:
    """Add to each fired link its cause and the seconds since then. That is the first link that had fired and was not long over, of
    those that its evidence lists as `explained_by`, or else of all its causes from the nearest on.
    """
    by_number = {result.link: result for result in results}
    return [_with_cause_and_lag(result, by_number) for result in results]


def out_of_order_reasons(results: Sequence[LinkResult]) -> list[str]:
    """Return one sentence for each link that fired before all of its fired causes (`ORDER_TOLERANCE_S`).

    A link without any fired cause is not reported: something else caused it, such as a flood without an outage. Nor is a link whose
    evidence names the `faults` that caused it directly.
    """
    fired = {result.link: result.fired_at_s for result in results if result.fired_at_s is not None}
    by_faults = {result.link for result in results if result.evidence.get("faults")}
    wrong = []
    for link, at_s in fired.items():
        causes = [cause for cause in LINKS[link].causes if cause in fired]
        if causes and link not in by_faults and min(fired[cause] for cause in causes) > at_s + ORDER_TOLERANCE_S:
            early_s = min(fired[cause] for cause in causes) - at_s
            wrong.append(f"link {link} fired {early_s:.1f} s before any of its causes {causes}")
    return wrong


def fired_in_number_order(results: Sequence[LinkResult]) -> bool:
    """Return whether the links also fired in the order of their numbers, which is stricter than the order of cause."""
    times = [result.fired_at_s for result in sorted(results, key=lambda result: result.link) if result.fired_at_s is not None]
    return all(later >= earlier - ORDER_TOLERANCE_S for earlier, later in itertools.pairwise(times))


def simulated_order_warnings(results: Sequence[LinkResult]) -> list[str]:
    """Return a warning if a simulated outage of Kafka fired its links in another order than the containers do."""
    fired = {result.link: result.fired_at_s for result in results if result.fired_at_s is not None}
    early = [str(link) for link in LINKS_AFTER_EVICTIONS if {0, 4, link} <= fired.keys() and fired[link] < fired[4]]
    if not early:
        return []
    warning = (
        f"the simulator fires {'links' if len(early) > 1 else 'link'} {join_with_and(early)} before the first eviction, unlike the "
        "recorded run of cascade on containers (lab example); rely on which links fire, not on their order or their causes"
    )
    return [warning]


def _with_cause_and_lag(result: LinkResult, by_number: Mapping[int, LinkResult]) -> LinkResult:
    if (at_s := result.fired_at_s) is None:
        return result
    for number in result.evidence.get("explained_by", sorted(LINKS[result.link].causes, reverse=True)):
        cause = by_number.get(number)
        if cause is None or cause.fired_at_s is None:
            continue
        # A time-lapse fills the backlog before the probe has noticed that Kafka is away.
        tolerance_s = ORDER_TOLERANCE_S if number == broker_away.LINK.number else 0.0
        if cause.fired_at_s > at_s + tolerance_s:
            continue
        if cause.recovered_at_s is not None and cause.recovered_at_s + AFTEREFFECT_S_MAX < at_s:
            continue
        flood_s = cause.evidence.get("flood_at_s", math.inf)  # Logs that wait for Kafka harm nothing until it is back.
        since_s = flood_s if flood_s <= at_s else cause.fired_at_s
        return result.model_copy(update={"after": number, "lag_s": round(max(0.0, at_s - since_s), 3)})
    return result
