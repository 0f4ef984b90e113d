"""Tests whether an existing cluster enforces the lab's NetworkPolicy.

The policy keeps a user's shipper away from real brokers. For the test, a node agent connects to the
*listener*, a pod that the policy treats as a host outside the lab. The connection to the DNS port
is the control and must succeed. The connection to Kafka's port differs only in the port, and must
be blocked. No packet leaves the lab's own pods.
"""

from lab.adapters import shell
from lab.adapters.coordinator import kubectl_exec_command
from lab.adapters.kube import Object, label_selector
from lab.adapters.scoped_kube import ScopedKube
from lab.clusters.existing import install, manifests
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.existing.objects import RUN_LABEL, adapt_objects
from lab.core.errors import TimedOut
from lab.core.progress import Progress
from lab.platform.kube_status import is_pod_ready, waiting_reasons
from lab.platform.wait import wait_until

CONTROL_TIMEOUT_S = 60.0
"""The listener's image is already on its node, so the listener starts within seconds."""

ENFORCEMENT_DELAY_S = 10.0
"""Chosen: a network plugin gets this long to apply a new policy."""

CONNECT_SCRIPT = """\
import socket, sys
for port in sys.argv[2:]:
    with socket.socket() as client:
        client.settimeout(3)
        print("closed" if client.connect_ex((sys.argv[1], int(port))) else "open")
"""
"""This program takes an address and ports, and prints "open" or "closed" for each port."""


def why_egress_is_open(
    progress: Progress, cluster: ExistingCluster, kube: ScopedKube
) -> str | None:
    """Return why the lab's pods may be able to reach other hosts, or None if they cannot.

    The node agents must be running.
    """
    [listener] = adapt_objects(manifests.read("network-check"), cluster.installation)
    probe = _PolicyProbe(cluster, kube, listener)

    kube.delete_pods(probe.listener_selector)  # A killed run may have left a listener.
    kube.apply(listener)
    try:
        title = "a connection between two of the lab's pods"
        wait_until(progress, install.CLOCK, title, probe.try_connections, CONTROL_TIMEOUT_S)

        title = "the NetworkPolicy to block a connection"
        wait_until(progress, install.CLOCK, title, probe.why_not_blocked, ENFORCEMENT_DELAY_S)
    except TimedOut as error:
        if probe.is_blocked is None:
            return f"this cluster may not enforce the lab's NetworkPolicy ({error.cause})"
        return f"this cluster does not enforce the lab's NetworkPolicy ({error.cause})"
    finally:
        kube.delete_pods(probe.listener_selector)
    return None


class _PolicyProbe:
    """Connects from the agent of an app node to the listener, and remembers the result.

    Attributes:
        listener_selector: the label selector of the listener's pod.
        is_blocked: whether the forbidden port was closed in the last attempt whose control
            succeeded. None until there is such an attempt.
    """

    def __init__(self, cluster: ExistingCluster, kube: ScopedKube, listener: Object) -> None:
        self._context = cluster.context
        self._kube = kube
        self.is_blocked: bool | None = None

        self._listener_name = listener["metadata"]["name"]
        self.listener_selector = f"{RUN_LABEL},{label_selector(self._listener_name)}"
        _, self._forbidden_port, self._control_port = listener["spec"]["containers"][0]["args"]

        agents = kube.pods(label_selector("node-agent"))
        client = next(pod for pod in agents if pod["spec"]["nodeName"] in cluster.app_nodes)
        self._client_name = client["metadata"]["name"]

    def try_connections(self) -> str | None:
        """Make one attempt and update `is_blocked`, or return why the attempt proves nothing."""
        pods = self._kube.pods(self.listener_selector)
        if not pods or not is_pod_ready(pods[0]):
            return f"the pod {self._listener_name} is not ready{waiting_reasons(pods)}"

        # A closed port counts only if the listener was reachable both before and after.
        ports = [self._control_port, self._forbidden_port, self._control_port]
        argv = ["python3", "-S", "-c", CONNECT_SCRIPT, pods[0]["status"]["podIP"], *ports]
        command = kubectl_exec_command(self._context, self._client_name, argv)
        output = shell.run(command, timeout_s=30, env=self._context.env)

        match output.split():
            case ["open", forbidden_port_state, "open"]:
                self.is_blocked = forbidden_port_state == "closed"
                return None
            case _:
                return "a connection that the policy allows failed"

    def why_not_blocked(self) -> str | None:
        """Return None once an attempt was blocked. Until then, try again and say what happened."""
        if self.is_blocked:
            return None

        if problem := self.try_connections():
            return problem
        return None if self.is_blocked else "a connection that the policy forbids succeeded"
