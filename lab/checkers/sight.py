"""Finds the periods in which the lab did not see a series. Without this check, a probe or a watch that was lost would look like calm."""

from collections.abc import Iterable, Sequence
from itertools import groupby, pairwise
from operator import attrgetter
from statistics import median

from lab.checkers.clock_jumps import lease_gaps
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import MISSING_SHARE_MAX, by_target, peak_value, present_values, samples_between, steady_samples
from lab.core.formatting import short_node
from lab.core.reasons import ReasonCode
from lab.core.series import APP_NODE_SERIES, TIMED_OUT_MS, find_series
from lab.core.series_types import Need
from lab.history.history import History, Sample

UNSEEN_S_MAX = 30.0
"""A longer gap in a series can hide a whole event, such as a node that is lost and returns."""
GAP_INTERVALS_MIN = 3
"""A pause counts as a gap once it exceeds this many of the series' usual intervals, in addition to the time-out of its probe."""
INTERVAL_S_MIN = 2.0
"""No series counts as more frequent than this, so that a short stall of a busy machine is no gap."""
WATCHING_PROBES = frozenset({"nodes", "pods"})
"""These probes read watches, which keep their last state if the API server hangs."""
UNSEEN_AT_END = "unseen_at_end"
"""The evidence of a link has this key if the link was not measured at the end of the run."""


def require_sight(link: Link, result: LinkResult, history: History, times: RunTimes) -> LinkResult:
    """Make a quiet link unknown if one of its sources has gaps, and deny the recovery of a link that was not measured at the end."""
    sources = [name for name in link.sources if history.experiment.workload.logging or Need.LOGGING not in find_series(name).needs]
    sources = [name for name in sources if name == link.sources[0] or is_required(history, name)]
    changes: dict[str, object] = {}
    used = {link.sources[0]: link.used_samples(history)} if link.used_samples and result.status == "quiet" else {}
    if result.status == "quiet":
        period_s = times.steady_end_s, times.end_s
        gaps = [describe_gaps(history, times, name, period_s, used.get(name)) for name in sources]
        gaps += [describe_unseen_target(history, times, name, period_s, _app_nodes_of(history, name)) for name in sources]
        if why := next(filter(None, gaps), None):
            changes = {"status": "unknown", "reason": why}
    if sources and (why := describe_gaps_at_end(history, times, sources[0], used.get(sources[0]))):
        changes |= {"recovered_at_s": None, "evidence": {**result.evidence, UNSEEN_AT_END: why}}
    return result.model_copy(update=changes) if changes else result


def is_required(history: History, series: str) -> bool:
    """Return whether the run should have this series. A probe that skipped all its requests, for lack of a permission, does not count."""
    samples = history.samples(series)
    return any(point.asked for point in samples) if samples else history.should_have(series)


def describe_gaps_at_end(history: History, times: RunTimes, series: str, samples: Sequence[Sample] | None = None) -> str | None:
    """Apply `describe_gaps` to the last `UNSEEN_S_MAX` of the run."""
    return describe_gaps(history, times, series, (max(times.steady_end_s, times.end_s - UNSEEN_S_MAX), times.end_s), samples)


def describe_gaps(
    history: History, times: RunTimes, series: str, period_s: tuple[float, float], samples: Sequence[Sample] | None = None
) -> str | None:
    """Return a sentence if a series was not seen for `UNSEEN_S_MAX` in a row within the period, or for most of it.

    Absent samples count like those without a value. `samples` replace those of the history.
    """
    seen = _seen_samples(history, series, history.samples(series) if samples is None else samples)
    pause_s_max = _pause_s_max(series, steady_samples(seen, times))
    unseen = _describe_unseen_time(history, times, period_s, seen, pause_s_max)
    return f"{series} was not measured {unseen}" if unseen else None


