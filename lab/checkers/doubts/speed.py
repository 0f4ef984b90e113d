"""Checks that the machine kept the speed for which the nodes' caps were set."""

from collections.abc import Iterator

from lab.checkers.doubts.explained import ONSET_S, TRIGGER_LINKS, with_effects_of_lost_nodes
from lab.checkers.doubts.finding import Finding, Period, Scope
from lab.checkers.doubts.run import Run
from lab.checkers.links import nodes_not_ready
from lab.checkers.sight import describe_gaps
from lab.checkers.speed import SERIES, SPEED_FACTOR_MAX, find_slowdowns, is_compared, measure_speed_up, reference_settings


def faster_machine(run: Run) -> Iterator[Finding]:
    """The machine was over 1.3 times as fast, and an expected link stayed quiet or the run is compared.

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
    """The machine was over 1.3 times as slow for 30 s, or `shape.cap_multiple` times in an expected collapse that is not compared.

    It could explain failures at that time.
    """
    experiment = run.history.experiment
    factor_min = SPEED_FACTOR_MAX
    if experiment.expected.verdict == "deviated" and not is_compared(run.history):
        # A flood can itself slow down cores that share a cache, so the collapse counts unless the normal load filled the nodes.
        factor_min = max(factor_min, experiment.shape.cap_multiple)
    for period_s, change in find_slowdowns(run.history, run.times, factor_min).items():
        cause_s = _until_lost_nodes_returned(period_s, run)
        scope = Scope(periods_s=[with_effects_of_lost_nodes(cause_s, run)])
        yield Finding(f"{change.description}, which could explain the failure: run again", failures=scope)


def _until_lost_nodes_returned(slow_s: Period, run: Run) -> Period:
    """Extend the period until the nodes returned, if all were lost in it. A slower machine also lengthens the flood that starves them."""
    begin_s, end_s = slow_s
    lost = next(result for result in run.links if result.link == nodes_not_ready.LINK.number)
    losses_s = nodes_not_ready.first_loss_times_s(run.history, run.times).values()
    if lost.recovered_at_s is None or not losses_s:
        return slow_s
    if min(losses_s) < begin_s or max(losses_s) > end_s + ONSET_S:
        return slow_s
    return begin_s, max(end_s, lost.recovered_at_s)


def unseen_speed(run: Run) -> Iterator[Finding]:
    """The platform held, but the machine's speed has a gap."""
    was_probed = "speed" in run.history.probes or reference_settings(run.history)
    if run.answer != "held" or not was_probed:
        return
    gaps = describe_gaps(run.history, run.times, SERIES, (run.times.steady_end_s, run.times.end_s))
    if gaps:
        yield Finding(f"the machine's speed is unknown, because {gaps}")
