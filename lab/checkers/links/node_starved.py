"""Checks link 2: a node's kubelet and container runtime stop working properly.

A *link* is one step of the cascade. It *fires* if that step happened, and is *quiet* otherwise.
This one can fire in two ways, and the one that began first gives the result:

* The node is *starved*. Its lease expires, or it is short of CPU and also shows a symptom: a
  missed lease renewal, or slow answers from the runtime.
* The runtime is *blocked*. The node has CPU, but the runtime does not report a container's status,
  or the kubelet no longer lists its containers.

The *lease gap* is the time since the kubelet's last heartbeat. *CRI* is the runtime's API. A
*cap* is the CPU limit of a whole node, which the kernel enforces by throttling.
"""

import math
from collections.abc import Collection
from typing import Any

from lab.checkers.conditions import is_unanswered
from lab.checkers.links.link_numbers import FLOOD_LINK, STARVATION_LINK
from lab.checkers.links.nodes_not_ready import describe_node_count
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.periods import Period
from lab.checkers.result import Link, LinkResult, Measurement
from lab.checkers.run_times import RunTimes
from lab.checkers.running_nodes import LEASE_S, samples_of_running_nodes
from lab.checkers.series import (
    Series,
    by_target,
    has_enough_samples,
    peak_after_steady,
    peak_value,
    periods_above,
    present_values,
    recovery_time_s,
    samples_after_steady,
    steady_range,
    with_timeouts_as_values,
)
from lab.checkers.system_cpu import cpu_budgets, system_cpu_shares, tightest_cpu_margin
from lab.core.formatting import NBSP, number, pluralize
from lab.core.series import TIMED_OUT_MS
from lab.history.history import Event, History, Sample
from lab.history.planned_losses import find_node_stops

LEASE_GAP_FACTOR = 2
"""A lease is overdue only if its gap is also this multiple of the node's steady gap."""
MISSED_RENEWAL_GAP_S = LEASE_S / 2
"""A gap of half the lease means a missed renewal. It only counts on a node that is short of CPU,
since a busy API server also delays renewals."""

THROTTLED_RATIO_MIN = 0.8
"""A node is short of CPU when it is throttled in this share of scheduler periods. An idle node
briefly reaches 0.4."""
THROTTLED_THRESHOLD_MAX = 0.95
"""The threshold never exceeds this, even if bursts throttle a node in single steady samples."""
BUSY_CORES_SHARE_MIN = 0.9
"""A node without a cap is short of CPU at this share of its cores. The margin allows for jitter."""
SHORTAGE_SUSTAINED_S = 4
"""A shortage must last three samples, which is half of the 12 s grace period. So a lost node always
fires the link, and starting pods do not."""
SYMPTOM_LAG_S = 10
"""A symptom may follow a shortage by this much, since the kubelet needs a lease to catch up."""

CRI_SLOWDOWN_FACTOR = 10
SLOW_CRI_MS_MIN = 1000
"""CRI calls take tens of milliseconds, and the kubelet gives up after seconds."""
CRI_SUSTAINED_S = 2
"""Two calls in a row must be slow, because one may take a second while pods start under a cap."""
CRI_TIMEOUT_MS = TIMED_OUT_MS["cri_latency_ms"]

RUNTIME_BLOCKED_S = 10
"""A runtime is blocked when two status requests in a row for a stopping container time out."""
STALE_LIST_AGE_S = 60
"""The kubelet lists its containers every second, and reports NotReady after 180 s without a list.
The threshold is a third of that."""

