"""Link 2: a node's container runtime and kubelet get no CPU, or the runtime is blocked and the kubelet waits for it."""

import math
from statistics import fmean
from typing import Any

from lab.checkers.conditions import unanswered
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    after,
    back_for_good,
    between,
    by_target,
    censored,
    peak,
    read,
    seen_enough,
    steady,
    steady_range,
    stretches,
    values,
)
from lab.core.words import counted, number
from lab.history.history import History, Sample

LEASE_S = 8.0
"""Lease duration of the lab's kubelets (kind-config.yaml); renewed every quarter of it, so the gap is usually 2 s."""
LEASE_TIMES = 2
GAP_S = LEASE_S / 2
"""Chosen: half of the lease, so a renewal was missed. Only counts with throttling, since a busy API server also delays renewals."""
THROTTLED_MIN = 0.8
"""Share of scheduler periods in which the node was throttled. Chosen: an idle node reaches 0.4 for short times."""
THROTTLED_BOUND_MAX = 0.95
"""Chosen: bursts of work throttle a node for single samples; only longer throttling matters."""
THROTTLED_SUSTAINED_S = 4
"""Minimum duration in seconds, three samples. Chosen: half of the grace period of 12 s, so that a lost node always fires the link and
starting pods do not."""
SAME_TIME_S = 10
"""Maximum time in seconds between throttling and its symptom. Chosen: the kubelet needs up to a lease duration to catch up."""
CRI_TIMES = 10
CRI_MS_MIN = 1000
"""Chosen: CRI calls take tens of milliseconds, and the kubelet gives up after seconds. The steady range is over all nodes, because each is
sampled only every 4 s."""
CRI_SUSTAINED_S = 2
"""Minimum duration in seconds, two answers in a row. Chosen: while pods start under a cap, a single answer may take a second."""
CRI_TIMEOUT_MS = 10_000
"""Time-out of the CRI probe."""
BLOCKED_S = 10
"""Chosen: two consecutive requests for the state of a stopping container that time out after `CRI_TIMEOUT_MS`."""
LIST_AGE_S = 60
"""Chosen: a third of the 180 s after which the kubelet reports its node as not Ready; it lists its containers every second."""

SHARE_OVER_S = 12.0
"""The grace period (kind-config.yaml): what a kubelet gets in this time decides whether its node is lost."""


Periods = list[tuple[float, float]]


def check(history: History, times: RunTimes) -> LinkResult:
    """Fires when a node is starved: it is throttled and misses a lease renewal or answers its kubelet slowly, or its lease expires.

    Also fires when a node is blocked: it is not throttled, but its runtime does not report a container's state, or its kubelet lists no
    containers.
    """
    gaps, throttled, cri = (read(history, name) for name in ("lease_gap_s", "node_throttled_ratio", "cri_latency_ms"))
    usual = steady_range(gaps, times)
    later = after(gaps, times)
    if usual is None or not values(later):
        return LINK.result("unknown", "too few lease_gap_s samples")
    nodes = by_target(gaps)
    capped, slow = _capped(throttled, times), _slow_runtime(cri, times)
    starved = {node: _starved(points, capped.get(node, []), slow.get(node, []), times) for node, points in nodes.items()}
    onsets = {node: at_s for node, at_s in starved.items() if at_s is not None}
    shares = services_shares(history, times)
    evidence = _evidence(onsets, throttled, cri, times) | ({"system_services_share": shares} if shares else {})
    evidence |= {"margin": smallest} if (smallest := margin(history, times)) else {}
    common: dict[str, Any] = {"steady": usual, "peak": peak(later), "evidence": evidence}
    blocked = _all_blocked(history, capped, times)
    if blocked and min(blocked.values()) < min(onsets.values(), default=math.inf):
        return _blocked_result(history, blocked, times, common)
    if onsets:
        fired_at_s, node = min((at_s, node) for node, at_s in onsets.items())
        back_s = back_for_good([point for point in later if point.target in onsets], max(GAP_S, usual.high), fired_at_s)
        left = f"; kubelet and runtime got {number(min(shares.values()), 'share')} of the CPU that they use at rest" if shares else ""
        reason = f"{len(onsets)} of {_count_nodes(history, len(nodes))} starved, {node} first; "
        reason += f"the longest lease gap was {peak(later):.0f} s{left}"
        return LINK.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=back_s, **common)
    if not seen_enough(later):
        return LINK.result("unknown", "more than half of the lease samples are missing", **common)
    return LINK.result("quiet", "every lease was renewed in time", **common)


