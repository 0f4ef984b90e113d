"""Measures whether the machine that runs the lab was too busy for a fair result.

All nodes share one machine, and the experiment limits each with a CPU *cap*. A node has a
*shortage* if it gets clearly less than its cap because other work fills the machine. A *stall* is a
shortage of most nodes at once. This module also measures steal time and the lab's own late samples.

The best sign of a shortage is the time for which a node waited for a core. Where a history lacks
that series, slow calls to the container runtime and the machine's idle time take its place.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from statistics import fmean
from typing import NamedTuple

from pydantic import Field

from lab.checkers.periods import Period, merge_periods
from lab.checkers.result import VerdictPart
from lab.checkers.series import present_values, samples_between, timed_values
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History
from lab.history.sizing import MachineCheck, NodeLimits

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
"""A node that is held up for this long has stalled. Its runtime gets one call in this time."""


class LabCost(VerdictPart):
    """Holds the lab's own CPU use, and the number of samples that were late by more than 20 % of
    their interval.
    """

    cpu_cores_mean: float | None
    samples: int
    samples_late: int
    late_share: float = Field(ge=0, le=1)

    def describe_late_samples(self) -> str:
        """Return a clause such as "2.0 % of the samples were late (20 of 1000)"."""
        percent = 100 * self.late_share
        return f"{percent:.1f} % of the samples were late ({self.samples_late} of {self.samples})"


class Stall(NamedTuple):
    """Holds a period in which most app nodes had a shortage, and a clause that says so."""

    period_s: Period
    description: str


_Shortages = dict[Period, dict[str, str]]
"""Describes the shortages by period and node, as in `{(60, 64): {"worker": "it waited ..."}}`."""


def measure_lab_cost(history: History) -> LabCost:
    """Read the lab's cost from the `lab` event, and compute any missing figure from the samples."""
    event = history.last_event("lab")
    recorded = event.fields if event else {}

    total = recorded.get("samples")
    if total is None:
        total = sum(1 for _ in history.events_of("sample"))

    late = recorded.get("samples_late")
    if late is None:
        late = sum(1 for sample in history.events_of("sample") if sample.get("late"))

    cores = recorded.get("cpu_cores_mean")
    if cores is None and (sampled_cores := present_values(history.samples("lab_cpu_cores"))):
        cores = round(fmean(sampled_cores), 4)

    total = int(total)
    late = int(late)
    late_share = min(1.0, late / total) if total else 0.0
    return LabCost(cpu_cores_mean=cores, samples=total, samples_late=late, late_share=late_share)


def high_steal_share(history: History) -> float | None:
    """Return the share of the CPU that the hypervisor took, if it is enough to change results."""
    share = fmean(present_values(history.samples("host_stolen_ratio")) or [0.0])
    return share if share > STEAL_TIME_SHARE_MAX else None


def find_stalls(history: History) -> list[Stall]:
    """Return the periods in which the machine kept most nodes short of CPU."""
    nodes = history.targets(WAIT_SERIES) or history.targets("cri_latency_ms")
    shortages = _find_shortages(history, nodes)

    stalls = []
    for period_s in shortages:
        shortage_by_node = _shortages_during(shortages, period_s)
        count = len(shortage_by_node)
        if count > len(nodes) / 2:
            example = min(shortage_by_node)  # The first node by name.
            description = f"{count} nodes stalled; while {example} did, {shortage_by_node[example]}"
            stalls.append(Stall(period_s, description))
    return _merge_stalls(stalls)


def _find_shortages(history: History, nodes: Iterable[str]) -> _Shortages:
    find_suspect_periods_s = _long_waits_s if history.targets(WAIT_SERIES) else _slow_calls_s

    shortages: _Shortages = defaultdict(dict)
    for node in nodes:
        for begin_s, end_s in find_suspect_periods_s(history, node):
            if shortage := describe_shortage(history, node, end_s, end_s - begin_s):
                shortages[begin_s, end_s][node] = shortage
    return shortages


