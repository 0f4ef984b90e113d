"""Acts on the cluster for the scenarios of a shipper test.

The *testbed* runs the *writers*, which are pods that write numbered lines as their current `Order`
says. It also restarts and observes the shippers. Scenarios reach the cluster through it, so tests
can replace it with a fake. Each writer keeps its number of written lines in a counter file.
"""

import json
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from itertools import chain

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kube import NAMESPACES, Kube, Object
from lab.backends.kind import host_paths
from lab.core.cluster import Cluster
from lab.core.errors import CHECK_STATUS_ADVICE, Aborted, LabError, Unavailable
from lab.core.polling import poll
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.destination import Destination
from lab.deployments.no_lines import nothing_delivered_error
from lab.deployments.pods import pod_log_tail
from lab.deployments.writer_pods import CONTAINER_NAME, LAB_NAMESPACE, WriterPods
from lab.faults.line_writers import ORDERS_FOLDER
from lab.logs.objects import OWNER_LABEL
from lab.logs.tally import parse_tallies
from lab.shippers.metrics import metrics_path, parse_metrics
from lab.shippers.output_arrivals import arrivals_by_shipper
from lab.shippers.shipper_pods import ShipperPod, pods_of
from lab.shippers.writer_objects import script_config_map, writer_manifest

PODS_CACHE_S = 1.0
"""Scenarios ask for the shippers' pods twice a second, and each list costs the API server CPU."""
USAGE_PODS_CACHE_S = 30.0
"""To read CPU and memory, an old list of pods will do, since only a restart changes the ids."""
SCRAPE_TIMEOUT_S = 2.0
SHELL_TIMEOUT_S = 30.0
"""A short script takes 0.1 s in an idle node, and many seconds on a saturated machine."""
ACCOUNT_TIMEOUT_S = 60.0
"""Kubernetes gives a new namespace its service account within a second on an idle machine."""

_retry_if_unavailable = retry(
    retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(3), reraise=True
)


