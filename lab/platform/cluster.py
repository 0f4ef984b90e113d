"""Defines a Kubernetes cluster that runs the lab's platform. Each kind of cluster is a subclass in `lab.clusters`."""

import contextlib
import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import Literal

from lab.adapters.balancer import CANARY_ADDRESS, Balancer
from lab.adapters.consul import Consul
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
from lab.experiments.experiment import Shape
from lab.experiments.vault import Storage
from lab.platform import overlays, vault
from lab.platform.quota import KafkaQuota
from lab.platform.redeploy import RollingRedeployment
from lab.platform.weights import CPU_WEIGHTS, WEIGHT_DEFAULT, cpu_weights

__all__ = ["Cluster", "ManagedCluster", "PlatformCluster"]

Role = Literal["control-plane", "core", "app"]
PRISTINE_MARKER_FILE = "pristine"
"""This file holds the number of pods of a cluster that no run has used. Such a cluster needs no reset."""
SYSTEMD_TIMEOUT_S = 30.0
"""systemd replies within a second, but much later on a busy node."""
PINNED_CORES, PODS_PER_CORE_MAX = 2, 13
"""The app nodes share two cores on any machine, as in all measurements. Only more pods than a built-in experiment has get more cores."""
CORE_NODE_CORES = 2
"""Each core that runs a Consul server draws 5 ms of its quota, which can be all of it. On many cores, it would be throttled at rest."""

SET_KUBELET_FLAG_SCRIPT = """
file=/etc/default/kubelet
wanted=$(sed -E 's/ --housekeeping-interval=[^ ]*//; s/^KUBELET_EXTRA_ARGS=.*/&{flag}/' $file)
[ "$wanted" = "$(cat $file)" ] && exit 0
echo "$wanted" > $file
systemctl restart kubelet
until curl --silent --fail --output /dev/null http://127.0.0.1:10248/healthz; do sleep 0.2; done
"""


def _listed_pod(pod: Object) -> ListedPod:
    metadata, status = pod["metadata"], pod["status"]
    is_ready = any((entry["type"], entry["status"]) == ("Ready", "True") for entry in status.get("conditions", ()))
    return ListedPod(
        name=metadata["name"],
        uid=metadata["uid"],
        node=pod["spec"].get("nodeName", ""),
        address=status.get("podIP", ""),
        created_at=metadata["creationTimestamp"],
        is_ready=is_ready and "deletionTimestamp" not in metadata,
    )


def pinned_cores(pods: int) -> int:
    """Return the number of cores that the app nodes share when they are pinned."""
    return max(PINNED_CORES, math.ceil(pods / PODS_PER_CORE_MAX))