def describe_unseen_target(
    history: History, times: RunTimes, series: str, period_s: tuple[float, float], targets: Iterable[str]
) -> str | None:
    """Apply the rule of `describe_gaps` to each target, such as a node. The other targets' samples would hide its gaps."""
    seen = _seen_samples(history, series, history.samples(series))
    pause_s_max = _pause_s_max(series, seen)  # A probe that takes its targets in turn has too few samples in the steady phase.
    seen_by_target = by_target(seen)
    for target in sorted(targets):
        if not seen_by_target[target]:
            return f"{series} was never measured on {short_node(target)}"
        unseen = _describe_unseen_time(history, times, period_s, seen_by_target[target], pause_s_max)
        if unseen:
            return f"{series} was not measured on {short_node(target)} {unseen}"
    return None


def expected_targets(history: History, series: str) -> set[str]:
    """Return the targets that a series has or should have."""
    return {*history.targets(series), *_app_nodes_of(history, series)}


def _app_nodes_of(history: History, series: str) -> set[str]:
    """Return all app nodes if the series is one of nodes, and otherwise none."""
    app_nodes = {node for name in APP_NODE_SERIES for node in history.targets(name)}
    app_nodes &= {event["node"] for event in history.events_of("node")}  # A large simulated run has one more target for all other nodes.
    if find_series(series).is_sparse or app_nodes.isdisjoint(history.targets(series)):
        return set()
    return app_nodes


def _describe_unseen_time(
    history: History, times: RunTimes, period_s: tuple[float, float], seen: Sequence[Sample], pause_s_max: float
) -> str | None:
    begin_s, end_s = period_s
    moments_s = [times.begin_s, *(point.at_s for point in samples_between(seen, times.begin_s, times.end_s)), times.end_s]
    gaps = [(max(last_s, begin_s), min(next_s, end_s)) for last_s, next_s in pairwise(moments_s) if next_s - last_s > pause_s_max]
    gaps = [(from_s, to_s) for from_s, to_s in gaps if from_s < to_s]
    if not gaps:
        return None
    lengths_s = [to_s - from_s for from_s, to_s in gaps]
    if max(lengths_s) <= UNSEEN_S_MAX and sum(lengths_s) <= MISSING_SHARE_MAX * (end_s - begin_s):
        return None
    return f"for {sum(lengths_s):.0f} of {end_s - begin_s:.0f} s, first at {gaps[0][0] - history.origin_s:.0f} s"


def _pause_s_max(series: str, usual: Sequence[Sample]) -> float:
    return GAP_INTERVALS_MIN * _interval_s(usual) + TIMED_OUT_MS.get(series, 0) / 1000


def _seen_samples(history: History, series: str, samples: Sequence[Sample]) -> list[Sample]:
    definition = find_series(series)
    if definition.is_request or definition.timeout_ms:
        return [point for point in samples if point.asked and point.reason_code != ReasonCode.PROBE_FAILED]
    stale = stale_periods(history) if WATCHING_PROBES.intersection(definition.probes) else []
    return [point for point in samples if point.value is not None and not any(first < point.at_s <= last for first, last in stale)]


def stale_periods(history: History) -> list[tuple[float, float]]:
    """Return the periods in which no lease at all was renewed for over `UNSEEN_S_MAX`. The simulator has only app nodes, and no watch."""
    peaks_s = [peak_value(history.samples("lease_gap_s", node)) or 0 for node in history.targets("lease_gap_s")]
    if history.is_simulated or min(peaks_s, default=0) <= UNSEEN_S_MAX:
        return []
    ticks = groupby(lease_gaps(history), key=attrgetter("at_s"))
    newest = [(at_s, min(present_values(points), default=0)) for at_s, points in ticks]
    stale = [list(row) for is_stale, row in groupby(newest, key=lambda tick: tick[1] > UNSEEN_S_MAX) if is_stale]
    return [(row[0][0] - row[0][1], row[-1][0]) for row in stale]


def _interval_s(usual: Sequence[Sample]) -> float:
    pauses_s = [later.at_s - earlier.at_s for points in by_target(usual).values() for earlier, later in pairwise(points)]
    return max(median(pauses_s), INTERVAL_S_MIN) if pauses_s else INTERVAL_S_MIN
