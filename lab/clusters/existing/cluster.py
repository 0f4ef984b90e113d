"""Gives a run access to the lab on an existing cluster.

Each of the lab's nodes runs a *node agent*, a privileged pod that injects faults and takes
measurements. Commands reach the agents through the *coordinator*, a pod that the lab talks to with
`kubectl exec`. The same pod tunnels the lab's services to ports of 127.0.0.1.
"""

import contextlib
import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from lab.adapters import forwarder
from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import NodesClock, SystemClock
from lab.adapters.coordinator import COORDINATOR_DEPLOYMENT, CoordinatorClient, kubectl_exec_command
from lab.adapters.kube import NAMESPACE, NAMESPACES
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import PATH_BY_KIND, ROLE_LABEL, ScopedKube
from lab.agent.commands import Handlers
from lab.agent.protocol import COMMAND_KEY, COMMANDS, REPLY_TIMEOUT_S, Request
from lab.clusters.existing.objects import Installation, adapt_objects
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes, in_parallel
from lab.platform import components
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import FINGERPRINT_ANNOTATION, Overlay, namespace_annotations


class Agents:
    """Sends a command to the node agents that it concerns, and merges their replies.

    On kind, one agent serves all nodes. This `Transport` makes many agents look like that one.

    Args:
        send_each: sends each node its request, and returns the replies within a time-out.
        core: the name of the core node.
        nodes: the names of all nodes that have an agent.
    """

    def __init__(
        self,
        send_each: Callable[[Mapping[str, Request], float], list[Any]],
        core: str,
        nodes: Sequence[str],
    ) -> None:
        self._send_each = send_each
        self._core = core
        self._nodes = nodes

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any:
        requests = self._split_by_node({COMMAND_KEY: command, **params})

        if command == Handlers.clear_undo.__name__:
            # An agent that misses this command only undoes the fault once more.
            with contextlib.suppress(Unavailable):
                self._send_each(requests, within_s)
            return None

        replies = self._send_each(requests, within_s)
        merge = COMMANDS[command].merge
        if merge:
            return merge(replies)
        return replies[0] if replies else None

    def _split_by_node(self, request: Request) -> dict[str, Request]:
        """Return one request for each node that this request concerns."""
        command = request[COMMAND_KEY]
        if command == Handlers.register_undo.__name__:
            return self._split_undo_steps(request)

        if "nodes" in request:
            return {node: {**request, "nodes": [node]} for node in request["nodes"]}
        if "node" in request:
            return {request["node"]: request}
        if COMMANDS[command].core_only:
            return {self._core: request}
        return dict.fromkeys(self._nodes, request)

    def _split_undo_steps(self, request: Request) -> dict[str, Request]:
        """Split a `register_undo`, so that each agent gets only the steps for its own node."""
        steps_by_node: dict[str, list[Request]] = {}
        for step in request["commands"]:
            for node, node_step in self._split_by_node(step).items():
                steps_by_node.setdefault(node, []).append(node_step)
        return {node: {**request, "commands": steps} for node, steps in steps_by_node.items()}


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
            roles = {
                node["metadata"]["name"]: node["metadata"]["labels"][ROLE_LABEL]
                for node in kube.nodes()
            }
        core = next((name for name, role in roles.items() if role == "core"), "")

        self._coordinator = CoordinatorClient(context)
        agents = Agents(self._coordinator.send_all, core, list(roles))
        # These nodes are not containers, so a node's name also serves as its id.
        nodes = Nodes(agents, lambda: {name: name for name in roles})

        super().__init__(context.name, Path(context.files), roles, nodes, NodesClock(agents))
        self.state = context.state

    def kube(self) -> ScopedKube:
        """Open the API, limited to the lab's nodes and namespace. The caller closes it."""
        return ScopedKube(self.context)

    def canary(self) -> tuple[str, int]:
        """Return the address that the cluster has assigned to the canary service, and its port."""
        with contextlib.closing(self.kube()) as kube:
            service = kube.get(f"{PATH_BY_KIND['Service']}/canary")
        _, port = super().canary()
        return service["spec"]["clusterIP"], port

    def apply(self, overlay: Overlay) -> None:
        """Apply an overlay's manifests without workload pods, and record its fingerprint."""
        with contextlib.closing(self.kube()) as kube:
            for item in adapt_objects(components.render(overlay), self.installation):
                kube.apply(item)

            fingerprint = namespace_annotations(overlay)[FINGERPRINT_ANNOTATION]
            patch = {"metadata": {"annotations": {FINGERPRINT_ANNOTATION: fingerprint}}}
            kube.merge(f"{NAMESPACES}/{NAMESPACE}", patch)

    def cpu_left(self) -> dict[str, dict[str, float]]:
        """Return how much CPU the kubelet and runtime of each app node get if the pods want all.

        For example: `{"node-1": {"cores": 4, "kept_cores": 0.2}}`.
        """
        replies = in_parallel(
            self.app_nodes, lambda node: self.nodes.send(Handlers.cpu_left, node=node)
        )
        return dict(zip(self.app_nodes, replies, strict=True))

    @contextlib.contextmanager
    def forward_ports(self) -> Iterator[None]:
        """Forward the ports of `endpoints` to the services in the cluster while the block runs.

        Raises:
            Unavailable: the ports did not open in time.
        """
        services_by_port = self.endpoints.services
        ports = list(services_by_port)
        routes = [f"{port}:{service}" for port, service in services_by_port.items()]

        # The tunnel has two ends: a forwarder here, which starts the other end in the coordinator.
        remote_argv = ["python3", "-S", "-m", "agent.tunnel", *routes]
        start_remote_end = kubectl_exec_command(self.context, COORDINATOR_DEPLOYMENT, remote_argv)
        local_argv = [sys.executable, "-m", forwarder.MODULE_NAME, forwarder.EXIT_WITH_STDIN_OPTION]
        local_argv += [json.dumps(start_remote_end), *map(str, ports)]

        log = self.state / "kubectl.log"
        local_end = ChildProcess(local_argv, log, self.context.env)
        try:
            forwarder.await_port(self.name, ports[-1], SystemClock(), log)
            yield
        finally:
            local_end.end(1.0)

    def close(self) -> None:
        """End the session with the agents, which then undo all faults that are still active."""
        self._coordinator.close()


def open_for_watchdog(name: str, files: str, server: str) -> ExistingCluster:
    """Open the cluster of the `Context` with these fields, for the watchdog process.

    The watchdog finds this function by its name.
    """
    return ExistingCluster(Context(name, files, server), Installation(run="", registry=""))
