"""Finds the periods in which the lab did not see a series, which would otherwise look like calm.

A *gap* is a pause between two usable samples that is much longer than the series' usual interval.
A series is *unseen* in a period if one gap is longer than `UNSEEN_S_MAX`, or if its gaps cover most
of the period. A *target* is what a sample measures, such as a node.

Each step of the cascade (*link*) is judged from a few series, its *sources*. It is *quiet* if they
show no failure.
"""

from collections.abc import Iterable, Sequence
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
    sources = _required_sources(link, history)
    if not sources:
        return result

    used_samples: dict[str, Series] = {}  # These replace the history's samples of a source.
    if result.status == "quiet":
        if link.used_samples:
            used_samples[link.sources[0]] = link.used_samples(history)
        if gap := _describe_first_gap(history, times, sources, used_samples):
            result = result.model_copy(update={"status": "unknown", "reason": gap})

    main_source = sources[0]
    if gap := describe_gaps_at_end(history, times, main_source, used_samples.get(main_source)):
        evidence = {**result.evidence, UNSEEN_AT_END: gap}
        result = result.model_copy(update={"recovered_at_s": None, "evidence": evidence})
    return result


def _required_sources(link: Link, history: History) -> list[str]:
    sources = []
    for series in link.sources:
        if not history.experiment.workload.logging and Need.LOGGING in find_series(series).needs:
            continue
        # A run may lack the other sources, but not that of the link's measure.
        if series == link.sources[0] or is_required(history, series):
            sources.append(series)
    return sources


def _describe_first_gap(
    history: History, times: RunTimes, sources: Sequence[str], used_samples: dict[str, Series]
) -> str | None:
    """Name the first source that was unseen as a whole, or else on one of the app nodes."""
    for series in sources:
        if gap := describe_gaps(history, times, series, times.judged_s, used_samples.get(series)):
            return gap

    for series in sources:
        app_nodes = _app_nodes_of(history, series)
        if gap := describe_unseen_target(history, times, series, times.judged_s, app_nodes):
            return gap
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
    """Return a sentence if the series was unseen in the period.

    Absent samples count like those without a value. If `samples` are given, they replace those of
    the history.
    """
    if samples is None:
        samples = history.samples(series)

    usable = _usable_samples(history, series, samples)
    pause_s_max = _pause_s_max(series, steady_samples(usable, times))
    unseen = _describe_unseen_time(history, times, period_s, usable, pause_s_max)
    return f"{series} was not measured {unseen}" if unseen else None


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
    usable = _usable_samples(history, series, history.samples(series))
    usable_by_target = by_target(usable)
    # A probe that takes its targets in turn has too few samples in the steady phase alone.
    pause_s_max = _pause_s_max(series, usable)

    for target in sorted(targets):
        samples = usable_by_target[target]
        if not samples:
            return f"{series} was never measured on {short_node(target)}"
        if unseen := _describe_unseen_time(history, times, period_s, samples, pause_s_max):
            return f"{series} was not measured on {short_node(target)} {unseen}"
    return None


def expected_targets(history: History, series: str) -> set[str]:
    """Return the targets that a series has or should have."""
    return {*history.targets(series), *_app_nodes_of(history, series)}


def _app_nodes_of(history: History, series: str) -> set[str]:
    """Return all app nodes if the series is one of nodes, and otherwise none."""
    app_nodes = {node for name in APP_NODE_SERIES for node in history.targets(name)}
    # A large simulated run has one more target, which stands for all other nodes.
    app_nodes &= {event["node"] for event in history.events_of("node")}

    # A sparse series has no samples while all is well, so no node is expected in it.
    if find_series(series).is_sparse or app_nodes.isdisjoint(history.targets(series)):
        return set()
    return app_nodes


def _describe_unseen_time(
    history: History, times: RunTimes, period_s: Period, usable: Series, pause_s_max: float
) -> str | None:
    """Return words such as "for 45 of 300 s, first at 120 s", if the gaps are too long."""
    seen_s = [sample.at_s for sample in samples_between(usable, times.begin_s, times.end_s)]
    pauses_s = pairwise([times.begin_s, *seen_s, times.end_s])
    long_s = [(last_s, next_s) for last_s, next_s in pauses_s if next_s - last_s > pause_s_max]
    gaps_s = clip_periods(long_s, period_s)
    if not gaps_s:
        return None

    longest_s = max(map(length_s, gaps_s))
    total_s = sum(map(length_s, gaps_s))
    if longest_s <= UNSEEN_S_MAX and total_s <= MISSING_SHARE_MAX * length_s(period_s):
        return None

    first_begin_s, _ = gaps_s[0]
    first_s = first_begin_s - history.origin_s
    return f"for {total_s:.0f} of {length_s(period_s):.0f} s, first at {first_s:.0f} s"


def _pause_s_max(series: str, usual_samples: Series) -> float:
    """Return the longest pause between two samples of a target that is not yet a gap."""
    pauses_s = []
    for samples in by_target(usual_samples).values():
        pauses_s += [later.at_s - earlier.at_s for earlier, later in pairwise(samples)]

    interval_s = max(median(pauses_s), INTERVAL_S_MIN) if pauses_s else INTERVAL_S_MIN
    return GAP_INTERVALS_MIN * interval_s + TIMED_OUT_MS.get(series, 0) / 1000


def _usable_samples(history: History, series: str, samples: Series) -> list[Sample]:
    """Return the samples that show that the lab was able to see."""
    definition = find_series(series)

    # A request without an answer is an observation too, unless the probe itself failed.
    if definition.is_request or definition.timeout_ms:
        asked = [sample for sample in samples if sample.asked]
        return [sample for sample in asked if sample.reason_code != ReasonCode.PROBE_FAILED]

    usable = [sample for sample in samples if sample.value is not None]
    if WATCHING_PROBES.intersection(definition.probes):
        for begin_s, end_s in stale_periods(history):
            usable = [sample for sample in usable if not begin_s < sample.at_s <= end_s]
    return usable


def stale_periods(history: History) -> list[Period]:
    """Return the periods of over `UNSEEN_S_MAX` in which no lease at all was renewed.

    The lab's watches of Kubernetes are then stale.
    """
    # The simulator has only app nodes, which may all starve, and has no watch.
    if history.is_simulated:
        return []

    # A lease's gap is its age. If one node's lease was never that old, there is no such period.
    nodes = history.targets("lease_gap_s")
    peaks_s = [peak_value(history.samples("lease_gap_s", node)) or 0 for node in nodes]
    if min(peaks_s, default=0) <= UNSEEN_S_MAX:
        return []

    ages_by_time = groupby(lease_gaps(history), key=attrgetter("at_s"))
    youngest_s = {at_s: min(present_values(ages), default=0) for at_s, ages in ages_by_time}

    periods_s = []
    for is_stale, group in groupby(youngest_s, key=lambda at_s: youngest_s[at_s] > UNSEEN_S_MAX):
        if is_stale:
            stale_at_s = list(group)
            last_renewal_s = stale_at_s[0] - youngest_s[stale_at_s[0]]
            periods_s.append((last_renewal_s, stale_at_s[-1]))
    return periods_s
