"""Writes the manifests for the *further* clusters of a run that has several: all but the first.

A further cluster runs only the workload, whose agents form a gossip pool of their own. The Consul
server of that pool runs on the first cluster's core node, like the servers of the first pool. So
all pools have servers under the same CPU cap, whether their clusters have pods or not.
"""

from ipaddress import IPv4Network
from pathlib import Path

from ruamel.yaml import YAML

from lab.adapters.kube import NAME_LABEL, NAMESPACE
from lab.adapters.kubectl import apply_kustomization, run_kubectl
from lab.core import paths
from lab.experiments.neighbour import NAME_PREFIX
from lab.platform.cluster import PlatformCluster
from lab.platform.kustomize import env_patch, pod_patch, relative_path, spec_patch, write_files

DEPLOYMENT = f"{NAME_PREFIX}-app"
"""The workload's name has a prefix, which tells its agents from those of the first pool."""
SERVER_ADDRESS_INDEX = 30
"""The server of cluster N has this index plus N in the first cluster's range of service addresses.
The first pool's servers have 20 to 22."""


def server_address(service_range: str, number: int) -> str:
    """Return the fixed address of the Consul server of cluster `number`, which is at least 2."""
    return str(IPv4Network(service_range)[SERVER_ADDRESS_INDEX + number])


def server_label(number: int) -> str:
    """Return the name label of the Consul server of cluster `number`."""
    return f"consul-pool-{number}"


def write_server_manifests(number: int, address: str) -> Path:
    """Write the kustomization of the Consul server of cluster `number`, and return its folder."""
    folder = paths.STATE / server_label(number)
    component = paths.project() / "manifests" / "neighbour" / "own-pool"
    server = f"{NAME_PREFIX}-consul"

    kustomization = {
        "components": [str(relative_path(component, folder))],
        "nameSuffix": f"-{number}",
        "labels": [{"pairs": {NAME_LABEL: server_label(number)}, "includeSelectors": True}],
        "patches": [
            spec_patch("v1", "Service", server, {"clusterIP": address}),
            pod_patch("Deployment", server, {"nodeSelector": {"lab.role": "core"}}),
        ],
    }
    write_files(folder, {"kustomization.yaml": kustomization})
    return folder


def write_workload_manifests(
    cluster_name: str, lines_per_request: int, consul_address: str, kafka_address: str
) -> Path:
    """Write the kustomization of a further cluster's workload with 0 pods, and return its folder.

    The pods equal those of the first cluster, except that their agents join another server, and
    that their /etc/hosts has the address of Kafka.
    """
    folder = paths.STATE / cluster_name
    workload = paths.project() / "manifests" / "workload"
    agent_command = _agent_command(workload / "app.yaml", consul_address)
    pod_spec = {
        "hostAliases": [{"ip": kafka_address, "hostnames": ["kafka"]}],
        "containers": [{"name": "consul", "command": agent_command}],
    }

    kustomization = {
        "namePrefix": f"{NAME_PREFIX}-",
        "resources": ["namespace.yaml", str(relative_path(workload, folder))],
        "replicas": [{"name": "app", "count": 0}],
        "patches": [
            pod_patch("Deployment", "app", pod_spec),
            env_patch("Deployment", "app", "app", {"LINES_PER_REQUEST": str(lines_per_request)}),
        ],
    }
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    write_files(folder, {"kustomization.yaml": kustomization, "namespace.yaml": namespace})
    return folder


def _agent_command(deployment_file: Path, consul_address: str) -> list[str]:
    """Return the command of the workload's Consul agent, changed to join only this server."""
    deployment = YAML(typ="safe").load(deployment_file.read_text(encoding="utf-8"))
    containers = deployment["spec"]["template"]["spec"]["containers"]
    agent = next(container for container in containers if container["name"] == "consul")

    command = [argument for argument in agent["command"] if not argument.startswith("-retry-join=")]
    return [*command, f"-retry-join={consul_address}:8301"]


def apply_manifests(cluster: PlatformCluster, folder: Path) -> None:
    """Apply the kustomization in `folder` to a cluster."""
    apply_kustomization(cluster.kubeconfig, folder)


def stop_coredns(cluster: PlatformCluster) -> None:
    """Scale CoreDNS to 0, to save CPU on a cluster whose pods resolve no names."""
    arguments = ["scale", "deployment/coredns", "--namespace", "kube-system", "--replicas=0"]
    run_kubectl(cluster.kubeconfig, *arguments)
