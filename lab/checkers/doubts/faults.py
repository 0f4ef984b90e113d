"""Checks that the faults, remedies and actions did what the experiment planned."""

from collections import Counter
from collections.abc import Iterator

from lab.checkers import actions
from lab.checkers.doubts.run import Run
from lab.checkers.links.nodes_not_ready import join_names, ready_intervals
from lab.history.planned_losses import find_planned_losses

RETURN_WATCHED_S_MIN = 10.0
"""A run must last this long after the heal to miss a node. A kubelet reports to the API server within a few seconds of its start."""


def no_effect(run: Run) -> Iterator[str]:
    """A fault or a remedy had no visible effect, such as a delay on a path without packets, or could not measure what it did."""
    experiment = run.history.experiment
    seen = Counter(fault.name for fault in run.history.faults if "witnessed" in fault.changes)
    planned = {"fault": [fault.fault for fault in experiment.faults], "remedy": [remedy.remedy for remedy in experiment.remedies]}
    for kind, names in planned.items():
        for name in sorted(Counter(names) - seen):
            yield f"{kind} {name} had no visible effect, so this run proves nothing"
    yield from (f"fault {fault.name} could not measure what it did: {fault.problem}" for fault in run.history.faults if fault.problem)


def node_not_lost(run: Run) -> Iterator[str]:
    """A node that a fault was to take away stayed Ready."""
    if nodes := sorted({node for loss in find_planned_losses(run.history) for node in loss.survivors}):
        yield f"{join_names(nodes)} stayed Ready although the fault was to take it down, so this run proves nothing: lengthen the fault"


def node_not_back(run: Run) -> Iterator[str]:
    """A node that a fault took away was still not Ready at the end, at least 10 seconds after the heal."""
    if run.answer != "held" or not (losses := find_planned_losses(run.history)):
        return
    states = ready_intervals(run.history, run.times.end_s)
    for node, healed_s in {node: loss.fault.healed_s for loss in losses for node in loss.nodes}.items():
        if states[node][-1].ready != "True" and (waited_s := run.times.end_s - healed_s) >= RETURN_WATCHED_S_MIN:
            yield f"{node} was still not Ready {waited_s:.0f} s after its fault was healed: raise recovery_s, or read its kubelet's log"


def runbook_without_effect(run: Run) -> Iterator[str]:
    """The runbook never started, or one of its actions had no visible effect."""
    yield from actions.inconclusive_reasons(run.actions)


def changed_quota(run: Run) -> Iterator[str]:
    """Kafka no longer had the run's quota at the end."""
    wanted, found = (run.history.first_event("quota", change=change) for change in ("set", "checked"))
    if wanted and found and found.get("bytes_per_s") != wanted.get("bytes_per_s"):
        yield "Kafka's quota was changed or removed during the run, so this run proves nothing about it"