class PlatformCluster(Cluster):
    """Adds what the platform needs to `Cluster`, the interface of faults, probes and the runner.

    Args:
        name: its name.
        kubeconfig: file with the address and credentials of its API.
        roles: role of each node, by name, in a fixed order.
        nodes: sends commands to the node agent.
        clock: for all durations.

    Attributes:
        endpoints: the local ports of the cluster's services.
        state: the folder on this machine with the cluster's ledger, lock and keys.
    """

    state = STATE
    endpoints = DEFAULT_ENDPOINTS

    def __init__(self, name: str, kubeconfig: Path, roles: Mapping[str, Role], nodes: Nodes, clock: Clock) -> None:
        self.name = name
        self.kubeconfig = kubeconfig
        self.roles = roles
        self.nodes = nodes
        self.clock = clock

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

    def canary(self) -> tuple[str, int]:
        """Return the address and port at which the balancer reaches the canaries' service."""
        return CANARY_ADDRESS

    def apply(self, overlay: overlays.Overlay) -> None:
        """Apply the manifests of an overlay, with 0 workload pods.

        Raises:
            LabError: the API server rejects them.
        """
        apply_kustomization(self.kubeconfig, overlays.write_kustomization(overlay, pods=0))

    def kube(self) -> Kube:
        """Open a client of the Kubernetes API. The caller closes it."""
        return Kube(self.kubeconfig)

    def list_pods(self, component: str) -> list[ListedPod]:
        """Return the pods of one component of the lab."""
        with closing(self.kube()) as kube:
            return list(map(_listed_pod, kube.pods(label_selector(component))))

    def delete_pod(self, name: str) -> None:
        """Delete a pod without a grace period, if it exists."""
        with closing(self.kube()) as kube:
            kube.delete_pod(name)

    def consul(self) -> Consul:
        """Return a client of the Consul servers that makes a new connection for each request."""
        return Consul(self.endpoints.consul_servers, keep=False)

    def consul_leader(self) -> str:
        """Return the address of Consul's leader, or "" if there is none."""
        return self.consul().leader()

    def balancer(self) -> Balancer:
        """Return a client of the load balancer that makes a new connection for each request."""
        return Balancer(self.endpoints)

    def broker_answers(self, timeout_s: float) -> bool:
        """Return whether Kafka answers a metadata request within `timeout_s`."""
        broker = Broker(self.clock, port=self.endpoints.kafka)
        try:
            return broker.answers(timeout_s)
        finally:
            broker.close()

    def broker_quota(self) -> KafkaQuota:
        """Return the object that controls Kafka's quota."""
        return KafkaQuota(self.clock, self.endpoints.kafka, self.kube)

    def redeployment(self) -> RollingRedeployment:
        """Return the rolling redeployment of the cluster's Consul agents."""
        return RollingRedeployment(self, self.kube)

    def pin_nodes(self, pods: int = 0) -> None:
        """Run each app node on one of `PINNED_CORES`, or of as many as these pods need, until `remove_cpu_limits`.

        Weights only count between processes that wait for the same core. With an idle one next to the pods, the kubelet gets its CPU
        whatever they weigh, which it would not on a host whose cores are all busy. The core node gets the next cores, if there are any.
        """
        cores = pinned_cores(pods)
        for number, node in enumerate(self.app_nodes):
            self.pin_node(node, number % cores)
        if len(self.nodes.cpu_settings(self.core).machine_cpus) >= cores + CORE_NODE_CORES:
            self.pin_node(self.core, cores, CORE_NODE_CORES)

    def pin_node(self, node: str, number: int | None, count: int = 1) -> None:
        """Run a node on `count` cores from this number on, or on all cores for None."""
        self.nodes.pin_to_core(node, number, count)

    def set_cpu_weights(self, pods_weight: float) -> None:
        """Set the CPU weights of a large host in the app nodes (`weights.cpu_weights`). They stay until `remove_cpu_limits`."""
        weights = cpu_weights(pods_weight)
        commands = [f"systemctl set-property --runtime {group} CPUWeight={weight}" for group, weight in weights.items()]
        in_parallel(self.app_nodes, lambda node: self.nodes.shell(node, "\n".join(commands), timeout_s=SYSTEMD_TIMEOUT_S))

    def cpu_weights(self) -> dict[str, float]:
        """Read the CPU weights of the app node with the lowest ratio between pods and kubelet.

        Raises:
            Unavailable: a node is not running, or does not have one of the groups.
        """
        per_node = [self.nodes.cpu_weights(name, CPU_WEIGHTS) for name in self.app_nodes]
        return min(per_node, key=pods_weight_ratio)

    def spare_cpu_share(self, window_s: float) -> float:
        """Measure the share of the machine's CPU that the lab could use in addition, over `window_s`."""
        before = self.nodes.machine_cpu()
        self.clock.sleep(window_s)
        return self.nodes.machine_cpu().spare_share_since(before)

    def unseal_vault(self, progress: Progress, storage: Storage) -> None:
        """Initialise Vault and unseal all instances of this storage. Idempotent."""
        vault.ensure_unsealed(progress, self.clock, vault.instance_clients(storage, self.endpoints), self.state / VAULT_KEYS.name)

    def pristine_pods(self) -> int | None:
        """Return the number of pods if no run has used the cluster, and otherwise None."""
        file = self.state / PRISTINE_MARKER_FILE
        return int(file.read_text(encoding="ascii")) if file.exists() else None

    def mark_pristine(self, pods: int) -> None:
        """Record that no run has used the cluster, with its number of pods."""
        write_atomically(self.state / PRISTINE_MARKER_FILE, str(pods))

    def mark_dirty(self) -> None:
        """Record that a run uses the cluster."""
        (self.state / PRISTINE_MARKER_FILE).unlink(missing_ok=True)

    def delete_tallies(self) -> None:
        """Delete the counters of earlier pods."""
        self.nodes.delete_counters()


