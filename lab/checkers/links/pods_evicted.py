"""Checks link 4 of the cascade: Kubernetes evicts the pods of NotReady nodes, and replaces them.

The link *fires* at the first eviction, and is *quiet* without one. A history shows evictions in two
ways: as events of single pods, and in the counter `evictions_total`. Either may be missing, so the
link uses both. The *original* pods are those that existed at the first eviction. Their replacements
can be evicted too, and are counted apart.
"""

from dataclasses import dataclass
from typing import Any

from lab.checkers.links.link_numbers import EVICTION_LINK, NODE_LOSS_LINK
from lab.checkers.result import Link, LinkResult, Measurement, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    peak_after_steady,
    samples_after_steady,
    series_percentile,
    steady_peak,
    steady_range,
    steady_samples,
    steady_values,
    timed_values,
    trailing_samples,
)
from lab.core.formatting import pluralize
from lab.history.history import History
from lab.history.planned_losses import find_planned_losses
from lab.history.pod_changes import is_eviction

RECOVERED_PODS_SHARE = 0.95
"""A recovery needs this share of the steady pods, because two of 50 pods may just be restarting."""
REPLACEMENTS_PREFIX = ", and then "


@dataclass(frozen=True, slots=True)
class OriginalPods:
    """Counts the pods that existed at the first eviction, and how many of them were evicted."""

    evicted: int
    total: int

    @property
    def evicted_share(self) -> float:
        return self.evicted / max(1, self.total)


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire at the first evicted pod, because in the lab only a lost node causes evictions."""
    counter = history.samples("evictions_total")
    if peak_after_steady(counter, times) is None and history.first_event("pod") is None:
        return LINK.result("unknown", "no pod events were recorded")

    evicted_at_s = eviction_times_s(history, times)
    evictions = _count_evictions(history, times)
    originals = count_original_pods(history, times)
    evidence: dict[str, Any] = {
        "evicted": evictions,
        "pods": _steady_pod_count(history, times),
        "pods_at_first_eviction": originals.total,
        "share": originals.evicted_share,  # Unlike "evicted", this leaves out the replacements.
    }

    # If a fault took nodes away first, it is the cause, and no earlier link needs to have fired.
    first_eviction_s = min(evicted_at_s.values(), default=times.end_s)
    if faults := _faults_that_took_nodes(history, until_s=first_eviction_s):
        evidence["faults"] = faults

    steady = SteadyRange(low=0, high=0, n=max(1, len(steady_values(counter, times))))
    measurement = Measurement(LINK, steady, float(evictions), evidence)
    if not evictions:
        return measurement.quiet("no pod was evicted")

    fired_at_s = min([*evicted_at_s.values(), *_counted_at_s(counter, times)])
    recovered_at_s = _recovered_at_s(history, times, fired_at_s)
    return measurement.fired(_fired_reason(evictions, originals), fired_at_s, recovered_at_s)


def _counted_at_s(counter: Series, times: RunTimes) -> list[float]:
    count_before = steady_peak(counter, times)
    later_counts = timed_values(samples_after_steady(counter, times))
    return [at_s for at_s, count in later_counts if count > count_before]


def _faults_that_took_nodes(history: History, until_s: float) -> list[str]:
    faults = [loss.fault for loss in find_planned_losses(history)]
    return sorted({fault.name for fault in faults if fault.opened_s <= until_s})


def eviction_times_s(history: History, times: RunTimes) -> dict[str, float]:
    """Return the pods that were evicted after the steady phase, each with the time."""
    evicted_at_s: dict[str, float] = {}
    for event in times.judged_events(history, "pod"):
        if is_eviction(event):
            evicted_at_s.setdefault(event["pod"], event.at_s)
    return evicted_at_s


def count_original_pods(history: History, times: RunTimes) -> OriginalPods:
    """Count the original pods. After a rolling update, they are not those of the steady phase."""
    evicted_at_s = eviction_times_s(history, times)
    steady_count = _steady_pod_count(history, times)

    first_eviction_s = min(evicted_at_s.values(), default=times.steady_end_s)
    earlier_events = [event for event in history.events_of("pod") if event.at_s < first_eviction_s]
    last_changes = {event["pod"]: event["change"] for event in earlier_events}
    originals = {pod for pod, change in last_changes.items() if change != "deleted"}
    if originals:
        evicted = len(originals.intersection(evicted_at_s))
        # The events may not cover every pod that ran.
        return OriginalPods(evicted, total=max(steady_count, len(originals)))

    # Without earlier events, an original pod cannot be told from a replacement.
    return OriginalPods(min(steady_count, _count_evictions(history, times)), total=steady_count)


def _steady_pod_count(history: History, times: RunTimes) -> int:
    running = series_percentile(steady_samples(history.samples("pods_running"), times), 0.5)
    return int(history.experiment.workload.pods if running is None else running)


def _count_evictions(history: History, times: RunTimes) -> int:
    counter = history.samples("evictions_total")
    final_count = peak_after_steady(counter, times)
    increase = 0 if final_count is None else int(final_count - steady_peak(counter, times))
    return max(len(eviction_times_s(history, times)), increase)


def _fired_reason(evictions: int, originals: OriginalPods) -> str:
    # Without events, only the counter knows of the evictions.
    evicted = originals.evicted or min(evictions, originals.total)

    reason = f"{evicted:,} of {originals.total:,} pods were evicted"
    if evictions > evicted:
        reason += REPLACEMENTS_PREFIX + pluralize(evictions - evicted, "replacement")
    return reason


def _recovered_at_s(history: History, times: RunTimes, fired_at_s: float) -> float | None:
    running = history.samples("pods_running")
    steady = steady_range(running, times)
    if steady is None:
        return None

    needed = RECOVERED_PODS_SHARE * steady.low
    later_running = samples_after_steady(running, times)
    recovered = trailing_samples(later_running, fired_at_s, lambda pods: pods >= needed)
    if not recovered:
        return None
    return max([recovered[0].at_s, *eviction_times_s(history, times).values()])


def _describe_evictions(result: LinkResult, _: RunTimes) -> str:
    """Shorten "9 of 50 pods were evicted, and then 2 replacements" to its first clause."""
    return result.reason.partition(REPLACEMENTS_PREFIX)[0]


LINK = Link(
    number=EVICTION_LINK,
    title="Pods evicted and moved",
    short="evicted",
    measure="pods evicted since the steady phase",
    unit="pods",
    causes=(NODE_LOSS_LINK,),
    sources=("evictions_total",),
    shown_by=("pod",),
    check=check,
    describe=_describe_evictions,
)
