"""Checks whether faults and an operator's actions did what the experiment planned.

A platform that holds proves nothing if the fault never acted. So the lab measures the effect of
everything that it injects, and then records it as "witnessed". A *runbook* lists the operator's
actions.

Each public function yields a `Finding` for every reason to distrust the run, and its docstring is
printed in the manual. For example, `pass_scope=ALL_RESULTS` changes every result that showed no
failure, such as a step of the cascade that did not happen (a *quiet link*), to unknown.
"""

from collections import Counter
from collections.abc import Iterator

from lab.checkers.actions import inconclusive_reasons
from lab.checkers.doubts.finding import ALL_RESULTS, Finding, Scope, since
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.fault_plan import find_shortfalls
from lab.checkers.links.link_numbers import KAFKA_LINK
from lab.checkers.links.nodes_not_ready import join_names, ready_intervals
from lab.faults.effects import Effect
from lab.history.planned_losses import find_planned_losses

RETURN_WATCHED_S_MIN = 10.0
"""A node is overdue this long after its fault's heal. A kubelet reports to the API server within a
few seconds of its start."""


def no_effect(run: MeasuredRun) -> Iterator[Finding]:
    """A fault had no effect, or its effect could not be measured.

    It could explain quiet results.
    """
    # The names are counted, because an experiment can plan the same fault several times.
    injections = run.history.faults
    witnessed = Counter(entry.name for entry in injections if "witnessed" in entry.changes)
    planned_faults = Counter(entry.fault for entry in run.history.experiment.faults)

    for name in sorted(planned_faults - witnessed):
        reason = f"fault {name} had no visible effect, so the quiet links prove nothing"
        yield Finding(reason, pass_scope=ALL_RESULTS)

    for injection in injections:
        if injection.problem:  # The measurement failed, so the effect is unknown.
            reason = f"fault {injection.name} could not measure what it did: {injection.problem}"
            yield Finding(reason, pass_scope=ALL_RESULTS)


def fault_fell_short(run: MeasuredRun) -> Iterator[Finding]:
    """A fault began over 5 s late, had under 80 % of its planned length or hits, or missed over
    10 % of its packets.

    It could explain quiet results after its planned start.
    """
    for shortfall in find_shortfalls(run.history, run.times):
        reason = f"{shortfall.reason}, so the run was milder than its plan"
        yield Finding(reason, pass_scope=Scope(periods_s=since(shortfall.since_s)))


def node_not_lost(run: MeasuredRun) -> Iterator[Finding]:
    """A node stayed Ready despite its fault.

    It could explain quiet results.
    """
    survivors = {node for loss in find_planned_losses(run.history) for node in loss.survivors}
    if not survivors:
        return

    reason = (
        f"{join_names(sorted(survivors))} stayed Ready although the fault was to take it down, "
        "so the quiet links prove nothing: lengthen the fault"
    )
    yield Finding(reason, pass_scope=ALL_RESULTS)


def node_not_back(run: MeasuredRun) -> Iterator[Finding]:
    """A fault's node was not Ready at the end, 10 s or more after the heal."""
    if run.answer != "held":
        return  # This only matters if the platform would otherwise count as healthy.

    losses = find_planned_losses(run.history)
    healed_at_s = {node: loss.fault.healed_s for loss in losses for node in loss.nodes}
    intervals = ready_intervals(run.history, run.times.end_s)

    for node, healed_s in healed_at_s.items():
        waited_s = run.times.end_s - healed_s
        is_still_lost = node in intervals and intervals[node][-1].is_lost
        if is_still_lost and waited_s >= RETURN_WATCHED_S_MIN:
            yield Finding(
                f"{node} was still not Ready {waited_s:.0f} s after its fault was healed: "
                "raise recovery_s, or read its kubelet's log"
            )


def runbook_without_effect(run: MeasuredRun) -> Iterator[Finding]:
    """The runbook never started, or an action had no effect.

    It could explain failures after that action.
    """
    ineffective = [action for action in run.actions if action.is_ineffective_step]
    starts_s = [action.started_at_s for action in ineffective if action.started_at_s is not None]
    # If the runbook never started, there is a reason but no action, and so no scope.
    scope = Scope(periods_s=since(min(starts_s))) if starts_s else None

    for reason in inconclusive_reasons(run.actions):
        yield Finding(reason, failure_scope=scope)


def changed_quota(run: MeasuredRun) -> Iterator[Finding]:
    """The run's quota was missing from Kafka at the end.

    It could explain quiet results, and failures after Kafka's first return.
    """
    at_start = run.history.first_event("quota", change="set")
    at_end = run.history.first_event("quota", change="checked")  # It is recorded at the end.
    if at_start is None or at_end is None:
        return
    if at_end.get("bytes_per_s") == at_start.get("bytes_per_s"):
        return

    # The quota slows down the logs that wait for Kafka. It cannot affect the outage itself.
    kafka_back_at_s = [fault.healed_s for fault in run.history.faults_with(Effect.KAFKA_AWAY)]
    flood_begin_s = min(kafka_back_at_s, default=run.times.steady_end_s)
    scope = Scope(periods_s=since(flood_begin_s), except_links=(KAFKA_LINK,))
    reason = (
        "Kafka's quota was changed or removed during the run, so this run proves nothing about it"
    )
    yield Finding(reason, failure_scope=scope, pass_scope=scope)
