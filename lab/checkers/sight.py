"""Finds the periods in which the lab did not see a series, which would otherwise look like calm.

A *gap* is a pause between two observations that is much longer than the series' usual interval.
A series is *unseen* in a period if one gap is longer than `UNSEEN_S_MAX`, or if its gaps cover most
of the period. A *target* is what a sample measures, such as a node.

Each step of the cascade (*link*) is judged from a few series, its *sources*. It is *quiet* if they
show no failure.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from operator import attrgetter
from statistics import median

from lab.checkers.clock_jumps import lease_gaps
from lab.checkers.periods import Period, clip_periods, length_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    MISSING_SHARE_MAX,
    Series,
    by_target,
    peak_value,
    present_values,
    samples_between,
    steady_samples,
    streaks_above,
)
from lab.core.formatting import short_node
from lab.core.reasons import ReasonCode
from lab.core.series import APP_NODE_SERIES, TIMED_OUT_MS, find_series
from lab.core.series_types import Need
from lab.history.history import History, Sample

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


def without_unseen_claims(
    link: Link, result: LinkResult, history: History, times: RunTimes
) -> LinkResult:
    """Return the result without the claims that its samples do not support.

    A quiet link becomes unknown if one of its sources was unseen. A link that was not measured at
    the end of the run loses its recovery.
    """
    sources = list(_required_sources(link, history))
    if not sources:
        return result
    main_source = sources[0]

    # A quiet result rests only on the samples that its check did not ignore.
    main_samples: Series = history.samples(main_source)
    if result.status == "quiet":
        if link.used_samples:
            main_samples = link.used_samples(history)
        if reason := _why_not_quiet(history, times, sources, main_samples):
            result = result.model_copy(update={"status": "unknown", "reason": reason})

    if reason := describe_gaps_at_end(history, times, main_source, main_samples):
        evidence = {**result.evidence, UNSEEN_AT_END: reason}
        result = result.model_copy(update={"recovered_at_s": None, "evidence": evidence})
    return result


def _required_sources(link: Link, history: History) -> Iterator[str]:
    """Yield the link's first source, and the others that the run should have."""
    for series in link.sources:
        needs_kafka = Need.LOGGING in find_series(series).needs
        if needs_kafka and not history.experiment.workload.logging:
            continue
        if series == link.sources[0] or is_required(history, series):
            yield series


def _why_not_quiet(
    history: History, times: RunTimes, sources: Sequence[str], main_samples: Series
) -> str | None:
    """Name the first source that was unseen as a whole, or else on one of the app nodes."""
    for series in sources:
        samples = main_samples if series == sources[0] else history.samples(series)
        if reason := describe_gaps(history, times, series, times.judged_s, samples):
            return reason

    for series in sources:
        nodes = _expected_nodes(history, series)
        if reason := describe_unseen_target(history, times, series, times.judged_s, nodes):
            return reason
    return None


def is_required(history: History, series: str) -> bool:
    """Return whether the run should have this series.

    A probe that skipped all its requests, for lack of a permission, is not required.
    """
    samples = history.samples(series)
    if not samples:
        return history.should_have(series)
    return any(sample.asked for sample in samples)


def describe_gaps(
    history: History, times: RunTimes, series: str, period_s: Period, samples: Series | None = None
) -> str | None:
    """Return a sentence if the series was unseen. Any `samples` replace those of the history."""
    if samples is None:
        samples = history.samples(series)

    observations = _observations(history, series, samples)
    pause_s_max = _pause_s_max(series, steady_samples(observations, times))
    gaps_s = _find_gaps_s(observations, times, period_s, pause_s_max)
    if not _is_unseen(period_s, gaps_s):
        return None
    return f"{series} was not measured {_format_gaps(history, period_s, gaps_s)}"


def describe_gaps_at_end(
    history: History, times: RunTimes, series: str, samples: Series | None = None
) -> str | None:
    """Apply `describe_gaps` to the last `UNSEEN_S_MAX` of the run."""
    begin_s = max(times.steady_end_s, times.end_s - UNSEEN_S_MAX)
    return describe_gaps(history, times, series, (begin_s, times.end_s), samples)


def describe_unseen_target(
    history: History, times: RunTimes, series: str, period_s: Period, targets: Iterable[str]
) -> str | None:
    """Apply the rule of `describe_gaps` to each target, whose gaps the other targets would hide."""
    observations = _observations(history, series, history.samples(series))
    observations_by_target = by_target(observations)
    # A probe that takes its targets in turn has too few samples in the steady phase alone.
    pause_s_max = _pause_s_max(series, observations)

    for target in sorted(targets):
        node = short_node(target)
        if not observations_by_target[target]:
            return f"{series} was never measured on {node}"

        gaps_s = _find_gaps_s(observations_by_target[target], times, period_s, pause_s_max)
        if _is_unseen(period_s, gaps_s):
            return f"{series} was not measured on {node} {_format_gaps(history, period_s, gaps_s)}"
    return None


