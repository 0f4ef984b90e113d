"""The lab on a team's cluster: its nodes, the way to their agents, and its ports on 127.0.0.1."""

import contextlib
import json
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from lab.adapters import forwarder
from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import NodesClock, SystemClock
from lab.adapters.coordinator import COORDINATOR, Coordinator, in_pod
from lab.adapters.kube import NAMESPACE, NAMESPACES
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import KINDS, ROLE, ScopedKube
from lab.agent.commands import Handlers
from lab.clusters.existing import manifests
from lab.clusters.existing.agents import Agents
from lab.clusters.existing.objects import Installation, fitted
from lab.core.nodes import Nodes, in_parallel
from lab.platform import overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay

PORTS: Mapping[int, str] = {
    18500: "consul-external:8500",
    18501: "agent:8500",
    18080: "app:8080",
    18090: "balancer-external:8080",
    18404: "balancer-external:8404",
    **{18200 + number: f"vault-{number}-external:8200" for number in range(3)},
    19092: "kafka-external:19092",
}
"""The service behind each port of 127.0.0.1; the same ports as in kind-config.yaml."""


class ExistingCluster(PlatformCluster):
    """The nodes of a team's cluster that are set aside for the lab.

    Args:
        context: leads to the cluster.
        installation: the lab's stay on it.

    Raises:
        Unavailable: its API server does not answer.
    """

    def __init__(self, context: Context, installation: Installation) -> None:
        self.context = context
        self.installation = installation
        with contextlib.closing(self.kube()) as kube:
            roles = {node["metadata"]["name"]: node["metadata"]["labels"][ROLE] for node in kube.nodes()}
        self._coordinator = Coordinator(context)
        agents = Agents(self._coordinator.ask, next((name for name in roles if roles[name] == "core"), ""), list(roles))
        super().__init__(
            context.name, Path(context.files), roles, Nodes(agents, lambda: {name: name for name in roles}), NodesClock(agents)
        )
        self.state = context.state

    def kube(self) -> ScopedKube:
        """See `PlatformCluster.kube`."""
        return ScopedKube(self.context)

    def canary(self) -> tuple[str, int]:
        """See `PlatformCluster.canary`; the cluster has chosen the address."""
        with contextlib.closing(self.kube()) as kube:
            return kube.get(f"{KINDS['Service']}/canary")["spec"]["clusterIP"], super().canary()[1]

    def apply(self, arm: Overlay) -> None:
        """See `PlatformCluster.apply`."""
        with contextlib.closing(self.kube()) as kube:
            for item in fitted(manifests.platform(arm), self.installation):
                kube.apply(item)
            kube.merge(
                f"{NAMESPACES}/{NAMESPACE}",
                {"metadata": {"annotations": {overlays.MADE_FROM: overlays.annotations(arm)[overlays.MADE_FROM]}}},
            )

    def cpu_left(self) -> dict[str, dict[str, float]]:
        """For each app node its `cores`, and the `kept_cores` of kubelet and runtime when the pods want all."""
        return dict(
            zip(self.app_nodes, in_parallel(self.app_nodes, lambda node: self.nodes.send(Handlers.cpu_left, node=node)), strict=True)
        )

    @contextlib.contextmanager
    def forwarded(self) -> Iterator[None]:
        """Bring its services to `PORTS` for a block.

        Raises:
            Unavailable: they are not there in time.
        """
        ways = [f"{port}:{service}" for port, service in PORTS.items()]
        far_end = in_pod(self.context, COORDINATOR, ["python3", "-S", "-m", "agent.tunnel", *ways])
        log = self.state / "kubectl.log"
        near_end = ChildProcess(
            [sys.executable, "-m", forwarder.MODULE, forwarder.LEASHED, json.dumps(far_end), *map(str, PORTS)], log, self.context.env
        )
        try:
            forwarder.await_port(self.name, list(PORTS)[-1], SystemClock(), log)
            yield
        finally:
            near_end.end(1.0)

    def close(self) -> None:
        """End the session with the agents, which then undo what is still open."""
        self._coordinator.close()


def open_to_heal(name: str, files: str, server: str) -> ExistingCluster:
    """The cluster of a `Context` with these fields, for the watchdog."""
    return ExistingCluster(Context(name, files, server), Installation("", ""))
