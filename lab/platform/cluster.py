"""Defines a Kubernetes cluster that runs the lab's platform.

`PlatformCluster` has what works on any cluster: clients of its services, and commands for its
nodes. `ManagedCluster` adds what the lab may do only to a cluster that it has created, such as
*capping* a node, which limits its CPU. Each kind of cluster is a subclass in `lab.clusters`.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Literal

from lab.adapters.balancer import CANARY_ADDRESS, Balancer
from lab.adapters.consul import ConsulClient
from lab.adapters.kafka import Broker
from lab.adapters.kube import Kube, Object, label_selector
from lab.adapters.kubectl import apply_kustomization
from lab.core.clock import Clock
from lab.core.cluster import Cluster, ListedPod
from lab.core.endpoints import DEFAULT_ENDPOINTS
from lab.core.errors import Unavailable
from lab.core.files import write_atomically
from lab.core.nodes import CAP_PERIOD_S, CONSUL_CAP_PERIOD_S, Nodes, in_parallel, pods_weight_ratio
from lab.core.paths import STATE, VAULT_KEYS
from lab.core.progress import Progress
from lab.experiments.model import Shape
from lab.experiments.vault import Storage
from lab.platform import overlays, vault
from lab.platform.kube_status import is_pod_ready
from lab.platform.quota import KafkaQuota
from lab.platform.redeploy import RollingRedeployment
from lab.platform.weights import CPU_WEIGHTS, WEIGHT_DEFAULT, cpu_weights

__all__ = ["Cluster", "ManagedCluster", "PlatformCluster"]

Role = Literal["control-plane", "core", "app"]

PRISTINE_MARKER_FILE = "pristine"
"""This file holds the number of pods of a cluster that no run has used, and that needs no reset."""
SYSTEMD_TIMEOUT_S = 30.0
"""systemd replies within a second, but much later on a busy node."""

PINNED_CORES = 2
"""The app nodes share two cores on any machine, as in all of the lab's measurements."""
PODS_PER_CORE_MAX = 13
"""Only a workload with more pods than any built-in experiment gets more than `PINNED_CORES`."""
CORE_NODE_CORES = 2
"""The core node is pinned too, because each core that runs a Consul server draws 5 ms of the
server's quota, which can be all of it. On many cores, the server would be throttled at rest."""

SET_KUBELET_FLAG_SCRIPT = """
file=/etc/default/kubelet
wanted=$(sed -E 's/ --housekeeping-interval=[^ ]*//; s/^KUBELET_EXTRA_ARGS=.*/&{flag}/' $file)
[ "$wanted" = "$(cat $file)" ] && exit 0
echo "$wanted" > $file
systemctl restart kubelet
until curl --silent --fail --output /dev/null http://127.0.0.1:10248/healthz; do sleep 0.2; done
"""


def pinned_cores(pods: int) -> int:
    """Return the number of cores that the app nodes share when they are pinned."""
    return max(PINNED_CORES, math.ceil(pods / PODS_PER_CORE_MAX))


