"""Checks whether the machine kept the speed for which the nodes' caps were set. A shared machine can double it within a minute."""

from collections.abc import Sequence
from statistics import median

from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_values
from lab.experiments.time_lapse import FLOOD_S
from lab.history.history import History

SERIES = "host_work_ms"
SPEED_UP_MAX = 1.3
"""Under a fixed cap, a faster machine is a larger node. The calibration allows the same factor."""
WINDOW_S = 2 * FLOOD_S
"""This time after the last fault covers the flood and the return of the lost nodes."""
SAMPLES_MIN = 5


def speed_up(history: History, times: RunTimes) -> float | None:
    """Return how many times as fast the machine was after the last fault as in the steady range, if the run measured that."""
    samples, begin_s = history.samples(SERIES), times.from_release_s
    before, after = steady_values(samples, times), present_values(samples_between(samples, begin_s, min(times.end_s, begin_s + WINDOW_S)))
    if min(len(before), len(after)) < SAMPLES_MIN or median(after) <= 0:
        return None
    return median(before) / median(after)


def unknown_reasons(history: History, times: RunTimes, links: Sequence[LinkResult]) -> list[str]:
    """Return a reason if an expected link stayed quiet on nodes that could do more work than their caps were meant to allow."""
    expected = history.header["experiment"]["expected"]["links"]
    if any(result.status == "quiet" and result.link in expected for result in links) and (change := _describe_speed_up(history, times)):
        return [f"{change}, so the quiet links prove nothing: run again"]
    return []


def speed_warnings(history: History, times: RunTimes, links: Sequence[LinkResult]) -> list[str]:
    """Warn of a faster machine, unless the verdict is unknown for that reason."""
    if unknown_reasons(history, times, links) or not (change := _describe_speed_up(history, times)):
        return []
    return [f"{change}, so the nodes had more capacity than the experiment asks for"]


def _describe_speed_up(history: History, times: RunTimes) -> str | None:
    if (factor := speed_up(history, times)) is None or factor <= SPEED_UP_MAX:
        return None
    return f"the machine became {factor:.1f} times as fast after the caps were set"
