"""Gives access to the lab on an existing cluster: its nodes, their agents, and its services on ports of 127.0.0.1."""

import contextlib
import json
import sys
from collections.abc import Iterator
from pathlib import Path

from lab.adapters import forwarder
from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import NodesClock, SystemClock
from lab.adapters.coordinator import COORDINATOR_DEPLOYMENT, Coordinator, kubectl_exec_command
from lab.adapters.kube import NAMESPACE, NAMESPACES
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import PATH_BY_KIND, ROLE_LABEL, ScopedKube
from lab.agent.commands import Handlers
from lab.clusters.existing.agents import Agents
from lab.clusters.existing.objects import Installation, adapt_objects
from lab.core.nodes import Nodes, in_parallel
from lab.platform import components, overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay


class ExistingCluster(PlatformCluster):
    """Represents the nodes of an existing cluster that are labelled for the lab.

    Args:
        context: the kubeconfig context of the cluster.
        installation: the settings of the lab's installation.

    Raises:
        Unavailable: the API server does not answer.
    """

    def __init__(self, context: Context, installation: Installation) -> None:
        self.context = context
        self.installation = installation
        with contextlib.closing(self.kube()) as kube:
            roles = {node["metadata"]["name"]: node["metadata"]["labels"][ROLE_LABEL] for node in kube.nodes()}
        self._coordinator = Coordinator(context)
        agents = Agents(self._coordinator.send_all, next((name for name in roles if roles[name] == "core"), ""), list(roles))
        super().__init__(
            context.name, Path(context.files), roles, Nodes(agents, lambda: {name: name for name in roles}), NodesClock(agents)
        )
        self.state = context.state

    def kube(self) -> ScopedKube:
        """Open the API, limited to the lab's nodes and namespace. The caller closes it."""
        return ScopedKube(self.context)

    def canary(self) -> tuple[str, int]:
        """Return the address that the cluster has assigned to the canary service, and its port."""
        with contextlib.closing(self.kube()) as kube:
            return kube.get(f"{PATH_BY_KIND['Service']}/canary")["spec"]["clusterIP"], super().canary()[1]

    def apply(self, overlay: Overlay) -> None:
        """Apply the manifests of an overlay, with no workload pods."""
        with contextlib.closing(self.kube()) as kube:
            for item in adapt_objects(components.render(overlay), self.installation):
                kube.apply(item)
            kube.merge(
                f"{NAMESPACES}/{NAMESPACE}",
                {
                    "metadata": {
                        "annotations": {
                            overlays.FINGERPRINT_ANNOTATION: overlays.namespace_annotations(overlay)[overlays.FINGERPRINT_ANNOTATION]
                        }
                    }
                },
            )

    def cpu_left(self) -> dict[str, dict[str, float]]:
        """Return for each app node its `cores`, and the `kept_cores` that kubelet and runtime get when the pods want all CPU."""
        replies = in_parallel(self.app_nodes, lambda node: self.nodes.send(Handlers.cpu_left, node=node))
        return dict(zip(self.app_nodes, replies, strict=True))

    @contextlib.contextmanager
    def forward_ports(self) -> Iterator[None]:
        """Forward the ports of `endpoints` to the services in the cluster until the context manager exits.

        Raises:
            Unavailable: the ports did not open in time.
        """
        ports = self.endpoints.services
        routes = [f"{port}:{service}" for port, service in ports.items()]
        tunnel_command = kubectl_exec_command(self.context, COORDINATOR_DEPLOYMENT, ["python3", "-S", "-m", "agent.tunnel", *routes])
        log = self.state / "kubectl.log"
        local_forwarder = ChildProcess(
            [sys.executable, "-m", forwarder.MODULE_NAME, forwarder.EXIT_WITH_STDIN_OPTION, json.dumps(tunnel_command), *map(str, ports)],
            log,
            self.context.env,
        )
        try:
            forwarder.await_port(self.name, list(ports)[-1], SystemClock(), log)
            yield
        finally:
            local_forwarder.end(1.0)

    def close(self) -> None:
        """End the session with the agents, which then undo all faults that are still active."""
        self._coordinator.close()


def open_for_watchdog(name: str, files: str, server: str) -> ExistingCluster:
    """Open the cluster of the `Context` with these fields. The watchdog process calls this."""
    return ExistingCluster(Context(name, files, server), Installation("", ""))
