"""Describes the failover after a fault has stopped nodes, killed pods or killed Consul's leader.

Each injection gets a `Failover`, with sentences for the summary and a row for the overview. Times
are on the run clock. The time of something that did not happen is infinite, so `at_s <= until_s`
asks whether something has happened yet.
"""

import math
from dataclasses import dataclass

from lab.checkers.failover import (
    count_stopped_pods,
    first_answer_s,
    leader_kills_s,
    moved_at_s,
    replacement_spans_s,
)
from lab.core.formatting import NBSP, format_range, join_with_and, pluralize, short_node
from lab.faults.effects import Effect
from lab.history.faults import InjectedFault
from lab.history.history import History
from lab.history.planned_losses import PlannedLoss, find_node_stops
from lab.report.run.strips import Period, State

FAILOVER_EFFECTS = frozenset({Effect.NODES_STOPPED, Effect.PODS_KILLED, Effect.LEADER_KILLED})

_SERVING = State("up", "serving")
_PODS_MISSING = State("down", "pods missing")
_NO_LEADER = State("down", "no leader")


@dataclass(frozen=True, slots=True)
class Failover:
    """Describes what followed one injection.

    Args:
        at_s: the time of the injection.
        sentences: the failover's part of the summary.
        title, figure, note: the texts of its row in the overview.
        periods: the states in that row. Later periods are drawn over earlier ones.
        is_complete: whether the pods ran elsewhere, or Consul had a leader again.
    """

    at_s: float
    sentences: str
    title: str
    figure: str
    note: str
    periods: list[Period]
    is_complete: bool


@dataclass(frozen=True, slots=True)
class _NodeWords:
    """Holds the words that depend on whether one node or several were stopped."""

    node: str
    was: str
    it: str
    its: str


_SINGULAR = _NodeWords("node", "was", "it", "its")
_PLURAL = _NodeWords("nodes", "were", "them", "their")


def find_failovers(history: History, until_s: float) -> list[Failover]:
    """Return the failovers in order of time, as seen at `until_s`: the run's end, or now."""
    failovers = [_node_failover(history, stop, until_s) for stop in find_node_stops(history)]
    failovers += [_leader_failover(history, at_s, until_s) for at_s in leader_kills_s(history)]
    for fault in history.faults_with(Effect.PODS_KILLED):
        if fault.pods:
            failovers.append(_pod_failover(history, fault, until_s))
    return sorted(failovers, key=lambda failover: failover.at_s)


def _node_failover(history: History, stop: PlannedLoss, until_s: float) -> Failover:
    words = _SINGULAR if len(stop.nodes) == 1 else _PLURAL
    stopped_s = stop.fault.injected_s
    pods = count_stopped_pods(history, stop)
    moves_s = [at_s for at_s in moved_at_s(history, stop) if at_s <= until_s]
    is_complete = len(moves_s) >= pods

    its_pods = f"{words.its} {pluralize(pods, 'pod')}"
    if not pods:
        pods_back_s = stopped_s
        figure = "no pods"
        fate_of_pods = f"no pod of the app had run on {words.it}"
    elif is_complete:
        pods_back_s = max(moves_s)
        delay = _seconds(pods_back_s - stopped_s)
        figure = f"moved in {delay}"
        fate_of_pods = f"{its_pods} ran elsewhere after {delay}"
    else:
        pods_back_s = min(_all_pods_running_s(history, stop), until_s)
        figure = f"{len(moves_s)} of {pods} moved"
        moved = len(moves_s) or "none"
        fate_of_pods = f"{moved} of {its_pods} ran elsewhere"

    if stop.not_ready_s <= until_s:
        not_ready = f"NotReady after {_seconds(stop.not_ready_s - stopped_s)}"
        note = f"{words.node} {not_ready}"
        reaction = f"Kubernetes marked {words.it} {not_ready}"
    else:
        note = ""
        reaction = f"Kubernetes did not mark {words.it} NotReady"

    names = join_with_and([short_node(node) for node in stop.nodes])
    duration = _seconds(min(stop.fault.healed_s, until_s) - stopped_s)
    sentences = (
        f"{words.node.capitalize()} {names} {words.was} stopped for {duration}. "
        f"{reaction}, and {fate_of_pods}.{_describe_node_return(stop, words, until_s)}"
    )
    periods = [Period(0.0, until_s, _SERVING), Period(stopped_s, pods_back_s, _PODS_MISSING)]
    return Failover(stopped_s, sentences, f"Pods of {names}", figure, note, periods, is_complete)


def _describe_node_return(stop: PlannedLoss, words: _NodeWords, until_s: float) -> str:
    """Return a space and a sentence on whether the stopped nodes became Ready again, or ""."""
    if stop.ready_s <= until_s:
        delay = _seconds(max(0.0, stop.ready_s - stop.fault.healed_s))
        return f" The {words.node} {words.was} Ready {delay} after {words.its} restart."
    if stop.not_ready_s <= until_s:
        return f" The {words.node} {words.was} still NotReady at the end."
    return ""


def _all_pods_running_s(history: History, stop: PlannedLoss) -> float:
    """Return when the app had all its pods again after the nodes' return."""
    wanted_pods = history.experiment.workload.pods
    returned_s = stop.ready_s if math.isfinite(stop.not_ready_s) else stop.fault.healed_s
    for running in history.samples("pods_running"):
        if running.at_s >= returned_s and (running.value or 0) >= wanted_pods:
            return running.at_s
    return math.inf


def _pod_failover(history: History, fault: InjectedFault, until_s: float) -> Failover:
    spans_s = replacement_spans_s(history, fault)
    delays_s = sorted(ready_s - killed_s for killed_s, ready_s in spans_s if ready_s <= until_s)
    killed = len(spans_s)
    is_complete = len(delays_s) == killed

    if is_complete:
        figure = f"replaced in {_seconds(delays_s[-1])}"
        delays = format_range(round(delays_s[0], 1), round(delays_s[-1], 1), "s")
        replacements_were = "its replacement was" if killed == 1 else "their replacements were"
        outcome = f"{replacements_were} Ready after {delays}"
    else:
        figure = f"{len(delays_s)} of {killed} replaced"
        replaced = len(delays_s) or "none"
        outcome = f"{replaced} had a Ready replacement by the end"

    pods = pluralize(killed, "pod")
    were = "was" if killed == 1 else "were"
    sentence = f"{pods} {were} killed, and {outcome}."

    periods = [Period(0.0, until_s, _SERVING)]
    for killed_s, ready_s in spans_s:
        periods.append(Period(killed_s, min(ready_s, until_s), _PODS_MISSING))
    note = f"{pods} killed"
    return Failover(fault.injected_s, sentence, "Killed pods", figure, note, periods, is_complete)


def _leader_failover(history: History, killed_s: float, until_s: float) -> Failover:
    answered_s = first_answer_s(history, killed_s)
    is_complete = answered_s <= until_s
    gap_end_s = min(answered_s, until_s)
    gap = f"{gap_end_s - killed_s:.1f}{NBSP}s"

    if is_complete:
        sentence = f"After its leader was killed, Consul had no leader for {gap}."
        note = "from the kill to the next answer"
    else:
        sentence = f"After its leader was killed, Consul did not answer in the remaining {gap}."
        note = "no answer since the kill"

    figure = f"none for {gap}"
    periods = [Period(0.0, until_s, _SERVING), Period(killed_s, gap_end_s, _NO_LEADER)]
    return Failover(killed_s, sentence, "Consul's leader", figure, note, periods, is_complete)


def _seconds(duration_s: float) -> str:
    return f"{duration_s:.0f}{NBSP}s"
