"""Puts a CPU limit on the pods' logging sidecars, to test whether that prevents the cascade.

With `--fix sidecar-limit`, a kustomize component starts the sidecars with a fixed limit. The run
first raises that limit to measure what the sidecars use under the steady load. It then resizes the
pods in place to twice that use: sidecars that use 12 millicores get a limit of 24m. Pods that
start later keep the fixed limit, and so do those in the simulator or on an existing cluster.

Unlike a fault, the limit needs no undo, because it belongs to pods that the next run replaces.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from functools import partial
from statistics import fmean
from typing import NamedTuple

from lab.adapters.kube import PODS, Kube, Object, label_selector
from lab.checkers.run_times import WARM_UP_S_MAX
from lab.core.errors import CHECK_STATUS_ADVICE, Aborted
from lab.core.paths import project, resolve_in_project
from lab.core.polling import poll
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import FIXES
from lab.platform.cluster import PlatformCluster

SIDECAR_CONTAINER = "logger"

COMPONENT_LIMIT = "15m"
"""The component starts the sidecars with this limit. Any other is the user's choice, and stays."""

LIFTED_MILLICORES = 900
"""A resize cannot remove a limit, so the sidecars have this one while they are measured."""

USE_MULTIPLE = 2.0
"""The limit is this multiple of the use, so that a backlog drains about as fast as it grew."""

MILLICORES_MIN = 10
"""The kubelet raises a lower limit to this one, the kernel's minimum of 1 ms in each 100 ms."""

MEASURE_S = 30.0
"""Filebeat sends its lines in batches, and the mean over this period includes three of them."""

RESIZE_TIMEOUT_S = 90.0
"""A kubelet reports a resize within seconds, or at the latest when it next syncs the pod."""

POLL_S = 1.0


class MeasuredLimit(NamedTuple):
    """Holds the mean CPU use of a sidecar, and its new limit."""

    use_cores: float
    limit_cores: float


class _WorkloadPod(NamedTuple):
    """Holds a pod as the API server has returned it, with an open client for its cluster."""

    cluster: PlatformCluster
    kube: Kube
    body: Object

    @property
    def sidecar_spec(self) -> Object:
        return _find_sidecar(self.body["spec"]["containers"])

    @property
    def sidecar_status(self) -> Object:
        return _find_sidecar(self.body["status"].get("containerStatuses", ()))


def has_measured_limit(experiment: Experiment) -> bool:
    """Return whether a run of the experiment measures its sidecars and resizes their limit."""
    fix_folder = (project() / FIXES["sidecar-limit"].component).resolve()
    used_folders = (resolve_in_project(component).resolve() for component in experiment.components)

    # With "honest" CPU requests, the pod as a whole has a request, and Kubernetes cannot resize it.
    return fix_folder in used_folders and experiment.kubernetes.cpu_requests != "honest"


class SidecarLimit:
    """Sets the limit of the workload's sidecars in some clusters.

    Call `lift` before the load starts, and `set` once logs arrive, which takes up to `setup_s`.
    Both raise a `LabError` if the pods cannot be resized.
    """

    setup_s = WARM_UP_S_MAX + MEASURE_S + RESIZE_TIMEOUT_S

    def __init__(self, clusters: Sequence[PlatformCluster]) -> None:
        self._clusters = clusters
        self._clock = clusters[0].clock

    def lift(self) -> bool:
        """Raise the component's limit so far that it does not hide what the sidecars need.

        Return False, and change nothing, if the sidecars have another limit than the component's.
        """
        limits = {_cpu_limit(pod.sidecar_spec) for pod in self._workload_pods()}
        if limits != {COMPONENT_LIMIT}:
            return False

        self._resize(LIFTED_MILLICORES)
        return True

    def set(self, wait: Callable[[float], None]) -> MeasuredLimit:
        """Measure the sidecars under the steady load, and limit them. `wait` sleeps for seconds."""
        wait(WARM_UP_S_MAX)
        use_cores = self._measure_use_cores(wait)

        wanted_millicores = round(1000 * USE_MULTIPLE * use_cores)
        millicores = min(max(MILLICORES_MIN, wanted_millicores), LIFTED_MILLICORES)
        self._resize(millicores)
        return MeasuredLimit(round(use_cores, 4), millicores / 1000)

    def _measure_use_cores(self, wait: Callable[[float], None]) -> float:
        before = self._read_cpu_s()
        begun_s = self._clock.now_s()
        wait(MEASURE_S)
        after = self._read_cpu_s()

        # A sidecar that has restarted has a new id, and is left out.
        used_s = [after[sidecar] - before[sidecar] for sidecar in after if sidecar in before]
        if not used_s:
            cause = f"none of them ran for {MEASURE_S:g} s"
            raise Aborted("measure the sidecars' CPU use", cause, CHECK_STATUS_ADVICE)
        return fmean(used_s) / (self._clock.now_s() - begun_s)

    def _read_cpu_s(self) -> dict[str, float]:
        """Return the CPU time that each running sidecar has used, by its container's id."""
        cpu_s_by_id = {}
        for pod in self._workload_pods():
            # Kubernetes reports the id as "containerd://ID".
            _, _, container_id = pod.sidecar_status.get("containerID", "").rpartition("//")
            if not container_id:
                continue

            usages = pod.cluster.nodes.cgroup_usage(pod.body["spec"]["nodeName"], [container_id])
            for name, (cpu_s, _memory_bytes, _disk_bytes) in usages.items():
                cpu_s_by_id[name] = cpu_s
        return cpu_s_by_id

    def _resize(self, millicores: int) -> None:
        """Give all sidecars this limit, and wait until their kubelets report it."""
        limit = f"{millicores}m"
        for pod in self._workload_pods():
            # A merge patch replaces the whole list, so it has the other containers too.
            containers = pod.body["spec"]["containers"]
            _find_sidecar(containers)["resources"]["limits"]["cpu"] = limit
            patch = {"spec": {"containers": containers}}
            pod.kube.merge(f"{PODS}/{pod.body['metadata']['name']}/resize", patch)

        check = partial(self._describe_pending_resize, limit)
        problem = poll(self._clock, check, RESIZE_TIMEOUT_S, POLL_S)
        if problem:
            component = FIXES["sidecar-limit"].component
            advice = f"run again; for a fixed limit, copy {component} and use --fix FOLDER"
            raise Aborted(f"give the sidecars a CPU limit of {limit}", problem, advice)

    def _describe_pending_resize(self, limit: str) -> str | None:
        """Name a sidecar whose kubelet does not report the limit yet, or return None."""
        reported_by_pod = {
            pod.body["metadata"]["name"]: _cpu_limit(pod.sidecar_status)
            for pod in self._workload_pods()
        }
        for pod_name, reported in reported_by_pod.items():
            if reported != limit:
                return f"the sidecar of {pod_name} has {reported or 'none'}"
        return None

    def _workload_pods(self) -> Iterator[_WorkloadPod]:
        """Yield each pod. Its client is open only until the iteration leaves its cluster."""
        for cluster in self._clusters:
            with closing(cluster.kube()) as kube:
                for body in kube.pods(label_selector("app")):
                    yield _WorkloadPod(cluster, kube, body)


def _find_sidecar(containers: Sequence[Object]) -> Object:
    for container in containers:
        if container["name"] == SIDECAR_CONTAINER:
            return container
    return {}


def _cpu_limit(container: Object) -> str:
    """Return the limit in a container's spec or status, such as "15m", or "" if it has none."""
    return str(container.get("resources", {}).get("limits", {}).get("cpu", ""))
