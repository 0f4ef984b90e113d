"""Creates and removes the kind clusters of a run with several clusters (`clusters.count`).

Such a *group* takes the names, ports and address ranges of the lab's cluster and its neighbours.
The first cluster runs Kafka and all Consul servers. Each *further* cluster, numbered from 2, has a
gossip pool of its own. Each run gets new clusters, because most runs lose nodes, and repairing
those takes longer than creating them.
"""

import contextlib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from lab.adapters import shell
from lab.adapters.consul import ConsulClient
from lab.adapters.kube import NAMESPACE, NAMESPACES, Kube, label_selector
from lab.clusters.kind import bring_up, doctor, host, network
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.config import APP_NODE_PORT, group_configs
from lab.core import paths
from lab.core.files import write_atomically
from lab.core.progress import Progress
from lab.experiments.clusters import Clusters
from lab.experiments.runtime import CONTAINERD
from lab.platform import further_clusters, kube_status, reset
from lab.platform.overlays import Overlay
from lab.platform.wait import wait_until


class ClusterGroup(KindCluster):
    """Presents several clusters as one, so that sizing and faults treat all app nodes alike.

    The group's Kubernetes API, Consul servers and Kafka are those of the first cluster.

    Args:
        replaced: the lab's cluster and its possible neighbours, from `open_clusters`.
        layout: the number of clusters and app nodes.

    Attributes:
        members: all clusters of the group.
        members_with_pods: the clusters that have app nodes, which come first in `members`.
    """

    def __init__(self, replaced: Sequence[KindCluster], layout: Clusters) -> None:
        self._replaced = replaced
        docker = replaced[0].docker
        agent = replaced[0].nodes.transport
        clock = replaced[0].clock

        configs = group_configs(layout)
        self.members = [KindCluster(docker, agent, clock, config) for config in configs]
        self.members_with_pods = self.members[: layout.count_with_pods]
        super().__init__(docker, agent, clock, configs[0])

        self.roles = {}
        for member in self.members:
            self.roles.update(member.roles)

        app_ports = [member.config.ports[APP_NODE_PORT] for member in self.members_with_pods[1:]]
        self.endpoints = replace(self.endpoints, further_apps=tuple(app_ports))

    def running_nodes(self) -> list[str]:
        return [node for member in self.members for node in member.running_nodes()]

    def _node_ids(self) -> dict[str, str]:
        ids_by_name = {}
        for member in self.members:
            ids_by_name.update(member._node_ids())
        return ids_by_name

    def create_members(self, progress: Progress, overlay: Overlay) -> None:
        """Create the clusters in place of the lab's, with their manifests but no workload pods.

        Raises:
            Refused: a port is in use.
        """
        # Without the stamp, no other experiment reuses the first cluster.
        paths.CLUSTER_STAMP.unlink(missing_ok=True)
        write_atomically(paths.CLUSTER_GROUP_MARKER, "")

        _remove_in_parallel(progress, self._replaced)
        self._create_in_parallel(progress, overlay)
        self._apply_further_manifests(progress, overlay)

    def _create_in_parallel(self, progress: Progress, overlay: Overlay) -> None:
        ports = [port for member in self.members for port in member.config.host_ports]
        doctor.require_free_ports(ports, "create the clusters")

        host.apply_host_settings(self.nodes.transport)
        self.docker.ensure_network(network.SUBNET)  # Otherwise each cluster would try to create it.
        self.delete_tallies()

        first, *further = self.members
        with ThreadPoolExecutor(len(further)) as pool:
            creations = [pool.submit(_create_further, progress, member) for member in further]
            try:
                bring_up.create_with_manifests(progress, first, CONTAINERD, overlay)
                for creation in creations:
                    creation.result()
            except BaseException:
                shell.terminate_all()  # Ctrl-C does not reach kind, which has its own session.
                raise
        self.nodes.clear_id_cache()

    def _apply_further_manifests(self, progress: Progress, overlay: Overlay) -> None:
        """Give each further cluster a Consul server and, if it has app nodes, its workload."""
        first, *further = self.members
        with (
            progress.step("Setting up the further clusters"),
            contextlib.closing(first.kube()) as kube,
        ):
            kafka_service = kube.get(f"{NAMESPACES}/{NAMESPACE}/services/kafka")
            kafka_address = kafka_service["spec"]["clusterIP"]

            for number, member in enumerate(further, start=2):
                server = further_clusters.server_address(first.config.service_subnet, number)
                server_manifests = further_clusters.write_server_manifests(number, server)
                further_clusters.apply_manifests(first, server_manifests)
                if not member.app_nodes:
                    continue

                member.connect([first])  # Its pods need routes to their server and to Kafka.
                workload_manifests = further_clusters.write_workload_manifests(
                    member.name, overlay.lines_per_request, server, kafka_address
                )
                further_clusters.apply_manifests(member, workload_manifests)

    def start_pods(self, progress: Progress, pods: int, overlay: Overlay) -> None:
        """Divide `pods` among the clusters with app nodes, and wait until all are ready.

        Raises:
            Aborted: something did not become ready; the message has the last state.
        """
        pods_each = pods // len(self.members_with_pods)
        with contextlib.ExitStack() as stack:
            kubes = [
                stack.enter_context(contextlib.closing(member.kube()))
                for member in self.members_with_pods
            ]
            wait_until(
                progress,
                self.clock,
                "all nodes to be Ready",
                lambda: _describe_unready_nodes(kubes),
                bring_up.READY_TIMEOUT_S,
            )

            for kube in kubes[1:]:
                kube.scale(further_clusters.DEPLOYMENT, pods_each)
            bring_up.start_pods(progress, self.members[0], pods_each, overlay)

            wait_until(
                progress,
                self.clock,
                "the pods and gossip pools of the further clusters",
                lambda: self._describe_unready_cluster(kubes, pods_each),
                reset.SETTLE_TIMEOUT_S,
            )

    def _describe_unready_cluster(self, kubes: Sequence[Kube], pods_each: int) -> str | None:
        """Say what the first unready further cluster lacks, or return None if all are ready.

        `kubes` has the API of each cluster in `members_with_pods`.
        """
        for number, member in enumerate(self.members[1:], start=2):
            server_pods = kubes[0].pods(label_selector(further_clusters.server_label(number)))
            if not any(map(kube_status.is_pod_ready, server_pods)):
                return f"cluster {number}: its Consul server is not ready"
            if not member.app_nodes:
                continue

            if missing := reset.describe_missing_pods(kubes[number - 1], pods_each):
                return f"cluster {number}: {missing}"

            # The pool must consist of exactly one agent for each pod, and the server.
            expected = pods_each + 1
            states = ConsulClient(member.agents_port, keep=False).members().values()
            alive = sum(state == "alive" for state in states)
            if alive != expected:
                return f"cluster {number}: its pool has {alive} members instead of {expected}"
        return None


def remove_group(progress: Progress, clusters: Sequence[KindCluster]) -> bool:
    """Remove the clusters of `open_clusters` if they form a group, and return whether they did."""
    if not paths.CLUSTER_GROUP_MARKER.exists():
        return False

    _remove_in_parallel(progress, clusters)
    paths.CLUSTER_GROUP_MARKER.unlink()
    return True


def _remove_in_parallel(progress: Progress, clusters: Sequence[KindCluster]) -> None:
    present = [cluster for cluster in clusters if cluster.exists_or_is_starting()]
    if not present:
        return

    names = ", ".join(cluster.name for cluster in present)
    with progress.step(f"Removing {names}"), ThreadPoolExecutor(len(present)) as pool:
        list(pool.map(lambda cluster: cluster.remove(), present))


def _create_further(progress: Progress, cluster: KindCluster) -> None:
    cluster.create(progress)
    cluster.connect()
    further_clusters.stop_coredns(cluster)


def _describe_unready_nodes(kubes: Sequence[Kube]) -> str | None:
    descriptions = [kube_status.describe_unready_nodes(kube) for kube in kubes]
    return ", ".join(filter(None, descriptions)) or None
