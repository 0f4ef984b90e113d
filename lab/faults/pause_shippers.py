"""Pauses the log shippers with SIGSTOP. The node agent sends the signals, because the kubelet of a starved node does not respond."""

from itertools import chain, zip_longest
from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.formatting import pluralize
from lab.faults.operator_action import Baseline, LoadShedding, Targets

STOPPED = "T"


class PauseShippers(LoadShedding):
    """Pause all log shippers, also those of new pods, and then resume them a few at a time. Their backlog grows in the meantime."""

    action: Literal["pause-shippers"]
    title = "Pause the log shippers"
    needs = "workload.logging"
    is_reapplied = True

    def read_baseline(self, targets: Targets) -> Baseline:
        return {"pods": sorted(_states(targets))}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        targets.cluster.nodes.signal_shippers(targets.cluster.app_nodes, SIGSTOP)

    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        """Resume shippers until this share of them runs. The nodes take turns, so that no node gets all the load of a step."""
        cluster = targets.cluster
        by_node = [cluster.nodes.shipper_states([node]) for node in cluster.app_nodes]
        paused_by_node = [[pod for pod, states in sorted(pods.items()) if STOPPED in states] for pods in by_node]
        paused = [pod for pod in chain.from_iterable(zip_longest(*paused_by_node)) if pod is not None]
        stay_paused = round((1 - share) * sum(map(len, by_node)))
        cluster.nodes.signal_shippers(cluster.app_nodes, SIGCONT, paused[: max(0, len(paused) - stay_paused)])

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        targets.cluster.nodes.signal_shippers(targets.cluster.app_nodes, SIGCONT)

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return any(STOPPED in states for states in _states(targets).values())

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        """Require that the shippers from before the action have stopped. Those of new pods run until the next `apply`."""
        is_paused = {pod: set(states) == {STOPPED} for pod, states in _states(targets).items()}
        if not any(is_paused.values()) or not all(is_paused.get(pod, True) for pod in baseline["pods"]):
            return None
        return f"the shippers of {pluralize(sum(is_paused.values()), 'pod')} are stopped"


def _states(targets: Targets) -> dict[str, str]:
    return targets.cluster.nodes.shipper_states(targets.cluster.app_nodes)
