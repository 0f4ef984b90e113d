"""Defines the action `stop-evictions`, which leaves the pods on nodes that are NotReady.

It edits the static pod manifest of kube-controller-manager. The kubelet notices the change, and
restarts that program without the controller that evicts pods. No pod is created or deleted during
that restart.
"""

from typing import Literal

from lab.core.cluster import Cluster
from lab.core.errors import Command, Unavailable
from lab.faults.operator_action import Baseline, OperatorAction, Targets

CONTROLLER_MANAGER = "kube-controller-manager"
MANIFEST = f"/etc/kubernetes/manifests/{CONTROLLER_MANAGER}.yaml"

ALL_CONTROLLERS = "--controllers=*"
WITHOUT_EVICTIONS = f"{ALL_CONTROLLERS},-taint-eviction-controller"


class StopEvictions(OperatorAction):
    """Stop evicting pods from nodes that are NotReady. Pods that are already terminating are still
    replaced.
    """

    action: Literal["stop-evictions"]
    title = "Stop the evictions"

    def read_baseline(self, targets: Targets) -> Baseline:
        manifest = _read_manifest(targets.cluster)
        if ALL_CONTROLLERS not in manifest or WITHOUT_EVICTIONS in manifest:
            cause = f"{MANIFEST} does not enable all controllers"
            raise Unavailable("stop the evictions", cause, Command("lab down") + ", then run again")
        return {"manifest": manifest}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        manifest = baseline["manifest"].replace(ALL_CONTROLLERS, WITHOUT_EVICTIONS)
        _write_manifest(targets.cluster, manifest)

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _write_manifest(targets.cluster, baseline["manifest"])

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        # The manifest counts here, and not the process. The kubelet needs up to 20 s to act on a
        # change, and waiting for that would delay the run's other steps.
        return WITHOUT_EVICTIONS in _read_manifest(targets.cluster)

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        commands = controller_manager_commands(targets.cluster)
        if commands and all(WITHOUT_EVICTIONS in command for command in commands):
            return f"{CONTROLLER_MANAGER} runs without taint-eviction-controller"
        return None


def controller_manager_commands(cluster: Cluster) -> list[str]:
    """Return the command line of each running controller manager, with NUL between its words."""
    # The exit code is ignored, because grep fails if any process vanishes while it reads.
    search = f"grep -ahs {CONTROLLER_MANAGER} /proc/[0-9]*/cmdline"
    output = cluster.nodes.run(cluster.control, ["sh", "-c", search]).output

    # The name also occurs in the arguments of other programs, such as this search.
    commands = []
    for command in output.splitlines():
        program, _, _ = command.partition("\0")
        if program.endswith(CONTROLLER_MANAGER):
            commands.append(command)
    return commands


def _read_manifest(cluster: Cluster) -> str:
    return cluster.nodes.read(cluster.control, MANIFEST)


def _write_manifest(cluster: Cluster, manifest: str) -> None:
    cluster.nodes.write(cluster.control, MANIFEST, manifest)