def _count_nodes(history: History, sampled: int) -> str:
    """Return "5 nodes", or "5 sampled nodes (of 8,200)" for a large simulated run, which records the series of only a few."""
    total = len({event["node"] for event in history.of("node")}) if history.header.get("world") == "simulated" else sampled
    return f"{sampled} sampled nodes (of {total:,})" if total > sampled else f"{sampled} nodes"


def services_shares(history: History, times: RunTimes) -> dict[str, float]:
    """What kubelet, runtime and system services of each app node got, as a share of the CPU that they use at rest.

    Of a lost node: in the `SHARE_OVER_S` before its loss. Of another: the lowest over such a time, from the release to the end of the
    flood.
    """
    lost_s: dict[str, float] = {}
    for event in history.of("node"):
        if event["ready"] != "True" and event.at_s >= times.from_release_s:
            lost_s.setdefault(event["node"], event.at_s)
    apps = history.targets("sidecar_cpu_cores")
    shares = {}
    for node, points in by_target(read(history, "system_services_cpu_cores")).items():
        usual = values(steady(points, times))
        ends_s = [point.at_s for point in points if times.from_release_s + SHARE_OVER_S <= point.at_s <= (times.flood_end_s or times.end_s)]
        used = [values(between(points, end_s - SHARE_OVER_S, end_s)) for end_s in ([lost_s[node]] if node in lost_s else ends_s)]
        if node in apps and any(usual) and any(used):
            shares[node] = round(min(fmean(window) for window in used if window) / fmean(usual), 3)
    return shares


def margin(history: History, times: RunTimes) -> dict[str, Any] | None:
    """On a team's cluster: the node whose kubelet and runtime keep the least when pods want all CPU, compared with what they use at
    rest."""
    left = (history.header.get("settings") or {}).get("cpu_left") or {}
    used = {node: values(steady(points, times)) for node, points in by_target(read(history, "system_services_cpu_cores")).items()}
    at_rest = {node: fmean(used[node]) for node in left if any(used.get(node, ()))}
    if not at_rest:
        return None
    node = min(at_rest, key=lambda node: left[node]["kept_cores"] / at_rest[node])
    return {"node": node, "kept_cores": left[node]["kept_cores"], "at_rest_cores": round(at_rest[node], 4)}


def _blocked_result(history: History, blocked: dict[str, float], times: RunTimes, common: dict[str, Any]) -> LinkResult:
    ages = after(read(history, "kubelet_list_age_s"), times)
    fired_at_s, node = min((at_s, node) for node, at_s in blocked.items())
    oldest_s = peak(ages)
    seen = f"; a kubelet last listed its containers {oldest_s:.0f} s ago" if oldest_s and oldest_s > LIST_AGE_S else ""
    return LINK.result(
        "fired",
        f"the runtime of {len(blocked)} nodes was blocked although CPU was available, {node} first: it did not report the state of a stopping container{seen}",
        fired_at_s=fired_at_s,
        recovered_at_s=back_for_good([point for point in ages if point.target in blocked], LIST_AGE_S, fired_at_s),
        **common | {"evidence": {**common["evidence"], "blocked": sorted(blocked)}},
    )


def _all_blocked(history: History, capped: dict[str, Periods], times: RunTimes) -> dict[str, float]:
    """When each node's runtime was blocked although the node had CPU. Only some runs have these series."""
    status, ages = (by_target(after(read(history, name), times)) for name in ("container_status_ms", "kubelet_list_age_s"))
    blocked_s = {}
    for node in {*status, *ages}:
        silent = stretches(_beyond(capped.get(node, []), censored(status[node], CRI_TIMEOUT_MS)), CRI_TIMEOUT_MS, BLOCKED_S)
        old = stretches(_beyond(capped.get(node, []), ages[node]), LIST_AGE_S, 0)
        onsets = [*(first for first, _ in silent), *(first - LIST_AGE_S for first, _ in old)]
        if onsets:
            blocked_s[node] = round(max(min(onsets), times.steady_end_s), 4)
    return blocked_s


