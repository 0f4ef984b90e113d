"""Deploys the workload on the further clusters of a run with several clusters, and the Consul servers of their gossip pools.

The servers run on the first cluster's core node, like those of the first pool. So all pools have servers under the same CPU cap, whether
their clusters have pods or not.
"""

import json
import os
from collections.abc import Mapping
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from lab.adapters.kube import NAME_LABEL, NAMESPACE
from lab.adapters.kubectl import apply_kustomization, run_kubectl
from lab.core import paths
from lab.experiments.neighbour import NAME_PREFIX
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import env_patch, spec_patch

DEPLOYMENT = f"{NAME_PREFIX}-app"
"""The prefix tells the agents of further clusters from those of the first pool."""
SERVER_ADDRESS_INDEX = 30
"""The server of cluster N has this index plus N in the first cluster's service range. The first pool's servers have 20 to 22."""


def server_address(service_range: str, number: int) -> str:
    """Return the fixed address of the Consul server of the cluster with this number, which is at least 2."""
    return str(IPv4Network(service_range)[SERVER_ADDRESS_INDEX + number])


def server_label(number: int) -> str:
    """Return the name label of the Consul server of the cluster with this number."""
    return f"consul-pool-{number}"


def write_server_manifests(number: int, address: str) -> Path:
    """Write the kustomization of one pool's Consul server, and return its folder."""
    folder = paths.STATE / server_label(number)
    on_core_node = {"template": {"spec": {"nodeSelector": {"lab.role": "core"}}}}
    kustomization = {
        "components": [_relative_path("neighbour/own-pool", folder)],
        "nameSuffix": f"-{number}",
        "labels": [{"pairs": {NAME_LABEL: server_label(number)}, "includeSelectors": True}],
        "patches": [
            spec_patch("v1", "Service", f"{NAME_PREFIX}-consul", {"clusterIP": address}),
            spec_patch("apps/v1", "Deployment", f"{NAME_PREFIX}-consul", on_core_node),
        ],
    }
    return _write_files(folder, {"kustomization.yaml": kustomization})


def write_workload_manifests(cluster_name: str, lines_per_request: int, consul_address: str, kafka_address: str) -> Path:
    """Write the kustomization of a further cluster's workload with 0 pods, and return its folder.

    The pods equal those of the first cluster, except that their agents join another server, and /etc/hosts has the address of Kafka.
    """
    folder = paths.STATE / cluster_name
    deployment = YAML(typ="safe").load((paths.project() / "manifests" / "workload" / "app.yaml").read_text(encoding="utf-8"))
    agent = next(container for container in deployment["spec"]["template"]["spec"]["containers"] if container["name"] == "consul")
    command = [*(word for word in agent["command"] if not word.startswith("-retry-join=")), f"-retry-join={consul_address}:8301"]
    pod = {"hostAliases": [{"ip": kafka_address, "hostnames": ["kafka"]}], "containers": [{"name": "consul", "command": command}]}
    kustomization = {
        "namePrefix": f"{NAME_PREFIX}-",
        "resources": ["namespace.yaml", _relative_path("workload", folder)],
        "replicas": [{"name": "app", "count": 0}],
        "patches": [
            spec_patch("apps/v1", "Deployment", "app", {"template": {"spec": pod}}),
            env_patch("Deployment", "app", "app", {"LINES_PER_REQUEST": str(lines_per_request)}),
        ],
    }
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    return _write_files(folder, {"kustomization.yaml": kustomization, "namespace.yaml": namespace})


def apply_manifests(cluster: PlatformCluster, folder: Path) -> None:
    """Apply the kustomization in this folder to the cluster."""
    apply_kustomization(cluster.kubeconfig, folder)


def stop_coredns(cluster: PlatformCluster) -> None:
    """Scale CoreDNS to 0 to save CPU, because the pods of further clusters resolve no names."""
    run_kubectl(cluster.kubeconfig, "scale", "deployment/coredns", "--namespace", "kube-system", "--replicas=0")


def _relative_path(name: str, folder: Path) -> str:
    """Return the path from `folder` to a folder of the lab's manifests, because kustomize allows only relative paths."""
    return os.path.relpath((paths.project() / "manifests" / name).resolve(), folder.resolve())


def _write_files(folder: Path, documents: Mapping[str, Any]) -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    for name, document in documents.items():
        (folder / name).write_text(json.dumps(document, indent=1), encoding="utf-8")  # JSON is valid YAML.
    return folder
