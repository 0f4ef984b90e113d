"""Finds why each pod was created or ended.

The cause is an eviction, a failure of the pod, a fault that kills it, the lab's rolling update, another step of the lab, or something
outside the lab, such as a user's kubectl.
"""

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from lab.faults.effects import Effect
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import Event, History

EVICTION_REASONS = ("DeletionByTaintManager", "TaintManagerEviction", "Evicted", "NodeLost", "NodeControllerEviction")
UPDATE_OVERRUN_S = 30.0
"""The last replacement may finish this long after the heal. Chosen: a pod takes up to 30 s to start on a capped node."""


Cause = Literal["eviction", "failure", "kill", "update", "lab", "outside"]


@dataclass(frozen=True, slots=True)
class PodChange:
    """Describes the creation of a pod, or the first event of its end."""

    event: Event
    is_end: bool
    cause: Cause

    @property
    def is_planned(self) -> bool:
        """Return whether a fault replaces exactly this pod on purpose."""
        return self.cause in ("update", "kill")


def is_eviction(event: Event) -> bool:
    """Return whether a pod event shows an eviction."""
    return event["change"] == "evicting" or event.get("reason") in EVICTION_REASONS


def update_periods_s(history: History) -> list[tuple[float, float]]:
    """Return the begin and end of each rolling update. One that was never healed does not end."""
    return [(fault.opened_s, fault.healed_s) for fault in history.faults_with(Effect.PODS_UPDATED)]


def find_pod_changes(history: History) -> list[PodChange]:
    """Return the creations and ends of pods in order of time.

    Kubernetes does not record which pod replaces which, so the next pod that is created after an eviction, a failure or a kill counts
    as its replacement.
    """
    updates, lab_since_s = update_periods_s(history), _first_pod_changing_step_s(history)

    def deliberate_cause(at_s: float) -> Cause:
        if any(begin_s <= at_s <= end_s + UPDATE_OVERRUN_S for begin_s, end_s in updates):
            return "update"
        return "lab" if at_s >= lab_since_s else "outside"

    killed = {pod for fault in history.faults_with(Effect.PODS_KILLED) for pod in fault.pods}
    changes = []
    ended: set[str] = set()
    unreplaced: deque[Cause] = deque()
    for event in history.events_of("pod"):
        pod, change = event["pod"], event["change"]
        if change == "created" and event.get("reason") != "at start":
            changes.append(PodChange(event, is_end=False, cause=unreplaced.popleft() if unreplaced else deliberate_cause(event.at_s)))
            ended.discard(pod)
        elif pod not in ended and (cause := _cause_of_loss(event, is_killed=pod in killed)):
            unreplaced.append(cause)
            changes.append(PodChange(event, is_end=True, cause=unreplaced[-1]))
            ended.add(pod)
        elif pod not in ended and change in ("terminating", "deleted"):
            changes.append(PodChange(event, is_end=True, cause=deliberate_cause(event.at_s)))
            ended.add(pod)
    return changes


def _cause_of_loss(event: Event, *, is_killed: bool) -> Cause | None:
    """Return why a pod was lost, if this event shows that and its ReplicaSet will replace it."""
    if is_killed and event["change"] in ("terminating", "deleted", "failed"):
        return "kill"
    if is_eviction(event):
        return "eviction"
    return "failure" if event["change"] == "failed" and event.get("reason") else None


def count_updated_pods(changes: Sequence[PodChange]) -> int:
    """Count the pods that the rolling update replaced. The heal may end the newest pod instead of an old one, which replaces nothing."""
    newest, count = "", 0
    for change in changes:
        if change.cause == "update" and change.is_end:
            count += change.event["pod"] != newest
        elif change.cause == "update":
            newest = change.event["pod"]
    return count


def _first_pod_changing_step_s(history: History) -> float:
    """Return when the first fault, remedy or action began that scales the app. Pods go on changing after its end."""
    scaling = {name for name, action in OPERATOR_ACTIONS.items() if action.scales_app}
    actions_s = (event.at_s for event in history.events_of("action") if event["action"] in scaling)
    return min([*actions_s, *(fault.opened_s for fault in history.faults_with(Effect.PODS_SCALED))], default=math.inf)
