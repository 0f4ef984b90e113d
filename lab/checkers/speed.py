"""Measures whether the machine kept the speed for which the nodes' CPU limits (*caps*) were set.

Under a fixed cap, a faster machine is a larger node, and a shared machine can double its speed
within a minute. That matters most in the *flood*, when the logs of Kafka's outage are shipped. A
probe times a fixed piece of *work*, so more milliseconds mean a slower machine.

A run may be compared with another one, its *control*. That decides the *reference* speed:

* A run that keeps its control's caps has the control's speed as its reference.
* A run that sets its own caps has its own steady phase. If it has a control, it may also slow down
  in the flood as much as the control did.
"""

from operator import attrgetter
from statistics import median
from typing import NamedTuple

from lab.checkers.periods import Period, merge_periods
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.history.history import History

SERIES = "host_work_ms"
SAMPLES_MIN = 5
"""A median needs this many samples."""
SPEED_FACTOR_MAX = 1.3
"""A larger change matters. Chosen: twice the 15 % by which a shared machine drifts between runs."""

# These fields of a stored sizing have the speed of the run whose caps are kept.
STEADY_SETTING = "caps_host_work_ms"
FLOOD_SETTING = "caps_flood_host_work_ms"

DEFAULT_FLOOD_S = 90.0
"""The planned length of the flood in runs that are too old to have recorded their plan."""
WINDOW_S = 30.0
"""A slowdown must last this long, which covers the time until Kubernetes marks a node NotReady."""
STEP_S = 5.0
"""The window slides in steps of this length."""


class SpeedChange(NamedTuple):
    """Holds the factor by which the speed differed, and a clause that says so."""

    factor: float
    description: str


class _Reference(NamedTuple):
    """Holds the speed to compare with, and words such as "when the caps were set"."""

    work_ms: float
    origin: str


# Comparing a run with its reference, for the verdict


