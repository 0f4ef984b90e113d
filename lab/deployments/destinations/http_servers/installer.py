"""Starts the pod with the HTTP and gRPC servers.

The pod comes with a Secret, which has the programs' configs and keys, and with a ConfigMap, which
has the code of the *receiver*, the lab's own server. `pod.py` defines their content.
"""

from collections.abc import Sequence

from pydantic import SecretStr

from lab.adapters.kube import NAMESPACE, PODS, Kube
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.backends.kind.installation import wait_for_no_problem
from lab.clusters.kind.cluster import KindCluster
from lab.core.errors import CHECK_STATUS_ADVICE, Aborted, Command, TimedOut
from lab.core.formatting import join_with_and
from lab.core.progress import Progress
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.http_servers import pod
from lab.deployments.destinations.http_servers.destination import proxy_path
from lab.deployments.destinations.http_servers.plan import POD_NAME, plan_servers
from lab.logs.containers import quoted_log

START_TIMEOUT_S = 180.0
"""OpenSearch starts in 10 s, and takes four times as long on a saturated machine."""


class HttpInstaller:
    """Implements `Installer` for the HTTP and gRPC outputs of some deployments.

    The pod runs on the node with the label lab.role=core. The caller must first load the images
    that `programs` names, such as "haproxy", onto that node.
    """

    object_names = tuple(
        ObjectName("v1", kind, NAMESPACE, POD_NAME) for kind in ("Secret", "ConfigMap", "Pod")
    )

    def __init__(self, deployments: Sequence[Deployment]) -> None:
        self._plan = plan_servers(deployments)
        self.routes = self._plan.routes
        self.programs = self._plan.programs

    def start(self, cluster: KindCluster, kube: Kube) -> None:
        files = pod.config_files(self._plan, _source_addresses(cluster, kube))
        kube.apply_secret(POD_NAME, {name: SecretStr(text) for name, text in files.items()})

        objects = KubeObjects(kube)
        objects.create(pod.code_config_map())
        objects.create(pod.pod_of(self._plan))

    def wait_until_ready(self, progress: Progress, cluster: KindCluster, kube: Kube) -> None:
        """Wait until the receiver reaches all other programs."""
        programs = join_with_and(self.programs)
        title = "Starting the servers for the shipper's outputs"
        with progress.step(title, START_TIMEOUT_S) as step:
            step.set_detail(programs)
            problem = wait_for_no_problem(
                cluster, lambda: self._why_not_ready(kube), START_TIMEOUT_S
            )
            if problem:
                failure = f"after {START_TIMEOUT_S:.0f} s waiting for {programs}"
                raise TimedOut(failure, problem, CHECK_STATUS_ADVICE)

    def _why_not_ready(self, kube: Kube) -> str | None:
        """Say why the servers cannot be used yet, or return None if they all work.

        Raises:
            Aborted: a container has exited, and the pod restarts none.
            Unavailable: the receiver does not reach all programs yet.
        """
        status = kube.get(f"{PODS}/{POD_NAME}").get("status", {})
        for container in status.get("containerStatuses", ()):
            name = container["name"]
            if ended := container["state"].get("terminated"):
                exit_status = f"{ended['exitCode']} ({ended.get('reason')})"
                log = quoted_log(ended.get("message", ""))
                cause = f"it exited with {exit_status}; its log ends with:\n{log}"
                raise Aborted(f"start the lab's {name}", cause, Command("lab doctor"))
            if waiting := container["state"].get("waiting"):
                message = waiting.get("message", "")
                return f"{name} is waiting: {waiting.get('reason')} {message}".strip()

        kube.get(proxy_path(self._plan.layout, port_name="lab", path="/ready"))
        return None


def _source_addresses(cluster: KindCluster, kube: Kube) -> dict[str, list[str]]:
    """Return the addresses and ranges from which each node's requests can come."""
    sources = {node: [cidr] for node, cidr in cluster.pod_cidrs.items()}

    # A request has the node's own address if it is masqueraded, or if the pod uses hostNetwork.
    for node in kube.nodes():
        entries = node["status"]["addresses"]
        addresses = [entry["address"] for entry in entries if entry["type"] == "InternalIP"]
        sources.setdefault(node["metadata"]["name"], []).extend(addresses)
    return sources
