"""Link 4: Kubernetes evicts pods from lost nodes and starts new ones elsewhere."""

from lab.checkers.links.nodes_not_ready import injected_nodes
from lab.checkers.result import Link, LinkResult, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    peak_value,
    present_values,
    read_series,
    samples_after_steady,
    series_percentile,
    steady_range,
    steady_samples,
    trailing_samples,
)
from lab.core.formatting import pluralize
from lab.history.history import History

EVICTION_REASONS = ("DeletionByTaintManager", "TaintManagerEviction", "Evicted", "NodeLost", "NodeControllerEviction")
RECOVERED_PODS_SHARE = 0.95
"""The link has recovered when this share of the steady pods runs, because two of 50 pods may just be restarting."""


def check(history: History, times: RunTimes) -> LinkResult:
    """The link fires at the first evicted pod, because in the lab only a lost node causes evictions."""
    counted = read_series(history, "evictions_total")
    if not present_values(samples_after_steady(counted, times)) and history.first_event("pod") is None:
        return LINK.result("unknown", "no pod events were recorded")
    names = eviction_times_s(history, times)
    total = max(len(names), _count_evictions_from_metric(history, times))
    pods = steady_pod_count(history, times)
    by_fault = {"faults": ["stress-node"]} if injected_nodes(history) else {}  # These evictions need no link 3 before them.
    common = {
        "steady": SteadyRange(low=0, high=0, n=max(1, len(present_values(steady_samples(counted, times))))),
        "peak": float(total),
        "evidence": {"evicted": total, "pods": pods, "share": evicted_pods_share(history, times), **by_fault},
    }
    if not total:
        return LINK.result("quiet", "no pod was evicted", **common)
    before = peak_value(steady_samples(counted, times)) or 0
    fired_at_s = min([*names.values(), *(point.at_s for point in samples_after_steady(counted, times) if (point.value or 0) > before)])
    reason = f"{pluralize(total, 'pod')} {'was' if total == 1 else 'were'} evicted, replacements included; {pods:,} ran in the steady state"
    return LINK.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=_recovered_at_s(history, times, fired_at_s), **common)


def eviction_times_s(history: History, times: RunTimes) -> dict[str, float]:
    """Return the time of eviction of each pod evicted after the steady phase."""
    first: dict[str, float] = {}
    for event in history.events_of("pod"):
        if times.is_judged(event.at_s) and (event["change"] == "evicting" or event.get("reason") in EVICTION_REASONS):
            first.setdefault(event["pod"], event.at_s)
    return first


def evicted_pods_share(history: History, times: RunTimes) -> float:
    """Return the share of the pods of the steady phase that were evicted, without evicted replacements."""
    names = eviction_times_s(history, times)
    before = {event["pod"] for event in history.events_of("pod") if event.at_s < times.steady_end_s}
    total = len(before & names.keys()) if before else max(len(names), _count_evictions_from_metric(history, times))
    return min(1.0, total / max(1, steady_pod_count(history, times)))


def steady_pod_count(history: History, times: RunTimes) -> int:
    """Return the number of pods in the steady phase: the median sample, or without samples the number in the experiment."""
    running = series_percentile(steady_samples(read_series(history, "pods_running"), times), 0.5)
    return int(history.header["experiment"]["workload"]["pods"] if running is None else running)


def _count_evictions_from_metric(history: History, times: RunTimes) -> int:
    series = read_series(history, "evictions_total")
    before, later = present_values(steady_samples(series, times)), present_values(samples_after_steady(series, times))
    return int(max(later) - max(before, default=0)) if later else 0


def _recovered_at_s(history: History, times: RunTimes, fired_at_s: float) -> float | None:
    """Return the time from which as many pods run as in the steady phase and none is evicted, or None if that never happens."""
    running = read_series(history, "pods_running")
    usual = steady_range(running, times)
    if usual is None:
        return None
    back = trailing_samples(samples_after_steady(running, times), fired_at_s, lambda pods: pods >= RECOVERED_PODS_SHARE * usual.low)
    return max([back[0].at_s, *eviction_times_s(history, times).values()]) if back else None


def _describe_evictions(result: LinkResult, _: RunTimes) -> str:
    share, total, pods = result.evidence["share"], result.evidence["evicted"], result.evidence["pods"]
    return f"{min(total, round(share * pods)):,} of {pods:,} pods were evicted"


LINK = Link(
    number=4,
    title="Pods evicted and moved",
    short="evicted",
    measure="pods evicted since the steady phase",
    unit="pods",
    causes=(3,),
    shown_by=("pod",),
    check=check,
    describe=_describe_evictions,
)
