"""Applies the settings that decide when pods leave a lost node, and where they still fit.

The *eviction flags* of the controller manager set the grace period for nodes and the rates of
eviction. Nothing restores these flags after a run. Each run sets its own instead, so it does not
matter how the last one ended.

With *honest* CPU requests, the scheduler sees a node as full as it is under its CPU cap. With the
default, minimal requests, any number of pods fits on a node.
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
from lab.core.errors import Aborted, Command, Refused
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.faults.stop_evictions import CONTROLLER_MANAGER, controller_manager_commands
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.platform.redeploy import APP_PATH
from lab.platform.wait import wait_until

Flags = dict[str, float]
"""These are values by the name of their flag, such as `{"node-eviction-rate": 0.1}`."""

STATIC_POD_MANIFEST = f"/etc/kubernetes/manifests/{CONTROLLER_MANAGER}.yaml"
GRACE_FLAG = "node-monitor-grace-period"
KUBERNETES_DEFAULT_FLAGS = {
    "node-eviction-rate": 0.1,
    "secondary-node-eviction-rate": 0.01,
    "unhealthy-zone-threshold": 0.55,
    "large-cluster-size-threshold": 50,
    GRACE_FLAG: 50,
}
"""A flag that is not given has this value. Source: `kube-controller-manager --help`."""
RESTART_TIMEOUT_S = 120.0
"""The kubelet notices a changed manifest within 20 s, and gives the old process 30 s to exit."""


def set_eviction_flags(
    progress: Progress, cluster: PlatformCluster, experiment: Experiment
) -> None:
    """Give the controller manager the experiment's flags, and wait until it runs with them.

    Raises:
        TimedOut: no such process has started in time, or the old one is still running.
    """
    wanted = _wanted_flags(experiment)
    _write_flags_to_manifest(cluster, wanted)

    def describe_wrong_flags() -> str | None:
        running = _running_eviction_flags(cluster)
        return None if running == [wanted] else _describe_running_flags(running)

    # Even an unchanged manifest proves nothing: a killed run may have written it and not waited.
    if describe_wrong_flags():
        title = "the controller manager with this run's eviction flags"
        wait_until(progress, cluster.clock, title, describe_wrong_flags, RESTART_TIMEOUT_S)


def with_cpu_request(overlay: Overlay, kube: Kube, app_nodes: Sequence[str], pods: int) -> Overlay:
    """Return the overlay with the pods' honest CPU request in millicores, if it asks for one.

    Raises:
        Refused: the scheduler could not even place the pods of the steady state.
    """
    if not overlay.cpu_request_share:
        return overlay

    # A kind node advertises all cores of its host whatever its cap, so a request is a share of all.
    nodes = [node for node in kube.nodes() if node["metadata"]["name"] in app_nodes]
    node_cores = min(quantity_to_float(node["status"]["allocatable"]["cpu"]) for node in nodes)
    node_millicores = round(1000 * node_cores)
    exact_millicores = overlay.cpu_request_share * len(app_nodes) * node_millicores
    request_millicores = max(1, math.floor(exact_millicores + 1e-6))

    fitting_pods = node_millicores // request_millicores * len(app_nodes)
    if fitting_pods < pods:
        raise Refused(
            "give the pods honest CPU requests",
            f"only {fitting_pods} of {pods} pods would fit on the nodes",
            f"raise shape.cap_multiple, or make workload.pods a multiple of {len(app_nodes)}",
        )
    return replace(overlay, cpu_request_millicores=request_millicores)


def read_kubernetes_settings(cluster: PlatformCluster, experiment: Experiment) -> dict[str, Any]:
    """Read the flags and the honest CPU request back from the cluster, for the run's history.

    Raises:
        Aborted: the cluster does not have the experiment's settings.
    """
    advice = Command("lab down") + ", then run again"
    running = _running_eviction_flags(cluster)
    if running != [_wanted_flags(experiment)]:
        cause = _describe_running_flags(running)
        raise Aborted("keep the controller manager's eviction flags", cause, advice)

    if experiment.kubernetes.cpu_requests != "honest":
        return {"controller_manager": running[0]}

    with contextlib.closing(cluster.kube()) as kube:
        pod_spec = kube.get(APP_PATH)["spec"]["template"]["spec"]
    request = pod_spec.get("resources", {}).get("requests", {}).get("cpu")
    if request is None:
        cause = "the API server has dropped their pod-level resources"
        raise Aborted("give the pods honest CPU requests", cause, advice)
    return {"controller_manager": running[0], "pod_cpu_request": request}


def _wanted_flags(experiment: Experiment) -> Flags:
    grace_period_s = experiment.shape.node_grace_period_s
    return {**experiment.kubernetes.eviction_flags, GRACE_FLAG: grace_period_s}


def _write_flags_to_manifest(cluster: PlatformCluster, flags: Flags) -> None:
    """Rewrite the controller manager's static pod, which restarts it, unless it has the flags."""
    pod = YAML(typ="safe").load(cluster.nodes.read(cluster.control, STATIC_POD_MANIFEST))
    container = pod["spec"]["containers"][0]
    if _parse_eviction_flags(container["command"]) == flags:
        return

    command = [argument for argument in container["command"] if _flag_name(argument) not in flags]
    for name, value in flags.items():
        unit = "s" if name == GRACE_FLAG else ""
        command.append(f"--{name}={value}{unit}")
    container["command"] = command

    manifest = json.dumps(pod, indent=1)  # JSON is valid YAML.
    cluster.nodes.write(cluster.control, STATIC_POD_MANIFEST, manifest)


def _running_eviction_flags(cluster: PlatformCluster) -> list[Flags]:
    """Return the eviction flags of each controller manager process."""
    commands = controller_manager_commands(cluster)
    return [_parse_eviction_flags(command.split("\0")) for command in commands]


def _describe_running_flags(running: Sequence[Flags]) -> str:
    if not running:
        return "it is not running"
    return "it runs with " + " and with ".join(map(_format_flags, running))


def _format_flags(flags: Flags) -> str:
    return " ".join(f"--{name}={value:g}" for name, value in flags.items())


def _parse_eviction_flags(command: Sequence[str]) -> Flags:
    """Return the eviction flags of a command line, with the defaults of those that it lacks."""
    given = {_flag_name(argument): argument.partition("=")[2] for argument in command}

    flags = {}
    for name, default in KUBERNETES_DEFAULT_FLAGS.items():
        text = given.get(name, str(default))
        flags[name] = float(text.removesuffix("s"))
    return flags


def _flag_name(argument: str) -> str:
    return argument.removeprefix("--").partition("=")[0]
