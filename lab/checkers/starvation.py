"""Finds the nodes whose kubelet or container runtime stopped working properly.

* A node is *starved* if its lease expires, or if it is short of CPU and also shows a symptom: a
  missed lease renewal, or slow answers from the runtime's API (CRI).
* A runtime is *blocked* if the node has CPU, but the runtime does not report a container's status,
  or the kubelet no longer lists its containers.

The *lease gap* is the time since the kubelet's last heartbeat. A *cap* is the CPU limit of a whole
node, which the kernel enforces by throttling. Only the time after the steady phase is searched.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Self

from lab.checkers.conditions import passed_age_at_s
from lab.checkers.log_backlog import BACKLOG_BYTES_MIN
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.periods import Period
from lab.checkers.quiet_nodes import THROTTLED_RATIO_MIN, quiet_nodes
from lab.checkers.run_times import RunTimes
from lab.checkers.running_nodes import LEASE_S, samples_of_running_nodes
from lab.checkers.series import (
    Series,
    by_target,
    periods_above,
    samples_after_steady,
    samples_between,
    steady_peak,
    steady_range,
    streaks_above,
    timed_values,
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

THROTTLED_THRESHOLD_MAX = 0.95
"""A node's own threshold stays this low, even if bursts throttle it in the steady phase."""
BUSY_CORES_SHARE_MIN = 0.9
"""A node without a cap is short of CPU at this share of its cores. The margin allows for jitter."""
SHORTAGE_SUSTAINED_S = 4
"""A shortage must last this long, which is three samples 2 s apart. That ignores starting pods, but
catches every node that turns NotReady, which takes far longer."""
SYMPTOM_LAG_S = 10
"""A symptom may follow a shortage by this much, which is a little more than a lease of 8 s."""

CRI_SLOWDOWN_FACTOR = 10
"""A slow call takes this multiple of the steady p99."""
SLOW_CRI_MS_MIN = 1000
"""A slow call takes at least this long. Tens of ms are normal, and time-outs take seconds."""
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
    status_calls: Series  # Only some runs have this series and the next.
    list_ages: Series

    @classmethod
    def from_history(cls, history: History) -> Self:
        return cls(
            lease_gaps=samples_of_running_nodes(history, "lease_gap_s"),
            throttling=samples_of_running_nodes(history, "node_throttled_ratio"),
            cri_calls=samples_of_running_nodes(history, "cri_latency_ms"),
            status_calls=samples_of_running_nodes(history, "container_status_ms"),
            list_ages=samples_of_running_nodes(history, "kubelet_list_age_s"),
        )

    def without_bursts_of_quiet_nodes(self, history: History, times: RunTimes) -> Self:
        """Leave out the seconds after Kafka's return in which a quiet node ships its own lines.

        Even a quiet node has the ordinary lines of the pause, and is busy with them for a moment.
        If it does not come out of that, the lease gap of its later samples still shows the onset.
        """
        returned = history.first_event("backlog", state="end")
        if returned is None or not (quiet := quiet_nodes(history)):
            return self

        burst_ends_s = {}
        for node in quiet:
            sizes = history.samples("log_backlog_bytes", node)
            usual_bytes = max(2 * steady_peak(sizes, times), BACKLOG_BYTES_MIN)
            later = timed_values(samples_between(sizes, returned.at_s, times.end_s))
            drained_s = next((at_s for at_s, size in later if size <= usual_bytes), None)
            if drained_s is not None:
                burst_ends_s[node] = drained_s + SYMPTOM_LAG_S

        def outside_bursts(series: Series) -> Series:
            return [
                sample
                for sample in series
                if not returned.at_s <= sample.at_s < burst_ends_s.get(sample.target, 0)
            ]

        return replace(
            self,
            lease_gaps=outside_bursts(self.lease_gaps),
            cri_calls=outside_bursts(self.cri_calls),
        )

    def later_cri_calls(self, times: RunTimes) -> list[Sample]:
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
    # A capped node is short of CPU while it is throttled, and another while its cores are busy.
    uncapped_cores = _cores_of_uncapped_nodes(history, samples.throttling)
    shortages = _throttled_periods(samples.throttling, times)
    used_cores = by_target(samples_after_steady(history.samples("node_cpu_cores"), times))
    for node, cores in uncapped_cores.items():
        busy_cores = BUSY_CORES_SHARE_MIN * cores
        shortages[node] = periods_above(used_cores[node], busy_cores, SHORTAGE_SUSTAINED_S)

    # A slow runtime is a symptom of a shortage, and on an uncapped node, so is a stalled one.
    symptoms = _slow_runtime_periods(samples, times)
    for node, stalled_s in _stalled_since(samples, times, ignored={}).items():
        if node in uncapped_cores:
            symptoms.setdefault(node, []).append((stalled_s, stalled_s + RUNTIME_BLOCKED_S))

    # A runtime is blocked if it stalls outside the shortages.
    return NodeTrouble(
        starved_since=_starved_since(samples.lease_gaps, shortages, symptoms, times),
        blocked_since=_stalled_since(samples, times, ignored=shortages),
    )


def _cores_of_uncapped_nodes(history: History, throttling: Series) -> dict[str, float]:
    capped_nodes = {ratio.target for ratio in throttling if ratio.value}
    budgets = cpu_budgets(history)
    return {node: budgets[node]["cores"] for node in budgets if node not in capped_nodes}


