"""Checks that the faults, remedies and actions did what the experiment planned."""

from collections import Counter
from collections.abc import Iterator

from lab.checkers import actions
from lab.checkers.doubts.finding import Finding, Scope, since
from lab.checkers.doubts.run import Run
from lab.checkers.fault_plan import find_shortfalls
from lab.checkers.links.nodes_not_ready import join_names, ready_intervals
from lab.faults.effects import Effect
from lab.history.planned_losses import find_planned_losses

RETURN_WATCHED_S_MIN = 10.0
"""A run must last this long after the heal to miss a node. A kubelet reports to the API server within a few seconds of its start."""


def no_effect(run: Run) -> Iterator[Finding]:
    """A fault or a remedy had no measured effect.

    It could explain quiet results, or failures after the remedy.
    """
    experiment = run.history.experiment
    seen = Counter(fault.name for fault in run.history.faults if "witnessed" in fault.changes)
    for name in sorted(Counter(fault.fault for fault in experiment.faults) - seen):
        yield Finding(f"fault {name} had no visible effect, so the quiet links prove nothing", quiet=Scope())
    for name in sorted(Counter(remedy.remedy for remedy in experiment.remedies) - seen):
        started_s = min((fault.opened_s for fault in run.history.faults if fault.name == name), default=run.times.end_s)
        reason = f"remedy {name} had no visible effect, so this run proves nothing about it"
        yield Finding(reason, failures=Scope(periods_s=since(started_s)))
    for fault in run.history.faults:
        if fault.problem:
            yield Finding(f"fault {fault.name} could not measure what it did: {fault.problem}", quiet=Scope())


def fault_fell_short(run: Run) -> Iterator[Finding]:
    """A fault began over 5 s late, had under 80 % of its planned length or hits, or missed over 10 % of its packets.

    It could explain quiet results after its planned start.
    """
    for shortfall in find_shortfalls(run.history, run.times):
        yield Finding(f"{shortfall.reason}, so the run was milder than its plan", quiet=Scope(periods_s=since(shortfall.since_s)))


def node_not_lost(run: Run) -> Iterator[Finding]:
    """A node stayed Ready despite its fault.

    It could explain quiet results.
    """
    nodes = {node for loss in find_planned_losses(run.history) for node in loss.survivors}
    if nodes:
        problem = f"{join_names(sorted(nodes))} stayed Ready although the fault was to take it down"
        yield Finding(f"{problem}, so the quiet links prove nothing: lengthen the fault", quiet=Scope())


def node_not_back(run: Run) -> Iterator[Finding]:
    """A fault's node was not Ready at the end, 10 s or more after the heal."""
    if run.answer != "held":
        return
    healed_at_s = {node: loss.fault.healed_s for loss in find_planned_losses(run.history) for node in loss.nodes}
    states = ready_intervals(run.history, run.times.end_s)
    for node, healed_s in healed_at_s.items():
        waited_s = run.times.end_s - healed_s
        if states[node][-1].ready != "True" and waited_s >= RETURN_WATCHED_S_MIN:
            problem = f"{node} was still not Ready {waited_s:.0f} s after its fault was healed"
            yield Finding(f"{problem}: raise recovery_s, or read its kubelet's log")


def runbook_without_effect(run: Run) -> Iterator[Finding]:
    """The runbook never started, or an action had no effect.

    It could explain failures after that action.
    """
    failed = [action for action in run.actions if action.step is not None and action.status in {"no effect", "failed"}]
    starts_s = [action.started_at_s for action in failed if action.started_at_s is not None]
    failures = Scope(periods_s=since(min(starts_s))) if starts_s else None
    for reason in actions.inconclusive_reasons(run.actions):
        yield Finding(reason, failures=failures)


def changed_quota(run: Run) -> Iterator[Finding]:
    """Kafka no longer had the run's quota at the end.

    It could explain quiet results, and failures after Kafka's first return.
    """
    wanted = run.history.first_event("quota", change="set")
    found = run.history.first_event("quota", change="checked")
    if wanted is None or found is None or found.get("bytes_per_s") == wanted.get("bytes_per_s"):
        return
    returns_s = [fault.healed_s for fault in run.history.faults_with(Effect.KAFKA_AWAY)]
    flood = Scope(periods_s=since(min(returns_s, default=run.times.steady_end_s)), spared_links=(0,))
    yield Finding("Kafka's quota was changed or removed during the run, so this run proves nothing about it", failures=flood, quiet=flood)
