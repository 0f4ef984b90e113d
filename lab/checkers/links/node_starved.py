"""Checks link 2: a node's container runtime and kubelet get no CPU, or the runtime is blocked and the kubelet waits for it."""

import math
from collections.abc import Collection
from statistics import fmean
from typing import Any

from lab.checkers.clock_jumps import lease_gaps
from lab.checkers.conditions import is_unanswered
from lab.checkers.links.nodes_not_ready import describe_node_count
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    by_target,
    has_enough_samples,
    peak_value,
    periods_above,
    present_values,
    recovery_time_s,
    samples_after_steady,
    samples_between,
    sliding_windows,
    steady_range,
    steady_values,
    with_timeouts_as_values,
)
from lab.core.formatting import NBSP, number, pluralize
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History, Sample
from lab.history.planned_losses import find_node_stops

LEASE_S = 8.0
"""The lab's kubelets have this lease duration (kind-config.yaml). They renew after a quarter of it, so the gap is usually 2 s."""
LEASE_GAP_FACTOR = 2
MISSED_RENEWAL_GAP_S = LEASE_S / 2
"""A gap of half the lease means a missed renewal. It only counts on a node short of CPU, since a busy API server also delays renewals."""
THROTTLED_RATIO_MIN = 0.8
"""A node is short of CPU when it is throttled in this share of scheduler periods. An idle node briefly reaches 0.4."""
THROTTLED_THRESHOLD_MAX = 0.95
"""The threshold never exceeds this, even for a node that bursts of work throttle in single steady samples."""
BUSY_CORES_SHARE_MIN = 0.9
"""A node without a cap is short of CPU when it uses this share of its cores. The margin allows for jitter between samples."""
THROTTLED_SUSTAINED_S = 4
"""A shortage must last three samples, which is half of the 12 s grace period. So a lost node always fires the link, and starting pods do
not."""
SYMPTOM_LAG_S = 10
"""A symptom may follow the shortage by this much, because the kubelet needs up to a lease duration to catch up."""
CRI_SLOWDOWN_FACTOR = 10
SLOW_CRI_MS_MIN = 1000
"""CRI calls take tens of milliseconds, and the kubelet gives up after seconds. The steady range covers all nodes, because each is
sampled only every 4 s."""
CRI_SUSTAINED_S = 2
"""Two calls in a row must be slow, because a single one may take a second while pods start under a cap."""
CRI_TIMEOUT_MS = TIMED_OUT_MS["cri_latency_ms"]
RUNTIME_BLOCKED_S = 10
"""A runtime is blocked when two consecutive requests for the status of a stopping container time out."""
STALE_LIST_AGE_S = 60
"""The kubelet lists its containers every second, and reports NotReady after 180 s without. The threshold is a third of that."""