def _throttled_periods(throttling: Series, times: RunTimes) -> PeriodsByNode:
    """Return when each node was throttled far more than usual, as at 0.85 instead of 0.7."""
    periods = {}
    for node, ratios in by_target(throttling).items():
        steady_ratio = _steady_p99(ratios, times)
        halfway_to_full = steady_ratio + (1 - steady_ratio) / 2
        threshold = min(max(THROTTLED_RATIO_MIN, halfway_to_full), THROTTLED_THRESHOLD_MAX)

        later_ratios = samples_after_steady(ratios, times)
        periods[node] = periods_above(later_ratios, threshold, SHORTAGE_SUSTAINED_S)
    return periods


def _slow_runtime_periods(samples: NodeSamples, times: RunTimes) -> PeriodsByNode:
    # The steady range covers all nodes, because each is sampled only every 4 s.
    steady_ms = steady_range(samples.cri_calls, times)
    if steady_ms is None:
        return {}
    threshold_ms = max(CRI_SLOWDOWN_FACTOR * steady_ms.high, SLOW_CRI_MS_MIN)

    periods: PeriodsByNode = {}
    for node, calls in by_target(samples.later_cri_calls(times)).items():
        periods[node] = [
            (turned_bad_at_s(slow_calls[0], threshold_ms), slow_calls[-1].at_s)
            for slow_calls in streaks_above(calls, threshold_ms, CRI_SUSTAINED_S)
        ]
    return periods


def _starved_since(
    gaps: Series, shortages: PeriodsByNode, runtime_symptoms: PeriodsByNode, times: RunTimes
) -> dict[str, float]:
    """Return when each node's lease expired or, if earlier, it showed a symptom in a shortage."""
    starved_since = {}
    for node, node_gaps in by_target(gaps).items():
        expiries = _overdue_periods(node_gaps, LEASE_S, times)
        missed_renewals = _overdue_periods(node_gaps, MISSED_RENEWAL_GAP_S, times)
        symptoms = [*missed_renewals, *runtime_symptoms.get(node, [])]

        onsets_s = [begin_s for begin_s, _ in expiries]
        onsets_s += _onsets_in_shortages_s(symptoms, shortages.get(node, []))
        if onsets_s:
            starved_since[node] = times.firing_time_s(min(onsets_s))
    return starved_since


def _onsets_in_shortages_s(
    symptoms: Sequence[Period], shortages: Sequence[Period]
) -> Iterator[float]:
    """Yield the later of the two begins for each symptom during a shortage, or just after it."""
    for symptom_begin_s, symptom_end_s in symptoms:
        for short_from_s, short_until_s in shortages:
            if symptom_begin_s <= short_until_s + SYMPTOM_LAG_S and symptom_end_s >= short_from_s:
                yield max(symptom_begin_s, short_from_s)


def _overdue_periods(gaps: Series, min_threshold_s: float, times: RunTimes) -> list[Period]:
    """Return when one node's lease was overdue. Each period starts when the renewal was due.

    With a usual gap of 2 s, a gap of 9 s at 100 s has been overdue since 93 s.
    """
    usual_s = _steady_p99(gaps, times)
    threshold_s = max(min_threshold_s, LEASE_GAP_FACTOR * usual_s)
    streaks = streaks_above(samples_after_steady(gaps, times), threshold_s, sustained_s=0)
    return [(passed_age_at_s(streak[0], usual_s), streak[-1].at_s) for streak in streaks]


def _steady_p99(series: Series, times: RunTimes) -> float:
    steady = steady_range(series, times)
    return steady.high if steady else 0.0


def _stalled_since(
    samples: NodeSamples, times: RunTimes, ignored: PeriodsByNode
) -> dict[str, float]:
    """Return when each node's runtime stopped answering, except around the `ignored` periods."""
    status_calls = _samples_outside(ignored, samples_after_steady(samples.status_calls, times))
    list_ages = _samples_outside(ignored, samples_after_steady(samples.list_ages, times))

    stalled_since = {}
    for node in {*status_calls, *list_ages}:
        calls = with_timeouts_as_values(status_calls[node], CRI_TIMEOUT_MS)
        timeouts = periods_above(calls, CRI_TIMEOUT_MS, RUNTIME_BLOCKED_S)
        onsets_s = [begin_s for begin_s, _ in timeouts]

        # The runtime has stalled since the last list, not since that list became stale.
        stale_lists = periods_above(list_ages[node], STALE_LIST_AGE_S, sustained_s=0)
        onsets_s += [begin_s - STALE_LIST_AGE_S for begin_s, _ in stale_lists]

        if onsets_s:
            stalled_since[node] = times.firing_time_s(min(onsets_s))
    return stalled_since


def _samples_outside(ignored: PeriodsByNode, series: Series) -> defaultdict[str, list[Sample]]:
    kept = []
    for sample in series:
        is_ignored = any(
            begin_s - SYMPTOM_LAG_S <= sample.at_s <= end_s + SYMPTOM_LAG_S
            for begin_s, end_s in ignored.get(sample.target, [])
        )
        if not is_ignored:
            kept.append(sample)
    return by_target(kept)