@dataclass(frozen=True, slots=True)
class Order:
    """Tells a writer what to write.

    For example, `Order(50, sizes={7: 20_000})` gives 50 lines a second, and line 7 has 20 KB.

    Args:
        heartbeats_per_s: the rate of the lines that only show whether the shipper still sends.
        sizes: the length in bytes of a line's text, by line number.
        lines_max: the number of the writer's last line, or 0 for no limit.
        text_bytes: the lengths that the texts of all other lines cycle through.
        crash_after: the number of the line after which the writer exits with an error, or 0.
        status: the value of the JSON field `status` in each line, or None to leave it out.
        texts: the text of a line, by line number.
    """

    lines_per_s: float = 0.0
    heartbeats_per_s: float = 0.0
    sizes: Mapping[int, int] = field(default_factory=dict)
    lines_max: int = 0
    text_bytes: Sequence[int] = ()
    crash_after: int = 0
    status: int | str | None = None
    texts: Mapping[int, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class WriterPod:
    """Holds the state of one writer's pod. `WriterPods`, in contrast, has the settings of all."""

    uid: str = ""
    restarts: int = 0

    @property
    def exists(self) -> bool:
        return bool(self.uid)


@dataclass(frozen=True, slots=True)
class ContainerUsage:
    """Holds a container's CPU time since its start, and its anonymous memory if that is counted."""

    container_id: str
    cpu_s: float
    memory_bytes: int | None


class Testbed:
    """Holds the connections of a shipper test, and acts on its writers and shippers.

    The methods raise `LabError` if the cluster does not answer.

    Attributes:
        writers: the namespace, labels and annotations of the pods that write lines.
        arrivals: the lines that have arrived from each shipper, by name.
    """

    __test__ = False  # pytest collects classes by this name.

    def __init__(
        self,
        cluster: Cluster,
        kube: Kube,
        destinations: Sequence[Destination],
        deployments: Sequence[Deployment],
        writers: WriterPods,
    ) -> None:
        outputs = [output for deployment in deployments for output in deployment.outputs]
        self.deployments = {deployment.name: deployment for deployment in deployments}
        self.writers = writers.for_outputs(outputs)
        self.destinations = destinations
        self.arrivals = arrivals_by_shipper(destinations)

        self._namespace_path = f"{NAMESPACES}/{writers.namespace}"
        self._cluster = cluster
        self._kube = kube
        self._owner_uid = ""
        self._pod_lists: dict[str, _PodList] = {}

    # These methods concern the pods that write lines.

    def install_writer_script(self) -> None:
        """Store the writers' program in the ConfigMap that owns them, and delete old counters."""
        self._cluster.nodes.delete_counters()

        created = self._kube.create(f"{self._namespace_path}/configmaps", script_config_map())
        self._owner_uid = created["metadata"]["uid"]

        if self.writers.namespace != LAB_NAMESPACE:
            self._await_service_account()

    def create_writer(self, node: str, pod: str) -> None:
        """Create a writer pod, which writes counted lines once it has an `Order`."""
        manifest = writer_manifest(node, pod, self.writers, self._owner_uid)
        self._kube.create(f"{self._namespace_path}/pods", manifest)

    @_retry_if_unavailable
    def order(self, node: str, pod: str, order: Order) -> None:
        self._cluster.nodes.write(node, f"{ORDERS_FOLDER}/{pod}", json.dumps(asdict(order)))

    @_retry_if_unavailable
    def delete_writer(self, pod: str) -> None:
        """Delete a pod, if it exists. The kubelet then removes its logs."""
        self._kube.delete(f"{self._namespace_path}/pods/{pod}")

    @_retry_if_unavailable
    def writer_pod(self, pod: str) -> WriterPod:
        query = {"fieldSelector": f"metadata.name={pod}"}
        matches = self._kube.get(f"{self._namespace_path}/pods", query)["items"]
        if not matches:
            return WriterPod()

        statuses = matches[0].get("status", {}).get("containerStatuses", ())
        restarts = sum(status.get("restartCount", 0) for status in statuses)
        return WriterPod(matches[0]["metadata"]["uid"], restarts)

    @_retry_if_unavailable
    def written(self) -> dict[str, int]:
        """Return the lines written so far by pod name. Heartbeats have that name with a suffix."""
        tallies = parse_tallies(self._cluster.nodes.read_counter_files())
        return {stream: tally.written_lines for stream, tally in tallies.items()}

    def log_files(self, node: str, pod: str) -> list[str]:
        return self._shell(node, f"ls {self._log_folder(pod)} 2>/dev/null || true").split()

    def count_in_log(self, node: str, pod: str, pattern: str) -> int:
        """Count the entries of a pod's log that match a pattern of grep, without rotated files."""
        script = f"cat {self._log_folder(pod)}/*.log | grep -c {shlex.quote(pattern)} || true"
        return int(self._shell(node, script))

    def remove_logs(self, node: str, pods: Sequence[str]) -> None:
        """Remove the logs of deleted pods at once, so that no later shipper reads them."""
        self._shell(node, "rm -f " + " ".join(f"{self._log_folder(pod)}/*" for pod in pods))

    # These methods concern the shippers.

    def shipper_pods(
        self, node: str, age_s_max: float = PODS_CACHE_S
    ) -> dict[str, list[ShipperPod]]:
        """Return each shipper's pods on a node, oldest first. An update may leave two, or none."""
        now_s = self._cluster.clock.now_s()
        if node not in self._pod_lists or now_s - self._pod_lists[node].at_s >= age_s_max:
            self._pod_lists[node] = _PodList(now_s, self._list_pods(node))

        pods = self._pod_lists[node].pods
        return {name: pods_of(deployment, pods) for name, deployment in self.deployments.items()}

    def shippers_are_ready(self, node: str) -> bool:
        return all(len(pods) == 1 and pods[0].ready for pods in self.shipper_pods(node).values())

    def surges(self, name: str) -> bool:
        """Return whether an update starts the shipper's new pod before it ends the old one."""
        workload = self.deployments[name].workload
        controller = next(
            item
            for item in self.deployments[name].objects
            if (item["kind"], item["metadata"]["name"]) == (workload.kind, workload.name)
        )

        strategy = controller["spec"].get("updateStrategy") or {}
        if strategy.get("type") == "OnDelete":
            return False
        rolling_update = strategy.get("rollingUpdate") or {}
        return rolling_update.get("maxSurge") not in (None, 0, "0%")

    @_retry_if_unavailable
    def update_shipper(self, name: str, pod: ShipperPod) -> None:
        """Replace one pod as a rolling update would, without touching the other nodes."""
        if self.surges(name):
            # These labels tell the controller a pod's revision. It now starts a second pod.
            outdated = {"controller-revision-hash": "outdated", "pod-template-generation": None}
            self._kube.merge(self._pod_path(name, pod), {"metadata": {"labels": outdated}})
        else:
            self._kube.delete(self._pod_path(name, pod))

    def kill_shippers(self, node: str) -> None:
        """Send SIGKILL to the shippers on a node. Their pods and their state remain."""
        self._cluster.nodes.kill_shippers([node])

    def discard_shippers(self, node: str) -> set[str]:
        """End the shippers' pods on a node at once, delete their state, and return their uids."""
        uids = set()
        for name, pods in self.shipper_pods(node).items():
            for pod in pods:
                self._kube.delete(self._pod_path(name, pod))
                uids.add(pod.uid)

        self.kill_shippers(node)
        host_paths.empty_host_paths(self._cluster.nodes, node)
        return uids

    def scrape(self, name: str, node: str, pod: ShipperPod) -> dict[str, float]:
        """Fetch a shipper's own metrics. The result is empty if it has none or does not answer."""
        deployment = self.deployments[name]
        port = deployment.metrics_port
        path = metrics_path(deployment.program)
        if port is None or path is None or not pod.has_started:
            return {}

        try:
            text = self._fetch_metrics(name, node, pod, port, path)
        except LabError:
            return {}
        return parse_metrics(deployment.program, text)

    def usage(self, node: str) -> dict[str, ContainerUsage]:
        """Return the usage of each shipper's oldest running container on a node."""
        usage = self._usage_of(node, self.shipper_pods(node, USAGE_PODS_CACHE_S))
        if len(usage) == len(self.deployments):
            return usage
        # A container may have been replaced since the pods were listed.
        return self._usage_of(node, self.shipper_pods(node))

    def disk_bytes(self, node: str) -> dict[str, int]:
        pods = self.shipper_pods(node)
        script = "\n".join(
            _disk_script(deployment, pods[name]) for name, deployment in self.deployments.items()
        )
        sizes_kib = zip(self.deployments, self._shell(node, script).split(), strict=False)
        return {name: 1024 * int(kib) for name, kib in sizes_kib}

    def log_tail(self, name: str, pod: ShipperPod) -> str:
        """Return the end of the log of a shipper's pod, without secrets."""
        return pod_log_tail(self._kube, self.deployments[name], pod.name)

    def nothing_delivered_error(self, name: str, waited_s: float) -> Aborted:
        """Return the error for a shipper from which no line has arrived, with its likely cause."""
        # Choose the output with the best clue: a rejection, or else an unreadable record.
        arrivals = max(
            self.arrivals[name].by_output.values(),
            key=lambda lines: (bool(lines.first_rejection), len(lines.unreadable)),
        )
        return nothing_delivered_error(self._kube, self.deployments[name], arrivals, waited_s)

    def _fetch_metrics(self, name: str, node: str, pod: ShipperPod, port: int, path: str) -> str:
        """Fetch the metrics through the API server's proxy, or else from inside the pod."""
        try:
            proxy_path = f"{self._pod_path(name, pod)}:{port}/proxy{path}"
            return self._kube.text(proxy_path, timeout_s=SCRAPE_TIMEOUT_S)
        except LabError:
            # Filebeat and the Collector listen only on the pod's loopback address by default.
            script = _curl_in_pod_script(pod, f"http://localhost:{port}{path}")
            return self._cluster.nodes.shell(node, script)

    def _usage_of(
        self, node: str, pods_by_shipper: Mapping[str, Sequence[ShipperPod]]
    ) -> dict[str, ContainerUsage]:
        pods = chain(*pods_by_shipper.values())
        container_ids = [pod.container_id for pod in pods if pod.has_started]
        readings = self._cluster.nodes.cgroup_usage(node, container_ids)

        usage = {}
        for name, shipper_pods in pods_by_shipper.items():
            running = [pod.container_id for pod in shipper_pods if pod.container_id in readings]
            if running:
                cpu_s, memory_bytes, _disk_bytes = readings[running[0]]
                usage[name] = ContainerUsage(running[0], cpu_s, memory_bytes)
        return usage

    def _await_service_account(self) -> None:
        """Wait for the namespace's default account, without which the API server rejects pods."""

        def find_problem() -> str | None:
            try:
                self._kube.get(f"{self._namespace_path}/serviceaccounts/default")
            except Unavailable as error:
                return error.cause
            return None

        problem = poll(self._cluster.clock, find_problem, ACCOUNT_TIMEOUT_S, 0.5)
        if problem:
            tried = f"prepare the namespace {self.writers.namespace} for the writers"
            raise Aborted(tried, problem, CHECK_STATUS_ADVICE)

    def _log_folder(self, pod: str) -> str:
        return f"/var/log/pods/{self.writers.namespace}_{pod}_*/{CONTAINER_NAME}"

    @_retry_if_unavailable
    def _list_pods(self, node: str) -> list[Object]:
        query = {"labelSelector": OWNER_LABEL, "fieldSelector": f"spec.nodeName={node}"}
        pods = self._kube.get("/api/v1/pods", query)["items"]
        return sorted(pods, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))

    def _pod_path(self, name: str, pod: ShipperPod) -> str:
        return f"{NAMESPACES}/{self.deployments[name].workload.namespace}/pods/{pod.name}"

    @_retry_if_unavailable
    def _shell(self, node: str, script: str) -> str:
        return self._cluster.nodes.shell(node, script, timeout_s=SHELL_TIMEOUT_S)


