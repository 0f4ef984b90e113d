"""Finds gaps in the measurements, so that missing samples are not mistaken for good health.

A *gap* is a pause between two samples that is much longer than the series' usual interval. A series
is *unseen* in a period if one gap is longer than `UNSEEN_S_MAX`, or if gaps cover most of it.

Each step of the cascade (*link*) is judged from a few series, its *sources*. For example, if the
nodes' states were not sampled for 45 s, the link "nodes are lost" is unknown instead of *quiet*.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby, pairwise
from operator import attrgetter
from statistics import median
from typing import NamedTuple

from lab.checkers.clock_jumps import lease_gaps
from lab.checkers.periods import Period, clip_periods, length_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    MISSING_SHARE_MAX,
    by_target,
    peak_value,
    present_values,
    samples_between,
    steady_samples,
    streaks_above,
)
from lab.core.formatting import short_node
from lab.core.reasons import ReasonCode
from lab.core.series import (
    APP_NODE_SERIES,
    POOL_COUNTS_PROBE,
    POOL_COUNTS_TIMEOUT_S,
    TIMED_OUT_MS,
    find_series,
)
from lab.core.series_types import Need
from lab.history.history import History, Sample

Samples = Sequence[Sample]

UNSEEN_S_MAX = 30.0
"""A longer gap in a series can hide a whole event, such as a node that is lost and returns."""
GAP_INTERVALS_MIN = 3
"""A pause is a gap once it exceeds this many usual intervals plus the time-out of its probe."""
INTERVAL_S_MIN = 2.0
"""No series counts as more frequent than this, so that a busy machine's short stall is no gap."""
WATCHING_PROBES = frozenset({"nodes", "pods"})
"""These probes read watches, which keep their last state if the API server hangs."""
UNSEEN_AT_END = "unseen_at_end"
"""The evidence of a link has this key if the link was not measured at the end of the run."""


class _Coverage(NamedTuple):
    """Holds the gaps that a series has within a period."""

    period: Period
    gaps: list[Period]

    @property
    def missing_s(self) -> float:
        return sum(map(length_s, self.gaps))

    @property
    def is_unseen(self) -> bool:
        if not self.gaps:
            return False
        has_long_gap = max(map(length_s, self.gaps)) > UNSEEN_S_MAX
        return has_long_gap or self.missing_s > MISSING_SHARE_MAX * length_s(self.period)

    def describe(self, origin_s: float) -> str:
        """Return words such as "for 45 of 300 s, first at 120 s"."""
        first_begin_s, _ = self.gaps[0]
        amount = f"{self.missing_s:.0f} of {length_s(self.period):.0f} s"
        return f"for {amount}, first at {first_begin_s - origin_s:.0f} s"


def without_unseen_claims(
    link: Link, result: LinkResult, history: History, times: RunTimes
) -> LinkResult:
    """Withdraw "quiet" if a source was unseen, and "recovered" if the last samples are missing."""
    sources = {name: history.samples(name) for name in _required_sources(link, history)}
    if not sources:
        return result

    main_source = next(iter(sources))  # The first source is that of the link's measure.
    is_quiet = result.status == "quiet"
    if is_quiet and link.used_samples:  # Samples that the link's check ignored prove nothing.
        sources[main_source] = list(link.used_samples(history))

    changes: dict[str, object] = {}
    if is_quiet and (reason := _describe_unseen_source(history, times, sources)):
        changes.update(status="unknown", reason=reason)
    if reason := describe_gaps_at_end(history, times, main_source, sources[main_source]):
        changes.update(recovered_at_s=None, evidence={**result.evidence, UNSEEN_AT_END: reason})
    return result.model_copy(update=changes) if changes else result


def _required_sources(link: Link, history: History) -> list[str]:
    sources = []
    for series in link.sources:
        needs_kafka = Need.LOGGING in find_series(series).needs
        if needs_kafka and not history.experiment.workload.logging:
            continue
        if series == link.sources[0] or is_required(history, series):
            sources.append(series)
    return sources


def is_required(history: History, series: str) -> bool:
    """Return whether the run should have this series."""
    samples = history.samples(series)
    if not samples:
        return history.should_have(series)
    # A probe without the permission for its request only records that it has not `asked`.
    return any(sample.asked for sample in samples)


def _describe_unseen_source(
    history: History, times: RunTimes, sources: Mapping[str, Samples]
) -> str | None:
    """Name the first source that was unseen as a whole, or else on one of the app nodes."""
    for series, samples in sources.items():
        if reason := describe_gaps(history, times, series, times.judged_s, samples):
            return reason

    for series in sources:
        nodes = _expected_nodes(history, series)
        if reason := describe_unseen_target(history, times, series, times.judged_s, nodes):
            return reason
    return None


def describe_gaps(
    history: History, times: RunTimes, series: str, period: Period, samples: Samples | None = None
) -> str | None:
    """Say why the series was unseen, or return None. `samples` defaults to all of its samples."""
    if samples is None:
        samples = history.samples(series)

    observations = _observations(history, series, samples)
    pause_s_max = _pause_s_max(history, series, steady_samples(observations, times))
    coverage = _measure_coverage(observations, times, period, pause_s_max)
    if not coverage.is_unseen:
        return None
    return f"{series} was not measured {coverage.describe(history.origin_s)}"


