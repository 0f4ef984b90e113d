"""Measures whether the machine kept the speed for which the nodes' CPU limits (*caps*) were set.

Under a fixed cap, a faster machine is a larger node, and a shared machine can double its speed
within a minute. That matters most in the *flood*, when the logs of Kafka's outage are shipped.

A probe times a fixed computation, and this *work time* is compared with a reference: 6 ms against
4 ms is 1.5 times as slow. The reference is the run's own steady phase, unless the run reuses the
caps of a *control*, the run that it is compared with. `history.sizing` records how caps were set.

The app nodes' cores are measured, and so are those of the core node if it has its own. The
parameter `cores` selects a group by its target in the series.
"""

from statistics import median, median_high
from typing import NamedTuple

from lab.checkers.periods import Period, merge_periods
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.core.series import APP_CORES_TARGET, CORE_NODE_CORES_TARGET
from lab.history.history import History

SERIES = "host_work_ms"
SAMPLES_MIN = 5
"""A median needs this many samples."""
SPEED_FACTOR_MAX = 1.3
"""A larger change matters. Chosen: twice the 15 % by which a shared machine drifts between runs."""

# A run that reuses a control's caps finds the control's work times in these fields of its sizing.
STEADY_SETTING = "caps_host_work_ms"
FLOOD_SETTING = "caps_flood_host_work_ms"
CORE_NODE_SETTING = "caps_core_node_work_ms"

_SUBJECT_BY_CORES = {
    APP_CORES_TARGET: "the machine was",
    CORE_NODE_CORES_TARGET: "the cores of Consul and Vault were",
}

DEFAULT_FLOOD_S = 90.0
"""The flood's assumed length if the sizing record has no plan. Older versions planned for it."""
WINDOW_S = 30.0
"""A slowdown is sought in sliding windows of this length, which covers a node's grace period."""
WINDOW_STEP_S = 5.0


class SpeedChange(NamedTuple):
    """Says how many times as fast or as slow the machine was."""

    factor: float
    description: str  # For example "the machine was 1.5 times as fast as when the caps were set".


class SlowPeriod(NamedTuple):
    """Holds a slow period, and describes its median slowdown."""

    period: Period
    description: str


class _ReferenceSpeed(NamedTuple):
    work_ms: float
    origin: str  # For example "when the caps were set".


# Comparing a run with its reference


def measure_speed_up(
    history: History, times: RunTimes, cores: str = APP_CORES_TARGET
) -> SpeedChange | None:
    """Return how much faster the machine was around the flood, or None if not by much."""
    reference = _caps_reference(history, times, cores)
    work_ms = _shortest_work_ms(history, times, cores)
    if reference is None or work_ms is None:
        return None
    return _change_if_large(reference.work_ms / work_ms, f"as fast as {reference.origin}", cores)


def measure_slowdown(
    history: History, times: RunTimes, period: Period, cores: str = APP_CORES_TARGET
) -> SpeedChange | None:
    """Return how much slower the machine was in the period, or None if not by much."""
    reference = _slowdown_reference(history, times, cores)
    work_ms = _median_work_ms(history, period, cores)
    if reference is None or work_ms is None:
        return None
    return _change_if_large(work_ms / reference.work_ms, f"as slow as {reference.origin}", cores)


def find_slow_periods(
    history: History, times: RunTimes, factor_min: float, cores: str
) -> list[SlowPeriod]:
    """Return the periods whose slowdown exceeds both `factor_min` and `SPEED_FACTOR_MAX`."""
    slow_steps = []
    step_s = times.steady_end_s
    while step_s < times.end_s:
        # The window is centred on the step, because a median changes when its middle does.
        window_begin_s = max(step_s - WINDOW_S / 2, times.steady_end_s)
        window = (window_begin_s, window_begin_s + WINDOW_S)
        change = measure_slowdown(history, times, window, cores)
        if change and change.factor > factor_min:
            slow_steps.append((step_s, change))
        step_s += WINDOW_STEP_S

    slow_periods = []
    step_periods = [(at_s, at_s + WINDOW_STEP_S) for at_s, _ in slow_steps]
    for begin_s, end_s in merge_periods(step_periods, gap_s=WINDOW_S):
        typical = median_high(change for at_s, change in slow_steps if begin_s <= at_s < end_s)
        slow_periods.append(SlowPeriod((begin_s, end_s), typical.description))
    return slow_periods