class ManagedCluster(PlatformCluster, ABC):
    """Represents a cluster that the lab has created, so that it may also cap and stop the nodes and load images into them."""

    @property
    @abstractmethod
    def cores(self) -> int:
        """Return the number of cores of the nodes' machine."""

    @abstractmethod
    def cap(self, cores: Mapping[str, float], period_s: float = CAP_PERIOD_S) -> None:
        """Limit the CPU of these nodes, on average over each period; 0 removes a limit."""

    @abstractmethod
    def freeze(self, nodes: Sequence[str]) -> None:
        """Pause these nodes, which are no longer needed, to free their CPU."""

    @abstractmethod
    def load_image(self, progress: Progress, tag: str, roles: Sequence[str], image: Callable[[], str]) -> None:
        """Load an image into the nodes with these roles that do not have it.

        Args:
            progress: shows a step if a node lacks it.
            tag: its tag.
            roles: roles of the nodes.
            image: looks up its id.
        """

    def set_housekeeping(self, interval_s: float) -> None:
        """Make the kubelets of the app nodes collect container statistics at this interval. A change restarts them, but not their pods."""
        flag = "" if interval_s == Shape().kubelet_housekeeping_s else f" --housekeeping-interval={interval_s:g}s"
        script = SET_KUBELET_FLAG_SCRIPT.format(flag=flag)
        in_parallel(self.app_nodes, lambda node: self.nodes.shell(node, script, timeout_s=SYSTEMD_TIMEOUT_S))

    def cap_consul_servers(self, cores: float) -> None:
        """Limit the CPU of each Consul server, as a limit in its pod would, but without a restart; 0 removes the limits."""
        for group in self.nodes.consul_cgroups(self.core).values():
            self.nodes.write_cap(self.core, cores, CONSUL_CAP_PERIOD_S if cores else CAP_PERIOD_S, group)

    @abstractmethod
    def running_nodes(self) -> list[str]:
        """Return the nodes whose containers run."""

    def remove_cpu_limits(self) -> None:
        """Remove all caps, the pinning, and the pods' weight over the kubelets. Idempotent.

        The cgroups come first, because the engine needs free disk space for its own copy of the limits.
        """
        self.reset_cgroups(self.nodes)
        nodes = self._running_workers()
        self.cap(dict.fromkeys(nodes, 0.0))
        in_parallel(nodes, lambda node: self.pin_node(node, None))

    def reset_cgroups(self, nodes: Nodes) -> None:
        """Send the commands that remove the limits from the cgroups. They bypass the nodes' systemd, which may be starved."""
        for node in self._running_workers():
            with contextlib.suppress(Unavailable):  # A node that is still starting lacks some cgroups.
                nodes.write_cap(node, 0.0, CAP_PERIOD_S)
                nodes.pin_to_core(node, None)
                if node in self.app_nodes:
                    for group, weight in cpu_weights(1).items():
                        nodes.write_cpu_weight(node, group, weight)
        with contextlib.suppress(Unavailable):
            for group in self.nodes.consul_cgroups(self.core).values():
                nodes.write_cap(self.core, 0.0, CAP_PERIOD_S, group)

    def has_cpu_limits(self) -> bool:
        """Return whether the cgroups still have a cap, a pinning or the lab's weights."""
        nodes = self._running_workers()
        servers = self.nodes.consul_cgroups(self.core).values() if self.core in nodes else ()
        found = [*map(self.nodes.cpu_settings, nodes), *(self.nodes.cpu_settings(self.core, group) for group in servers)]
        by_node = self.nodes.cpu_weights_by_node([node for node in nodes if node in self.app_nodes], CPU_WEIGHTS)
        weights = (weight for of_node in by_node.values() for weight in of_node.values())
        return any(one.cap_cores or one.cpus != one.machine_cpus for one in found) or any(weight != WEIGHT_DEFAULT for weight in weights)

    def _running_workers(self) -> list[str]:
        return [node for node in self.running_nodes() if self.roles.get(node) in ("app", "core")]
