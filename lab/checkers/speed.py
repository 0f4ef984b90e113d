"""Measures whether the machine kept the speed for which the nodes' caps were set. A shared machine can double it within a minute."""

from collections.abc import Sequence
from statistics import median
from typing import Literal, NamedTuple

from lab.checkers.links.metastable import first_failure_s
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from lab.experiments.time_lapse import FLOOD_S
from lab.history.history import History

SERIES = "host_work_ms"
STEADY_SETTING, FLOOD_SETTING = "caps_host_work_ms", "caps_flood_host_work_ms"
"""A run that takes its caps from another one stores that run's speed in its steady phase and in its flood in these settings."""

COMPARED_SETTING = "is_compared"
"""This setting is true if a run is compared with others, even if it sets its own caps."""
SPEED_FACTOR_MAX = 1.3
"""Under a fixed cap, a faster machine is a larger node. Chosen: twice the 15 % by which a shared machine drifts between runs."""
BEFORE_FAILURE_S = 30.0
"""The speed in this time before the first failure counts. It covers a node's grace period, and the links' sliding windows."""
SAMPLES_MIN = 5


class SpeedChange(NamedTuple):
    """Holds the factor by which the speed differed, and a clause that says so."""

    factor: float
    description: str


def reference_settings(history: History) -> dict[str, float]:
    """Return the speed of this run, as the settings of a run that keeps its caps."""
    if (times := RunTimes.from_history(history)) is None:
        return {}
    inherited = {name: work_ms for name in (STEADY_SETTING, FLOOD_SETTING) if (work_ms := _stored_work_ms(history, name))}
    own = {STEADY_SETTING: _median_work_ms(history, times.settled_s, times.steady_end_s), FLOOD_SETTING: _fastest_work_ms(history, times)}
    return inherited or {name: work_ms for name, work_ms in own.items() if work_ms}


def describe_change(reference_ms: float, work_ms: float) -> str:
    """Return words such as `1.5 times as fast`, or nothing if the speed is about the same."""
    factor, word = max((reference_ms / work_ms, "fast"), (work_ms / reference_ms, "slow"))
    return f"{factor:.1f} times as {word}" if factor > SPEED_FACTOR_MAX else ""


def is_compared(history: History) -> bool:
    """Return whether the run is compared with another one, whose caps it may keep."""
    return bool(_stored_work_ms(history, STEADY_SETTING) or history.prepared_settings.get(COMPARED_SETTING))


def measure_speed_up(history: History, times: RunTimes) -> SpeedChange | None:
    """Return how much faster the machine was in its fastest period, if that matters."""
    return _compare(history, _fastest_work_ms(history, times), "fast")


def measure_slowdown(history: History, times: RunTimes, links: Sequence[LinkResult]) -> SpeedChange | None:
    """Return how much slower the machine was before the first failure, if that matters."""
    return _compare(history, _work_ms_before_failure(history, times, links), "slow")


def _compare(history: History, work_ms: float | None, word: Literal["fast", "slow"]) -> SpeedChange | None:
    """Compare with the run's own steady phase, or with the flood of the run whose caps it keeps."""
    reference = reference_settings(history)
    if not work_ms or (reference_ms := reference.get(STEADY_SETTING)) is None:
        return None
    origin = "when the caps were set"
    if _stored_work_ms(history, STEADY_SETTING):
        reference_ms, origin = reference.get(FLOOD_SETTING, reference_ms), "in the run that set the caps"
    factor = reference_ms / work_ms if word == "fast" else work_ms / reference_ms
    return SpeedChange(factor, f"the machine was {factor:.1f} times as {word} as {origin}") if factor > SPEED_FACTOR_MAX else None


def _stored_work_ms(history: History, setting: str) -> float | None:
    stored = history.prepared_settings.get(setting)
    return stored if isinstance(stored, int | float) and stored > 0 else None


def _fastest_work_ms(history: History, times: RunTimes) -> float | None:
    """Return the lowest of three medians: of the flood, of the flood with the return of the lost nodes, and of all judged time."""
    periods = [(times.from_release_s, min(times.end_s, times.from_release_s + length_s)) for length_s in (FLOOD_S, 2 * FLOOD_S)]
    return min(filter(None, (_median_work_ms(history, *period) for period in (*periods, (times.steady_end_s, times.end_s)))), default=None)


def _work_ms_before_failure(history: History, times: RunTimes, links: Sequence[LinkResult]) -> float | None:
    """Return the median before the first failure, or that of all judged time if no link from 3 on fired."""
    if (failed_s := first_failure_s(links)) is None:
        return _median_work_ms(history, times.steady_end_s, times.end_s)
    begin_s = max(failed_s - BEFORE_FAILURE_S, times.steady_end_s)
    return _median_work_ms(history, begin_s, begin_s + BEFORE_FAILURE_S)


def _median_work_ms(history: History, begin_s: float, end_s: float) -> float | None:
    values = [value for value in present_values(samples_between(history.samples(SERIES), begin_s, end_s)) if value > 0]
    return median(values) if len(values) >= SAMPLES_MIN else None
