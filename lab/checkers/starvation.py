"""Finds the nodes whose kubelet or container runtime stopped working properly.

* A node is *starved* if its lease expires, or if it is short of CPU and also shows a symptom: a
  missed lease renewal, or slow answers from the runtime's API (CRI).
* A runtime is *blocked* if the node has CPU, but the runtime does not report a container's status,
  or the kubelet no longer lists its containers.

The *lease gap* is the time since the kubelet's last heartbeat. A *cap* is the CPU limit of a whole
node, which the kernel enforces by throttling. Only the time after the steady phase is searched.
"""

from dataclasses import dataclass
from typing import Self

from lab.checkers.onset import turned_bad_at_s
from lab.checkers.periods import Period
from lab.checkers.run_times import RunTimes
from lab.checkers.running_nodes import LEASE_S, samples_of_running_nodes
from lab.checkers.series import (
    Series,
    by_target,
    periods_above,
    samples_after_steady,
    steady_range,
    with_timeouts_as_values,
)
from lab.checkers.system_cpu import cpu_budgets
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History, Sample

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
"""A shortage must last three samples, which is half of the 12 s grace period. So a node that turns
NotReady always counts, and starting pods do not."""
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


@dataclass(frozen=True, slots=True)
class NodeSamples:
    """Holds the series of all nodes, without the times at which a fault had stopped a node."""

    lease_gaps: Series
    throttling: Series
    cri_calls: Series

    @classmethod
    def from_history(cls, history: History) -> Self:
        return cls(
            lease_gaps=samples_of_running_nodes(history, "lease_gap_s"),
            throttling=samples_of_running_nodes(history, "node_throttled_ratio"),
            cri_calls=samples_of_running_nodes(history, "cri_latency_ms"),
        )

    def later_cri_calls(self, times: RunTimes) -> list[Sample]:
        """Return the calls after the steady phase. One that timed out has its time-out."""
        return with_timeouts_as_values(samples_after_steady(self.cri_calls, times), CRI_TIMEOUT_MS)


@dataclass(frozen=True, slots=True)
class NodeTrouble:
    """Holds the affected nodes, each with the time at which its trouble began."""

    starved_since: dict[str, float]
    blocked_since: dict[str, float]

    @property
    def began_with_blocked_runtime(self) -> bool:
        if not self.blocked_since:
            return False
        first_blocked_s = min(self.blocked_since.values())
        return all(first_blocked_s < starved_s for starved_s in self.starved_since.values())


def find_node_trouble(history: History, times: RunTimes, samples: NodeSamples) -> NodeTrouble:
    """Return the nodes that were starved, and those whose runtime was blocked."""
    saturated = _saturated_periods(history, samples.throttling, times)
    shortages = _throttled_periods(samples.throttling, times) | saturated
    slow_runtime = _slow_runtime_periods(samples, times)

    # A runtime that stalls while all cores are busy is starved, not blocked. So on such a node,
    # every stall counts as a symptom, also those during a shortage.
    for node, at_s in _blocked_since(history, times, ignored={}).items():
        if node in saturated:
            slow_runtime.setdefault(node, []).append((at_s, at_s + RUNTIME_BLOCKED_S))

    return NodeTrouble(
        starved_since=_starved_since(samples.lease_gaps, shortages, slow_runtime, times),
        blocked_since=_blocked_since(history, times, ignored=shortages),
    )


def _saturated_periods(history: History, throttling: Series, times: RunTimes) -> PeriodsByNode:
    """Return when each node without a cap, which is never throttled, used nearly all its cores."""
    capped_nodes = {ratio.target for ratio in throttling if ratio.value}
    used_cores = by_target(samples_after_steady(history.samples("node_cpu_cores"), times))

    periods = {}
    for node, budget in cpu_budgets(history).items():
        if node not in capped_nodes:
            busy_cores = BUSY_CORES_SHARE_MIN * budget["cores"]
            periods[node] = periods_above(used_cores[node], busy_cores, SHORTAGE_SUSTAINED_S)
    return periods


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


