"""Measures how busy the machine was: the lab's late samples, the steal time, and the CPU that the nodes got when they failed."""

from collections.abc import Sequence
from statistics import fmean
from typing import NamedTuple

from pydantic import Field

from lab.checkers.doubts.finding import Period, merge_periods
from lab.checkers.result import VerdictPart
from lab.checkers.series import present_values, samples_between
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History
from lab.history.sizing import MachineCheck, NodeLimits

STEAL_TIME_SHARE_MAX = 0.1
"""The hypervisor may take this share of the machine's CPU during a run. Results do not change at 6 %, but do at 29 %."""
IDLE_SHARE_MIN = 0.05
"""With less idle time, processes wait for a core most of the time."""
WAIT_SERIES = "node_core_wait_ratio"
WAIT_SHARE_MIN = 0.5
"""A node that waits for a core for this share of the time may be starved. One that shares its core and gets its cap waits half as long."""
CAP_SHARE_MIN = 0.9
"""A node that uses this share of its cap is limited by the cap, and not by its neighbours."""
CPU_INTERVAL_S = 2.0
"""A sample of a CPU's use covers this time before it."""
STALL_S = 4.0
"""A node that is held up for this long has stalled. Its runtime gets one call in this time."""


class LabCost(VerdictPart):
    """Holds the lab's own CPU use, and the number of samples that were late by more than 20 % of their interval."""

    cpu_cores_mean: float | None
    samples: int
    samples_late: int
    late_share: float = Field(ge=0, le=1)

    def describe_late_samples(self) -> str:
        """Return the share and the number of late samples, in words."""
        return f"{100 * self.late_share:.1f} % of the samples were late ({self.samples_late} of {self.samples})"


def measure_lab_cost(history: History) -> LabCost:
    """Return the lab's CPU use and its late samples. The counts come from the `lab` event, or from the samples if it is missing."""
    event = history.last_event("lab")
    samples = list(history.events_of("sample"))
    total = int(event["samples"]) if event and event.get("samples") is not None else len(samples)
    late = int(event["samples_late"]) if event and event.get("samples_late") is not None else sum(bool(s.get("late")) for s in samples)
    cpu = event.get("cpu_cores_mean") if event else None
    if cpu is None and (measured := present_values(history.samples("lab_cpu_cores"))):
        cpu = round(fmean(measured), 4)
    return LabCost(cpu_cores_mean=cpu, samples=total, samples_late=late, late_share=min(1.0, late / total) if total else 0.0)


def high_steal_share(history: History) -> float | None:
    """Return the share of the CPU that the hypervisor gave to other machines, if it is high enough to change all figures."""
    share = fmean(present_values(history.samples("host_stolen_ratio")) or [0.0])
    return share if share > STEAL_TIME_SHARE_MAX else None


class Stall(NamedTuple):
    """Holds a period in which the machine kept most app nodes short of CPU, and a clause that says so."""

    period_s: Period
    description: str


def find_stalls(history: History) -> list[Stall]:
    """Return the periods in which the machine kept most app nodes short of CPU."""
    nodes = history.targets(WAIT_SERIES) or history.targets("cri_latency_ms")
    shortages: dict[Period, dict[str, str]] = {}
    for node in nodes:
        for begin_s, end_s in _suspect_periods_s(history, node):
            shortage = describe_shortage(history, node, end_s, end_s - begin_s)
            if shortage:
                shortages.setdefault((begin_s, end_s), {})[node] = shortage
    common: dict[Period, str] = {}
    for period_s in shortages:
        at_that_time = _shortages_during(shortages, period_s)
        if len(at_that_time) > len(nodes) / 2:
            node = min(at_that_time)
            common[period_s] = f"{len(at_that_time)} nodes stalled; while {node} did, {at_that_time[node]}"
    descriptions = {begin_s: description for (begin_s, _), description in common.items()}
    return [Stall(period_s, descriptions[period_s[0]]) for period_s in merge_periods(common, STALL_S)]


def _shortages_during(shortages: dict[Period, dict[str, str]], period_s: Period) -> dict[str, str]:
    """Return the shortage of each node that had one in this period."""
    found: dict[str, str] = {}
    for (begin_s, end_s), of_nodes in shortages.items():
        if begin_s < period_s[1] and period_s[0] < end_s:
            found |= of_nodes
    return found


def _suspect_periods_s(history: History, node: str) -> list[Period]:
    """Return the periods in which the node waited for a core. A history without that figure has the slow calls to its runtime."""
    if history.targets(WAIT_SERIES):
        waits = [point for point in history.samples(WAIT_SERIES, node) if (point.value or 0) >= WAIT_SHARE_MIN]
        return [(point.at_s - STALL_S, point.at_s) for point in waits]
    periods_s = []
    for call in history.samples("cri_latency_ms", node):
        took_s = (call.value or 0) / 1000
        if call.reason_code == ReasonCode.TIMED_OUT:
            took_s = TIMED_OUT_MS["cri_latency_ms"] / 1000
        if took_s >= STALL_S:
            periods_s.append((call.at_s - took_s, call.at_s))
    return periods_s


def shortage_end_s(history: History, node: str, period_s: Period, window_s: float) -> float:
    """Return until when, within the period, the machine kept this node short of CPU without a break."""
    end_s, latest_s = period_s
    while end_s < latest_s and describe_shortage(history, node, end_s + CPU_INTERVAL_S, window_s):
        end_s += CPU_INTERVAL_S
    return end_s


def describe_shortage(history: History, node: str, end_s: float, window_s: float) -> str | None:
    """Say how the machine kept this node short of CPU in the window before `end_s`, or return None if it did not."""
    period_s = end_s - window_s, end_s
    read_back = history.sizing.machine_check or MachineCheck()
    limits = read_back.nodes.get(node, NodeLimits())
    if history.targets(WAIT_SERIES):
        cause = _describe_wait(history, node, period_s)
    else:
        cause = _describe_busy_cores(history, limits.cpus, period_s)
    if cause is None:
        return None
    used_cores = _mean(history, "node_cpu_cores", node, period_s)
    if used_cores is None or not limits.cap_cores:
        return cause
    cap_share = used_cores / limits.cap_cores
    if cap_share >= CAP_SHARE_MIN:
        return None
    return f"it got {cap_share:.0%} of its cap, and {cause}"


def _describe_wait(history: History, node: str, period_s: Period) -> str | None:
    wait_share = _mean(history, WAIT_SERIES, node, period_s)
    if wait_share is None or wait_share < WAIT_SHARE_MIN:
        return None
    return f"it waited for a core for {wait_share:.0%} of the time"


def _describe_busy_cores(history: History, cores: Sequence[int], period_s: Period) -> str | None:
    subjects = {"host": "the machine's CPU"}
    if len(cores) == 1:
        subjects[f"cpu{cores[0]}"] = "its core"
    for target, subject in subjects.items():
        idle_share = _mean(history, "host_idle_ratio", target, period_s)
        if idle_share is not None and idle_share < IDLE_SHARE_MIN:
            return f"{idle_share:.1%} of {subject} was idle"
    return None


def _mean(history: History, series: str, target: str, period_s: Period) -> float | None:
    """Return the mean of the samples that cover the period, or None if over half of them are missing."""
    begin_s, end_s = period_s
    values = present_values(samples_between(history.samples(series, target), begin_s + CPU_INTERVAL_S / 2, end_s + CPU_INTERVAL_S / 2))
    if len(values) < (end_s - begin_s) / CPU_INTERVAL_S / 2:
        return None
    return fmean(values)
