"""Checks link 2 of the cascade: a node's kubelet and container runtime stop working properly.

The link *fires* if a node is *starved* of CPU, or if its runtime is *blocked*: it has CPU, but does
not list its containers or report their state. `lab.checkers.starvation` finds these nodes, and this
module reports the trouble that began first. The *lease gap* is the time since a kubelet's last
heartbeat, and *CRI* is the runtime's API. The *flood* of logs begins when the last fault is healed.
"""

from collections.abc import Collection
from typing import Any

from lab.checkers.conditions import is_unanswered
from lab.checkers.links.link_numbers import FLOOD_LINK, STARVATION_LINK
from lab.checkers.links.nodes_not_ready import describe_node_count
from lab.checkers.quiet_nodes import THROTTLED_RATIO_MIN, quiet_nodes
from lab.checkers.result import Link, LinkResult, Measurement
from lab.checkers.run_times import RunTimes
from lab.checkers.running_nodes import LEASE_S
from lab.checkers.series import (
    has_enough_samples,
    peak_after_steady,
    peak_value,
    present_values,
    recovery_time_s,
    samples_after_steady,
    steady_range,
    without_spikes,
)
from lab.checkers.starvation import (
    MISSED_RENEWAL_GAP_S,
    SLOW_CRI_MS_MIN,
    STALE_LIST_AGE_S,
    NodeSamples,
    find_node_trouble,
)
from lab.checkers.system_cpu import system_cpu_shares, tightest_cpu_margin
from lab.core.formatting import NBSP, number, pluralize
from lab.history.history import Event, History
from lab.history.planned_losses import find_node_stops


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if any node was starved or had a blocked runtime."""
    samples = NodeSamples.from_history(history).without_bursts_of_quiet_nodes(history, times)
    steady_gaps = steady_range(samples.lease_gaps, times)
    later_gaps = samples_after_steady(samples.lease_gaps, times)
    if steady_gaps is None or not present_values(later_gaps):
        return LINK.result("unknown", "too few lease_gap_s samples")

    trouble = find_node_trouble(history, times, samples)
    evidence = _collect_evidence(history, times, samples, trouble.starved_since)
    measurement = Measurement(LINK, steady_gaps, peak_value(later_gaps), evidence)

    if trouble.began_with_blocked_runtime:
        return _blocked_result(history, trouble.blocked_since, times, measurement)
    if trouble.starved_since:
        return _starved_result(history, trouble.starved_since, samples, times, measurement)

    if not has_enough_samples(later_gaps):
        return measurement.unknown("more than half of the lease samples are missing")
    if find_node_stops(history):  # The nodes that a fault stopped were not judged.
        return measurement.quiet("every lease of the other nodes was renewed in time")
    return measurement.quiet("every lease was renewed in time")


def _collect_evidence(
    history: History, times: RunTimes, samples: NodeSamples, starved: Collection[str]
) -> dict[str, Any]:
    steady_ratio = steady_range(samples.throttling, times)
    evidence: dict[str, Any] = {
        "nodes": sorted(starved),
        "throttled_ratio_steady": steady_ratio.model_dump() if steady_ratio else None,
        "throttled_ratio_peak": peak_after_steady(samples.throttling, times),
        "cri_latency_ms_peak": peak_value(samples.later_cri_calls(times)),
    }

    if share_by_node := system_cpu_shares(history, times):
        evidence["system_services_share"] = share_by_node  # How much of their usual CPU they kept.
    if margin := tightest_cpu_margin(history, times):
        evidence["margin"] = margin._asdict()  # The CPU that the least protected kubelet keeps.
    return evidence


def _starved_result(
    history: History,
    starved_since: dict[str, float],
    samples: NodeSamples,
    times: RunTimes,
    measurement: Measurement,
) -> LinkResult:
    fired_at_s, first_node = min((at_s, node) for node, at_s in starved_since.items())

    starved_gaps = [gap for gap in samples.lease_gaps if gap.target in starved_since]
    healthy_gap_s = max(MISSED_RENEWAL_GAP_S, measurement.steady.high)
    later_gaps = without_spikes(samples_after_steady(starved_gaps, times), healthy_gap_s)
    recovered_at_s = recovery_time_s(later_gaps, healthy_gap_s, fired_at_s)

    nodes = _describe_starved_count(history, starved_since, samples)
    longest_gap_s = measurement.peak or 0
    verb = "starved" if longest_gap_s >= LEASE_S else "ran short of CPU"
    reason = f"{nodes} {verb}, {first_node} first; the longest lease gap was {longest_gap_s:.0f} s"

    quiet = quiet_nodes(history).intersection(starved_since)
    if quiet:
        measurement.evidence["quiet_nodes"] = sorted(quiet)
        lag_s = min(starved_since[node] for node in quiet) - fired_at_s
        quiet_gap_s = peak_value([gap for gap in later_gaps if gap.target in quiet]) or 0
        reason += f"; quiet nodes followed {lag_s:.0f} s later, with gaps up to {quiet_gap_s:.0f} s"

    shares = measurement.evidence.get("system_services_share")
    if shares and _lasted_into_flood(recovered_at_s, times):
        lowest = number(min(shares.values()), "share")
        reason += f"; kubelet and runtime got {lowest} of the CPU that they use at rest"
    return measurement.fired(reason, fired_at_s, recovered_at_s)


def _describe_starved_count(
    history: History, starved: Collection[str], samples: NodeSamples
) -> str:
    """Return "3 of 5 app nodes", or "3 of 5 sampled nodes (of 8,200)" for a large simulation."""
    sampled = len({gap.target for gap in samples.lease_gaps})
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
    """Return the lowest share of its usual CPU that a kubelet got, if that explains the result."""
    if "blocked" in result.evidence or not _lasted_into_flood(result.recovered_at_s, times):
        return None

    shares = result.evidence.get("system_services_share", {})
    lowest = min(shares.values(), default=1.0)
    return lowest if lowest < 1 else None


def _lasted_into_flood(recovered_at_s: float | None, times: RunTimes) -> bool:
    """The CPU shares are measured in the flood, so they do not explain earlier trouble."""
    flood_begin_s = times.from_release_s
    return not recovered_at_s or recovered_at_s > flood_begin_s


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
    shown_if={  # These select the samples that `lab why` quotes. A missing value is never high.
        "lease_gap_s": lambda gap, _: (gap["value"] or 0) > MISSED_RENEWAL_GAP_S,
        "node_throttled_ratio": lambda ratio, _: (ratio["value"] or 0) >= THROTTLED_RATIO_MIN,
        "cri_latency_ms": _is_slow_cri_call,
        "container_status_ms": is_unanswered,
        "kubelet_list_age_s": lambda age, _: (age["value"] or 0) > STALE_LIST_AGE_S,
    },
    check=check,
    describe=_describe_starvation,
)
