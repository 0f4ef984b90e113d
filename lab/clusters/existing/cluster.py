"""Gives access to the lab on an existing cluster: its nodes, their agents, and its services on ports of 127.0.0.1."""

import contextlib
import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from lab.adapters import forwarder
from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import NodesClock, SystemClock
from lab.adapters.coordinator import COORDINATOR_DEPLOYMENT, Coordinator, kubectl_exec_command
from lab.adapters.kube import NAMESPACE, NAMESPACES
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import PATH_BY_KIND, ROLE_LABEL, ScopedKube
from lab.agent.commands import Handlers
from lab.agent.protocol import COMMAND_KEY, COMMANDS, REPLY_TIMEOUT_S, Request
from lab.clusters.existing.objects import Installation, adapt_objects
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes, in_parallel
from lab.platform import components, overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay


class Agents:
    """Fans a command out to the node agents that it concerns, and merges their replies. This is a `Transport`.

    Args:
        send_each: sends each node its request, and returns the replies within a time-out.
        core: the core node.
        nodes: all nodes that have an agent.
    """

    def __init__(self, send_each: Callable[[Mapping[str, Request], float], list[Any]], core: str, nodes: Sequence[str]) -> None:
        self._send_each = send_each
        self._core = core
        self._nodes = nodes

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any:
        requests = self._split_by_node({COMMAND_KEY: command, **params})
        if command == Handlers.clear_undo.__name__:
            with contextlib.suppress(Unavailable):  # An agent that misses this command only undoes the fault once more.
                self._send_each(requests, within_s)
            return None
        replies = self._send_each(requests, within_s)
        merge = COMMANDS[command].merge
        return merge(replies) if merge else next(iter(replies), None)

    def _split_by_node(self, request: Request) -> dict[str, Request]:
        """Split a request into one for each node that it concerns."""
        if request[COMMAND_KEY] == Handlers.register_undo.__name__:
            steps = [self._split_by_node(step) for step in request["commands"]]
            concerned = dict.fromkeys(node for step in steps for node in step)
            return {node: {**request, "commands": [step[node] for step in steps if node in step]} for node in concerned}
        if "nodes" in request:
            return {node: {**request, "nodes": [node]} for node in request["nodes"]}
        if "node" in request:
            return {request["node"]: request}
        return dict.fromkeys([self._core] if COMMANDS[request[COMMAND_KEY]].core_only else self._nodes, request)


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
