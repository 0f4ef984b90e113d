"""Link 4: Kubernetes evicts pods from lost nodes and starts new ones elsewhere."""

from lab.checkers.result import Link, LinkResult, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    peak_value,
    present_values,
    samples_after_steady,
    series_percentile,
    steady_range,
    steady_samples,
    trailing_samples,
)
from lab.core.formatting import pluralize
from lab.history.history import History
from lab.history.planned_losses import find_planned_losses
from lab.history.pod_changes import is_eviction

RECOVERED_PODS_SHARE = 0.95
"""The link has recovered when this share of the steady pods runs, because two of 50 pods may just be restarting."""


def check(history: History, times: RunTimes) -> LinkResult:
    """The link fires at the first evicted pod, because in the lab only a lost node causes evictions."""
    counted = history.samples("evictions_total")
    if not present_values(samples_after_steady(counted, times)) and history.first_event("pod") is None:
        return LINK.result("unknown", "no pod events were recorded")
    names = eviction_times_s(history, times)
    total = max(len(names), _count_evictions_from_metric(history, times))
    pods = steady_pod_count(history, times)
    evicted, existing = _count_first_evictions(history, times)
    faults = {loss.fault.name for loss in find_planned_losses(history) if loss.fault.opened_s <= min(names.values(), default=times.end_s)}
    by_fault = {"faults": sorted(faults)} if faults else {}  # These evictions need no link 3 before them.
    common = {
        "steady": SteadyRange(low=0, high=0, n=max(1, len(present_values(steady_samples(counted, times))))),
        "peak": float(total),
        "evidence": {"evicted": total, "pods": pods, "pods_at_first_eviction": existing, "share": evicted / max(1, existing), **by_fault},
    }
    if not total:
        return LINK.result("quiet", "no pod was evicted", **common)
    before = peak_value(steady_samples(counted, times)) or 0
    fired_at_s = min([*names.values(), *(point.at_s for point in samples_after_steady(counted, times) if (point.value or 0) > before)])
    evicted = evicted or min(total, existing)  # Without events, only the counter knows of them.
    reason = f"{evicted:,} of {existing:,} pods were evicted"
    if total > evicted:
        reason += f", and then {pluralize(total - evicted, 'replacement')}"
    return LINK.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=_recovered_at_s(history, times, fired_at_s), **common)


def eviction_times_s(history: History, times: RunTimes) -> dict[str, float]:
    """Return the time of eviction of each pod evicted after the steady phase."""
    first: dict[str, float] = {}
    for event in history.events_of("pod"):
        if times.is_judged(event.at_s) and is_eviction(event):
            first.setdefault(event["pod"], event.at_s)
    return first


def evicted_pods_share(history: History, times: RunTimes) -> float:
    """Return the share of the pods that were evicted, without the replacements of evicted pods."""
    evicted, pods = _count_first_evictions(history, times)
    return evicted / max(1, pods)


def _count_first_evictions(history: History, times: RunTimes) -> tuple[int, int]:
    """Return how many of the pods that existed at the first eviction were evicted, and how many existed.

    These need not be the pods of the steady phase, which a rolling update may have replaced.
    """
    names, pods = eviction_times_s(history, times), steady_pod_count(history, times)
    first_s = min(names.values(), default=times.steady_end_s)
    last_change = {event["pod"]: event["change"] for event in history.events_of("pod") if event.at_s < first_s}
    if not (existing := {pod for pod, change in last_change.items() if change != "deleted"}):
        return min(pods, max(len(names), _count_evictions_from_metric(history, times))), pods
    return len(existing & names.keys()), max(pods, len(existing))


def steady_pod_count(history: History, times: RunTimes) -> int:
    """Return the number of pods in the steady phase: the median sample, or without samples the number in the experiment."""
    running = series_percentile(steady_samples(history.samples("pods_running"), times), 0.5)
    return int(history.experiment.workload.pods if running is None else running)


def _count_evictions_from_metric(history: History, times: RunTimes) -> int:
    series = history.samples("evictions_total")
    before, later = present_values(steady_samples(series, times)), present_values(samples_after_steady(series, times))
    return int(max(later) - max(before, default=0)) if later else 0


def _recovered_at_s(history: History, times: RunTimes, fired_at_s: float) -> float | None:
    """Return the time from which as many pods run as in the steady phase and none is evicted, or None if that never happens."""
    running = history.samples("pods_running")
    usual = steady_range(running, times)
    if usual is None:
        return None
    back = trailing_samples(samples_after_steady(running, times), fired_at_s, lambda pods: pods >= RECOVERED_PODS_SHARE * usual.low)
    return max([back[0].at_s, *eviction_times_s(history, times).values()]) if back else None


LINK = Link(
    number=4,
    title="Pods evicted and moved",
    short="evicted",
    measure="pods evicted since the steady phase",
    unit="pods",
    causes=(3,),
    sources=("evictions_total",),
    shown_by=("pod",),
    check=check,
    describe=lambda result, _: result.reason.partition(", and then")[0],
)