Periods = list[tuple[float, float]]


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if a node is starved: its lease expires, or it is short of CPU and misses a renewal or has a slow runtime.

    Also fire if a node is blocked: it has CPU, but its runtime does not report a container's status, or its kubelet lists no containers.
    """
    gaps, throttled, cri = (of_running_nodes(history, name) for name in ("lease_gap_s", "node_throttled_ratio", "cri_latency_ms"))
    baseline = steady_range(gaps, times)
    later = samples_after_steady(gaps, times)
    if baseline is None or not present_values(later):
        return LINK.result("unknown", "too few lease_gap_s samples")
    nodes = by_target(gaps)
    saturated, slow = _saturated_periods(history, throttled, times), _slow_runtime_periods(cri, times)
    shortages = _throttled_periods(throttled, times) | saturated
    for node, at_s in _blocked_since(history, {}, times).items():
        if node in saturated:  # A runtime that stalls while all cores are busy is starved, not blocked.
            slow.setdefault(node, []).append((at_s, at_s + RUNTIME_BLOCKED_S))
    starved = {node: _starved_since(points, shortages.get(node, []), slow.get(node, []), times) for node, points in nodes.items()}
    onsets = {node: at_s for node, at_s in starved.items() if at_s is not None}
    shares = system_cpu_shares(history, times)
    evidence = _collect_evidence(onsets, throttled, cri, times) | ({"system_services_share": shares} if shares else {})
    evidence |= {"margin": smallest} if (smallest := tightest_cpu_margin(history, times)) else {}
    common: dict[str, Any] = {"steady": baseline, "peak": peak_value(later), "evidence": evidence}
    blocked = _blocked_since(history, shortages, times)
    if blocked and min(blocked.values()) < min(onsets.values(), default=math.inf):
        return _blocked_runtime_result(history, blocked, times, common)
    if onsets:
        fired_at_s, node = min((at_s, node) for node, at_s in onsets.items())
        back_s = recovery_time_s([point for point in later if point.target in onsets], max(MISSED_RENEWAL_GAP_S, baseline.high), fired_at_s)
        left = f"; kubelet and runtime got {number(min(shares.values()), 'share')} of the CPU that they use at rest" if shares else ""
        verb = "starved" if (peak_value(later) or 0) >= LEASE_S else "ran short of CPU"
        reason = f"{_describe_node_count(history, onsets, len(nodes))} {verb}, {node} first; "
        reason += f"the longest lease gap was {peak_value(later):.0f} s{left if (back_s or math.inf) > times.from_release_s else ''}"
        return LINK.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=back_s, **common)
    if not has_enough_samples(later):
        return LINK.result("unknown", "more than half of the lease samples are missing", **common)
    return LINK.result("quiet", f"every lease{' of the other nodes' if find_node_stops(history) else ''} was renewed in time", **common)


def of_running_nodes(history: History, series: str) -> Series:
    """Return the samples without those of a stopped node until it is back, because its silence is no lack of CPU."""
    samples = lease_gaps(history) if series == "lease_gap_s" else history.samples(series)
    for stop in find_node_stops(history):
        begin_s, end_s = stop.fault.opened_s, max(stop.excused_until_s, 0 if stop.survivors else stop.ready_s + LEASE_S)
        samples = [sample for sample in samples if sample.target not in stop.nodes or not begin_s <= sample.at_s < end_s]
    return samples


def _describe_node_count(history: History, starved: Collection[str], sampled: int) -> str:
    """Return "3 of 5 app nodes", or "3 of 5 sampled nodes (of 8,200)" for a large simulated run, which samples only a few."""
    total = len({event["node"] for event in history.events_of("node")}) if history.is_simulated else sampled
    return (
        f"{len(starved)} of {sampled} sampled nodes (of {total:,})" if total > sampled else describe_node_count(history, starved, sampled)
    )


def system_cpu_shares(history: History, times: RunTimes) -> dict[str, float]:
    """Return the CPU that each app node's kubelet, runtime and system services got, as a share of their steady-state use.

    For a lost node, the window is the grace period before its loss. For other nodes, it is the worst such window between the heal
    and the end of the flood.
    """
    lost_s: dict[str, float] = {}
    for event in history.events_of("node"):
        if event["ready"] != "True" and event.at_s >= times.from_release_s:
            lost_s.setdefault(event["node"], event.at_s)
    apps, window_s = history.targets("sidecar_cpu_cores"), history.experiment.shape.node_grace_period_s
    first_end_s, last_end_s = times.from_release_s + window_s, times.flood_end_s or times.end_s
    shares = {}
    for node, points in by_target(of_running_nodes(history, "system_services_cpu_cores")).items():
        baseline = steady_values(points, times)
        ends_s = [lost_s[node]] if node in lost_s else [point.at_s for point in points if first_end_s <= point.at_s <= last_end_s]
        used = [present_values(samples_between(points, end_s - window_s, end_s)) for end_s in ends_s]
        if node in apps and any(baseline) and any(used):
            shares[node] = round(min(fmean(window) for window in used if window) / fmean(baseline), 3)
    return shares


def kept_cpu_share(result: LinkResult, times: RunTimes) -> float | None:
    """Return the lowest of the `system_cpu_shares`, if it shows the shortage that fired the link."""
    lowest = min(result.evidence.get("system_services_share", {}).values(), default=1.0)
    is_in_flood = (result.recovered_at_s or math.inf) > times.from_release_s
    return lowest if lowest < 1 and is_in_flood and "blocked" not in result.evidence else None


def least_cpu_shares(history: History, times: RunTimes | None) -> list[Sample]:
    """Return the lowest share of their steady use that an app node's kubelet and runtime got in the last grace period, every 4 s."""
    apps, window_s = history.targets("sidecar_cpu_cores"), history.experiment.shape.node_grace_period_s
    least: dict[int, float] = {}
    for node, points in by_target(of_running_nodes(history, "system_services_cpu_cores")).items():
        baseline = steady_values(points, times) if times else present_values(points)
        if node in apps and any(baseline):
            for window in sliding_windows([point for point in points if point.value is not None], window_s):
                step = 4 * math.ceil(window[-1].at_s / 4)
                least[step] = min(least.get(step, math.inf), fmean(present_values(window)) / fmean(baseline))
    return [Sample(at_s, share) for at_s, share in sorted(least.items())]