def _caps_reference(history: History, times: RunTimes, cores: str) -> _ReferenceSpeed | None:
    origin = "in the run that set the caps"
    if not _reuses_caps(history):
        work_ms = _median_work_ms(history, times.steady_period_s, cores)
        origin = "when the caps were set"
    elif cores == CORE_NODE_CORES_TARGET:
        work_ms = history.sizing.caps_core_node_work_ms
    else:
        # The control's flood decided its result, so its speed at that time is preferred.
        work_ms = history.sizing.caps_flood_host_work_ms or history.sizing.caps_host_work_ms
    return _ReferenceSpeed(work_ms, origin) if work_ms else None


def _slowdown_reference(history: History, times: RunTimes, cores: str) -> _ReferenceSpeed | None:
    """Let a run with its own caps slow down as much as its control did in the flood."""
    reference = _caps_reference(history, times, cores)
    control_slowdown = history.sizing.control_flood_slowdown
    if reference is None or not control_slowdown or _reuses_caps(history):
        return reference

    origin = "expected from the flood of the run that it is compared with"
    return _ReferenceSpeed(reference.work_ms * control_slowdown, origin)


def _change_if_large(factor: float, comparison: str, cores: str) -> SpeedChange | None:
    if factor <= SPEED_FACTOR_MAX:
        return None
    return SpeedChange(factor, f"{_SUBJECT_BY_CORES[cores]} {factor:.1f} times {comparison}")


# Passing a control's speed on to later runs


def is_compared(history: History) -> bool:
    """Return whether the run has a control, with or without reusing its caps."""
    return history.sizing.is_compared or _reuses_caps(history)


def _reuses_caps(history: History) -> bool:
    return bool(history.sizing.caps_host_work_ms)  # This is only recorded with a control's caps.


def reference_settings(history: History) -> dict[str, float]:
    """Return the work times that a later run stores in its sizing if it reuses this run's caps.

    An example is `{"caps_host_work_ms": 4.1, "caps_flood_host_work_ms": 4.5}`.
    """
    times = RunTimes.from_history(history)
    if times is None:
        return {}

    if _reuses_caps(history):
        steady_ms = history.sizing.caps_host_work_ms
        flood_ms = history.sizing.caps_flood_host_work_ms
        core_node_ms = history.sizing.caps_core_node_work_ms
    else:
        steady_ms = _median_work_ms(history, times.steady_period_s)
        flood_ms = _shortest_work_ms(history, times)  # `measure_speed_up` uses the same figure.
        core_node_ms = _shortest_work_ms(history, times, CORE_NODE_CORES_TARGET)

    settings = {STEADY_SETTING: steady_ms, FLOOD_SETTING: flood_ms, CORE_NODE_SETTING: core_node_ms}
    return {name: work_ms for name, work_ms in settings.items() if work_ms}


def flood_slowdown(history: History) -> float | None:
    """Return by what factor the flood slowed down the machine, as it can if cores share a cache."""
    times = RunTimes.from_history(history)
    if times is None:
        return None

    steady_ms = _median_work_ms(history, times.steady_period_s)
    flood_ms = _median_work_ms(history, _period_after_outage(times, _flood_length_s(history)))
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


def _shortest_work_ms(
    history: History, times: RunTimes, cores: str = APP_CORES_TARGET
) -> float | None:
    """Return the lowest median of the three periods in which a fast machine can avert a failure."""
    flood_s = _flood_length_s(history)
    flood = _period_after_outage(times, flood_s)
    flood_and_return_of_nodes = _period_after_outage(times, 2 * flood_s)

    periods = (times.judged_s, flood, flood_and_return_of_nodes)
    medians_ms = [_median_work_ms(history, period, cores) for period in periods]
    return min((median_ms for median_ms in medians_ms if median_ms), default=None)


def _period_after_outage(times: RunTimes, length_s: float) -> Period:
    return times.from_release_s, min(times.end_s, times.from_release_s + length_s)


def _flood_length_s(history: History) -> float:
    return planned_flood_s(history) or DEFAULT_FLOOD_S


def planned_flood_s(history: History) -> float | None:
    """Return the length of the flood for which the caps were set, if the run recorded it."""
    figures = history.sizing.sizing
    return figures.planned_flood_s if figures else None


def _median_work_ms(
    history: History, period: Period, cores: str = APP_CORES_TARGET
) -> float | None:
    samples = samples_between(history.samples(SERIES, cores), *period)
    values_ms = [work_ms for work_ms in present_values(samples) if work_ms > 0]
    return median(values_ms) if len(values_ms) >= SAMPLES_MIN else None
