"""Measures whether the machine that runs the lab was too busy for a fair result.

All nodes share one machine, and the experiment limits each with a CPU *cap*. A node has a
*shortage* if it gets clearly less than its cap because other work fills the machine. A *stall* is a
shortage of most nodes at once. On a virtual machine, the hypervisor can also *steal* CPU time.

The best sign of a shortage is the time for which a node waited for a core. Where a history lacks
that series, slow calls to the container runtime and the machine's idle time take its place.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from statistics import fmean
from typing import NamedTuple

from lab.checkers.periods import Period, merge_periods
from lab.checkers.series import present_values, samples_between, timed_values
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History
from lab.history.sizing import NodeLimits

STEAL_TIME_SHARE_MAX = 0.1
"""The hypervisor may take this share of the CPU. Results do not change at 6 %, but do at 29 %."""
IDLE_SHARE_MIN = 0.05
"""With less idle time, processes wait for a core most of the time."""

WAIT_SERIES = "node_core_wait_ratio"
WAIT_SHARE_MIN = 0.5
"""A node that waits for a core for this share of the time may be starved. One that shares its core
and gets its cap waits half as long."""
CAP_SHARE_MIN = 0.9
"""A node that uses this share of its cap is limited by the cap, and not by its neighbours."""

CPU_INTERVAL_S = 2.0
"""A sample of CPU use covers this time before it."""
STALL_S = 4.0
"""A node that is held up for this long has stalled."""
STALL_GAP_S_MAX = STALL_S
"""Stalls that are this close to each other count as one."""


class Shortage(NamedTuple):
    """Holds a period in which a node lacked CPU, and a clause that gives the figures."""

    node: str
    period_s: Period
    description: str


class Stall(NamedTuple):
    """Holds a period in which most app nodes had a shortage, and a clause that says so."""

    period_s: Period
    description: str


def high_steal_share(history: History) -> float | None:
    """Return the share of the CPU that the hypervisor took, if it is enough to change results."""
    share = fmean(present_values(history.samples("host_stolen_ratio")) or [0.0])
    return share if share > STEAL_TIME_SHARE_MAX else None


def find_stalls(history: History) -> list[Stall]:
    """Return the periods in which the machine kept most nodes short of CPU."""
    if _has_wait_series(history):
        suspect_periods_by_node = _long_waits_by_node(history)
    else:
        suspect_periods_by_node = _slow_calls_by_node(history)
    node_count = len(suspect_periods_by_node)

    shortages_by_period = defaultdict(list)
    for node, periods_s in suspect_periods_by_node.items():
        for period_s in periods_s:
            if shortage := find_shortage(history, node, period_s):
                shortages_by_period[period_s].append(shortage)

    stalls = []
    for period_s in shortages_by_period:
        shortage_by_node = _shortages_during(period_s, shortages_by_period)
        count = len(shortage_by_node)
        if count > node_count / 2:
            example = shortage_by_node[min(shortage_by_node)]
            description = f"{count} nodes stalled; while {example.node} did, {example.description}"
            stalls.append(Stall(period_s, description))
    return _merge_stalls(stalls)


def _has_wait_series(history: History) -> bool:
    return bool(history.targets(WAIT_SERIES))


def _long_waits_by_node(history: History) -> dict[str, list[Period]]:
    """Return the `STALL_S` before each sample that shows a long wait for a core."""
    periods_s = {}
    for node in history.targets(WAIT_SERIES):
        waits = timed_values(history.samples(WAIT_SERIES, node))
        periods_s[node] = [(at_s - STALL_S, at_s) for at_s, wait in waits if wait >= WAIT_SHARE_MIN]
    return periods_s


def _slow_calls_by_node(history: History) -> dict[str, list[Period]]:
    periods_s: dict[str, list[Period]] = {node: [] for node in history.targets("cri_latency_ms")}
    for call in history.samples("cri_latency_ms"):
        took_s = (call.value or 0) / 1000
        if call.reason_code == ReasonCode.TIMED_OUT:
            took_s = TIMED_OUT_MS["cri_latency_ms"] / 1000
        if took_s >= STALL_S:
            periods_s[call.target].append((call.at_s - took_s, call.at_s))
    return periods_s


def _shortages_during(
    period_s: Period, shortages_by_period: Mapping[Period, Sequence[Shortage]]
) -> dict[str, Shortage]:
    first_s, last_s = period_s

    shortage_by_node = {}
    for (begin_s, end_s), shortages in shortages_by_period.items():
        if begin_s < last_s and first_s < end_s:
            shortage_by_node.update({shortage.node: shortage for shortage in shortages})
    return shortage_by_node


def _merge_stalls(stalls: Sequence[Stall]) -> list[Stall]:
    """Join the stalls that follow each other closely. Each keeps the description of its begin."""
    description_at = {begin_s: description for (begin_s, _), description in stalls}
    merged_s = merge_periods([stall.period_s for stall in stalls], gap_s=STALL_GAP_S_MAX)
    return [Stall((begin_s, end_s), description_at[begin_s]) for begin_s, end_s in merged_s]


def extend_shortage(
    history: History, shortage: Shortage, window_s: float, until_s: float
) -> Period:
    """Return the shortage's period, extended while a sliding window still shows a shortage."""
    begin_s, end_s = shortage.period_s
    while end_s < until_s:
        next_end_s = end_s + CPU_INTERVAL_S
        if not find_shortage(history, shortage.node, (next_end_s - window_s, next_end_s)):
            break
        end_s = next_end_s
    return begin_s, end_s