def _long_waits_s(history: History, node: str) -> list[Period]:
    waits = timed_values(history.samples(WAIT_SERIES, node))
    return [(at_s - STALL_S, at_s) for at_s, share in waits if share >= WAIT_SHARE_MIN]


def _slow_calls_s(history: History, node: str) -> list[Period]:
    periods_s = []
    for call in history.samples("cri_latency_ms", node):
        took_s = (call.value or 0) / 1000
        if call.reason_code == ReasonCode.TIMED_OUT:
            took_s = TIMED_OUT_MS["cri_latency_ms"] / 1000
        if took_s >= STALL_S:
            periods_s.append((call.at_s - took_s, call.at_s))
    return periods_s


def _shortages_during(shortages: _Shortages, period_s: Period) -> dict[str, str]:
    """Return the description of each node that had a shortage at any time in the period."""
    first_s, last_s = period_s

    overlapping: dict[str, str] = {}
    for (begin_s, end_s), shortage_by_node in shortages.items():
        if begin_s < last_s and first_s < end_s:
            overlapping |= shortage_by_node
    return overlapping


def _merge_stalls(stalls: Sequence[Stall]) -> list[Stall]:
    """Join the stalls that follow each other closely. Each keeps the description of its begin."""
    description_at = {begin_s: description for (begin_s, _), description in stalls}
    merged_s = merge_periods([stall.period_s for stall in stalls], gap_s=STALL_S)
    return [Stall((begin_s, end_s), description_at[begin_s]) for begin_s, end_s in merged_s]


def shortage_end_s(history: History, node: str, period_s: Period, window_s: float) -> float:
    """Return until when, within the period, the node had a shortage without a break."""
    begin_s, end_s = period_s

    until_s = begin_s
    while until_s < end_s and has_shortage(history, node, until_s + CPU_INTERVAL_S, window_s):
        until_s += CPU_INTERVAL_S
    return until_s


def has_shortage(history: History, node: str, end_s: float, window_s: float) -> bool:
    """Return whether the node had a shortage in the window before `end_s`."""
    return describe_shortage(history, node, end_s, window_s) is not None


def describe_shortage(history: History, node: str, end_s: float, window_s: float) -> str | None:
    """Describe the node's shortage in the window before `end_s`, or return None if it had none.

    The node must have competed for a core, and, if its use is known, have stayed below its cap. An
    example is "it got 40% of its cap, and it waited for a core for 70% of the time".
    """
    period_s = (end_s - window_s, end_s)
    machine_check = history.sizing.machine_check or MachineCheck()
    limits = machine_check.nodes.get(node, NodeLimits())

    if history.targets(WAIT_SERIES):
        contention = _describe_wait(history, node, period_s)
    else:
        contention = _describe_busy_cores(history, limits.cpus, period_s)
    if contention is None:
        return None

    used_cores = _mean_in_period(history, "node_cpu_cores", node, period_s)
    if used_cores is None or not limits.cap_cores:
        return contention

    cap_share = used_cores / limits.cap_cores
    if cap_share >= CAP_SHARE_MIN:
        return None
    return f"it got {cap_share:.0%} of its cap, and {contention}"


def _describe_wait(history: History, node: str, period_s: Period) -> str | None:
    wait_share = _mean_in_period(history, WAIT_SERIES, node, period_s)
    if wait_share is None or wait_share < WAIT_SHARE_MIN:
        return None
    return f"it waited for a core for {wait_share:.0%} of the time"


def _describe_busy_cores(history: History, cores: Sequence[int], period_s: Period) -> str | None:
    """Say that the whole machine was busy, or the one core to which the node is pinned."""
    subject_by_target = {"host": "the machine's CPU"}
    if len(cores) == 1:
        subject_by_target[f"cpu{cores[0]}"] = "its core"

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
