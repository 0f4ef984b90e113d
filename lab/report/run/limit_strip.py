"""Lays out a limit for the overview: when it was checked, and when samples were outside its bounds."""

from collections import defaultdict

from lab.checkers.limit_samples import limited_samples
from lab.checkers.limits import checked_period_s
from lab.checkers.run_times import RunTimes
from lab.checkers.series import samples_between
from lab.experiments.limits import Limit
from lab.history.history import History
from lab.report.run.chain import TimeAxis
from lab.report.run.strips import Strip, StripPart, period_parts, sampled_periods


def limit_strips(limit: Limit, history: History, times: RunTimes | None, time: TimeAxis) -> list[Strip]:
    """Return a strip with a bar for the share of the samples outside the bounds, or none if the limit has no samples."""
    if times is None or (period_s := checked_period_s(limit, history, times)) is None:
        return []
    begin_s, end_s = max(period_s[0], time.begin_s), min(period_s[1], time.end_s)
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
