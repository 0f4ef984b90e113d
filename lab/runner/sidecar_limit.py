"""Carries out `sidecar-limit` on kind: measures the sidecars' CPU use, and resizes their limit in place to a multiple of it.

The limit needs no entry in the ledger. It belongs to the pods of the component, which the next run replaces.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from statistics import fmean

from lab.adapters.kube import PODS, Kube, Object, label_selector
from lab.checkers.run_times import WARM_UP_S_MAX
from lab.core.errors import Aborted
from lab.core.paths import project, resolve_in_project
from lab.core.polling import poll
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import FIXES
from lab.platform.cluster import PlatformCluster

CONTAINER = "logger"
COMPONENT_LIMIT = "15m"
"""The component starts the sidecars with this limit. Any other is the user's choice, and stays."""
LIFTED_MILLICORES = 900
"""A resize cannot remove a limit, so the sidecars have this one while they are measured."""
USE_MULTIPLE = 2.0
"""Chosen: a backlog then drains in about the time in which it grew."""
MILLICORES_MIN = 10
"""The kubelet raises a lower limit to this one, which is the kernel's minimum of 1 ms in each period of 100 ms."""
MEASURE_S = 30.0
"""This covers three flushes of Filebeat."""
RESIZE_TIMEOUT_S, POLL_S = 90.0, 1.0
"""A kubelet reports a resize within seconds, or else when it next syncs the pod, which is at most this much later."""


def has_measured_limit(experiment: Experiment) -> bool:
    """Return whether the experiment has the built-in component. Kubernetes cannot resize a pod that has a request of its own."""
    builtin = (project() / FIXES["sidecar-limit"].component).resolve()
    has_component = any(resolve_in_project(component).resolve() == builtin for component in experiment.components)
    return has_component and experiment.kubernetes.cpu_requests != "honest"


class SidecarLimit:
    """Sets the limit of the workload's sidecars in these clusters. Call `lift` before the load starts, and `set` once logs arrive."""

    setup_s = WARM_UP_S_MAX + MEASURE_S + RESIZE_TIMEOUT_S

    def __init__(self, clusters: Sequence[PlatformCluster]) -> None:
        self._clusters = clusters
        self._clock = clusters[0].clock

    def lift(self) -> bool:
        """Raise the component's limit so far that it does not hide the sidecars' need, and return whether they had that limit.

        Raises:
            LabError: the pods were not resized.
        """
        if {_limit_in(pod["spec"]["containers"]) for _, _, pod in self._pods()} != {COMPONENT_LIMIT}:
            return False
        self._resize(LIFTED_MILLICORES)
        return True

    def set(self, wait: Callable[[float], None]) -> tuple[float, float]:
        """Measure the sidecars under the steady load, limit them, and return the use and the limit of one sidecar in cores.

        Raises:
            LabError: no sidecar kept running, or the pods were not resized.
        """
        wait(WARM_UP_S_MAX)
        before, begun_s = self._read_cpu_s(), self._clock.now_s()
        wait(MEASURE_S)
        used_s = [cpu_s - before[container] for container, cpu_s in self._read_cpu_s().items() if container in before]
        if not used_s:
            raise Aborted("measure the sidecars' CPU use", f"none of them ran for {MEASURE_S:g} s", "lab status; then run again")
        use_cores = fmean(used_s) / (self._clock.now_s() - begun_s)
        millicores = min(max(MILLICORES_MIN, round(1000 * USE_MULTIPLE * use_cores)), LIFTED_MILLICORES)
        self._resize(millicores)
        return round(use_cores, 4), millicores / 1000

    def _pods(self) -> Iterator[tuple[PlatformCluster, Kube, Object]]:
        for cluster in self._clusters:
            with closing(cluster.kube()) as kube:
                yield from ((cluster, kube, pod) for pod in kube.pods(label_selector("app")))

    def _read_cpu_s(self) -> dict[str, float]:
        """Return the CPU time that each running sidecar has used, by its container's id."""
        used_s: dict[str, float] = {}
        for cluster, _, pod in self._pods():
            if container := _sidecar_in(pod["status"].get("containerStatuses", ())).get("containerID", "").rpartition("//")[2]:
                used_s |= {name: usage[0] for name, usage in cluster.nodes.cgroup_usage(pod["spec"]["nodeName"], [container]).items()}
        return used_s

    def _resize(self, millicores: int) -> None:
        """Give all sidecars this limit, and wait until their kubelets report it."""
        limit = f"{millicores}m"
        for _, kube, pod in self._pods():
            containers = pod["spec"]["containers"]  # A merge patch replaces the whole list.
            _sidecar_in(containers)["resources"]["limits"]["cpu"] = limit
            kube.merge(f"{PODS}/{pod['metadata']['name']}/resize", {"spec": {"containers": containers}})

        def check() -> str | None:
            found = {pod["metadata"]["name"]: _limit_in(pod["status"].get("containerStatuses", ())) for _, _, pod in self._pods()}
            return next((f"the sidecar of {name} has {other or 'none'}" for name, other in found.items() if other != limit), None)

        if problem := poll(self._clock, check, RESIZE_TIMEOUT_S, POLL_S):
            advice = f"run again; for a fixed limit, copy {FIXES['sidecar-limit'].component} and use --fix FOLDER"
            raise Aborted(f"give the sidecars a CPU limit of {limit}", problem, advice)


def _sidecar_in(containers: Sequence[Object]) -> Object:
    return next((container for container in containers if container["name"] == CONTAINER), {})


def _limit_in(containers: Sequence[Object]) -> str:
    return str(_sidecar_in(containers).get("resources", {}).get("limits", {}).get("cpu", ""))