def _beyond(capped: Periods, points: list[Sample]) -> list[Sample]:
    """The points at which the node had CPU: for a blocked runtime, one short burst of work says nothing of the minutes around it."""
    return [point for point in points if not any(begin - SAME_TIME_S <= point.at_s <= end + SAME_TIME_S for begin, end in capped)]


def _usual_high(series: Series, times: RunTimes) -> float:
    return usual.high if (usual := steady_range(series, times)) else 0.0


def _capped(throttled: Series, times: RunTimes) -> dict[str, Periods]:
    """When each node was throttled: at least halfway between its steady state and 1, within limits."""
    periods = {}
    for node, points in by_target(throttled).items():
        usual = _usual_high(points, times)
        bound = min(max(THROTTLED_MIN, usual + (1 - usual) / 2), THROTTLED_BOUND_MAX)
        periods[node] = stretches(after(points, times), bound, THROTTLED_SUSTAINED_S)
    return periods


def _slow_runtime(cri: Series, times: RunTimes) -> dict[str, Periods]:
    bound = max(CRI_TIMES * usual.high, CRI_MS_MIN) if (usual := steady_range(cri, times)) else math.inf
    calls = by_target(censored(after(cri, times), CRI_TIMEOUT_MS))
    return {node: stretches(points, bound, CRI_SUSTAINED_S) for node, points in calls.items()}


def _starved(gaps: Series, capped: Periods, slow_runtime: Periods, times: RunTimes) -> float | None:
    high_s, late = _usual_high(gaps, times), after(gaps, times)
    expired = _overdue(late, max(LEASE_S, LEASE_TIMES * high_s), high_s)
    symptoms = [*_overdue(late, max(GAP_S, LEASE_TIMES * high_s), high_s), *slow_runtime]
    together = [max(first, begin) for first, last in symptoms for begin, end in capped if first <= end + SAME_TIME_S and last >= begin]
    onset_s = min([*together, *(first for first, _ in expired)], default=None)
    return None if onset_s is None else round(max(onset_s, times.steady_end_s), 4)


def _overdue(late: list[Sample], bound: float, usual_s: float) -> Periods:
    """Periods of overdue leases, each from the time at which the renewal was due."""
    gap_s = {point.at_s: point.value or 0.0 for point in late}
    return [(first - (gap_s[first] - usual_s), last) for first, last in stretches(late, bound, 0)]


def _evidence(onsets: dict[str, float], throttled: Series, cri: Series, times: RunTimes) -> dict[str, object]:
    usual = steady_range(throttled, times)
    return {
        "nodes": sorted(onsets),
        "throttled_ratio_steady": usual.model_dump() if usual else None,
        "throttled_ratio_peak": peak(after(throttled, times)),
        "cri_latency_ms_peak": peak(censored(after(cri, times), CRI_TIMEOUT_MS)),
    }


def _describe(result: LinkResult, _: RunTimes) -> str:
    if blocked := result.evidence.get("blocked"):
        return f"the container runtime of {counted(len(blocked), 'node')} was blocked"
    return f"{counted(len(result.evidence['nodes']), 'node')} had no CPU left for kubelet and runtime"


LINK = Link(
    number=2,
    title="Runtime and kubelet starve",
    short="starved",
    measure="seconds since the kubelet renewed its node's lease",
    unit="s",
    causes=(1,),
    shown_if={
        "lease_gap_s": lambda sample, _: (sample["value"] or 0) > GAP_S,
        "node_throttled_ratio": lambda sample, _: (sample["value"] or 0) >= THROTTLED_MIN,
        "cri_latency_ms": lambda sample, _: unanswered(sample, _) or (sample["value"] or 0) >= CRI_MS_MIN,
        "container_status_ms": unanswered,
        "kubelet_list_age_s": lambda sample, _: (sample["value"] or 0) > LIST_AGE_S,
    },
    check=check,
    describe=_describe,
)
