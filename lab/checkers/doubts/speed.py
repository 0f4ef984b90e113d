"""Checks that the machine kept the speed for which the nodes' caps were set."""

from collections.abc import Iterator

from lab.checkers.doubts.explained import TRIGGER_LINKS, with_effects_of_lost_nodes
from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import Run
from lab.checkers.sight import describe_gaps
from lab.checkers.speed import SERIES, SPEED_FACTOR_MAX, find_slowdowns, is_compared, measure_speed_up, reference_settings


def faster_machine(run: Run) -> Iterator[Finding]:
    """The machine was over 1.3 times as fast as when the caps were set, and an expected link stayed quiet or the run is compared.

    It could explain quiet results from link 2 on.
    """
    could_pass = run.answer == "held" or run.history.experiment.expected.verdict == "held"
    is_compared_pass = could_pass and is_compared(run.history)
    if not run.misses_expected_link and not is_compared_pass:
        return
    change = measure_speed_up(run.history, run.times)
    if change:
        advice = "run again; if the CPU's clock rises with the load, select the performance governor or power mode first"
        yield Finding(f"{change.description}, so the quiet links prove nothing: {advice}", quiet=Scope(spared_links=TRIGGER_LINKS))


def slower_machine(run: Run) -> Iterator[Finding]:
    """The machine was over 1.3 times as slow for 30 s. For an expected collapse that is not compared, the factor is `shape.cap_multiple`.

    It could explain failures around that time.
    """
    experiment = run.history.experiment
    factor_min = SPEED_FACTOR_MAX
    if experiment.expected.verdict == "deviated" and not is_compared(run.history):
        # A flood can itself slow down cores that share a cache, so the collapse counts unless the normal load filled the nodes.
        factor_min = max(factor_min, experiment.shape.cap_multiple)
    for period_s, change in find_slowdowns(run.history, run.times, factor_min).items():
        scope = Scope(periods_s=[with_effects_of_lost_nodes(period_s, run)])
        yield Finding(f"{change.description}, which could explain the failure: run again", failures=scope)


def unseen_speed(run: Run) -> Iterator[Finding]:
    """The platform held, but the machine's speed was not measured for over 30 s."""
    was_probed = "speed" in run.history.probes or reference_settings(run.history)
    if run.answer != "held" or not was_probed:
        return
    gaps = describe_gaps(run.history, run.times, SERIES, (run.times.steady_end_s, run.times.end_s))
    if gaps:
        yield Finding(f"the machine's speed is unknown, because {gaps}")
