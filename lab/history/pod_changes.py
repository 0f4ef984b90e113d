"""Finds out why each pod of a run was created or ended.

The checkers need this to tell a platform that fails from one whose pods are replaced on purpose.
Kubernetes does not record which pod replaces which. So when a pod is lost, the next pod that is
created counts as its replacement, and gets the same cause.
"""

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from lab.faults.effects import Effect
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import Event, History

EVICTION_REASONS = (
    "DeletionByTaintManager",
    "TaintManagerEviction",
    "Evicted",
    "NodeLost",
    "NodeControllerEviction",
)

UPDATE_OVERRUN_S = 30.0
"""A rolling update's last replacement may finish this long after the heal, because a pod takes up
to 30 s to start on a capped node."""

Cause = Literal[
    "eviction",  # Kubernetes evicted the pod.
    "failure",  # The pod failed by itself.
    "kill",  # A fault killed the pod.
    "update",  # The lab's rolling update replaced the pod.
    "lab",  # Another step of the lab scaled the app.
    "outside",  # Something outside the lab did it, such as a user's kubectl.
]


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
    """Return whether a pod's event shows an eviction."""
    return event["change"] == "evicting" or event.get("reason") in EVICTION_REASONS


def update_periods_s(history: History) -> list[tuple[float, float]]:
    """Return the begin and end of each rolling update. One that was never healed does not end."""
    return [(fault.opened_s, fault.healed_s) for fault in history.faults_with(Effect.PODS_UPDATED)]


def find_pod_changes(history: History) -> list[PodChange]:
    """Return the creation and the end of each pod, with their causes, in order of time."""
    updates = update_periods_s(history)
    first_scaling_s = _first_scaling_s(history)
    killed_pods = {pod for fault in history.faults_with(Effect.PODS_KILLED) for pod in fault.pods}

    changes = []
    ended_pods: set[str] = set()
    unreplaced_losses: deque[Cause] = deque()

    for event in history.events_of("pod"):
        pod = event["pod"]

        # A pod that already existed when the run began has the reason "at start".
        if event["change"] == "created" and event.get("reason") != "at start":
            if unreplaced_losses:
                cause = unreplaced_losses.popleft()
            else:
                cause = _deliberate_cause(event.at_s, updates, first_scaling_s)
            changes.append(PodChange(event, is_end=False, cause=cause))
            ended_pods.discard(pod)
            continue

        if pod in ended_pods:
            continue

        if loss := _cause_of_loss(event, is_killed=pod in killed_pods):
            unreplaced_losses.append(loss)
            cause = loss
        elif event["change"] in ("terminating", "deleted"):
            cause = _deliberate_cause(event.at_s, updates, first_scaling_s)
        else:
            continue
        changes.append(PodChange(event, is_end=True, cause=cause))
        ended_pods.add(pod)

    return changes


def _cause_of_loss(event: Event, *, is_killed: bool) -> Cause | None:
    """Return why a pod was lost, if the event shows a loss that its ReplicaSet will make up for."""
    if is_killed and event["change"] in ("terminating", "deleted", "failed"):
        return "kill"
    if is_eviction(event):
        return "eviction"
    if event["change"] == "failed" and event.get("reason"):
        return "failure"
    return None


def _deliberate_cause(
    at_s: float, updates: Sequence[tuple[float, float]], first_scaling_s: float
) -> Cause:
    """Return who created or ended a pod at this time, given that no loss explains it."""
    if any(begin_s <= at_s <= end_s + UPDATE_OVERRUN_S for begin_s, end_s in updates):
        return "update"
    # Pods go on changing after a step that scales the app, so such a step has no end.
    return "lab" if at_s >= first_scaling_s else "outside"


def _first_scaling_s(history: History) -> float:
    """Return when the first fault or action began that scales the app, or infinity."""
    scaling_actions = {name for name, action in OPERATOR_ACTIONS.items() if action.scales_app}

    actions = history.events_of("action")
    starts_s = [event.at_s for event in actions if event["action"] in scaling_actions]
    starts_s += [fault.opened_s for fault in history.faults_with(Effect.PODS_SCALED)]
    return min(starts_s, default=math.inf)


def count_updated_pods(changes: Sequence[PodChange]) -> int:
    """Count the pods that the rolling update replaced."""
    count = 0
    newest_pod = ""
    for change in changes:
        if change.cause != "update":
            continue

        # The heal may end the newest pod instead of an old one, which replaces nothing.
        if not change.is_end:
            newest_pod = change.event["pod"]
        elif change.event["pod"] != newest_pod:
            count += 1
    return count
