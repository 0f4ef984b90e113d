"""Measures whether the machine kept the speed for which the nodes' CPU caps were set.

A *cap* is the most CPU time that a node may use, and the *sizing* sets it in the steady phase.
Under a fixed cap, a faster machine is a larger node, and a shared machine can double its speed
within a minute. That matters most in the *flood*, when the logs of Kafka's outage are shipped.

A probe times a fixed piece of *work*, where more milliseconds mean a slower machine. The reference
is the run's own steady phase, unless the run keeps the caps of another run to be compared with it.
"""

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

# These fields of a sizing record have the speed of the run whose caps are kept.
STEADY_SETTING = "caps_host_work_ms"
FLOOD_SETTING = "caps_flood_host_work_ms"

UNPLANNED_FLOOD_S = 90.0
"""The length of the flood if the sizing record has no plan. Older versions planned for this."""
WINDOW_S = 30.0
"""A slowdown must last for this long, which covers a grace period and the links' own windows."""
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


def reference_settings(history: History) -> dict[str, float]:
    """Return the speed for which this run's caps were set, for a run that is to keep them.

    An example is `{"caps_host_work_ms": 4.1, "caps_flood_host_work_ms": 4.5}`.
    """
    times = RunTimes.from_history(history)
    if times is None:
        return {}

    steady_ms = history.sizing.caps_host_work_ms
    flood_ms = history.sizing.caps_flood_host_work_ms
    if not steady_ms:  # The run has set its own caps.
        steady_ms = _median_work_ms(history, times.settled_s, times.steady_end_s)
        flood_ms = _fastest_work_ms(history, times)

    speeds = {STEADY_SETTING: steady_ms, FLOOD_SETTING: flood_ms}
    return {name: work_ms for name, work_ms in speeds.items() if work_ms}


def planned_flood_s(history: History) -> float | None:
    """Return the length for which the sizing planned the flood, if it did."""
    figures = history.sizing.sizing
    return figures.planned_flood_s if figures else None


def is_compared(history: History) -> bool:
    """Return whether the run is compared with another one, whose caps it may keep."""
    return history.sizing.is_compared or bool(history.sizing.caps_host_work_ms)


def flood_slowdown(history: History) -> float | None:
    """Return how many times as slow the machine was in the flood as in the steady phase.

    The result is None if the machine was not slower, or if its speed was not measured.
    """
    times = RunTimes.from_history(history)
    if times is None:
        return None

    steady_ms = _median_work_ms(history, times.settled_s, times.steady_end_s)
    flood_ms = _median_work_ms(history, *_after_release_s(history, times, flood_lengths=1))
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


def measure_speed_up(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much faster the machine was in its fastest period, if that matters."""
    reference = _reference(history)
    work_ms = _fastest_work_ms(history, times)
    if reference is None or work_ms is None:
        return None
    return _change_if_large(reference.work_ms / work_ms, f"as fast as {reference.origin}")


def measure_slowdown(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much slower the machine was after the steady phase, if that matters."""
    return _slowdown_between(history, *times.judged_s)


def find_slowdowns(
    history: History, times: RunTimes, factor_min: float
) -> dict[Period, SpeedChange]:
    """Return the periods in which the machine was over `factor_min` times as slow.

    A window slides over the time after the steady phase. The steps at which its median is too slow
    are merged into periods, and each period gets the median change of its steps.
    """
    # Each step is at the middle of its window, because the median changes when the middle does.
    slow_steps: dict[float, SpeedChange] = {}
    step_s = times.steady_end_s
    while step_s < times.end_s:
        begin_s = max(step_s - WINDOW_S / 2, times.steady_end_s)
        change = _slowdown_between(history, begin_s, begin_s + WINDOW_S)
        if change and change.factor > factor_min:
            slow_steps[step_s] = change
        step_s += STEP_S

    slowdowns = {}
    slow_periods_s = [(at_s, at_s + STEP_S) for at_s in slow_steps]
    for begin_s, end_s in merge_periods(slow_periods_s, gap_s=WINDOW_S):
        changes = sorted(change for at_s, change in slow_steps.items() if begin_s <= at_s < end_s)
        slowdowns[begin_s, end_s] = changes[len(changes) // 2]
    return slowdowns


def _slowdown_between(history: History, begin_s: float, end_s: float) -> SpeedChange | None:
    reference = _reference(history)
    work_ms = _median_work_ms(history, begin_s, end_s)
    if reference is None or work_ms is None:
        return None

    # A flood itself slows down cores that share a cache, as it did in the run to compare with.
    expected_slowdown = history.sizing.control_flood_slowdown
    if expected_slowdown and not history.sizing.caps_host_work_ms:
        origin = "expected from the flood of the run that it is compared with"
        reference = _Reference(reference.work_ms * expected_slowdown, origin)
    return _change_if_large(work_ms / reference.work_ms, f"as slow as {reference.origin}")


def _reference(history: History) -> _Reference | None:
    settings = reference_settings(history)
    if STEADY_SETTING not in settings:
        return None

    steady_ms = settings[STEADY_SETTING]
    if history.sizing.caps_host_work_ms:  # The run keeps the caps of another run.
        return _Reference(settings.get(FLOOD_SETTING, steady_ms), "in the run that set the caps")
    return _Reference(steady_ms, "when the caps were set")


def _change_if_large(factor: float, comparison: str) -> SpeedChange | None:
    if factor <= SPEED_FACTOR_MAX:
        return None
    return SpeedChange(factor, f"the machine was {factor:.1f} times {comparison}")


def _fastest_work_ms(history: History, times: RunTimes) -> float | None:
    flood_s = _after_release_s(history, times, flood_lengths=1)
    until_nodes_return_s = _after_release_s(history, times, flood_lengths=2)

    periods_s = (times.judged_s, flood_s, until_nodes_return_s)
    medians_ms = [_median_work_ms(history, *period_s) for period_s in periods_s]
    return min((median_ms for median_ms in medians_ms if median_ms), default=None)


def _after_release_s(history: History, times: RunTimes, flood_lengths: int) -> Period:
    """Return the period from the heal of the last fault, for a multiple of the planned flood."""
    length_s = flood_lengths * (planned_flood_s(history) or UNPLANNED_FLOOD_S)
    return times.from_release_s, min(times.end_s, times.from_release_s + length_s)


def _median_work_ms(history: History, begin_s: float, end_s: float) -> float | None:
    samples = samples_between(history.samples(SERIES), begin_s, end_s)
    values_ms = [work_ms for work_ms in present_values(samples) if work_ms > 0]
    return median(values_ms) if len(values_ms) >= SAMPLES_MIN else None