def expected_targets(history: History, series: str) -> set[str]:
    """Return the targets that a series has or should have."""
    return {*history.targets(series), *_expected_nodes(history, series)}


def _expected_nodes(history: History, series: str) -> set[str]:
    """Return the nodes that run the workload, if the series should have samples of each."""
    # A large simulated run has one more target, which stands for all other nodes and has no events.
    targets = {target for name in APP_NODE_SERIES for target in history.targets(name)}
    app_nodes = targets.intersection(event["node"] for event in history.events_of("node"))

    is_per_node = not app_nodes.isdisjoint(history.targets(series))
    is_sampled_only_in_trouble = find_series(series).is_sparse
    return app_nodes if is_per_node and not is_sampled_only_in_trouble else set()


def _find_gaps_s(
    observations: Series, times: RunTimes, period_s: Period, pause_s_max: float
) -> list[Period]:
    seen_s = [sample.at_s for sample in samples_between(observations, times.begin_s, times.end_s)]
    pauses_s = pairwise([times.begin_s, *seen_s, times.end_s])
    return clip_periods([pause for pause in pauses_s if length_s(pause) > pause_s_max], period_s)


def _is_unseen(period_s: Period, gaps_s: Sequence[Period]) -> bool:
    lengths_s = [length_s(gap_s) for gap_s in gaps_s]
    if not lengths_s:
        return False
    return max(lengths_s) > UNSEEN_S_MAX or sum(lengths_s) > MISSING_SHARE_MAX * length_s(period_s)


def _format_gaps(history: History, period_s: Period, gaps_s: Sequence[Period]) -> str:
    """Return words such as "for 45 of 300 s, first at 120 s"."""
    total_s = sum(map(length_s, gaps_s))
    first_begin_s, _ = gaps_s[0]
    first_s = first_begin_s - history.origin_s
    return f"for {total_s:.0f} of {length_s(period_s):.0f} s, first at {first_s:.0f} s"


def _pause_s_max(series: str, observations: Series) -> float:
    """Return the longest pause between two samples of a target that is not yet a gap."""
    pauses_s = []
    for samples in by_target(observations).values():
        pauses_s += [later.at_s - earlier.at_s for earlier, later in pairwise(samples)]

    interval_s = max(median(pauses_s), INTERVAL_S_MIN) if pauses_s else INTERVAL_S_MIN
    return GAP_INTERVALS_MIN * interval_s + TIMED_OUT_MS.get(series, 0) / 1000


def _observations(history: History, series: str, samples: Series) -> list[Sample]:
    """Return the samples that show that the lab was able to see."""
    definition = find_series(series)

    # A request without an answer is an observation too, unless the probe itself failed.
    if definition.is_request or definition.timeout_ms:
        asked = [sample for sample in samples if sample.asked]
        return [sample for sample in asked if sample.reason_code != ReasonCode.PROBE_FAILED]

    present = [sample for sample in samples if sample.value is not None]
    if WATCHING_PROBES.intersection(definition.probes):
        for begin_s, end_s in stale_periods(history):
            present = [sample for sample in present if not begin_s < sample.at_s <= end_s]
    return present


def stale_periods(history: History) -> list[Period]:
    """Return when the watches of Kubernetes were stale, as they saw no node renew its lease."""
    # The simulator has only app nodes, which may all starve, and has no watch.
    if history.is_simulated or _has_always_fresh_lease(history):
        return []

    ages_by_time = groupby(lease_gaps(history), key=attrgetter("at_s"))
    youngest = [Sample(at_s, min(present_values(ages), default=0)) for at_s, ages in ages_by_time]

    # A period begins with the last renewal, which is as long ago as its first age says.
    stale_age_s = math.nextafter(UNSEEN_S_MAX, math.inf)
    streaks = streaks_above(youngest, stale_age_s, sustained_s=0)
    return [(streak[0].at_s - (streak[0].value or 0), streak[-1].at_s) for streak in streaks]


def _has_always_fresh_lease(history: History) -> bool:
    """Return whether any node's lease never grew old, which is quick to see and the usual case."""
    nodes = history.targets("lease_gap_s")
    peak_ages_s = [peak_value(history.samples("lease_gap_s", node)) or 0 for node in nodes]
    return min(peak_ages_s, default=0) <= UNSEEN_S_MAX
