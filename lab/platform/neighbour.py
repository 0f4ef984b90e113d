"""Deploys the pods of the *neighbour*, a small second cluster that gets no faults.

In the incident, the agents of all clusters were in one gossip pool. So the neighbour's agents can
either share the first cluster's pool, or have their own. A neighbour belongs to a single run. If
that run is killed, the next `lab run`, `up`, `heal` or `down` removes it.
"""

from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from lab.adapters.consul import ConsulClient
from lab.adapters.kubectl import apply_kustomization
from lab.core import paths
from lab.core.clock import Clock
from lab.core.progress import Progress
from lab.experiments.neighbour import Neighbour, is_neighbour
from lab.platform.cluster import PlatformCluster
from lab.platform.further_clusters import stop_coredns
from lab.platform.gossip_pool import CONSUL_SERVERS, alive_members
from lab.platform.kustomize import env_patch, relative_path, spec_patch, write_files
from lab.platform.wait import wait_until

OWN_POOL_SERVERS = 1
"""A separate pool has one Consul server (manifests/neighbour/own-pool)."""
SERVER_ADDRESS_INDEX = 20
"""That server has this index in the range of service addresses, like the first cluster's first."""
POOL_DESCRIPTIONS = {"shared": "the shared pool", "own": "their own pool"}
READY_TIMEOUT_S = 240.0
"""The neighbour's app node unpacks its images while the first cluster is busy."""


def apply_neighbour_manifests(
    cluster: PlatformCluster, wanted: Neighbour, consul: str, services: str
) -> None:
    """Write and apply the neighbour's manifests. `kustomization` explains the arguments.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    folder = paths.STATE / cluster.name
    content = kustomization(wanted, consul, services, paths.project() / "manifests", folder)
    write_files(folder, {"kustomization.yaml": content})

    stop_coredns(cluster)
    apply_kustomization(cluster.kubeconfig, folder)


def kustomization(
    wanted: Neighbour, consul: str, services: str, manifests: Path, folder: Path
) -> dict[str, Any]:
    """Return the kustomization of the neighbour's manifests.

    Args:
        wanted: the number of pods, and their pool.
        consul: the version of the agents.
        services: the neighbour's range of service addresses, such as "198.19.208.0/20".
        manifests: the folder of the lab's manifests.
        folder: the folder to which the kustomization will be written.
    """
    base = relative_path(manifests, folder) / "neighbour"

    components = []
    patches = []
    if wanted.pool == "own":
        server_address = str(IPv4Network(services)[SERVER_ADDRESS_INDEX])
        components = [str(base / "own-pool")]
        patches = [
            spec_patch("v1", "Service", "neighbour-consul", {"clusterIP": server_address}),
            env_patch("Deployment", "neighbour-app", "consul", {"JOIN": f"{server_address}:8301"}),
        ]

    return {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": [str(base)],
        "components": components,
        "patches": patches,
        "images": [{"name": "cascade-lab/consul", "newTag": consul}],
        "replicas": [{"name": "neighbour-app", "count": wanted.pods}],
    }


def await_members(
    progress: Progress, clock: Clock, wanted: Neighbour, own: ConsulClient, first: ConsulClient
) -> None:
    """Wait until the neighbour's agents are in the wanted pool only, and that pool has a leader.

    `own` is a client of one of the neighbour's agents, and `first` of the first cluster's servers.

    Raises:
        TimedOut: the time is up; the message has the last state.
    """
    is_shared = wanted.pool == "shared"
    expected = wanted.pods * wanted.clusters if is_shared else wanted.pods + OWN_POOL_SERVERS

    def describe_missing() -> str | None:
        members = alive_members(own)
        neighbours = sum(map(is_neighbour, members))
        others = len(members) - neighbours
        seen_by_first = sum(map(is_neighbour, alive_members(first)))

        if is_shared:
            is_right_pool = seen_by_first == expected and others >= CONSUL_SERVERS
        else:
            is_right_pool = seen_by_first == 0 and others == 0

        if neighbours != expected or not is_right_pool:
            return (
                f"the neighbour's agents see {neighbours} of {expected} neighbours and {others} "
                f"others; the first cluster sees {seen_by_first} neighbours"
            )
        return None if own.leader() else "its agents know no leader"

    title = f"{expected} agents of the neighbour in {POOL_DESCRIPTIONS[wanted.pool]}"
    wait_until(progress, clock, title, describe_missing, READY_TIMEOUT_S)
