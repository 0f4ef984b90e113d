"""Deploys the pods of a neighbour, a small second cluster that gets no faults.

In the incident the agents of all clusters were in one gossip pool, so its agents can join the pool of the first cluster. It belongs to a
single run: if that run is killed, the next `lab run`, `up`, `heal` or `down` removes it.
"""

import json
import os
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from lab.adapters.consul import Consul
from lab.adapters.kubectl import apply_kustomization, run_kubectl
from lab.core import paths
from lab.core.clock import Clock
from lab.core.progress import Progress
from lab.experiments.neighbour import Neighbour, is_neighbour
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import env_patch, spec_patch
from lab.platform.wait import wait_until

MAIN_SERVERS, OWN_SERVERS = 3, 1
"""The main cluster has three Consul servers (manifests/core/consul.yaml), and a separate pool has one (manifests/neighbour/own-pool)."""
SERVER_ADDRESS_INDEX = 20
"""The server's address has this index in the service range, like the first server of the main cluster."""
POOL_DESCRIPTIONS = {"shared": "the shared pool", "own": "their own pool"}
READY_TIMEOUT_S = 240.0
"""The neighbour's app node unpacks its images while the main cluster is busy."""


def apply_neighbour_manifests(cluster: PlatformCluster, wanted: Neighbour, consul: str, services: str) -> None:
    """Apply the neighbour's manifests. `services` is the range of its service addresses.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    folder = paths.STATE / cluster.name
    folder.mkdir(parents=True, exist_ok=True)
    text = json.dumps(kustomization(wanted, consul, services, paths.project() / "manifests", folder), indent=1)
    (folder / "kustomization.yaml").write_text(text, encoding="utf-8")  # JSON is YAML
    # Nothing there uses DNS, so save the CPU.
    run_kubectl(cluster.kubeconfig, "scale", "deployment/coredns", "--namespace", "kube-system", "--replicas=0")
    apply_kustomization(cluster.kubeconfig, folder)


def kustomization(wanted: Neighbour, consul: str, services: str, manifests: Path, folder: Path) -> dict[str, Any]:
    """Return the kustomization of the neighbour's manifests.

    Args:
        wanted: number of pods, and their pool.
        consul: version of its agents.
        services: range of its service addresses.
        manifests: folder of the lab's manifests.
        folder: where it will be written; kustomize allows only relative paths.
    """
    base = Path(os.path.relpath(manifests.resolve() / "neighbour", folder.resolve()))
    return {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": [str(base)],
        "components": [str(base / "own-pool")] if wanted.pool == "own" else [],
        "patches": _own_pool_patches(str(IPv4Network(services)[SERVER_ADDRESS_INDEX])) if wanted.pool == "own" else [],
        "images": [{"name": "cascade-lab/consul", "newTag": consul}],
        "replicas": [{"name": "neighbour-app", "count": wanted.pods}],
    }


def _own_pool_patches(address: str) -> list[dict[str, Any]]:
    """Return patches that give the separate pool's server a fixed address, and make the agents join it."""
    server = spec_patch("v1", "Service", "neighbour-consul", {"clusterIP": address})
    return [server, env_patch("Deployment", "neighbour-app", "consul", {"JOIN": f"{address}:8301"})]


def await_members(progress: Progress, clock: Clock, wanted: Neighbour, own: Consul, first: Consul) -> None:
    """Wait until the neighbours' agents are members of the wanted pool only, and that pool has a leader.

    Args:
        progress: shows one step.
        clock: for the time between two checks.
        wanted: number of clusters and pods, and their pool.
        own: the pool as an agent of a neighbour sees it.
        first: the pool as a server of the first cluster sees it.

    Raises:
        Aborted: the time is up; the message has the last state.
    """
    members = wanted.pods * wanted.clusters if wanted.pool == "shared" else wanted.pods + OWN_SERVERS

    def check() -> str | None:
        seen = _alive_members(own)
        near, there = sum(map(is_neighbour, seen)), sum(map(is_neighbour, _alive_members(first)))
        others = len(seen) - near
        together = there == members and others >= MAIN_SERVERS
        apart = there == others == 0
        if near != members or not (together if wanted.pool == "shared" else apart):
            return (
                f"the neighbour's agents see {near} of {members} neighbours and {others} others; the first cluster sees {there} neighbours"
            )
        return None if own.leader() else "its agents know no leader"

    wait_until(progress, clock, f"{members} agents of the neighbour in {POOL_DESCRIPTIONS[wanted.pool]}", check, READY_TIMEOUT_S)


def _alive_members(pool: Consul) -> set[str]:
    return {name for name, state in pool.members().items() if state == "alive"}