PeriodsByNode = dict[str, list[Period]]


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if any node was starved or had a blocked runtime."""
    gaps = samples_of_running_nodes(history, "lease_gap_s")
    steady_gap = steady_range(gaps, times)
    later_gaps = samples_after_steady(gaps, times)
    if steady_gap is None or not present_values(later_gaps):
        return LINK.result("unknown", "too few lease_gap_s samples")

    throttling = samples_of_running_nodes(history, "node_throttled_ratio")
    saturated = _saturated_periods(history, throttling, times)
    shortages = _throttled_periods(throttling, times) | saturated

    cri_calls = samples_of_running_nodes(history, "cri_latency_ms")
    slow_runtime = _slow_runtime_periods(cri_calls, times)

    # A runtime that stalls while all cores are busy is starved, not blocked. So on such a node,
    # every stall counts as a symptom, also those during a shortage.
    for node, at_s in _blocked_since(history, shortages={}, times=times).items():
        if node in saturated:
            slow_runtime.setdefault(node, []).append((at_s, at_s + RUNTIME_BLOCKED_S))

    starved_since = _starved_since(gaps, shortages, slow_runtime, times)
    blocked_since = _blocked_since(history, shortages, times)
    evidence = _collect_evidence(history, starved_since, throttling, cri_calls, times)
    measurement = Measurement(LINK, steady_gap, peak_value(later_gaps), evidence)

    first_starved_s = min(starved_since.values(), default=math.inf)
    first_blocked_s = min(blocked_since.values(), default=math.inf)
    if first_blocked_s < first_starved_s:
        return _blocked_result(history, blocked_since, times, measurement)
    if starved_since:
        return _starved_result(history, starved_since, gaps, times, measurement)

    if not has_enough_samples(later_gaps):
        return measurement.unknown("more than half of the lease samples are missing")
    if find_node_stops(history):
        return measurement.quiet("every lease of the other nodes was renewed in time")
    return measurement.quiet("every lease was renewed in time")


def _throttled_periods(throttling: Series, times: RunTimes) -> PeriodsByNode:
    """Return when each capped node was short of CPU."""
    periods = {}
    for node, ratios in by_target(throttling).items():
        steady_ratio = _steady_p99(ratios, times)
        halfway_to_full = steady_ratio + (1 - steady_ratio) / 2
        threshold = min(max(THROTTLED_RATIO_MIN, halfway_to_full), THROTTLED_THRESHOLD_MAX)

        later_ratios = samples_after_steady(ratios, times)
        periods[node] = periods_above(later_ratios, threshold, SHORTAGE_SUSTAINED_S)
    return periods


def _saturated_periods(history: History, throttling: Series, times: RunTimes) -> PeriodsByNode:
    """Return when each uncapped node of a user's own cluster was short of CPU.

    Such a node is never throttled, so the sign is that it uses nearly all its cores.
    """
    capped_nodes = {ratio.target for ratio in throttling if ratio.value}
    used_cores = by_target(samples_after_steady(history.samples("node_cpu_cores"), times))

    periods = {}
    for node, budget in cpu_budgets(history).items():
        if node not in capped_nodes:
            busy_cores = BUSY_CORES_SHARE_MIN * budget["cores"]
            periods[node] = periods_above(used_cores[node], busy_cores, SHORTAGE_SUSTAINED_S)
    return periods


def _slow_runtime_periods(cri_calls: Series, times: RunTimes) -> PeriodsByNode:
    # The steady range covers all nodes, because each is sampled only every 4 s.
    steady_ms = steady_range(cri_calls, times)
    if steady_ms is None:
        return {}

    threshold_ms = max(CRI_SLOWDOWN_FACTOR * steady_ms.high, SLOW_CRI_MS_MIN)
    calls_by_node = by_target(_later_cri_calls(cri_calls, times))
    return {node: _slow_call_periods(calls, threshold_ms) for node, calls in calls_by_node.items()}


def _later_cri_calls(cri_calls: Series, times: RunTimes) -> list[Sample]:
    return with_timeouts_as_values(samples_after_steady(cri_calls, times), CRI_TIMEOUT_MS)


def _slow_call_periods(calls: Series, threshold_ms: float) -> list[Period]:
    """Return the periods of slow calls. Each starts when its first call passed the threshold."""
    # One tick of the probe can collect several calls, which then have the same time.
    first_slow_call_at: dict[float, Sample] = {}
    for call in calls:
        if (call.value or 0) >= threshold_ms:
            first_slow_call_at.setdefault(call.at_s, call)

    return [
        (turned_bad_at_s(first_slow_call_at[begin_s], threshold_ms), end_s)
        for begin_s, end_s in periods_above(calls, threshold_ms, CRI_SUSTAINED_S)
    ]


def _starved_since(
    gaps: Series, shortages: PeriodsByNode, slow_runtime: PeriodsByNode, times: RunTimes
) -> dict[str, float]:
    starved_since = {}
    for node, node_gaps in by_target(gaps).items():
        steady_gap_s = _steady_p99(node_gaps, times)
        later_gaps = samples_after_steady(node_gaps, times)

        # An expired lease is enough by itself.
        expired = _overdue_periods(later_gaps, LEASE_S, steady_gap_s)
        onsets_s = [begin_s for begin_s, _ in expired]

        # A missed renewal or a slow runtime counts only during a shortage of CPU, or just after.
        missed_renewals = _overdue_periods(later_gaps, MISSED_RENEWAL_GAP_S, steady_gap_s)
        for symptom_begin_s, symptom_end_s in missed_renewals + slow_runtime.get(node, []):
            for begin_s, end_s in shortages.get(node, []):
                if symptom_begin_s <= end_s + SYMPTOM_LAG_S and symptom_end_s >= begin_s:
                    onsets_s.append(max(symptom_begin_s, begin_s))

        if onsets_s:
            starved_since[node] = times.firing_time_s(min(onsets_s))
    return starved_since


def _overdue_periods(gaps: Series, gap_s_min: float, steady_gap_s: float) -> list[Period]:
    """Return when one node's lease was overdue. Each period starts when the renewal was due."""
    threshold_s = max(gap_s_min, LEASE_GAP_FACTOR * steady_gap_s)
    gap_s_at = {gap.at_s: gap.value or 0.0 for gap in gaps}

    periods = []
    for begin_s, end_s in periods_above(gaps, threshold_s, sustained_s=0):
        overdue_s = gap_s_at[begin_s] - steady_gap_s
        periods.append((begin_s - overdue_s, end_s))
    return periods


