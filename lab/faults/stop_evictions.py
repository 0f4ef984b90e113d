"""Restarts kube-controller-manager without the controller that evicts pods from nodes that are NotReady."""

from typing import Literal

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.faults.operator_action import Baseline, OperatorAction, Targets

CONTROLLER_MANAGER = "kube-controller-manager"
MANIFEST = f"/etc/kubernetes/manifests/{CONTROLLER_MANAGER}.yaml"
ALL_CONTROLLERS = "--controllers=*"
WITHOUT_EVICTIONS = f"{ALL_CONTROLLERS},-taint-eviction-controller"


class StopEvictions(OperatorAction):
    """Stop evicting pods from nodes that are NotReady. Pods that are already terminating are still replaced."""

    action: Literal["stop-evictions"]
    title = "Stop the evictions"

    def read_baseline(self, targets: Targets) -> Baseline:
        manifest = targets.cluster.nodes.read(targets.cluster.control, MANIFEST)
        if ALL_CONTROLLERS not in manifest or WITHOUT_EVICTIONS in manifest:
            raise Unavailable("stop the evictions", f"{MANIFEST} does not enable all controllers", "lab down, then run again")
        return {"manifest": manifest}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        targets.cluster.nodes.write(targets.cluster.control, MANIFEST, baseline["manifest"].replace(ALL_CONTROLLERS, WITHOUT_EVICTIONS))

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        targets.cluster.nodes.write(targets.cluster.control, MANIFEST, baseline["manifest"])

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        """Read the manifest. The kubelet needs up to 20 s to act on it, and waiting for that would delay the run's other steps."""
        return WITHOUT_EVICTIONS in targets.cluster.nodes.read(targets.cluster.control, MANIFEST)

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        commands = controller_manager_commands(targets.cluster)
        is_stopped = commands and all(WITHOUT_EVICTIONS in command for command in commands)
        return f"{CONTROLLER_MANAGER} runs without taint-eviction-controller" if is_stopped else None


def controller_manager_commands(cluster: Cluster) -> list[str]:
    """Return the command line of each controller manager. The exit code of grep is ignored, because other processes may vanish."""
    output = cluster.nodes.run(cluster.control, ["sh", "-c", f"grep -ahs {CONTROLLER_MANAGER} /proc/[0-9]*/cmdline"]).output
    return [line for line in output.splitlines() if line.partition("\0")[0].endswith(CONTROLLER_MANAGER)]