def measure_speed_up(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much faster the machine was in its fastest period, if that matters."""
    reference = _reference(history, times)
    work_ms = _fastest_work_ms(history, times)
    if reference is None or work_ms is None:
        return None
    return _change_if_large(reference.work_ms / work_ms, f"as fast as {reference.origin}")


def measure_slowdown(history: History, times: RunTimes, period_s: Period) -> SpeedChange | None:
    """Return how much slower the machine was in the period, if that matters."""
    reference = _reference(history, times)
    work_ms = _median_work_ms(history, period_s)
    if reference is None or work_ms is None:
        return None

    # A flood itself slows down cores that share a cache. Kept caps already allow for that.
    expected_slowdown = history.sizing.control_flood_slowdown
    if expected_slowdown and not _keeps_caps(history):
        origin = "expected from the flood of the run that it is compared with"
        reference = _Reference(reference.work_ms * expected_slowdown, origin)
    return _change_if_large(work_ms / reference.work_ms, f"as slow as {reference.origin}")


def find_slow_periods(
    history: History, times: RunTimes, factor_min: float
) -> dict[Period, SpeedChange]:
    """Return the periods in which the machine was slow, each with its median change.

    A slowdown must exceed both `factor_min` and `SPEED_FACTOR_MAX`.
    """
    changes = _sliding_slowdowns(history, times)
    slow_steps = {at_s: change for at_s, change in changes.items() if change.factor > factor_min}

    slow_periods = {}
    for begin_s, end_s in merge_periods([(at_s, at_s + STEP_S) for at_s in slow_steps], WINDOW_S):
        in_period = [change for at_s, change in slow_steps.items() if begin_s <= at_s < end_s]
        in_period.sort(key=attrgetter("factor"))
        slow_periods[begin_s, end_s] = in_period[len(in_period) // 2]
    return slow_periods


def _sliding_slowdowns(history: History, times: RunTimes) -> dict[float, SpeedChange]:
    changes = {}
    step_s = times.steady_end_s
    while step_s < times.end_s:
        # A step is at the middle of its window, because the median changes when the middle does.
        begin_s = max(step_s - WINDOW_S / 2, times.steady_end_s)
        if change := measure_slowdown(history, times, (begin_s, begin_s + WINDOW_S)):
            changes[step_s] = change
        step_s += STEP_S
    return changes


def _reference(history: History, times: RunTimes) -> _Reference | None:
    if _keeps_caps(history):
        work_ms = history.sizing.caps_flood_host_work_ms or history.sizing.caps_host_work_ms
        origin = "in the run that set the caps"
    else:
        work_ms = _median_work_ms(history, times.steady_period_s)
        origin = "when the caps were set"
    return _Reference(work_ms, origin) if work_ms else None


def _change_if_large(factor: float, comparison: str) -> SpeedChange | None:
    if factor <= SPEED_FACTOR_MAX:
        return None
    return SpeedChange(factor, f"the machine was {factor:.1f} times {comparison}")


# Comparing two runs


def is_compared(history: History) -> bool:
    """Return whether the run has a control."""
    return history.sizing.is_compared or _keeps_caps(history)


def _keeps_caps(history: History) -> bool:
    return bool(history.sizing.caps_host_work_ms)


def reference_settings(history: History) -> dict[str, float]:
    """Return the speeds that a later run stores in its sizing if it keeps this run's caps.

    An example is `{"caps_host_work_ms": 4.1, "caps_flood_host_work_ms": 4.5}`.
    """
    times = RunTimes.from_history(history)
    if times is None:
        return {}

    if _keeps_caps(history):
        steady_ms = history.sizing.caps_host_work_ms
        fastest_ms = history.sizing.caps_flood_host_work_ms
    else:
        steady_ms = _median_work_ms(history, times.steady_period_s)
        fastest_ms = _fastest_work_ms(history, times)

    speeds = {STEADY_SETTING: steady_ms, FLOOD_SETTING: fastest_ms}
    return {name: work_ms for name, work_ms in speeds.items() if work_ms}


def flood_slowdown(history: History) -> float | None:
    """Return how many times as slow a control was in its flood as before, if it was slower."""
    times = RunTimes.from_history(history)
    if times is None:
        return None

    steady_ms = _median_work_ms(history, times.steady_period_s)
    flood_ms = _median_work_ms(history, _after_last_heal_s(history, times, flood_lengths=1))
    if not steady_ms or not flood_ms or flood_ms <= steady_ms:
        return None
    return round(flood_ms / steady_ms, 3)


def describe_change(reference_ms: float, work_ms: float) -> str | None:
    """Return words such as "1.5 times as fast", or None if the speed is about the same."""
    speed_up = reference_ms / work_ms
    slowdown = work_ms / reference_ms
    if speed_up > SPEED_FACTOR_MAX:
        return f"{speed_up:.1f} times as fast"
    if slowdown > SPEED_FACTOR_MAX:
        return f"{slowdown:.1f} times as slow"
    return None


# Reading the probe


def _fastest_work_ms(history: History, times: RunTimes) -> float | None:
    """Return the best speed of the three periods in which a fast machine can avert a failure."""
    periods_s = (
        times.judged_s,  # All the time after the steady phase.
        _after_last_heal_s(history, times, flood_lengths=1),  # The flood.
        _after_last_heal_s(history, times, flood_lengths=2),  # Also the return of the lost nodes.
    )
    medians_ms = [_median_work_ms(history, period_s) for period_s in periods_s]
    return min((median_ms for median_ms in medians_ms if median_ms), default=None)


def _after_last_heal_s(history: History, times: RunTimes, flood_lengths: int) -> Period:
    length_s = flood_lengths * (planned_flood_s(history) or DEFAULT_FLOOD_S)
    return times.from_release_s, min(times.end_s, times.from_release_s + length_s)


def planned_flood_s(history: History) -> float | None:
    """Return the length of the flood for which the caps were set, if the run recorded it."""
    figures = history.sizing.sizing
    return figures.planned_flood_s if figures else None


def _median_work_ms(history: History, period_s: Period) -> float | None:
    samples = samples_between(history.samples(SERIES), *period_s)
    values_ms = [work_ms for work_ms in present_values(samples) if work_ms > 0]
    return median(values_ms) if len(values_ms) >= SAMPLES_MIN else None