def find_shortage(history: History, node: str, period_s: Period) -> Shortage | None:
    """Return a shortage if the node competed for a core, and did not reach its cap."""
    recorded_limits = history.sizing.machine_check.nodes if history.sizing.machine_check else {}
    limits = recorded_limits.get(node, NodeLimits())

    if _has_wait_series(history):
        evidence = _describe_long_wait(history, node, period_s)
    else:
        evidence = _describe_busy_cpu(history, period_s, pinned_core_ids=limits.cpus)
    if evidence is None:
        return None

    used_cores = _mean_in_period(history, "node_cpu_cores", node, period_s)
    if used_cores is None or not limits.cap_cores:
        return Shortage(node, period_s, evidence)  # Nothing shows that it reached its cap.

    cap_share = used_cores / limits.cap_cores
    if cap_share >= CAP_SHARE_MIN:
        return None
    return Shortage(node, period_s, f"it got {cap_share:.0%} of its cap, and {evidence}")


def _describe_long_wait(history: History, node: str, period_s: Period) -> str | None:
    wait_share = _mean_in_period(history, WAIT_SERIES, node, period_s)
    if wait_share is None or wait_share < WAIT_SHARE_MIN:
        return None
    return f"it waited for a core for {wait_share:.0%} of the time"


def _describe_busy_cpu(
    history: History, period_s: Period, pinned_core_ids: Sequence[int]
) -> str | None:
    """Return a clause if the whole machine was busy, or the one core to which a node is pinned."""
    subject_by_target = {"host": "the machine's CPU"}
    if len(pinned_core_ids) == 1:
        subject_by_target[f"cpu{pinned_core_ids[0]}"] = "its core"

    for target, subject in subject_by_target.items():
        idle_share = _mean_in_period(history, "host_idle_ratio", target, period_s)
        if idle_share is not None and idle_share < IDLE_SHARE_MIN:
            return f"{idle_share:.1%} of {subject} was idle"
    return None


def _mean_in_period(history: History, series: str, target: str, period_s: Period) -> float | None:
    """Return the mean of the samples that cover the period, or None if over half are missing."""
    begin_s, end_s = period_s

    # A sample covers the interval before it, and counts if the middle of that is in the period.
    lag_s = CPU_INTERVAL_S / 2
    samples = samples_between(history.samples(series, target), begin_s + lag_s, end_s + lag_s)

    values = present_values(samples)
    expected_count = (end_s - begin_s) / CPU_INTERVAL_S
    return fmean(values) if len(values) >= expected_count / 2 else None
