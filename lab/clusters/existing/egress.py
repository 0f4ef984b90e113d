"""Tests whether an existing cluster enforces the lab's NetworkPolicy, which keeps a user's shipper away from real brokers.

A node agent connects to a pod that the policy treats as a host outside the lab. The connection to the DNS port is the control and must
succeed. The connection to Kafka's port differs only in the port, and must be blocked. No packet leaves the lab's own pods.
"""

from lab.adapters import shell
from lab.adapters.coordinator import kubectl_exec_command
from lab.adapters.kube import label_selector
from lab.adapters.scoped_kube import ScopedKube
from lab.clusters.existing import install, manifests
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.existing.objects import RUN_LABEL, adapt_objects
from lab.core.errors import TimedOut
from lab.core.progress import Progress
from lab.platform.reset import pod_ready, waiting_reasons
from lab.platform.wait import wait_until

CONTROL_TIMEOUT_S = 60.0
"""The listener's image is already on its node, so it starts within seconds."""
ENFORCEMENT_DELAY_S = 10.0
"""A network plugin applies a new policy with a delay. This allowance is chosen."""
CONNECT_SCRIPT = """\
import socket, sys
for port in sys.argv[2:]:
    with socket.socket() as client:
        client.settimeout(3)
        print("closed" if client.connect_ex((sys.argv[1], int(port))) else "open")
"""
"""This program takes an address and ports, and prints for each port whether it can connect."""


def why_egress_is_open(progress: Progress, cluster: ExistingCluster, kube: ScopedKube) -> str | None:
    """Return why the lab's pods may be able to reach other hosts, or None if the test shows that they cannot. The agents must run."""
    [listener] = adapt_objects(manifests.read("network-check"), cluster.installation)
    name, (_, blocked_port, control_port) = listener["metadata"]["name"], listener["spec"]["containers"][0]["args"]
    selector = f"{RUN_LABEL},{label_selector(name)}"
    agents = kube.pods(label_selector("node-agent"))
    client = next(pod["metadata"]["name"] for pod in agents if pod["spec"]["nodeName"] in cluster.app_nodes)
    blocked: list[bool] = []

    def connect() -> str | None:
        """Add one result to `blocked`, or say why there is none."""
        pods = kube.pods(selector)
        if not (pods and pod_ready(pods[0])):
            return f"the pod {name} is not ready{waiting_reasons(pods)}"
        argv = ["python3", "-S", "-c", CONNECT_SCRIPT, pods[0]["status"]["podIP"], control_port, blocked_port, control_port]
        match shell.run(kubectl_exec_command(cluster.context, client, argv), timeout_s=30, env=cluster.context.env).split():
            case ["open", state, "open"]:
                blocked.append(state == "closed")
                return None
            case _:
                return "a connection that the policy allows failed"

    def connect_until_blocked() -> str | None:
        return None if blocked[-1] else connect() or (None if blocked[-1] else "a connection that the policy forbids succeeded")

    kube.delete_pods(selector)  # A killed run may have left one.
    kube.apply(listener)
    try:
        wait_until(progress, install.CLOCK, "a connection between two of the lab's pods", connect, CONTROL_TIMEOUT_S)
        wait_until(progress, install.CLOCK, "the NetworkPolicy to block a connection", connect_until_blocked, ENFORCEMENT_DELAY_S)
    except TimedOut as error:
        return f"this cluster {'does not' if blocked else 'may not'} enforce the lab's NetworkPolicy ({error.cause})"
    finally:
        kube.delete_pods(selector)
    return None
