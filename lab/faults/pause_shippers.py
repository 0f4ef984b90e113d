"""Defines the action `pause-shippers`, which takes the log shippers' CPU load off the nodes.

It freezes the shippers with SIGSTOP. The node agent sends the signals, because the kubelet of a
starved node does not respond.
"""

from collections.abc import Iterable, Mapping
from itertools import chain, zip_longest
from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.formatting import pluralize
from lab.core.nodes import STOPPED_STATE
from lab.faults.operator_action import Baseline, LoadShedding, Targets


class PauseShippers(LoadShedding):
    """Pause all log shippers, also those of new pods, and then resume them a few at a time. Their
    backlog grows in the meantime.
    """

    action: Literal["pause-shippers"]
    title = "Pause the log shippers"
    needs = "workload.logging"
    is_reapplied = True

    def read_baseline(self, targets: Targets) -> Baseline:
        return {"pods": sorted(_states_by_pod(targets))}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        targets.cluster.nodes.signal_shippers(targets.cluster.app_nodes, SIGSTOP)

    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        """Resume shippers until this share of them runs."""
        cluster = targets.cluster
        states_of_nodes = [cluster.nodes.shipper_states([node]) for node in cluster.app_nodes]
        pod_count = sum(map(len, states_of_nodes))

        # The nodes take turns, so that no node gets all the load of a step.
        paused = _interleave(map(_paused_pods, states_of_nodes))
        resume_count = max(0, len(paused) - round((1 - share) * pod_count))
        cluster.nodes.signal_shippers(cluster.app_nodes, SIGCONT, paused[:resume_count])

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        targets.cluster.nodes.signal_shippers(targets.cluster.app_nodes, SIGCONT)

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return bool(_paused_pods(_states_by_pod(targets)))

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        states_by_pod = _states_by_pod(targets)
        stopped = {pod for pod, states in states_by_pod.items() if set(states) == {STOPPED_STATE}}
        running = states_by_pod.keys() - stopped

        # Only the pods from before the action must have stopped. New ones run until the next apply.
        if not stopped or not running.isdisjoint(baseline["pods"]):
            return None
        return f"the shippers of {pluralize(len(stopped), 'pod')} are stopped"


def _states_by_pod(targets: Targets) -> dict[str, str]:
    return targets.cluster.nodes.shipper_states(targets.cluster.app_nodes)


def _paused_pods(states_by_pod: Mapping[str, str]) -> list[str]:
    """Return the pods in which any process of a shipper is stopped."""
    return sorted(pod for pod, states in states_by_pod.items() if STOPPED_STATE in states)


def _interleave(lists: Iterable[list[str]]) -> list[str]:
    """Return the first item of each list, then the second item of each, and so on."""
    return [item for item in chain.from_iterable(zip_longest(*lists)) if item is not None]
