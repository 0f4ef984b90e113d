"""Checks whether the machine kept the speed for which the nodes' CPU limits were set.

Under a fixed limit, a faster machine can prevent a collapse, and a slower one can cause it. The
platform either stays healthy ("held") or collapses ("deviated"). A run is *compared* if it is
judged against another run, such as a run with a fix against one without.

Each public function yields a `Finding` for every reason to distrust the run, and its docstring is
printed in the manual. A *link* is one step of the cascade, and is *quiet* if it showed no failure.
"""

from collections.abc import Iterator

from lab.checkers.doubts.explained import ONSET_S, extend_over_collapse
from lab.checkers.doubts.finding import FROM_LINK_2_ON, FROM_LINK_5_ON, Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.links import nodes_not_ready
from lab.checkers.links.link_numbers import LINKS_BEFORE_GOSSIP, NODE_LOSS_LINK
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
from lab.core.series import APP_CORES_TARGET, CORE_NODE_CORES_TARGET


def faster_machine(run: MeasuredRun) -> Iterator[Finding]:
    """The machine was over 1.3 times as fast, and an expected link stayed quiet or the run is
    compared.

    It could explain quiet results from link 2 on, or from link 5 on if only the core node's own
    cores were faster.
    """
    if not _could_speed_up_mislead(run):
        return

    scopes = {APP_CORES_TARGET: FROM_LINK_2_ON, CORE_NODE_CORES_TARGET: FROM_LINK_5_ON}
    for cores, scope in scopes.items():
        if change := measure_speed_up(run.history, run.times, cores):
            reason = (
                f"{change.description}, so the quiet links prove nothing: run again; if the CPU's "
                "clock rises with the load, select the performance governor or power mode first"
            )
            yield Finding(reason, pass_scope=scope)
            return  # The first scope includes the second.


def _could_speed_up_mislead(run: MeasuredRun) -> bool:
    if run.missed_links:
        return True  # A failure that the experiment expects did not happen.

    # In a comparison, a fix could get the credit for what the faster machine did.
    has_held = run.answer == "held"
    should_hold = run.history.experiment.expected.verdict == "held"
    return (has_held or should_hold) and is_compared(run.history)


def slower_machine(run: MeasuredRun) -> Iterator[Finding]:
    """The machine was over 1.3 times as slow for 30 s, or `shape.cap_multiple` times in an expected
    collapse that is not compared.

    It could explain failures at that time, from link 5 on if only the core node's own cores were
    slower.
    """
    factor_min = _tolerated_factor(run)
    unaffected_links = {APP_CORES_TARGET: (), CORE_NODE_CORES_TARGET: LINKS_BEFORE_GOSSIP}

    for cores, except_links in unaffected_links.items():
        for slowdown in find_slow_periods(run.history, run.times, factor_min, cores):
            starved_period = _extend_until_nodes_returned(slowdown.period, run)
            collapse_period = extend_over_collapse(starved_period, run)
            scope = Scope(periods_s=[collapse_period], except_links=except_links)
            reason = f"{slowdown.description}, which could explain the failure: run again"
            yield Finding(reason, failure_scope=scope)


def _tolerated_factor(run: MeasuredRun) -> float:
    """Return how many times as slow the machine may be before a failure is distrusted."""
    experiment = run.history.experiment
    if experiment.expected.verdict == "deviated" and not is_compared(run.history):
        # The experiment's own load can slow down cores that share a cache, so allow more. If a
        # node's limit is twice its use at rest, normal load fills it only at half the speed.
        return max(SPEED_FACTOR_MAX, experiment.shape.cap_multiple)
    return SPEED_FACTOR_MAX


def _extend_until_nodes_returned(slow_period: Period, run: MeasuredRun) -> Period:
    """Add the time for which nodes were away, if the slowdown could have caused every loss."""
    returned_s = find_result(run.links, NODE_LOSS_LINK).recovered_at_s
    losses_s = nodes_not_ready.first_loss_times_s(run.history, run.times).values()
    if returned_s is None or not losses_s:
        return slow_period

    # A starved node is marked NotReady with a delay, which `ONSET_S` allows for.
    begin_s, end_s = slow_period
    has_unrelated_loss = min(losses_s) < begin_s or max(losses_s) > end_s + ONSET_S
    return slow_period if has_unrelated_loss else (begin_s, max(end_s, returned_s))


def unseen_speed(run: MeasuredRun) -> Iterator[Finding]:
    """The platform held, but the machine's speed has a gap."""
    # Samples can only be missing if the run lists the probe, or has a speed to compare with.
    needs_samples = "speed" in run.history.probes or bool(reference_settings(run.history))
    if run.answer != "held" or not needs_samples:
        return

    for cores in run.history.targets(SERIES) or [APP_CORES_TARGET]:
        samples = run.history.samples(SERIES, cores)
        if gaps := describe_gaps(run.history, run.times, SERIES, run.times.judged_s, samples):
            yield Finding(f"the machine's speed is unknown, because {gaps}")
            return
