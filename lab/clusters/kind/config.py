"""Reads kind's configuration of the lab's main cluster and of its neighbour clusters."""

import ipaddress
import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from lab.adapters.docker import CLUSTER
from lab.core import paths
from lab.core.errors import Refused
from lab.core.image_names import LIGHT_TAG_SUFFIX
from lab.experiments.clusters import Clusters
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.platform.cluster import Role

MAIN_CONFIG_FILE, NEIGHBOUR_CONFIG_FILE = "kind-config.yaml", "kind-neighbour.yaml"
DEFAULT_COUNTERS_FOLDER = "/var/lib/docker/volumes/cascade-lab-node-agent/_data/tally"
"""kind-config.yaml mounts this folder for the pods' counters. The path is right for an engine with default settings."""
NEIGHBOURS_MAX = 3
"""The lab's address ranges have room for this many neighbour clusters."""
APP_NODE_PORT = 30080
"""This is the NodePort of the app's service (manifests/workload)."""
IMAGES_WITH_LIGHT_VARIANT = ("cascade-lab/node-core", CONTAINERD.image)


@dataclass(frozen=True, slots=True)
class KindConfig:
    """Wraps the content of one kind configuration file."""

    document: Mapping[str, Any]

    @property
    def name(self) -> str:
        """Return the cluster's name."""
        return str(self.document["name"])

    @property
    def roles(self) -> dict[str, Role]:
        """Return the role of each node by name, with kind's names."""
        workers, roles = 0, dict[str, Role]()
        for entry in self.document.get("nodes") or []:
            if entry["role"] == "control-plane":
                roles[f"{self.name}-control-plane"] = "control-plane"
            else:
                workers += 1
                roles[f"{self.name}-worker{workers if workers > 1 else ''}"] = entry.get("labels", {}).get("lab.role", "app")
        return roles

    @property
    def networking(self) -> dict[str, Any]:
        """Return the address of the API server, and the ranges of pods and services."""
        return dict(self.document["networking"])

    @property
    def api(self) -> str:
        """Return the address of the API server."""
        return f"https://{self.networking['apiServerAddress']}:{self.networking['apiServerPort']}"

    @property
    def ports(self) -> dict[int, int]:
        """Return the host port on 127.0.0.1 for each published node port."""
        return {port["containerPort"]: port["hostPort"] for node in self.document["nodes"] for port in node.get("extraPortMappings", ())}

    @property
    def host_ports(self) -> list[int]:
        """Return all ports on 127.0.0.1 that the cluster needs."""
        return [int(self.networking["apiServerPort"]), *self.ports.values()]

    def with_runtime(self, runtime: NodeRuntime) -> "KindConfig":
        """Return a copy in which the app nodes have this container runtime."""
        return KindConfig({**self.document, "nodes": [_node_with_runtime(runtime, node) for node in self.document["nodes"]]})

    def with_light_images(self) -> "KindConfig":
        """Return a copy in which the nodes' images hold neither Consul, Vault nor the load balancer."""
        return KindConfig({**self.document, "nodes": [_node_with_light_image(node) for node in self.document["nodes"]]})

    def with_counters(self, folder: str) -> "KindConfig":
        """Return a copy in which the pods write their counters to this folder of the engine's machine."""
        text = json.dumps(self.document).replace(json.dumps(DEFAULT_COUNTERS_FOLDER), json.dumps(folder))
        return KindConfig(json.loads(text))

    def write(self) -> Path:
        """Write the configuration to a file for kind, and return its path."""
        file = paths.STATE / f"{self.name}.kind.json"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(self.document, indent=1), encoding="utf-8")  # JSON is valid YAML.
        return file


def _read_yaml(file: Path) -> Any:
    """Use LibYAML if it is there, because one command reads these files many times."""
    return yaml.load(file.read_text(encoding="utf-8"), getattr(yaml, "CSafeLoader", yaml.SafeLoader))  # noqa: S506  # Both are safe.


def main_config() -> KindConfig:
    """Return the configuration of the lab's cluster.

    Raises:
        Refused: the file is invalid, or has no core node or no app node.
    """
    place = paths.project() / MAIN_CONFIG_FILE
    config = KindConfig(_read_yaml(place))
    roles = set(config.roles.values())
    if config.document.get("name") != CLUSTER or not roles >= {"control-plane", "core", "app"}:
        raise Refused(
            f"use {place}",
            f"name {config.document.get('name')}, roles {sorted(roles)}",
            f"keep the name {CLUSTER} and at least one core and one app node",
        )
    return config


def neighbour_config(number: int = 0) -> KindConfig:
    """Return the configuration of a neighbour cluster, numbered from 0. Each has its own name, ports and address ranges."""
    document = _read_yaml(paths.project() / NEIGHBOUR_CONFIG_FILE)
    if number:
        document["name"] += f"-{number + 1}"
        network = document["networking"]
        network["apiServerPort"] += number
        for name in ("podSubnet", "serviceSubnet"):
            first = ipaddress.IPv4Network(network[name])
            network[name] = str(ipaddress.IPv4Network((int(first.network_address) + number * first.num_addresses, first.prefixlen)))
        for port in (port for node in document["nodes"] for port in node.get("extraPortMappings", ())):
            port["hostPort"] += number
    return KindConfig(document)


def group_configs(layout: Clusters) -> list[KindConfig]:
    """Return the configurations of a run with several clusters. All have the main cluster's timers and its kind of app node."""
    main = main_config()
    nodes_by_role = dict(zip(main.roles.values(), main.document["nodes"], strict=True))
    control, core, app = (nodes_by_role[role] for role in ("control-plane", "core", "app"))
    first, *further = layout.app_nodes_per_cluster
    configs = [KindConfig({**main.document, "nodes": [control, core, *[app] * first]})]
    for index, app_nodes in enumerate(further):
        neighbour = neighbour_config(index)
        # The control plane forwards the ports, because it has no CPU cap and no fault.
        ports = {**neighbour.ports, APP_NODE_PORT: main.ports[APP_NODE_PORT] + 1 + index}
        mappings = [{"listenAddress": "127.0.0.1", "hostPort": port, "containerPort": node_port} for node_port, port in ports.items()]
        nodes = [{**control, "extraPortMappings": mappings}, *[app] * app_nodes]
        configs.append(KindConfig({**main.document, "name": neighbour.name, "networking": neighbour.networking, "nodes": nodes}))
    return configs


def _node_with_light_image(node: dict[str, Any]) -> dict[str, Any]:
    has_variant = node["image"].rpartition(":")[0] in IMAGES_WITH_LIGHT_VARIANT
    return {**node, "image": f"{node['image']}{LIGHT_TAG_SUFFIX}"} if has_variant else node


def _node_with_runtime(runtime: NodeRuntime, node: dict[str, Any]) -> dict[str, Any]:
    name, _, tag = node["image"].rpartition(":")
    if name != CONTAINERD.image or runtime == CONTAINERD:
        return node
    joins = {"kind": "JoinConfiguration", "nodeRegistration": {"criSocket": f"unix:///{runtime.socket}"}}
    return {**node, "image": f"{runtime.image}:{tag}", "kubeadmConfigPatches": [json.dumps(joins)]}