class PlatformCluster(Cluster):
    """Implements `Cluster`, which faults and probes use, and adds what a reset needs.

    Args:
        name: the cluster's name.
        kubeconfig: the file with the address and the credentials of the API server.
        roles: the role of each node, by name, in a fixed order.
        nodes: sends commands to the node agent.
        clock: measures all durations.

    Attributes:
        state: the folder on this machine with the cluster's ledger, lock and keys.
        endpoints: the local ports of the cluster's services.
    """

    state = STATE
    endpoints = DEFAULT_ENDPOINTS

    def __init__(
        self, name: str, kubeconfig: Path, roles: Mapping[str, Role], nodes: Nodes, clock: Clock
    ) -> None:
        self.name = name
        self.kubeconfig = kubeconfig
        self.roles = roles
        self.nodes = nodes
        self.clock = clock

    # Nodes

    @property
    def control(self) -> str:
        """Return the control plane node."""
        return self.nodes_with_role("control-plane")[0]

    @property
    def core(self) -> str:
        """Return the node with Kafka, Consul's servers, Vault and the load balancer."""
        return self.nodes_with_role("core")[0]

    @property
    def app_nodes(self) -> list[str]:
        """Return the nodes that run the workload."""
        return self.nodes_with_role("app")

    def nodes_with_role(self, *roles: str) -> list[str]:
        """Return the nodes that have one of these roles."""
        return [name for name, role in self.roles.items() if role in roles]

    # Kubernetes

    def kube(self) -> Kube:
        """Open a client of the Kubernetes API. The caller closes it."""
        return Kube(self.kubeconfig)

    def apply(self, overlay: overlays.Overlay) -> None:
        """Apply the manifests of an overlay, with 0 workload pods.

        Raises:
            LabError: the API server rejects the manifests.
        """
        apply_kustomization(self.kubeconfig, overlays.write_kustomization(overlay, pods=0))

    def list_pods(self, component: str) -> list[ListedPod]:
        """Return the pods of one component of the lab, such as "app" or "consul"."""
        with closing(self.kube()) as kube:
            return [_listed_pod(pod) for pod in kube.pods(label_selector(component))]

    def delete_pod(self, name: str) -> None:
        """Delete a pod without a grace period, if it exists."""
        with closing(self.kube()) as kube:
            kube.delete_pod(name)

    # The platform's services

    def consul(self) -> ConsulClient:
        """Return a client of the Consul servers that makes a new connection for each request."""
        return ConsulClient(self.endpoints.consul_servers, keep=False)

    def consul_leader(self) -> str:
        """Return the address of Consul's leader, or "" if there is none."""
        return self.consul().leader()

    def redeployment(self) -> RollingRedeployment:
        """Return the rolling redeployment of the cluster's Consul agents."""
        return RollingRedeployment(self, self.kube)

    def balancer(self) -> Balancer:
        """Return a client of the load balancer that makes a new connection for each request."""
        return Balancer(self.endpoints)

    def canary(self) -> tuple[str, int]:
        """Return the address and port at which the balancer reaches the canaries' service."""
        return CANARY_ADDRESS

    def broker_answers(self, timeout_s: float) -> bool:
        """Return whether Kafka answers a metadata request within `timeout_s`."""
        with closing(Broker(self.clock, port=self.endpoints.kafka)) as broker:
            return broker.answers(timeout_s)

    def broker_quota(self) -> KafkaQuota:
        """Return the object that controls Kafka's quota."""
        return KafkaQuota(self.clock, self.endpoints.kafka, self.kube)

    def unseal_vault(self, progress: Progress, storage: Storage) -> None:
        """Initialise Vault and unseal all its instances. The call is idempotent."""
        instances = vault.instance_clients(storage, self.endpoints)
        vault.ensure_unsealed(progress, self.clock, instances, self.state / VAULT_KEYS.name)

    # CPU

    def pin_nodes(self, pods: int = 0) -> None:
        """Pin each app node to one of the cores that they share, until `remove_cpu_limits`.

        Weights only count between processes that wait for the same core. With an idle core next to
        the pods, the kubelet gets its CPU whatever they weigh, unlike on a host that is fully busy.
        """
        app_cores = pinned_cores(pods)
        for position, node in enumerate(self.app_nodes):
            self.pin_node(node, position % app_cores)

        machine_cores = len(self.nodes.cpu_settings(self.core).machine_cpus)
        if machine_cores >= app_cores + CORE_NODE_CORES:
            self.pin_node(self.core, app_cores, CORE_NODE_CORES)

    def pin_node(self, node: str, number: int | None, count: int = 1) -> None:
        """Run a node on `count` cores from core `number` on, or on all cores for None."""
        self.nodes.pin_to_core(node, number, count)

    def set_cpu_weights(self, pods_weight: float) -> None:
        """Give the app nodes the CPU weights of a large host, until `remove_cpu_limits`."""
        commands = [
            f"systemctl set-property --runtime {cgroup} CPUWeight={weight}"
            for cgroup, weight in cpu_weights(pods_weight).items()
        ]
        self._run_on_app_nodes("\n".join(commands))

    def cpu_weights(self) -> dict[str, float]:
        """Read the CPU weights of the app node whose pods weigh least against its kubelet.

        Raises:
            Unavailable: a node is not running, or lacks one of the cgroups.
        """
        weights_per_node = [self.nodes.cpu_weights(node, CPU_WEIGHTS) for node in self.app_nodes]
        return min(weights_per_node, key=pods_weight_ratio)

    def spare_cpu_share(self, window_s: float) -> float:
        """Measure for `window_s` which share of the machine's CPU the lab could use in addition."""
        before = self.nodes.machine_cpu()
        self.clock.sleep(window_s)
        return self.nodes.machine_cpu().spare_share_since(before)

    def _run_on_app_nodes(self, script: str) -> None:
        in_parallel(
            self.app_nodes, lambda node: self.nodes.shell(node, script, timeout_s=SYSTEMD_TIMEOUT_S)
        )

    # Traces of earlier runs

    def pristine_pods(self) -> int | None:
        """Return the number of pods if no run has used the cluster, and otherwise None."""
        marker = self.state / PRISTINE_MARKER_FILE
        return int(marker.read_text(encoding="ascii")) if marker.exists() else None

    def mark_pristine(self, pods: int) -> None:
        """Record that no run has used the cluster, and how many pods it has."""
        write_atomically(self.state / PRISTINE_MARKER_FILE, str(pods))

    def mark_dirty(self) -> None:
        """Record that the cluster is in use, so that the next run resets it."""
        (self.state / PRISTINE_MARKER_FILE).unlink(missing_ok=True)

    def delete_tallies(self) -> None:
        """Delete the files in which earlier pods have counted their log lines."""
        self.nodes.delete_counters()


