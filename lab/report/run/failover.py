"""Describes the failover after a fault has stopped nodes, or killed pods or Consul's leader, for the summary and the overview.

Times are on the run clock. The time of something that did not happen is infinite.
"""

import math
from dataclasses import dataclass

from lab.checkers.failover import count_stopped_pods, first_answer_s, leader_kills_s, moved_at_s, replacement_spans_s
from lab.core.formatting import NBSP, format_range, join_with_and, pluralize, short_node
from lab.faults.effects import Effect
from lab.history.faults import InjectedFault
from lab.history.history import History
from lab.history.planned_losses import PlannedLoss, find_node_stops
from lab.report.run.strips import Period

FAILOVER_EFFECTS = frozenset({Effect.NODES_STOPPED, Effect.PODS_KILLED, Effect.LEADER_KILLED})
_SERVING = ("up", "serving")


@dataclass(frozen=True, slots=True)
class Failover:
    """Describes one injection.

    Args:
        at_s: the time of the injection.
        sentences: its part of the summary.
        title, figure, note: the texts of its row in the overview.
        periods: the states in that row, in the order of drawing.
        is_complete: whether the pods ran elsewhere, or Consul had a leader again.
    """

    at_s: float
    sentences: str
    title: str
    figure: str
    note: str
    periods: list[Period]
    is_complete: bool


def find_failovers(history: History, until_s: float) -> list[Failover]:
    """Return the failovers in order of time. `until_s` is the end of the run, or the present time of a run in progress."""
    stops = [_node_failover(history, stop, until_s) for stop in find_node_stops(history)]
    kills = [_leader_failover(history, at_s, until_s) for at_s in leader_kills_s(history)]
    pods = [_pod_failover(history, fault, until_s) for fault in history.faults_with(Effect.PODS_KILLED) if fault.pods]
    return sorted([*stops, *kills, *pods], key=lambda failover: failover.at_s)


def _node_failover(history: History, stop: PlannedLoss, until_s: float) -> Failover:
    names = join_with_and([short_node(node) for node in stop.nodes])
    subject, was, it, its = ("Node", "was", "it", "its") if len(stop.nodes) == 1 else ("Nodes", "were", "them", "their")
    lost = f"NotReady after {_seconds(stop.not_ready_s - stop.fault.injected_s)}" if stop.not_ready_s <= until_s else ""
    pods, moved_s = count_stopped_pods(history, stop), [at_s for at_s in moved_at_s(history, stop) if at_s <= until_s]
    is_complete = len(moved_s) >= pods
    if not pods:
        figure, moved, back_s = "no pods", f"no pod of the app had run on {it}", stop.fault.injected_s
    elif is_complete:
        back_s = max(moved_s)
        after = _seconds(back_s - stop.fault.injected_s)
        figure, moved = f"moved in {after}", f"{its} {pluralize(pods, 'pod')} ran elsewhere after {after}"
    else:
        figure, moved = f"{len(moved_s)} of {pods} moved", f"{len(moved_s) or 'none'} of {its} {pluralize(pods, 'pod')} ran elsewhere"
        back_s = min(_all_pods_running_s(history, stop), until_s)
    text = f"{subject} {names} {was} stopped for {_seconds(min(stop.fault.healed_s, until_s) - stop.fault.injected_s)}. "
    text += f"Kubernetes {f'marked {it} {lost}' if lost else f'did not mark {it} NotReady'}, and {moved}."
    if stop.ready_s <= until_s:
        text += f" The {subject.lower()} {was} Ready {_seconds(max(0.0, stop.ready_s - stop.fault.healed_s))} after {its} restart."
    elif lost:
        text += f" The {subject.lower()} {was} still NotReady at the end."
    periods = [(0.0, until_s, _SERVING), (stop.fault.injected_s, back_s, ("down", "pods missing"))]
    return Failover(stop.fault.injected_s, text, f"Pods of {names}", figure, lost and f"{subject.lower()} {lost}", periods, is_complete)


def _all_pods_running_s(history: History, stop: PlannedLoss) -> float:
    """Return when the app had all its pods again after the nodes' return."""
    wanted = history.experiment.workload.pods
    since_s = stop.ready_s if math.isfinite(stop.not_ready_s) else stop.fault.healed_s
    return next(
        (count.at_s for count in history.samples("pods_running") if count.at_s >= since_s and (count.value or 0) >= wanted), math.inf
    )


def _pod_failover(history: History, fault: InjectedFault, until_s: float) -> Failover:
    spans_s = replacement_spans_s(history, fault)
    took_s = sorted(back_s - killed_s for killed_s, back_s in spans_s if back_s <= until_s)
    count, is_complete = len(spans_s), len(took_s) == len(spans_s)
    figure = f"{len(took_s)} of {count} replaced"
    outcome = f"{len(took_s) or 'none'} had a Ready replacement by the end"
    if is_complete:
        figure, took = f"replaced in {_seconds(took_s[-1])}", format_range(round(took_s[0], 1), round(took_s[-1], 1), "s")
        outcome = f"{'its replacement was' if count == 1 else 'their replacements were'} Ready after {took}"
    sentence = f"{pluralize(count, 'pod')} {'was' if count == 1 else 'were'} killed, and {outcome}."
    periods = [(0.0, until_s, _SERVING), *((killed_s, min(back_s, until_s), ("down", "pods missing")) for killed_s, back_s in spans_s)]
    return Failover(fault.injected_s, sentence, "Killed pods", figure, f"{pluralize(count, 'pod')} killed", periods, is_complete)


def _leader_failover(history: History, at_s: float, until_s: float) -> Failover:
    answered_s = first_answer_s(history, at_s)
    is_complete, end_s = answered_s <= until_s, min(answered_s, until_s)
    gap = f"{end_s - at_s:.1f}{NBSP}s"
    outcome = f"Consul had no leader for {gap}" if is_complete else f"Consul did not answer in the remaining {gap}"
    note = "from the kill to the next answer" if is_complete else "no answer since the kill"
    periods = [(0.0, until_s, _SERVING), (at_s, end_s, ("down", "no leader"))]
    return Failover(at_s, f"After its leader was killed, {outcome}.", "Consul's leader", f"none for {gap}", note, periods, is_complete)


def _seconds(duration_s: float) -> str:
    return f"{duration_s:.0f}{NBSP}s"
