"""Measures how busy the machine was: the lab's late samples, the steal time, and the CPU that the nodes got when they failed."""

from statistics import fmean

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.checkers.series import latencies_ms, present_values, samples_between
from lab.history.history import History

STEAL_TIME_SHARE_MAX = 0.1
"""The hypervisor may take this share of the machine's CPU during a run. Results do not change at 6 %, but do at 29 %."""
IDLE_SHARE_MIN = 0.05
"""With less idle time, processes wait for a core most of the time."""
CAP_SHARE_MIN = 0.9
"""A node that uses this share of its cap is limited by the cap, and not by its neighbours."""
CPU_INTERVAL_S = 2.0
"""A sample of a CPU's use covers this time before it."""
STALL_S = 4.0
"""A call to a runtime that takes this long has stalled. Each node gets one call in this time."""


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


def describe_stall(history: History, failed_s: float) -> str | None:
    """Say how the machine kept most app nodes short of CPU while their runtimes stalled at this time, or return None if it did not."""
    calls = [(call.target, call.at_s, (call.value or 0) / 1000) for call in latencies_ms(history, "cri_latency_ms")]
    stalls = [(node, end_s, took_s) for node, end_s, took_s in calls if took_s >= STALL_S and 0 <= end_s - failed_s <= took_s + STALL_S]
    short = {node: shortage for node, end_s, took_s in stalls if (shortage := describe_shortage(history, node, end_s, took_s))}
    are_most = len(short) > len(history.targets("cri_latency_ms")) / 2
    return f"at the first failure, {len(short)} runtimes stalled; while that of {min(short)} did, {short[min(short)]}" if are_most else None


def describe_shortage(history: History, node: str, end_s: float, window_s: float) -> str | None:
    """Say how the machine kept this node short of CPU in the window before `end_s`, or return None if it did not."""

    def mean(series: str, target: str) -> float | None:
        values = present_values(samples_between(history.samples(series, target), end_s - window_s + CPU_INTERVAL_S, end_s))
        return fmean(values) if len(values) >= window_s / CPU_INTERVAL_S / 2 else None  # One busy moment is not the whole window.

    limits = history.prepared_settings.get("machine_check", {}).get("nodes", {}).get(node, {})
    used_cores, cap_cores, cores = mean("node_cpu_cores", node), limits.get("cap_cores"), limits.get("cpus", ())
    share = used_cores / cap_cores if used_cores is not None and cap_cores else None
    if share is not None and share >= CAP_SHARE_MIN:
        return None
    got = "" if share is None else f"it got {share:.0%} of its cap, and "
    for target, what in {"host": "the machine's CPU", **({f"cpu{cores[0]}": "its core"} if len(cores) == 1 else {})}.items():
        if (idle := mean("host_idle_ratio", target)) is not None and idle < IDLE_SHARE_MIN:
            return f"{got}{idle:.1%} of {what} was idle"
    return None