def _slow_runtime_periods(samples: NodeSamples, times: RunTimes) -> PeriodsByNode:
    """Return the periods of slow CRI calls. Each starts when its first call turned slow."""
    # The steady range covers all nodes, because each is sampled only every 4 s.
    steady_ms = steady_range(samples.cri_calls, times)
    if steady_ms is None:
        return {}
    threshold_ms = max(CRI_SLOWDOWN_FACTOR * steady_ms.high, SLOW_CRI_MS_MIN)

    periods: PeriodsByNode = {}
    for node, calls in by_target(samples.later_cri_calls(times)).items():
        slow_call_at: dict[float, Sample] = {}  # Of several calls at one time, the first counts.
        for call in calls:
            if (call.value or 0) >= threshold_ms:
                slow_call_at.setdefault(call.at_s, call)

        periods[node] = [
            (turned_bad_at_s(slow_call_at[begin_s], threshold_ms), end_s)
            for begin_s, end_s in periods_above(calls, threshold_ms, CRI_SUSTAINED_S)
        ]
    return periods


def _starved_since(
    gaps: Series, shortages: PeriodsByNode, slow_runtime: PeriodsByNode, times: RunTimes
) -> dict[str, float]:
    starved_since = {}
    for node, node_gaps in by_target(gaps).items():
        # An expired lease is enough by itself.
        onsets_s = [begin_s for begin_s, _ in _overdue_periods(node_gaps, LEASE_S, times)]

        # A missed renewal or a slow runtime counts only during a shortage of CPU, or just after.
        missed_renewals = _overdue_periods(node_gaps, MISSED_RENEWAL_GAP_S, times)
        for symptom_begin_s, symptom_end_s in missed_renewals + slow_runtime.get(node, []):
            for begin_s, end_s in shortages.get(node, []):
                if symptom_begin_s <= end_s + SYMPTOM_LAG_S and symptom_end_s >= begin_s:
                    onsets_s.append(max(symptom_begin_s, begin_s))

        if onsets_s:
            starved_since[node] = times.firing_time_s(min(onsets_s))
    return starved_since


def _overdue_periods(gaps: Series, gap_s_min: float, times: RunTimes) -> list[Period]:
    """Return when one node's lease was overdue. Each period starts when the renewal was due."""
    steady_gap_s = _steady_p99(gaps, times)
    threshold_s = max(gap_s_min, LEASE_GAP_FACTOR * steady_gap_s)
    later_gaps = samples_after_steady(gaps, times)
    gap_s_at = {gap.at_s: gap.value or 0.0 for gap in later_gaps}

    periods = []
    for begin_s, end_s in periods_above(later_gaps, threshold_s, sustained_s=0):
        overdue_s = gap_s_at[begin_s] - steady_gap_s
        periods.append((begin_s - overdue_s, end_s))
    return periods


def _steady_p99(series: Series, times: RunTimes) -> float:
    steady = steady_range(series, times)
    return steady.high if steady else 0.0


def _blocked_since(history: History, times: RunTimes, ignored: PeriodsByNode) -> dict[str, float]:
    """Return when each node's runtime became blocked, except around the `ignored` periods."""
    # Only some runs have these two series.
    status_calls = _later_samples_outside(ignored, history, times, "container_status_ms")
    list_ages = _later_samples_outside(ignored, history, times, "kubelet_list_age_s")

    blocked_since = {}
    for node in {*status_calls, *list_ages}:
        calls = with_timeouts_as_values(status_calls[node], CRI_TIMEOUT_MS)
        timeouts = periods_above(calls, CRI_TIMEOUT_MS, RUNTIME_BLOCKED_S)
        onsets_s = [begin_s for begin_s, _ in timeouts]

        # The runtime was blocked since the last list, not since that list became stale.
        stale_lists = periods_above(list_ages[node], STALE_LIST_AGE_S, sustained_s=0)
        onsets_s += [begin_s - STALE_LIST_AGE_S for begin_s, _ in stale_lists]

        if onsets_s:
            blocked_since[node] = times.firing_time_s(min(onsets_s))
    return blocked_since


def _later_samples_outside(
    ignored: PeriodsByNode, history: History, times: RunTimes, series: str
) -> dict[str, list[Sample]]:
    """Return each node's samples, without those within `SYMPTOM_LAG_S` of an ignored period."""
    kept = []
    for sample in samples_after_steady(samples_of_running_nodes(history, series), times):
        is_ignored = any(
            begin_s - SYMPTOM_LAG_S <= sample.at_s <= end_s + SYMPTOM_LAG_S
            for begin_s, end_s in ignored.get(sample.target, [])
        )
        if not is_ignored:
            kept.append(sample)
    return by_target(kept)
