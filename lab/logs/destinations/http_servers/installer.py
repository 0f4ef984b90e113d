"""Starts the servers' pod."""

from collections.abc import Sequence

from pydantic import SecretStr

from lab.adapters.kube import NAMESPACE, PODS, Kube
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.core.errors import Aborted, TimedOut
from lab.core.formatting import join_with_and
from lab.core.progress import Progress
from lab.logs.containers import indented
from lab.logs.deployment import Deployment
from lab.logs.destinations.http_servers import pod
from lab.logs.destinations.http_servers.destination import proxy_path
from lab.logs.destinations.http_servers.plan import POD_NAME, plan_servers
from lab.logs.destinations.installer import Target, poll_cluster

START_TIMEOUT_S = 180.0
"""OpenSearch starts in 10 s, and takes four times as long on a saturated machine."""


class HttpInstaller:
    """Implements `Installer` for the HTTP and gRPC outputs of these deployments. The core node must have the images of `programs`."""

    object_names = tuple(ObjectName("v1", kind, NAMESPACE, POD_NAME) for kind in ("Secret", "ConfigMap", "Pod"))

    def __init__(self, deployments: Sequence[Deployment]) -> None:
        self._plan = plan_servers(deployments)
        self.routes = self._plan.routes
        self.programs = self._plan.programs

    def start(self, cluster: Target, kube: Kube) -> None:
        """Create the pod. A node's requests come from its pod range, or from its own address if they are masqueraded or use hostNetwork."""
        sources = {node: [cidr] for node, cidr in cluster.pod_cidrs.items()}
        for node in kube.nodes():
            addresses = (entry["address"] for entry in node["status"]["addresses"] if entry["type"] == "InternalIP")
            sources.setdefault(node["metadata"]["name"], []).extend(addresses)
        kube.apply_secret(POD_NAME, {name: SecretStr(text) for name, text in pod.config_files(self._plan, sources).items()})
        api = KubeObjects(kube)
        api.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": pod.metadata(), "data": pod.code_files()})
        api.create(pod.pod_of(self._plan))

    def wait_until_ready(self, progress: Progress, cluster: Target, kube: Kube) -> None:
        """Wait until the receiver reaches all other programs."""

        def check() -> str | None:
            for status in kube.get(f"{PODS}/{POD_NAME}").get("status", {}).get("containerStatuses", ()):
                if ended := status["state"].get("terminated"):
                    cause = f"it exited with {ended['exitCode']} ({ended.get('reason')}); its log ends with:\n"
                    raise Aborted(f"start the lab's {status['name']}", cause + indented(ended.get("message", "")), "lab doctor")
                if waiting := status["state"].get("waiting"):
                    return f"{status['name']} is waiting: {waiting.get('reason')} {waiting.get('message', '')}".strip()
            kube.get(proxy_path(self._plan.layout, "lab", "/ready"))
            return None

        with progress.step("Starting the servers for the shipper's outputs", START_TIMEOUT_S) as step:
            step.set_detail(names := join_with_and(self.programs))
            if problem := poll_cluster(cluster, check, START_TIMEOUT_S):
                raise TimedOut(f"after {START_TIMEOUT_S:.0f} s waiting for {names}", problem, "lab status; then run again")
