"""Checks whether the machine kept the speed for which the nodes' caps were set.

A node's *cap* is the most CPU that it may use, and is `shape.cap_multiple` times its use at rest.
Under a fixed cap, a faster machine can prevent a collapse, and a slower one can cause it. A run is
*compared* if it is judged against another run, such as a run with a fix against one without.

Each public function is a *doubt*: a reason not to trust a result. Its docstring is its entry in the
manual. A *link* is one numbered step of the cascade, and is *quiet* if it showed no failure.
"""

from collections.abc import Iterator

from lab.checkers.doubts.explained import ONSET_S, with_effects_of_lost_nodes
from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.links import nodes_not_ready
from lab.checkers.links.link_numbers import NODE_LOSS_LINK, TRIGGER_LINKS
from lab.checkers.periods import Period
from lab.checkers.result import find_result
from lab.checkers.sight import describe_gaps
from lab.checkers.speed import (
    SERIES,
    SPEED_FACTOR_MAX,
    find_slow_periods,
    is_compared,
    measure_speed_up,
    reference_settings,
)


def faster_machine(run: MeasuredRun) -> Iterator[Finding]:
    """The machine was over 1.3 times as fast, and an expected link stayed quiet or the run is
    compared.

    It could explain quiet results from link 2 on.
    """
    # In a comparison, a faster machine would take the credit for a fix that is meant to hold.
    is_about_holding = "held" in (run.answer, run.history.experiment.expected.verdict)
    speed_matters = bool(run.missed_links) or (is_about_holding and is_compared(run.history))
    if not speed_matters:
        return

    change = measure_speed_up(run.history, run.times)
    if change is None:
        return

    reason = (
        f"{change.description}, so the quiet links prove nothing: run again; if the CPU's clock "
        "rises with the load, select the performance governor or power mode first"
    )
    yield Finding(reason, explains_passes=Scope(except_links=TRIGGER_LINKS))


def slower_machine(run: MeasuredRun) -> Iterator[Finding]:
    """The machine was over 1.3 times as slow for 30 s, or `shape.cap_multiple` times in an expected
    collapse that is not compared.

    It could explain failures at that time.
    """
    for slow_s, change in find_slow_periods(run.history, run.times, _tolerated_factor(run)).items():
        # The first step covers the loss of nodes, and the second the failures that follow from it.
        cause_s = _until_lost_nodes_returned(slow_s, run)
        scope = Scope(periods_s=[with_effects_of_lost_nodes(cause_s, run)])
        reason = f"{change.description}, which could explain the failure: run again"
        yield Finding(reason, explains_failures=scope)


def _tolerated_factor(run: MeasuredRun) -> float:
    """Return how many times as slow the machine may be without explaining a failure."""
    experiment = run.history.experiment
    if experiment.expected.verdict == "deviated" and not is_compared(run.history):
        # A flood can itself slow down cores that share a cache. So an expected collapse counts,
        # unless the machine was so slow that the normal load filled the nodes.
        return max(SPEED_FACTOR_MAX, experiment.shape.cap_multiple)
    return SPEED_FACTOR_MAX


def _until_lost_nodes_returned(slow_s: Period, run: MeasuredRun) -> Period:
    """Extend a slow period until the lost nodes returned, if all of them were lost in it.

    A slower machine also lengthens the flood that starves the nodes.
    """
    returned_s = find_result(run.links, NODE_LOSS_LINK).recovered_at_s
    losses_s = nodes_not_ready.first_loss_times_s(run.history, run.times).values()
    if returned_s is None or not losses_s:
        return slow_s

    begin_s, end_s = slow_s
    if min(losses_s) < begin_s or max(losses_s) > end_s + ONSET_S:
        return slow_s
    return begin_s, max(end_s, returned_s)


def unseen_speed(run: MeasuredRun) -> Iterator[Finding]:
    """The platform held, but the machine's speed has a gap."""
    # Samples can only be missing if the run lists the probe, or has a speed to compare with.
    needs_samples = "speed" in run.history.probes or reference_settings(run.history)
    if run.answer != "held" or not needs_samples:
        return

    if gaps := describe_gaps(run.history, run.times, SERIES, run.times.judged_s):
        yield Finding(f"the machine's speed is unknown, because {gaps}")