def _steady_p99(series: Series, times: RunTimes) -> float:
    steady = steady_range(series, times)
    return steady.high if steady else 0.0


def _blocked_since(history: History, shortages: PeriodsByNode, times: RunTimes) -> dict[str, float]:
    """Return when each node's runtime became blocked, ignoring the time around its `shortages`."""

    def later_samples_by_node(series: str) -> dict[str, list[Sample]]:
        return by_target(samples_after_steady(samples_of_running_nodes(history, series), times))

    # Only some runs have these two series.
    status_calls = later_samples_by_node("container_status_ms")
    list_ages = later_samples_by_node("kubelet_list_age_s")

    blocked_since = {}
    for node in {*status_calls, *list_ages}:
        calls = with_timeouts_as_values(status_calls[node], CRI_TIMEOUT_MS)
        calls = _samples_outside(shortages.get(node, []), calls)
        timeouts = periods_above(calls, CRI_TIMEOUT_MS, RUNTIME_BLOCKED_S)
        onsets_s = [begin_s for begin_s, _ in timeouts]

        # The runtime was blocked since the last list, not since that list became stale.
        ages = _samples_outside(shortages.get(node, []), list_ages[node])
        stale_lists = periods_above(ages, STALE_LIST_AGE_S, sustained_s=0)
        onsets_s += [begin_s - STALE_LIST_AGE_S for begin_s, _ in stale_lists]

        if onsets_s:
            blocked_since[node] = times.firing_time_s(min(onsets_s))
    return blocked_since


def _samples_outside(shortages: list[Period], samples: Series) -> list[Sample]:
    """Return the samples at which the node had CPU, with a margin around each shortage."""

    def is_near_shortage(at_s: float) -> bool:
        return any(begin - SYMPTOM_LAG_S <= at_s <= end + SYMPTOM_LAG_S for begin, end in shortages)

    return [sample for sample in samples if not is_near_shortage(sample.at_s)]


def _collect_evidence(
    history: History, starved: Collection[str], throttling: Series, calls: Series, times: RunTimes
) -> dict[str, Any]:
    steady_ratio = steady_range(throttling, times)
    evidence: dict[str, Any] = {
        "nodes": sorted(starved),
        "throttled_ratio_steady": steady_ratio.model_dump() if steady_ratio else None,
        "throttled_ratio_peak": peak_after_steady(throttling, times),
        "cri_latency_ms_peak": peak_value(_later_cri_calls(calls, times)),
    }

    if shares := system_cpu_shares(history, times):
        evidence["system_services_share"] = shares
    if margin := tightest_cpu_margin(history, times):
        evidence["margin"] = margin
    return evidence