class ManagedCluster(PlatformCluster, ABC):
    """Represents a cluster that the lab has created, so it may cap, pause and change the nodes."""

    @property
    @abstractmethod
    def cores(self) -> int:
        """Return the number of cores of the nodes' machine."""

    @abstractmethod
    def running_nodes(self) -> list[str]:
        """Return the nodes whose containers run."""

    @abstractmethod
    def cap(self, cores: Mapping[str, float], period_s: float = CAP_PERIOD_S) -> None:
        """Limit each node to its number of cores, on average over each period. 0 means no limit."""

    @abstractmethod
    def freeze(self, nodes: Sequence[str]) -> None:
        """Pause nodes that are no longer needed, to free their CPU."""

    @abstractmethod
    def load_image(
        self, progress: Progress, tag: str, roles: Sequence[str], image: Callable[[], str]
    ) -> None:
        """Load the image `tag` into the nodes with these roles that lack it.

        `image` looks up the image's id. `progress` shows a step only if a node lacks the image.
        """

    def set_housekeeping(self, interval_s: float) -> None:
        """Make the app nodes' kubelets collect container statistics at this interval.

        A change of the interval restarts the kubelets, but not their pods.
        """
        is_default = interval_s == Shape().kubelet_housekeeping_s
        flag = "" if is_default else f" --housekeeping-interval={interval_s:g}s"
        self._run_on_app_nodes(SET_KUBELET_FLAG_SCRIPT.format(flag=flag))

    def cap_consul_servers(self, cores: float) -> None:
        """Cap each Consul server as a limit in its pod would, but without a restart. 0 is none."""
        period_s = CONSUL_CAP_PERIOD_S if cores else CAP_PERIOD_S
        for cgroup in self.nodes.consul_cgroups(self.core).values():
            self.nodes.write_cap(self.core, cores, period_s, cgroup)

    def remove_cpu_limits(self) -> None:
        """Remove all caps, the pinning, and the pods' extra weight. The call is idempotent."""
        # The cgroups come first, because Docker needs free disk space for its copy of the limits.
        self.reset_cgroups(self.nodes)

        workers = self._running_workers()
        self.cap(dict.fromkeys(workers, 0.0))
        in_parallel(workers, lambda node: self.pin_node(node, None))

    def reset_cgroups(self, nodes: Nodes) -> None:
        """Remove the limits from the cgroups directly, because a node's systemd may be starved.

        The commands go to `nodes`, which may only record them (`Nodes.recording_copy`).
        """
        for node in self._running_workers():
            with suppress(Unavailable):  # A node that is still starting lacks some cgroups.
                nodes.write_cap(node, 0.0, CAP_PERIOD_S)
                nodes.pin_to_core(node, None)
                if node in self.app_nodes:
                    for cgroup, weight in cpu_weights(pods_weight=1).items():
                        nodes.write_cpu_weight(node, cgroup, weight)

        with suppress(Unavailable):
            for cgroup in self.nodes.consul_cgroups(self.core).values():
                nodes.write_cap(self.core, 0.0, CAP_PERIOD_S, cgroup)

    def has_cpu_limits(self) -> bool:
        """Return whether any cgroup still has a cap, a pinning or one of the lab's weights."""
        workers = self._running_workers()
        servers = self.nodes.consul_cgroups(self.core) if self.core in workers else {}
        settings = [self.nodes.cpu_settings(node) for node in workers]
        settings += [self.nodes.cpu_settings(self.core, cgroup) for cgroup in servers.values()]

        app_nodes = [node for node in workers if node in self.app_nodes]
        weights: set[float] = set()
        for node_weights in self.nodes.cpu_weights_by_node(app_nodes, CPU_WEIGHTS).values():
            weights.update(node_weights.values())

        is_capped = any(cgroup.cap_cores for cgroup in settings)
        is_pinned = any(cgroup.cpus != cgroup.machine_cpus for cgroup in settings)
        is_weighted = any(weight != WEIGHT_DEFAULT for weight in weights)
        return is_capped or is_pinned or is_weighted

    def _running_workers(self) -> list[str]:
        return [node for node in self.running_nodes() if self.roles.get(node) in ("app", "core")]


def _listed_pod(pod: Object) -> ListedPod:
    metadata = pod["metadata"]
    return ListedPod(
        name=metadata["name"],
        uid=metadata["uid"],
        node=pod["spec"].get("nodeName", ""),
        address=pod["status"].get("podIP", ""),
        created_at=metadata["creationTimestamp"],
        is_ready=is_pod_ready(pod),
    )