def describe_gaps_at_end(
    history: History, times: RunTimes, series: str, samples: Samples | None = None
) -> str | None:
    """Apply `describe_gaps` to the last `UNSEEN_S_MAX` of the run."""
    begin_s = max(times.steady_end_s, times.end_s - UNSEEN_S_MAX)
    return describe_gaps(history, times, series, (begin_s, times.end_s), samples)


def describe_unseen_target(
    history: History, times: RunTimes, series: str, period: Period, targets: Iterable[str]
) -> str | None:
    """Check each target, such as a node, on its own, since the others would fill its gaps."""
    observations = _observations(history, series, history.samples(series))
    observations_by_target = by_target(observations)
    # A probe that takes its targets in turn has too few samples in the steady phase alone.
    pause_s_max = _pause_s_max(history, series, observations)

    for target in sorted(targets):
        node = short_node(target)
        if not observations_by_target[target]:
            return f"{series} was never measured on {node}"

        coverage = _measure_coverage(observations_by_target[target], times, period, pause_s_max)
        if coverage.is_unseen:
            return f"{series} was not measured on {node} {coverage.describe(history.origin_s)}"
    return None


def expected_targets(history: History, series: str) -> set[str]:
    """Return the targets that a series has or should have."""
    return {*history.targets(series), *_expected_nodes(history, series)}


def _expected_nodes(history: History, series: str) -> set[str]:
    app_nodes = _app_nodes(history)
    is_per_node = not app_nodes.isdisjoint(history.targets(series))
    is_sampled_only_in_trouble = find_series(series).is_sparse
    return app_nodes if is_per_node and not is_sampled_only_in_trouble else set()


def _app_nodes(history: History) -> set[str]:
    """Return the nodes that run the workload, without the simulator's "all other nodes" target."""
    targets = {target for name in APP_NODE_SERIES for target in history.targets(name)}
    return targets.intersection(event["node"] for event in history.events_of("node"))


def _measure_coverage(
    observations: Samples, times: RunTimes, period: Period, pause_s_max: float
) -> _Coverage:
    seen_s = [sample.at_s for sample in samples_between(observations, times.begin_s, times.end_s)]
    pauses = pairwise([times.begin_s, *seen_s, times.end_s])
    gaps = [pause for pause in pauses if length_s(pause) > pause_s_max]
    return _Coverage(period, clip_periods(gaps, period))


def _pause_s_max(history: History, series: str, observations: Samples) -> float:
    """Return the longest pause between two samples of a target that is not yet a gap."""
    pauses_s = []
    for samples in by_target(observations).values():
        pauses_s += [later.at_s - earlier.at_s for earlier, later in pairwise(samples)]

    interval_s = max(median(pauses_s), INTERVAL_S_MIN) if pauses_s else INTERVAL_S_MIN
    return GAP_INTERVALS_MIN * interval_s + _timeout_s(history, series)


def _timeout_s(history: History, series: str) -> float:
    """Return how long the probe of a series waits for an answer, or 0 if it never has to."""
    if POOL_COUNTS_PROBE in history.probes.intersection(find_series(series).probes):
        return POOL_COUNTS_TIMEOUT_S
    return TIMED_OUT_MS.get(series, 0) / 1000


def _observations(history: History, series: str, samples: Samples) -> list[Sample]:
    """Return the samples that prove that the probe was working."""
    definition = find_series(series)

    # A request without an answer is an observation too, unless the probe itself failed.
    if definition.is_request or definition.timeout_ms:
        asked = [sample for sample in samples if sample.asked]
        return [sample for sample in asked if sample.reason_code != ReasonCode.PROBE_FAILED]

    present = [
        sample
        for sample in samples
        if sample.value is not None or sample.reason_code == ReasonCode.TOO_SLOW
    ]
    if WATCHING_PROBES.intersection(definition.probes):
        for begin_s, end_s in stale_periods(history):
            present = [sample for sample in present if not begin_s < sample.at_s <= end_s]
    return present


def stale_periods(history: History) -> list[Period]:
    """Return when the lab's watches of Kubernetes were stale.

    Each kubelet renews a lease as its heartbeat. If even the newest lease looks old, the watch has
    stopped receiving updates.
    """
    # The simulator has only app nodes, which may all starve, and has no watch.
    if history.is_simulated or _has_always_fresh_lease(history):
        return []

    ages_by_time = groupby(lease_gaps(history), key=attrgetter("at_s"))
    youngest = [Sample(at_s, min(present_values(ages), default=0)) for at_s, ages in ages_by_time]

    stale_age_s = math.nextafter(UNSEEN_S_MAX, math.inf)  # `streaks_above` includes its threshold.
    periods = []
    for streak in streaks_above(youngest, stale_age_s, sustained_s=0):
        last_renewal_s = streak[0].at_s - (streak[0].value or 0)
        periods.append((last_renewal_s, streak[-1].at_s))
    return periods


def _has_always_fresh_lease(history: History) -> bool:
    """Return whether any node's lease never grew old, which is quick to see and the usual case."""
    nodes = history.targets("lease_gap_s")
    peak_ages_s = [peak_value(history.samples("lease_gap_s", node)) or 0 for node in nodes]
    return min(peak_ages_s, default=0) <= UNSEEN_S_MAX