def _starved_result(
    history: History,
    starved_since: dict[str, float],
    gaps: Series,
    times: RunTimes,
    measurement: Measurement,
) -> LinkResult:
    fired_at_s, first_node = min((at_s, node) for node, at_s in starved_since.items())

    starved_gaps = [gap for gap in samples_after_steady(gaps, times) if gap.target in starved_since]
    healthy_gap_s = max(MISSED_RENEWAL_GAP_S, measurement.steady.high)
    recovered_at_s = recovery_time_s(starved_gaps, healthy_gap_s, fired_at_s)

    nodes = _describe_starved_count(history, starved_since, len({gap.target for gap in gaps}))
    longest_gap_s = measurement.peak or 0
    verb = "starved" if longest_gap_s >= LEASE_S else "ran short of CPU"
    reason = f"{nodes} {verb}, {first_node} first; the longest lease gap was {longest_gap_s:.0f} s"

    shares = measurement.evidence.get("system_services_share")
    if shares and _lasted_into_flood(recovered_at_s, times):
        lowest = number(min(shares.values()), "share")
        reason += f"; kubelet and runtime got {lowest} of the CPU that they use at rest"
    return measurement.fired(reason, fired_at_s, recovered_at_s)


def _describe_starved_count(history: History, starved: Collection[str], sampled: int) -> str:
    """Return "3 of 5 app nodes", or "3 of 5 sampled nodes (of 8,200)"."""
    # A large simulated run samples only a few of its nodes.
    if history.is_simulated:
        total = len({event["node"] for event in history.events_of("node")})
        if total > sampled:
            return f"{len(starved)} of {sampled} sampled nodes (of {total:,})"
    return describe_node_count(history, starved, sampled)


def _blocked_result(
    history: History, blocked_since: dict[str, float], times: RunTimes, measurement: Measurement
) -> LinkResult:
    fired_at_s, first_node = min((at_s, node) for node, at_s in blocked_since.items())

    list_ages = samples_after_steady(history.samples("kubelet_list_age_s"), times)
    blocked_ages = [age for age in list_ages if age.target in blocked_since]
    recovered_at_s = recovery_time_s(blocked_ages, STALE_LIST_AGE_S, fired_at_s)

    nodes = pluralize(len(blocked_since), "node")
    reason = (
        f"the runtime of {nodes} was blocked although CPU was available, {first_node} first: "
        "it did not report the state of a stopping container"
    )
    oldest_s = peak_value(list_ages) or 0
    if oldest_s > STALE_LIST_AGE_S:
        reason += f"; a kubelet last listed its containers {oldest_s:.0f} s ago"

    measurement.evidence["blocked"] = sorted(blocked_since)
    return measurement.fired(reason, fired_at_s, recovered_at_s)


def kept_cpu_share(result: LinkResult, times: RunTimes) -> float | None:
    """Return the lowest of the `system_cpu_shares`, if it explains why the link fired."""
    if "blocked" in result.evidence or not _lasted_into_flood(result.recovered_at_s, times):
        return None

    shares = result.evidence.get("system_services_share", {})
    lowest = min(shares.values(), default=1.0)
    return lowest if lowest < 1 else None


def _lasted_into_flood(recovered_at_s: float | None, times: RunTimes) -> bool:
    """Return whether the node had not recovered when the last fault was healed."""
    return not recovered_at_s or recovered_at_s > times.from_release_s


def _describe_starvation(result: LinkResult, _: RunTimes) -> str:
    if blocked := result.evidence.get("blocked"):
        return f"the container runtime of {pluralize(len(blocked), 'node')} was blocked"

    nodes = pluralize(len(result.evidence["nodes"]), "node")
    longest_gap_s = result.peak or 0
    return f"{nodes} ran short of CPU (longest lease gap {longest_gap_s:.0f}{NBSP}s)"


def _is_slow_cri_call(call: Event, result: LinkResult) -> bool:
    return is_unanswered(call, result) or (call["value"] or 0) >= SLOW_CRI_MS_MIN


LINK = Link(
    number=STARVATION_LINK,
    title="Runtime and kubelet starve",
    short="starved",
    measure="seconds since the kubelet renewed its node's lease",
    unit="s",
    causes=(FLOOD_LINK,),
    sources=("lease_gap_s", "node_throttled_ratio", "cri_latency_ms"),
    shown_if={
        "lease_gap_s": lambda gap, _: (gap["value"] or 0) > MISSED_RENEWAL_GAP_S,
        "node_throttled_ratio": lambda ratio, _: (ratio["value"] or 0) >= THROTTLED_RATIO_MIN,
        "cri_latency_ms": _is_slow_cri_call,
        "container_status_ms": is_unanswered,
        "kubelet_list_age_s": lambda age, _: (age["value"] or 0) > STALE_LIST_AGE_S,
    },
    check=check,
    describe=_describe_starvation,
)
