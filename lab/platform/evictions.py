"""Applies an experiment's `kubernetes` settings and its grace period for nodes to a running kind cluster, and reads them back.

Nothing restores the controller manager's flags after a run. Each run sets its own instead, so it does not matter how the last one ended.
"""

import contextlib
import json
import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from ruamel.yaml import YAML

from lab.adapters.kube import Kube
from lab.adapters.scoped_kube import quantity_to_float
from lab.core.errors import Aborted, Refused
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.faults.stop_evictions import CONTROLLER_MANAGER, controller_manager_commands
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.platform.redeploy import APP_PATH
from lab.platform.wait import wait_until

STATIC_POD_MANIFEST = f"/etc/kubernetes/manifests/{CONTROLLER_MANAGER}.yaml"
GRACE_FLAG = "node-monitor-grace-period"
KUBERNETES_DEFAULT_FLAGS = {
    "node-eviction-rate": 0.1,
    "secondary-node-eviction-rate": 0.01,
    "unhealthy-zone-threshold": 0.55,
    "large-cluster-size-threshold": 50,
    GRACE_FLAG: 50,
}
"""A flag that is not on the command line has this value. Source: `kube-controller-manager --help`."""
RESTART_TIMEOUT_S = 120.0
"""The kubelet notices a changed manifest within 20 s, and gives the old process 30 s to exit."""


def _wanted_flags(experiment: Experiment) -> dict[str, float]:
    return {**experiment.kubernetes.eviction_flags, GRACE_FLAG: experiment.shape.node_grace_period_s}


def set_eviction_flags(progress: Progress, cluster: PlatformCluster, experiment: Experiment) -> None:
    """Rewrite the controller manager's static pod if its flags differ, and wait until only a process with the wanted flags runs.

    Raises:
        TimedOut: no such process has started in time.
    """
    flags = _wanted_flags(experiment)
    pod = YAML(typ="safe").load(cluster.nodes.read(cluster.control, STATIC_POD_MANIFEST))
    container = pod["spec"]["containers"][0]
    if _parse_eviction_flags(container["command"]) != flags:
        others = [word for word in container["command"] if word.removeprefix("--").partition("=")[0] not in flags]
        container["command"] = [*others, *(f"--{name}={value}{'s' * (name == GRACE_FLAG)}" for name, value in flags.items())]
        cluster.nodes.write(cluster.control, STATIC_POD_MANIFEST, json.dumps(pod, indent=1))  # JSON is YAML.
    if _running_flags_problem(cluster, flags):  # A killed run may have changed the manifest without waiting for the process.
        title = "the controller manager with this run's eviction flags"
        wait_until(progress, cluster.clock, title, lambda: _running_flags_problem(cluster, flags), RESTART_TIMEOUT_S)


def with_cpu_request(overlay: Overlay, kube: Kube, app_nodes: Sequence[str], pods: int) -> Overlay:
    """Return the overlay with the pods' honest CPU request in millicores, if it asks for one.

    A kind node advertises all cores of its host whatever its cap, so the request is a share of those.

    Raises:
        Refused: the scheduler could not even place the pods of the steady state.
    """
    if not overlay.cpu_request_share:
        return overlay
    quantities = [node["status"]["allocatable"]["cpu"] for node in kube.nodes() if node["metadata"]["name"] in app_nodes]
    allocatable = round(1000 * min(map(quantity_to_float, quantities)))
    request = max(1, math.floor(overlay.cpu_request_share * len(app_nodes) * allocatable + 1e-6))
    if (fitting := allocatable // request * len(app_nodes)) < pods:
        advice = f"raise shape.cap_multiple, or make workload.pods a multiple of {len(app_nodes)}"
        raise Refused("give the pods honest CPU requests", f"only {fitting} of {pods} pods would fit on the nodes", advice)
    return replace(overlay, cpu_request_millicores=request)


def read_kubernetes_settings(cluster: PlatformCluster, experiment: Experiment) -> dict[str, Any]:
    """Return the flags of the running controller manager and the pods' honest CPU request, for the history.

    Raises:
        Aborted: they are not as wanted.
    """
    running, advice = _running_eviction_flags(cluster), "lab down, then run again"
    if running != [_wanted_flags(experiment)]:
        raise Aborted("keep the controller manager's eviction flags", _describe_running_flags(running), advice)
    if experiment.kubernetes.cpu_requests != "honest":
        return {"controller_manager": running[0]}
    with contextlib.closing(cluster.kube()) as kube:
        request = kube.get(APP_PATH)["spec"]["template"]["spec"].get("resources", {}).get("requests", {}).get("cpu")
    if request is None:
        raise Aborted("give the pods honest CPU requests", "the API server has dropped their pod-level resources", advice)
    return {"controller_manager": running[0], "pod_cpu_request": request}


def _running_flags_problem(cluster: PlatformCluster, flags: dict[str, float]) -> str | None:
    running = _running_eviction_flags(cluster)
    return None if running == [flags] else _describe_running_flags(running)


def _describe_running_flags(running: Sequence[dict[str, float]]) -> str:
    processes = (" ".join(f"--{name}={value:g}" for name, value in flags.items()) for flags in running)
    return f"it runs with {' and with '.join(processes)}" if running else "it is not running"


def _running_eviction_flags(cluster: PlatformCluster) -> list[dict[str, float]]:
    """Return the eviction flags of each controller manager process."""
    return [_parse_eviction_flags(command.split("\0")) for command in controller_manager_commands(cluster)]


def _parse_eviction_flags(command: Sequence[str]) -> dict[str, float]:
    given = {name: value for name, _, value in (word.removeprefix("--").partition("=") for word in command)}
    return {name: float(given.get(name, str(default)).removesuffix("s")) for name, default in KUBERNETES_DEFAULT_FLAGS.items()}