def tightest_cpu_margin(history: History, times: RunTimes) -> dict[str, Any] | None:
    """Return the existing cluster's node whose kubelet and runtime keep the least CPU under contention, relative to their use."""
    left = _cpu_left_by_node(history)
    used = by_target(history.samples("system_services_cpu_cores"))
    at_rest = {node: fmean(cores) for node in left if any(cores := steady_values(used[node], times))}
    if not at_rest:
        return None
    node = min(at_rest, key=lambda node: left[node]["kept_cores"] / at_rest[node])
    return {"node": node, "kept_cores": left[node]["kept_cores"], "at_rest_cores": round(at_rest[node], 4)}


def _blocked_runtime_result(history: History, blocked: dict[str, float], times: RunTimes, common: dict[str, Any]) -> LinkResult:
    ages = samples_after_steady(history.samples("kubelet_list_age_s"), times)
    fired_at_s, node = min((at_s, node) for node, at_s in blocked.items())
    oldest_s = peak_value(ages)
    seen = f"; a kubelet last listed its containers {oldest_s:.0f} s ago" if oldest_s and oldest_s > STALE_LIST_AGE_S else ""
    return LINK.result(
        "fired",
        f"the runtime of {pluralize(len(blocked), 'node')} was blocked although CPU was available, {node} first: "
        f"it did not report the state of a stopping container{seen}",
        fired_at_s=fired_at_s,
        recovered_at_s=recovery_time_s([point for point in ages if point.target in blocked], STALE_LIST_AGE_S, fired_at_s),
        **common | {"evidence": {**common["evidence"], "blocked": sorted(blocked)}},
    )


def _blocked_since(history: History, shortages: dict[str, Periods], times: RunTimes) -> dict[str, float]:
    """Return when each node's runtime became blocked although the node had CPU. Only some runs have these series."""
    status, ages = (
        by_target(samples_after_steady(of_running_nodes(history, name), times)) for name in ("container_status_ms", "kubelet_list_age_s")
    )
    blocked_s = {}
    for node in {*status, *ages}:
        status_ms = _samples_outside_cpu_shortage(shortages.get(node, []), with_timeouts_as_values(status[node], CRI_TIMEOUT_MS))
        silent = periods_above(status_ms, CRI_TIMEOUT_MS, RUNTIME_BLOCKED_S)
        old = periods_above(_samples_outside_cpu_shortage(shortages.get(node, []), ages[node]), STALE_LIST_AGE_S, 0)
        onsets = [*(first for first, _ in silent), *(first - STALE_LIST_AGE_S for first, _ in old)]
        if onsets:
            blocked_s[node] = round(max(min(onsets), times.steady_end_s), 4)
    return blocked_s


def _samples_outside_cpu_shortage(shortages: Periods, points: list[Sample]) -> list[Sample]:
    """Return the points at which the node had CPU, with a margin around each shortage."""
    return [point for point in points if not any(begin - SYMPTOM_LAG_S <= point.at_s <= end + SYMPTOM_LAG_S for begin, end in shortages)]


def _steady_p99(series: Series, times: RunTimes) -> float:
    return baseline.high if (baseline := steady_range(series, times)) else 0.0


def _throttled_periods(throttled: Series, times: RunTimes) -> dict[str, Periods]:
    """Return when each node's throttled ratio was at least halfway between its steady state and 1, within the threshold's limits."""
    periods = {}
    for node, points in by_target(throttled).items():
        baseline = _steady_p99(points, times)
        threshold = min(max(THROTTLED_RATIO_MIN, baseline + (1 - baseline) / 2), THROTTLED_THRESHOLD_MAX)
        periods[node] = periods_above(samples_after_steady(points, times), threshold, THROTTLED_SUSTAINED_S)
    return periods


