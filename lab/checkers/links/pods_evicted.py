"""Checks link 4 of the cascade (`LINK`): Kubernetes evicts the pods of NotReady nodes.

The link *fires* at the first eviction after the steady phase, and is *quiet* without one. It has
recovered once the evictions have stopped and the pods are running again.

The *original* pods are those that existed at the first eviction. Their replacements can be evicted
too, and are counted apart.
"""

from dataclasses import dataclass
from typing import Any, Self

from lab.checkers.links.link_numbers import EVICTION_LINK, NODE_LOSS_LINK
from lab.checkers.result import Link, LinkResult, Measurement, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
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
from lab.history.history import History
from lab.history.planned_losses import find_planned_losses
from lab.history.pod_changes import is_eviction

RECOVERED_PODS_SHARE = 0.95
"""A recovery needs this share of the steady pods, because two of 50 pods may just be restarting."""


@dataclass(frozen=True, slots=True)
class _Evictions:
    """Reconciles the two records of evictions: the pods' events and the counter `evictions_total`.

    Either may be missing or incomplete, so the larger count and the earlier time win.
    """

    event_time_by_pod_s: dict[str, float]
    counter_increase: float
    counter_raised_times_s: list[float]

    @classmethod
    def from_history(cls, history: History, times: RunTimes) -> Self:
        counter = history.samples("evictions_total")
        steady_count = steady_peak(counter, times)
        final_count = peak_after_steady(counter, times)
        later_counts = timed_values(samples_after_steady(counter, times))
        return cls(
            event_time_by_pod_s=eviction_times_s(history, times),
            counter_increase=0 if final_count is None else final_count - steady_count,
            counter_raised_times_s=[at_s for at_s, count in later_counts if count > steady_count],
        )

    @property
    def count(self) -> int:
        return max(len(self.event_time_by_pod_s), int(self.counter_increase))

    @property
    def began_at_s(self) -> float:
        return min([*self.event_time_by_pod_s.values(), *self.counter_raised_times_s])

    def first_event_s(self, default: float) -> float:
        return min(self.event_time_by_pod_s.values(), default=default)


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

    evictions = _Evictions.from_history(history, times)
    originals = count_original_pods(history, times)

    # Normally no pod is evicted. A range needs an `n` of 1, even in a run without the counter.
    steady = SteadyRange(low=0, high=0, n=max(1, len(steady_values(counter, times))))
    evidence = _collect_evidence(history, times, evictions, originals)
    measurement = Measurement(LINK, steady, float(evictions.count), evidence)
    if not evictions.count:
        return measurement.quiet("no pod was evicted")

    reason = _fired_reason(evictions, originals)
    recovered_at_s = _recovered_at_s(history, times, evictions)
    return measurement.fired(reason, evictions.began_at_s, recovered_at_s)


def eviction_times_s(history: History, times: RunTimes) -> dict[str, float]:
    """Return the time of each pod's first eviction event after the steady phase."""
    time_by_pod_s: dict[str, float] = {}
    for event in times.judged_events(history, "pod"):
        if is_eviction(event):
            time_by_pod_s.setdefault(event["pod"], event.at_s)
    return time_by_pod_s


def count_original_pods(history: History, times: RunTimes) -> OriginalPods:
    """Count the original pods. After a rolling update, they are not those of the steady phase."""
    evictions = _Evictions.from_history(history, times)
    steady_pods = _steady_pod_count(history, times)

    originals = _pods_existing_at(history, evictions.first_event_s(default=times.steady_end_s))
    if not originals:
        # Without earlier events, an original pod cannot be told from a replacement.
        return OriginalPods(evicted=min(steady_pods, evictions.count), total=steady_pods)

    evicted = originals.intersection(evictions.event_time_by_pod_s)
    total = max(steady_pods, len(originals))  # The events may not cover every pod that ran.
    return OriginalPods(evicted=len(evicted), total=total)


def _pods_existing_at(history: History, at_s: float) -> set[str]:
    earlier_events = [event for event in history.events_of("pod") if event.at_s < at_s]
    last_changes = {event["pod"]: event["change"] for event in earlier_events}
    return {pod for pod, change in last_changes.items() if change != "deleted"}


def _steady_pod_count(history: History, times: RunTimes) -> int:
    median = series_percentile(steady_samples(history.samples("pods_running"), times), 0.5)
    return int(history.experiment.workload.pods if median is None else median)


def _collect_evidence(
    history: History, times: RunTimes, evictions: _Evictions, originals: OriginalPods
) -> dict[str, Any]:
    evidence: dict[str, Any] = {
        "evicted": evictions.count,  # This includes replacements, whereas "share" does not.
        "pods": _steady_pod_count(history, times),
        "pods_at_first_eviction": originals.total,
        "share": originals.evicted_share,
    }

    # The judge accepts a fault that took nodes away first as the cause, instead of an earlier link.
    # If no event dates the evictions, any such fault of the run may have come first.
    until_s = evictions.first_event_s(default=times.end_s)
    faults = [loss.fault for loss in find_planned_losses(history)]
    names = {fault.name for fault in faults if fault.opened_s <= until_s}
    if names:
        evidence["faults"] = sorted(names)
    return evidence


def _fired_reason(evictions: _Evictions, originals: OriginalPods) -> str:
    # If no event names an evicted original, assume that the originals were evicted first.
    evicted_originals = originals.evicted or min(evictions.count, originals.total)
    evicted_replacements = evictions.count - evicted_originals

    reason = f"{evicted_originals:,} of {originals.total:,} pods were evicted"
    if evicted_replacements > 0:
        verb = "was" if evicted_replacements == 1 else "were"
        reason += f"; so {verb} {evicted_replacements:,} of their replacements"
    return reason


def _recovered_at_s(history: History, times: RunTimes, evictions: _Evictions) -> float | None:
    """Return from when on enough pods ran until the end, and no further pod was evicted."""
    running = history.samples("pods_running")
    steady = steady_range(running, times)
    if steady is None:
        return None

    needed = RECOVERED_PODS_SHARE * steady.low
    later_running = samples_after_steady(running, times)
    recovered = trailing_samples(later_running, evictions.began_at_s, lambda pods: pods >= needed)
    if not recovered:
        return None
    return max([recovered[0].at_s, *evictions.event_time_by_pod_s.values()])


def _describe_evictions(result: LinkResult, _: RunTimes) -> str:
    """Return the reason's first clause, such as "9 of 50 pods were evicted"."""
    return result.reason.partition(";")[0]


LINK = Link(
    number=EVICTION_LINK,
    title="Pods evicted",
    short="evicted",
    measure="pods evicted since the steady phase",
    unit="pods",
    causes=(NODE_LOSS_LINK,),
    sources=("evictions_total",),
    shown_by=("pod",),
    check=check,
    describe=_describe_evictions,
)
