"""A Kubernetes cluster that has the lab's platform, whatever made it. Each kind of cluster is a subclass in `lab.clusters`."""

import contextlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Literal

from lab.adapters import shell
from lab.adapters.balancer import CANARY, Balancer
from lab.adapters.consul import Consul
from lab.adapters.kafka import Broker
from lab.adapters.kube import Kube
from lab.core.clock import Clock
from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.core.files import write_whole
from lab.core.nodes import CAP_PERIOD_S, KUBELET, PODS, Nodes, in_parallel
from lab.core.paths import STATE, VAULT_KEYS, cache
from lab.core.progress import Progress
from lab.experiments.vault import Storage
from lab.platform import overlays, vault
from lab.platform.caps import CPU_WEIGHTS, cpu_weights
from lab.platform.redeploy import RollingRedeployment

__all__ = ["Cluster", "ManagedCluster", "PlatformCluster"]

Role = Literal["control-plane", "core", "app"]
APPLY_ALLOWED_S = 60.0
"""Chosen: kubectl takes 1 to 2 s for all objects on an idle machine."""
PRISTINE = "pristine"
"""File with the number of pods of a cluster that no run has used. Such a cluster needs no reset."""
WEIGHED_WITHIN_S = 30.0
"""Chosen: systemd answers within a second, on a busy node much later."""


class PlatformCluster(Cluster):
    """What the platform needs of a cluster, besides what faults, probes and the runner know (`Cluster`).

    Args:
        name: its name.
        kubeconfig: file with the address and credentials of its API.
        roles: role of each node, by name, in a fixed order.
        nodes: the way to its nodes.
        clock: for all durations.

    Attributes:
        state: folder of what the lab keeps about it on this machine.
    """

    state = STATE

    def __init__(self, name: str, kubeconfig: Path, roles: Mapping[str, Role], nodes: Nodes, clock: Clock) -> None:
        self.name = name
        self.kubeconfig = kubeconfig
        self.roles = roles
        self.nodes = nodes
        self.clock = clock

    @property
    def control(self) -> str:
        """The node with the control plane."""
        return self.with_role("control-plane")[0]

    @property
    def core(self) -> str:
        """The node with Kafka, Consul's servers, Vault and the load balancer."""
        return self.with_role("core")[0]

    @property
    def app_nodes(self) -> list[str]:
        """The nodes of the workload."""
        return self.with_role("app")

    def with_role(self, *roles: str) -> list[str]:
        """The nodes with one of these roles."""
        return [name for name, role in self.roles.items() if role in roles]

    def canary(self) -> tuple[str, int]:
        """Address and port of the service behind every canary, as the balancer reaches it."""
        return CANARY

    def apply(self, arm: overlays.Overlay) -> None:
        """Give it the manifests of an arm, with 0 workload pods.

        Raises:
            LabError: it does not take them; the message has its answer.
        """
        kubectl = [str(cache() / "bin" / "kubectl"), "--kubeconfig", str(self.kubeconfig)]
        shell.run(
            [*kubectl, "apply", "--server-side", "--force-conflicts", "-k", str(overlays.write(arm, pods=0))], timeout_s=APPLY_ALLOWED_S
        )

    def kube(self) -> Kube:
        """Open its API; the caller closes it."""
        return Kube(self.kubeconfig)

    def consul(self) -> Consul:
        """A client of the Consul servers, with a new connection for each request."""
        return Consul(keep=False)

    def balancer(self) -> Balancer:
        """A client of the load balancer, with a new connection for each request."""
        return Balancer()

    def broker_answers(self, timeout_s: float) -> bool:
        """True if Kafka answers a metadata request within `timeout_s`."""
        broker = Broker(self.clock)
        try:
            return broker.answers(timeout_s)
        finally:
            broker.close()

    def redeployment(self) -> RollingRedeployment:
        """The redeployment of its agents."""
        return RollingRedeployment(self, self.kube)

    def pin(self) -> None:
        """Run each app node on one core, until `uncap`.

        Weights only count between processes that wait for the same core. With an idle one next to the pods, the kubelet gets its CPU
        whatever they weigh, which it would not on a host whose cores are all busy.
        """
        for number, node in enumerate(self.app_nodes):
            self.nodes.pin(node, number)

    def weigh(self, pods_weight: float) -> None:
        """Set the CPU weights of a large host in the app nodes (`caps.cpu_weights`). Idempotent. A restart of a node resets them."""
        weights = cpu_weights(pods_weight)
        commands = [f"systemctl set-property --runtime {group.split('/')[-1]} CPUWeight={weight}" for group, weight in weights.items()]
        in_parallel(self.app_nodes, lambda node: self.nodes.shell(node, "\n".join(commands), timeout_s=WEIGHED_WITHIN_S))

    def cpu_weights(self) -> dict[str, float]:
        """The actual CPU weights of the app node with the lowest ratio between pods and kubelet.

        Raises:
            Unavailable: a node is not running, or does not have one of the groups.
        """
        per_node = [self.nodes.cpu_weights(name, CPU_WEIGHTS) for name in self.app_nodes]
        return min(per_node, key=lambda weights: weights[PODS] / weights[KUBELET])

    def idle_share(self, window_s: float) -> float:
        """Idle share of the machine's CPU over `window_s`."""
        before = self.nodes.machine_cpu()
        self.clock.sleep(window_s)
        after = self.nodes.machine_cpu()
        return (after.idle_s - before.idle_s) / max(after.all_s - before.all_s, 1e-9)

    def open_vault(self, progress: Progress, storage: Storage) -> None:
        """Initialise Vault and unseal all instances of this storage. Idempotent; see `lab.platform.vault`."""
        vault.ensure(progress, self.clock, vault.instances(storage), self.state / VAULT_KEYS.name)

    def pristine_pods(self) -> int | None:
        """Number of pods if no run has used the cluster, otherwise None."""
        file = self.state / PRISTINE
        return int(file.read_text(encoding="ascii")) if file.exists() else None

    def keep_pristine(self, pods: int) -> None:
        """Record that no run has used the cluster, with its number of pods."""
        write_whole(self.state / PRISTINE, str(pods))

    def mark_dirty(self) -> None:
        """Record that a run uses the cluster."""
        (self.state / PRISTINE).unlink(missing_ok=True)

    def forget_tallies(self) -> None:
        """Delete the counters of earlier pods."""
        self.nodes.delete_counters()


class ManagedCluster(PlatformCluster, ABC):
    """A cluster that the lab has created, so that it may also cap and stop the nodes and load images into them."""

    @abstractmethod
    def cap(self, cores: Mapping[str, float], period_s: float = CAP_PERIOD_S) -> None:
        """Limit the CPU of these nodes, on average over each period; 0 removes a limit."""

    @abstractmethod
    def freeze(self, nodes: Sequence[str]) -> None:
        """Stop these nodes, which nobody needs any more, to free their CPU."""

    @abstractmethod
    def load_image(self, progress: Progress, tag: str, roles: Sequence[str], image: Callable[[], str]) -> None:
        """Load an image into the nodes with these roles that do not have it.

        Args:
            progress: shows a step if a node lacks it.
            tag: its tag.
            roles: roles of the nodes.
            image: looks up its id.
        """

    def uncap(self) -> None:
        """Remove all CPU limits. Idempotent."""
        self.cap(dict.fromkeys(self.with_role("app", "core"), 0.0))
        for node in self.app_nodes:
            with contextlib.suppress(Unavailable):  # a stopped node is replaced anyway
                self.nodes.pin(node, None)