def _saturated_periods(history: History, throttled: Series, times: RunTimes) -> dict[str, Periods]:
    """Return when each uncapped node of an existing cluster used nearly all its cores. Such a node is never throttled."""
    capped = {point.target for point in throttled if point.value}
    used = by_target(samples_after_steady(history.samples("node_cpu_cores"), times))
    return {
        node: periods_above(used.get(node, []), BUSY_CORES_SHARE_MIN * left["cores"], THROTTLED_SUSTAINED_S)
        for node, left in _cpu_left_by_node(history).items()
        if node not in capped
    }


def _cpu_left_by_node(history: History) -> dict[str, dict[str, float]]:
    return (history.header.get("settings") or {}).get("cpu_left") or {}


def _slow_runtime_periods(cri: Series, times: RunTimes) -> dict[str, Periods]:
    threshold = max(CRI_SLOWDOWN_FACTOR * baseline.high, SLOW_CRI_MS_MIN) if (baseline := steady_range(cri, times)) else math.inf
    calls = by_target(with_timeouts_as_values(samples_after_steady(cri, times), CRI_TIMEOUT_MS))
    return {node: _slow_call_periods(points, threshold) for node, points in calls.items()}


def _slow_call_periods(calls: Series, threshold_ms: float) -> Periods:
    """Return the periods of slow calls, each starting when its first call passed the threshold."""
    slow = {call.at_s: call for call in reversed(calls) if (call.value or 0) >= threshold_ms}
    return [(turned_bad_at_s(slow[first], threshold_ms), last) for first, last in periods_above(calls, threshold_ms, CRI_SUSTAINED_S)]


def _starved_since(gaps: Series, shortages: Periods, slow_runtime: Periods, times: RunTimes) -> float | None:
    high_s, late = _steady_p99(gaps, times), samples_after_steady(gaps, times)
    expired = _overdue_lease_periods(late, max(LEASE_S, LEASE_GAP_FACTOR * high_s), high_s)
    symptoms = [*_overdue_lease_periods(late, max(MISSED_RENEWAL_GAP_S, LEASE_GAP_FACTOR * high_s), high_s), *slow_runtime]
    together = [max(first, begin) for first, last in symptoms for begin, end in shortages if first <= end + SYMPTOM_LAG_S and last >= begin]
    onset_s = min([*together, *(first for first, _ in expired)], default=None)
    return None if onset_s is None else round(max(onset_s, times.steady_end_s), 4)


def _overdue_lease_periods(late: list[Sample], threshold: float, steady_gap_s: float) -> Periods:
    """Return the periods of overdue leases, each starting when the renewal was due."""
    gap_s = {point.at_s: point.value or 0.0 for point in late}
    return [(first - (gap_s[first] - steady_gap_s), last) for first, last in periods_above(late, threshold, 0)]


def _collect_evidence(onsets: dict[str, float], throttled: Series, cri: Series, times: RunTimes) -> dict[str, object]:
    baseline = steady_range(throttled, times)
    return {
        "nodes": sorted(onsets),
        "throttled_ratio_steady": baseline.model_dump() if baseline else None,
        "throttled_ratio_peak": peak_value(samples_after_steady(throttled, times)),
        "cri_latency_ms_peak": peak_value(with_timeouts_as_values(samples_after_steady(cri, times), CRI_TIMEOUT_MS)),
    }


def _describe_starvation(result: LinkResult, _: RunTimes) -> str:
    if blocked := result.evidence.get("blocked"):
        return f"the container runtime of {pluralize(len(blocked), 'node')} was blocked"
    return f"{pluralize(len(result.evidence['nodes']), 'node')} ran short of CPU (longest lease gap {result.peak or 0:.0f}{NBSP}s)"


LINK = Link(
    number=2,
    title="Runtime and kubelet starve",
    short="starved",
    measure="seconds since the kubelet renewed its node's lease",
    unit="s",
    causes=(1,),
    sources=("lease_gap_s", "node_throttled_ratio", "cri_latency_ms"),
    shown_if={
        "lease_gap_s": lambda sample, _: (sample["value"] or 0) > MISSED_RENEWAL_GAP_S,
        "node_throttled_ratio": lambda sample, _: (sample["value"] or 0) >= THROTTLED_RATIO_MIN,
        "cri_latency_ms": lambda sample, _: is_unanswered(sample, _) or (sample["value"] or 0) >= SLOW_CRI_MS_MIN,
        "container_status_ms": is_unanswered,
        "kubelet_list_age_s": lambda sample, _: (sample["value"] or 0) > STALE_LIST_AGE_S,
    },
    check=check,
    describe=_describe_starvation,
)
