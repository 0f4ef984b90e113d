"""Checks that the machine kept the speed for which the nodes' caps were set."""

from collections.abc import Iterator

from lab.checkers.doubts.run import Run
from lab.checkers.sight import describe_gaps
from lab.checkers.speed import SERIES, is_compared, measure_slowdown, measure_speed_up, reference_settings


def faster_machine(run: Run) -> Iterator[str]:
    """The machine was over 1.3 times as fast as when the caps were set, and an expected link stayed quiet or a compared run held."""
    could_explain = run.misses_expected_link or (run.answer == "held" and is_compared(run.history))
    if could_explain and (change := measure_speed_up(run.history, run.times)):
        yield f"{change.description}, so the quiet links prove nothing: run again"


def slower_machine(run: Run) -> Iterator[str]:
    """The machine was over 1.3 times as slow in the 30 seconds before the first failure. For an expected collapse with its own caps, the
    factor is `shape.cap_multiple`.

    A flood can itself slow down cores that share a cache. So an expected collapse counts unless the normal load filled the nodes.
    """
    experiment = run.history.experiment
    if run.answer != "deviated" or not (change := measure_slowdown(run.history, run.times, run.links)):
        return
    if is_compared(run.history) or experiment.expected.verdict == "held" or change.factor >= experiment.shape.cap_multiple:
        yield f"{change.description}, which could explain the failure: run again"


def unseen_speed(run: Run) -> Iterator[str]:
    """The platform held, but the machine's speed was not measured for over 30 seconds."""
    was_probed = "speed" in run.history.probes or reference_settings(run.history)
    period_s = run.times.steady_end_s, run.times.end_s
    if run.answer == "held" and was_probed and (gaps := describe_gaps(run.history, run.times, SERIES, period_s)):
        yield f"the machine's speed is unknown, because {gaps}"
