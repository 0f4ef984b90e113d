"""Measures whether the machine kept the speed for which the nodes' caps were set. A shared machine can double it within a minute."""

from statistics import median
from typing import Literal, NamedTuple

from lab.checkers.doubts.finding import Period, merge_periods
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.history.history import History

SERIES = "host_work_ms"
STEADY_SETTING, FLOOD_SETTING = "caps_host_work_ms", "caps_flood_host_work_ms"
"""A run that keeps another run's caps has that run's speed in its steady phase and in its flood in these fields of its sizing record."""
UNPLANNED_FLOOD_S = 90.0
"""This length of the flood is assumed for a run whose sizing record has no plan. Older versions planned for it."""
SPEED_FACTOR_MAX = 1.3
"""Under a fixed cap, a faster machine is a larger node. Chosen: twice the 15 % by which a shared machine drifts between runs."""
WINDOW_S, STEP_S = 30.0, 5.0
"""A slowdown is sought in sliding windows of this length and step. One covers a node's grace period, and the links' own windows."""
SAMPLES_MIN = 5


class SpeedChange(NamedTuple):
    """Holds the factor by which the speed differed, and a clause that says so."""

    factor: float
    description: str


def reference_settings(history: History) -> dict[str, float]:
    """Return the speed for which this run's caps were set, as the fields of the sizing record of a run that keeps them."""
    times = RunTimes.from_history(history)
    if times is None:
        return {}
    steady_ms = history.sizing.caps_host_work_ms
    flood_ms = history.sizing.caps_flood_host_work_ms
    if not steady_ms:
        steady_ms = _median_work_ms(history, times.settled_s, times.steady_end_s)
        flood_ms = _fastest_work_ms(history, times)
    speeds = {STEADY_SETTING: steady_ms, FLOOD_SETTING: flood_ms}
    return {name: work_ms for name, work_ms in speeds.items() if work_ms}


def planned_flood_s(history: History) -> float | None:
    """Return the length for which the sizing planned the flood, if it did."""
    figures = history.sizing.sizing
    return figures.planned_flood_s if figures else None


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
    """Return words such as `1.5 times as fast`, or nothing if the speed is about the same."""
    factor, word = max((reference_ms / work_ms, "fast"), (work_ms / reference_ms, "slow"))
    return f"{factor:.1f} times as {word}" if factor > SPEED_FACTOR_MAX else ""


def is_compared(history: History) -> bool:
    """Return whether the run is compared with another one, whose caps it may keep."""
    return history.sizing.is_compared or bool(history.sizing.caps_host_work_ms)


def measure_speed_up(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much faster the machine was in its fastest period, if that matters."""
    return _compare(history, _fastest_work_ms(history, times), "fast")


def measure_slowdown(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much slower the machine was in all judged time, if that matters."""
    return _compare(history, _median_work_ms(history, times.steady_end_s, times.end_s), "slow")


def find_slowdowns(history: History, times: RunTimes, factor_min: float) -> dict[Period, SpeedChange]:
    """Return the periods in which the machine was slower by more than this factor, each with its median change."""
    changes: dict[Period, SpeedChange] = {}
    middle_s = times.steady_end_s
    while middle_s < times.end_s:
        begin_s = max(middle_s - WINDOW_S / 2, times.steady_end_s)
        change = _compare(history, _median_work_ms(history, begin_s, begin_s + WINDOW_S), "slow")
        if change and change.factor > factor_min:
            changes[middle_s, middle_s + STEP_S] = change  # The median changes when the middle of the window does.
        middle_s += STEP_S
    slowdowns = {}
    for begin_s, end_s in merge_periods(changes, WINDOW_S):
        within = sorted(change for (at_s, _), change in changes.items() if begin_s <= at_s < end_s)
        slowdowns[begin_s, end_s] = within[len(within) // 2]
    return slowdowns


def _compare(history: History, work_ms: float | None, word: Literal["fast", "slow"]) -> SpeedChange | None:
    """Compare with the run's own steady phase, or with the flood of the run whose caps it keeps."""
    reference = reference_settings(history)
    reference_ms = reference.get(STEADY_SETTING)
    if not work_ms or not reference_ms:
        return None
    origin = "when the caps were set"
    if history.sizing.caps_host_work_ms:
        reference_ms = reference.get(FLOOD_SETTING, reference_ms)
        origin = "in the run that set the caps"
    elif word == "slow" and history.sizing.control_flood_slowdown:
        # A flood itself slows down cores that share a cache, and the control had that too.
        reference_ms *= history.sizing.control_flood_slowdown
        origin = "expected from the flood of the run that it is compared with"
    factor = reference_ms / work_ms if word == "fast" else work_ms / reference_ms
    if factor <= SPEED_FACTOR_MAX:
        return None
    return SpeedChange(factor, f"the machine was {factor:.1f} times as {word} as {origin}")


def _fastest_work_ms(history: History, times: RunTimes) -> float | None:
    """Return the lowest of three medians: of the flood, of the flood with the return of the lost nodes, and of all judged time."""
    flood_s = planned_flood_s(history) or UNPLANNED_FLOOD_S
    medians_ms = [_median_work_ms(history, times.steady_end_s, times.end_s)]
    for length_s in (flood_s, 2 * flood_s):
        end_s = min(times.end_s, times.from_release_s + length_s)
        medians_ms.append(_median_work_ms(history, times.from_release_s, end_s))
    return min(filter(None, medians_ms), default=None)


def _median_work_ms(history: History, begin_s: float, end_s: float) -> float | None:
    values = [value for value in present_values(samples_between(history.samples(SERIES), begin_s, end_s)) if value > 0]
    return median(values) if len(values) >= SAMPLES_MIN else None
