"""Lays out a limit for the overview: when it was checked, and when samples were outside its bounds."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise

from lab.checkers.limit_samples import limited_samples
from lab.checkers.limits import checked_period_s
from lab.checkers.run_times import RunTimes
from lab.checkers.series import samples_between
from lab.experiments.limits import Limit
from lab.history.history import History, Sample
from lab.report.run.chain import TimeAxis
from lab.report.run.strips import Strip, StripPart, period_parts, sampled_periods


def limit_strips(limit: Limit, history: History, times: RunTimes | None, time: TimeAxis) -> list[Strip]:
    """Return a strip with a bar for the share of the samples outside the bounds, or none if the limit has no samples."""
    if times is None or (period_s := checked_period_s(limit, history, times)) is None:
        return []
    begin_s, end_s = max(period_s[0], time.begin_s), min(period_s[1], time.end_s)
    if limit.definition.is_counter:
        return _counter_strips(limit, limited_samples(limit.definition, history, times, period_s), (begin_s, end_s), time)
    measured, bars = [], defaultdict(list)
    for sample in samples_between(limited_samples(limit.definition, history, times, period_s), begin_s, end_s):
        if sample.value is not None:
            measured.append(sample)
            bars[min(int(time.percent_at(sample.at_s)), 99)].append(limit.is_broken_by(sample.value))
    if not measured:
        return []
    parts = period_parts(sampled_periods(measured, lambda _: ("up", "checked"), end_s), time)
    for x, outside in bars.items():
        if count := sum(outside):
            tooltip = f"{count:,} of {len(outside):,} samples outside the bounds"
            parts.append(StripPart("down", tooltip, x, 1, round(100 * count / len(outside), 1)))
    return [Strip("", parts)]


def _counter_strips(limit: Limit, totals: Sequence[Sample], shown_s: tuple[float, float], time: TimeAxis) -> list[Strip]:
    """Return a strip with a bar wherever the counter rose beyond the maximum. It stays there afterwards, which is no further event."""
    begin_s, end_s = shown_s
    parts = period_parts([(begin_s, end_s, ("up", "checked"))], time)
    for before, total in pairwise(totals):
        if limit.max is not None and (total.value or 0) > max(before.value or 0, limit.max) and begin_s <= total.at_s <= end_s:
            parts.append(StripPart("down", f"rose to {total.value:g}", min(int(time.percent_at(total.at_s)), 99), 1, 100))
    return [Strip("", parts)]
