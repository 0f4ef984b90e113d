"""Creates and removes the kind clusters of a run with several clusters (`clusters.count`).

They take the names, ports and address ranges of the lab's cluster and its neighbours. Each run gets new clusters, because most runs lose
nodes, and repairing those takes longer than creating them.
"""

import contextlib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from lab.adapters import shell
from lab.adapters.consul import Consul
from lab.adapters.kube import NAMESPACE, NAMESPACES, Kube, label_selector
from lab.clusters.kind import bring_up, doctor, host, network
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.config import APP_NODE_PORT, group_configs
from lab.core import paths
from lab.core.files import write_atomically
from lab.core.progress import Progress
from lab.experiments.clusters import Clusters
from lab.experiments.runtime import CONTAINERD
from lab.platform import further_clusters, reset
from lab.platform.overlays import Overlay
from lab.platform.wait import wait_until


class ClusterGroup(KindCluster):
    """Presents the nodes of several clusters as one cluster, so that sizing and faults treat all app nodes alike.

    Its Kubernetes API, Consul servers and Kafka are those of the first cluster.

    Args:
        replaced: the lab's cluster and its possible neighbours, from `open_clusters`.
        layout: the number of clusters and app nodes.

    Attributes:
        members: all clusters of the group.
        members_with_pods: the clusters that have app nodes.
    """

    def __init__(self, replaced: Sequence[KindCluster], layout: Clusters) -> None:
        docker, agent, clock = replaced[0].docker, replaced[0].nodes.transport, replaced[0].clock
        self._replaced = replaced
        self.members = [KindCluster(docker, agent, clock, config) for config in group_configs(layout)]
        self.members_with_pods = self.members[: layout.count_with_pods]
        super().__init__(docker, agent, clock, self.members[0].config)
        self.roles = {node: role for member in self.members for node, role in member.roles.items()}
        further_apps = tuple(member.config.ports[APP_NODE_PORT] for member in self.members_with_pods[1:])
        self.endpoints = replace(self.endpoints, further_apps=further_apps)

    def running_nodes(self) -> list[str]:
        return [node for member in self.members for node in member.running_nodes()]

    def create_members(self, progress: Progress, overlay: Overlay) -> None:
        """Create the clusters in place of the lab's.

        Raises:
            Refused: a port is in use.
        """
        paths.CLUSTER_STAMP.unlink(missing_ok=True)  # Without the stamp, no other experiment reuses the first cluster.
        write_atomically(paths.CLUSTER_GROUP_MARKER, "")
        _remove_in_parallel(progress, self._replaced)
        self._create_in_parallel(progress, overlay)
        self._apply_further_manifests(progress, overlay)

    def _create_in_parallel(self, progress: Progress, overlay: Overlay) -> None:
        first, *further = self.members
        doctor.require_free_ports([port for member in self.members for port in member.config.host_ports], "create the clusters")
        host.apply_host_settings(self.nodes.transport)
        self.docker.ensure_network(network.SUBNET)  # Otherwise each cluster would try to create it.
        self.delete_tallies()
        with ThreadPoolExecutor(len(further)) as pool:
            creating = [pool.submit(_create_further_cluster, progress, member) for member in further]
            try:
                bring_up.create_with_manifests(progress, first, CONTAINERD, overlay)
                for future in creating:
                    future.result()
            except BaseException:  # Ctrl-C does not reach kind, which has its own session.
                shell.terminate_all()
                raise
        self.nodes.clear_id_cache()

    def _apply_further_manifests(self, progress: Progress, overlay: Overlay) -> None:
        """Start a Consul server for each further cluster. Give those with app nodes their workload, and routes to the first cluster."""
        first = self.members[0]
        with progress.step("Setting up the further clusters"), contextlib.closing(first.kube()) as kube:
            kafka = kube.get(f"{NAMESPACES}/{NAMESPACE}/services/kafka")["spec"]["clusterIP"]
            for number, member in enumerate(self.members[1:], 2):
                server = further_clusters.server_address(first.config.networking["serviceSubnet"], number)
                further_clusters.apply_manifests(first, further_clusters.write_server_manifests(number, server))
                if member.app_nodes:
                    member.connect([first])
                    folder = further_clusters.write_workload_manifests(member.name, overlay.lines_per_request, server, kafka)
                    further_clusters.apply_manifests(member, folder)

    def start_pods(self, progress: Progress, pods: int, overlay: Overlay) -> None:
        """Start `pods` pods in all.

        Raises:
            Aborted: something did not become ready; the message has the last state.
        """
        pods_each = pods // len(self.members_with_pods)
        with contextlib.ExitStack() as stack:
            kubes = [stack.enter_context(contextlib.closing(member.kube())) for member in self.members_with_pods]
            wait_until(
                progress,
                self.clock,
                "all nodes to be Ready",
                lambda: ", ".join(filter(None, map(reset.unready_nodes, kubes))) or None,
                bring_up.READY_TIMEOUT_S,
            )
            for kube in kubes[1:]:
                kube.scale(further_clusters.DEPLOYMENT, pods_each)
            bring_up.start_pods(progress, self.members[0], pods_each, overlay)
            title = "the pods and gossip pools of the further clusters"
            wait_until(progress, self.clock, title, lambda: self._describe_unready(kubes, pods_each), reset.SETTLE_TIMEOUT_S)

    def _describe_unready(self, kubes: Sequence[Kube], pods_each: int) -> str | None:
        """Describe the first further cluster that lacks its Consul server, a pod, or a pool of exactly its agents and that server."""
        for number, member in enumerate(self.members[1:], 2):
            if not any(map(reset.pod_ready, kubes[0].pods(label_selector(further_clusters.server_label(number))))):
                return f"cluster {number}: its Consul server is not ready"
            if not member.app_nodes:
                continue
            if missing := reset.describe_missing_pods(kubes[number - 1], pods_each):
                return f"cluster {number}: {missing}"
            alive = sum(state == "alive" for state in Consul(member.agents_port, keep=False).members().values())
            if alive != pods_each + 1:
                return f"cluster {number}: its pool has {alive} members instead of {pods_each + 1}"
        return None

    def _node_ids(self) -> dict[str, str]:
        return {node.name: node.id for member in self.members for node in self.docker.nodes(member.name)}


def remove_group(progress: Progress, clusters: Sequence[KindCluster]) -> bool:
    """Remove all of these clusters, from `open_clusters`, if they belong to a group. Return whether they did."""
    if not paths.CLUSTER_GROUP_MARKER.exists():
        return False
    _remove_in_parallel(progress, clusters)
    paths.CLUSTER_GROUP_MARKER.unlink()
    return True


def _remove_in_parallel(progress: Progress, clusters: Sequence[KindCluster]) -> None:
    if present := [cluster for cluster in clusters if cluster.exists() or cluster.kind_create_pids()]:
        with progress.step(f"Removing {', '.join(cluster.name for cluster in present)}"), ThreadPoolExecutor(len(present)) as pool:
            list(pool.map(lambda cluster: cluster.remove(), present))


def _create_further_cluster(progress: Progress, cluster: KindCluster) -> None:
    cluster.create(progress)
    cluster.connect()
    further_clusters.stop_coredns(cluster)