@dataclass(frozen=True, slots=True)
class _PodList:
    at_s: float
    pods: list[Object]


def _curl_in_pod_script(pod: ShipperPod, url: str) -> str:
    # The container's id is in /proc/PID/cgroup for each of its processes. `cut` keeps the PID.
    container_id = shlex.quote(pod.container_id)
    process_id = f"$(grep -ls {container_id} /proc/[0-9]*/cgroup | head -n 1 | cut -d/ -f3)"
    curl = f"curl --silent --noproxy '*' --max-time {SCRAPE_TIMEOUT_S:g} {shlex.quote(url)}"
    return f"nsenter --net=/proc/{process_id}/ns/net {curl}"


def _disk_script(deployment: Deployment, pods: Sequence[ShipperPod]) -> str:
    """Return a script that prints the KiB in state paths, emptyDir volumes and container layers."""
    # The wildcards stay outside the quotes, so that the shell expands them.
    paths = ["*".join(map(shlex.quote, path.split("*"))) for path in deployment.state_paths]
    for pod in pods:
        volumes = f"/var/lib/kubelet/pods/{shlex.quote(pod.uid)}/volumes/kubernetes.io~empty-dir"
        # What a container writes to its root file system is in the overlay's upper folder:
        #   overlay /run/.../CONTAINER_ID/rootfs overlay rw,lowerdir=...,upperdir=FOLDER,...
        rootfs = shlex.quote(f"/{pod.container_id}/rootfs ")
        layer = f"$(grep -F {rootfs} /proc/mounts | grep -o 'upperdir=[^,]*' | cut -d= -f2)"
        paths += [volumes, layer]

    # The last line of du has the total. /dev/null keeps it from measuring "." if there is no path.
    return f"{{ du -skc /dev/null {' '.join(paths)} 2>/dev/null || true; }} | tail -n 1 | cut -f 1"
