"""Measures whether the machine kept the speed for which the nodes' CPU caps were set.

A *cap* is the most CPU time that a node may use, and the *sizing* sets it in the steady phase.
Under a fixed cap, a faster machine is a larger node, and a shared machine can double its speed
within a minute. That matters most in the *flood*, when the logs of Kafka's outage are shipped.

A probe times a fixed piece of *work*, where more milliseconds mean a slower machine. The reference
is the run's own steady phase, unless the run keeps the caps of another run to be compared with it.
"""

from statistics import median
from typing import Literal, NamedTuple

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

    flood_s = planned_flood_s(history) or UNPLANNED_FLOOD_S
    flood_end_s = min(times.end_s, times.from_release_s + flood_s)
    steady_ms = _median_work_ms(history, times.settled_s, times.steady_end_s)
    flood_ms = _median_work_ms(history, times.from_release_s, flood_end_s)
    if not steady_ms or not flood_ms or flood_ms <= steady_ms:
        return None
    return round(flood_ms / steady_ms, 3)


def describe_change(reference_ms: float, work_ms: float) -> str:
    """Return words such as "1.5 times as fast", or "" if the speed is about the same."""
    speed_up = reference_ms / work_ms
    slowdown = work_ms / reference_ms
    if speed_up > SPEED_FACTOR_MAX:
        return f"{speed_up:.1f} times as fast"
    if slowdown > SPEED_FACTOR_MAX:
        return f"{slowdown:.1f} times as slow"
    return ""


def measure_speed_up(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much faster the machine was in its fastest period, if that matters."""
    return _compare_with_reference(history, _fastest_work_ms(history, times), "fast")


def measure_slowdown(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much slower the machine was after the steady phase, if that matters."""
    work_ms = _median_work_ms(history, times.steady_end_s, times.end_s)
    return _compare_with_reference(history, work_ms, "slow")


def find_slowdowns(
    history: History, times: RunTimes, factor_min: float
) -> dict[Period, SpeedChange]:
    """Return the periods in which the machine was over `factor_min` times as slow.

    A window slides over the time after the steady phase. The steps at which its median is too slow
    are merged into periods, and each period gets the median change of its steps.
    """
    change_by_step: dict[Period, SpeedChange] = {}
    middle_s = times.steady_end_s
    while middle_s < times.end_s:
        begin_s = max(middle_s - WINDOW_S / 2, times.steady_end_s)
        work_ms = _median_work_ms(history, begin_s, begin_s + WINDOW_S)
        change = _compare_with_reference(history, work_ms, "slow")
        if change and change.factor > factor_min:
            # The median changes when the middle of the window does.
            change_by_step[middle_s, middle_s + STEP_S] = change
        middle_s += STEP_S

    slowdowns = {}
    for begin_s, end_s in merge_periods(change_by_step, gap_s=WINDOW_S):
        changes = sorted(
            change for (at_s, _), change in change_by_step.items() if begin_s <= at_s < end_s
        )
        slowdowns[begin_s, end_s] = changes[len(changes) // 2]
    return slowdowns


def _compare_with_reference(
    history: History, work_ms: float | None, direction: Literal["fast", "slow"]
) -> SpeedChange | None:
    """Return the change of speed, if it goes in this direction and is large enough to matter."""
    reference = reference_settings(history)
    reference_ms = reference.get(STEADY_SETTING)
    if not work_ms or not reference_ms:
        return None

    origin = "when the caps were set"
    if history.sizing.caps_host_work_ms:  # The run keeps the caps of another run.
        reference_ms = reference.get(FLOOD_SETTING, reference_ms)
        origin = "in the run that set the caps"
    elif direction == "slow" and history.sizing.control_flood_slowdown:
        # A flood itself slows down cores that share a cache, as it did in the other run.
        reference_ms *= history.sizing.control_flood_slowdown
        origin = "expected from the flood of the run that it is compared with"

    factor = reference_ms / work_ms if direction == "fast" else work_ms / reference_ms
    if factor <= SPEED_FACTOR_MAX:
        return None
    return SpeedChange(factor, f"the machine was {factor:.1f} times as {direction} as {origin}")


def _fastest_work_ms(history: History, times: RunTimes) -> float | None:
    flood_s = planned_flood_s(history) or UNPLANNED_FLOOD_S
    released_s = times.from_release_s

    judged = (times.steady_end_s, times.end_s)
    flood = (released_s, min(times.end_s, released_s + flood_s))
    flood_and_return_of_nodes = (released_s, min(times.end_s, released_s + 2 * flood_s))

    periods_s = (judged, flood, flood_and_return_of_nodes)
    medians_ms = [_median_work_ms(history, *period_s) for period_s in periods_s]
    return min((median_ms for median_ms in medians_ms if median_ms), default=None)


def _median_work_ms(history: History, begin_s: float, end_s: float) -> float | None:
    samples = samples_between(history.samples(SERIES), begin_s, end_s)
    values_ms = [work_ms for work_ms in present_values(samples) if work_ms > 0]
    return median(values_ms) if len(values_ms) >= SAMPLES_MIN else None
