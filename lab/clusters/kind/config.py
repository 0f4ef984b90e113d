"""Reads and varies kind's configuration of the lab's clusters.

kind-config.yaml describes the main cluster, and kind-neighbour.yaml the first of the small
*neighbour* clusters that some experiments add. All other configurations are derived from these two
files: further neighbours, other node images, and the clusters of a run with `clusters.count`.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import IPv4Network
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

MAIN_CONFIG_FILE = "kind-config.yaml"
NEIGHBOUR_CONFIG_FILE = "kind-neighbour.yaml"

DEFAULT_COUNTERS_FOLDER = "/var/lib/docker/volumes/cascade-lab-node-agent/_data/tally"
"""kind-config.yaml mounts this folder for the pods' counters. The path is right for an engine with
default settings."""

NEIGHBOURS_MAX = 3
"""The lab's address ranges have room for this many neighbour clusters."""

APP_NODE_PORT = 30080
"""This is the NodePort of the app's service (manifests/workload)."""

IMAGES_WITH_LIGHT_VARIANT = ("cascade-lab/node-core", CONTAINERD.image)

_NodeEntry = dict[str, Any]
"""One item of the list `nodes` in kind's configuration."""


@dataclass(frozen=True, slots=True)
class KindConfig:
    """Wraps the parsed content of one kind configuration file."""

    document: Mapping[str, Any]

    @property
    def name(self) -> str:
        return str(self.document["name"])

    @property
    def roles(self) -> dict[str, Role]:
        """Return the role of each node, by the name that kind gives to the node.

        The names are NAME-control-plane, NAME-worker, NAME-worker2 and so on.
        """
        roles: dict[str, Role] = {}
        workers = 0
        for node in self.document.get("nodes") or []:
            if node["role"] == "control-plane":
                roles[f"{self.name}-control-plane"] = "control-plane"
            else:
                workers += 1
                suffix = "worker" if workers == 1 else f"worker{workers}"
                roles[f"{self.name}-{suffix}"] = node.get("labels", {}).get("lab.role", "app")
        return roles

    @property
    def networking(self) -> dict[str, Any]:
        """Return kind's section with the API server's address and the cluster's address ranges."""
        return dict(self.document["networking"])

    @property
    def pod_subnet(self) -> str:
        return str(self.networking["podSubnet"])

    @property
    def service_subnet(self) -> str:
        return str(self.networking["serviceSubnet"])

    @property
    def api(self) -> str:
        """Return the URL of the API server."""
        return f"https://{self.networking['apiServerAddress']}:{self.networking['apiServerPort']}"

    @property
    def ports(self) -> dict[int, int]:
        """Return the port on 127.0.0.1 for each published node port, such as `{30080: 18080}`."""
        mappings = _port_mappings(self.document)
        return {mapping["containerPort"]: mapping["hostPort"] for mapping in mappings}

    @property
    def host_ports(self) -> list[int]:
        """Return all ports on 127.0.0.1 that the cluster needs, including the API server's."""
        return [int(self.networking["apiServerPort"]), *self.ports.values()]

    def with_nodes(self, nodes: list[_NodeEntry]) -> "KindConfig":
        """Return a copy that has these nodes instead of its own."""
        return KindConfig({**self.document, "nodes": nodes})

    def with_app_nodes(self, count: int) -> "KindConfig":
        """Return a copy that has only the first `count` app nodes."""
        nodes = list(zip(self.roles.values(), self.document["nodes"], strict=True))
        app_nodes = [node for role, node in nodes if role == "app"]
        other_nodes = [node for role, node in nodes if role != "app"]
        return self.with_nodes(other_nodes + app_nodes[:count])

    def with_runtime(self, runtime: NodeRuntime) -> "KindConfig":
        """Return a copy in which the app nodes have this container runtime."""
        nodes = [_node_with_runtime(node, runtime) for node in self.document["nodes"]]
        return self.with_nodes(nodes)

    def with_light_images(self) -> "KindConfig":
        """Return a copy whose node images hold neither Consul, Vault nor the load balancer."""
        nodes = [_node_with_light_image(node) for node in self.document["nodes"]]
        return self.with_nodes(nodes)

    def with_counters(self, folder: str) -> "KindConfig":
        """Return a copy whose pods write their counters to this folder of the engine's machine."""
        text = json.dumps(self.document)
        text = text.replace(json.dumps(DEFAULT_COUNTERS_FOLDER), json.dumps(folder))
        return KindConfig(json.loads(text))

    def write(self) -> Path:
        """Write the configuration to a file for kind, and return the file's path."""
        file = paths.STATE / f"{self.name}.kind.json"  # JSON is valid YAML.
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(self.document, indent=1), encoding="utf-8")
        return file


def main_config() -> KindConfig:
    """Return the configuration of the lab's main cluster.

    Raises:
        Refused: the cluster has another name, or lacks a control plane, a core node or an app node.
    """
    file = paths.project() / MAIN_CONFIG_FILE
    config = KindConfig(_read_yaml(file))

    name = config.document.get("name")
    roles = set(config.roles.values())
    if name != CLUSTER or not roles.issuperset({"control-plane", "core", "app"}):
        raise Refused(
            f"use {file}",
            f"name {name}, roles {sorted(roles)}",
            f"keep the name {CLUSTER} and at least one core and one app node",
        )
    return config


def neighbour_config(number: int = 0) -> KindConfig:
    """Return the configuration of a neighbour cluster.

    The file describes neighbour 0. Each further one gets a suffix ("-2" for number 1), the next
    ports, and the next address ranges.
    """
    document = _read_yaml(paths.project() / NEIGHBOUR_CONFIG_FILE)
    if number == 0:
        return KindConfig(document)

    document["name"] += f"-{number + 1}"

    networking = document["networking"]
    for key in ("podSubnet", "serviceSubnet"):
        networking[key] = _shift_subnet(networking[key], number)

    networking["apiServerPort"] += number
    for mapping in _port_mappings(document):
        mapping["hostPort"] += number
    return KindConfig(document)


def group_configs(layout: Clusters) -> list[KindConfig]:
    """Return the configurations of a run with several clusters.

    All have the main cluster's timers and its kind of app node. Only the first has a core node. The
    others take the names, ports and address ranges of the neighbours.
    """
    main = main_config()
    node_by_role = dict(zip(main.roles.values(), main.document["nodes"], strict=True))
    control_plane = node_by_role["control-plane"]
    app_node = node_by_role["app"]

    first_count, *further_counts = layout.app_nodes_per_cluster
    configs = [main.with_nodes([control_plane, node_by_role["core"]] + [app_node] * first_count)]

    for number, app_count in enumerate(further_counts):
        neighbour = neighbour_config(number)
        ports = {**neighbour.ports, APP_NODE_PORT: main.ports[APP_NODE_PORT] + 1 + number}

        # The control plane forwards the ports, because it has no CPU cap and no fault.
        nodes = [_node_with_ports(control_plane, ports)] + [app_node] * app_count
        changes = {"name": neighbour.name, "networking": neighbour.networking, "nodes": nodes}
        configs.append(KindConfig({**main.document, **changes}))
    return configs


def _read_yaml(file: Path) -> Any:
    # Use LibYAML if it is installed, because one command reads these files many times.
    safe_loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    return yaml.load(file.read_text(encoding="utf-8"), safe_loader)  # noqa: S506


def _shift_subnet(cidr: str, steps: int) -> str:
    """Return a later range of the same size: two steps after 10.0.0.0/24 comes 10.0.2.0/24."""
    subnet = IPv4Network(cidr)
    start = int(subnet.network_address) + steps * subnet.num_addresses
    return str(IPv4Network((start, subnet.prefixlen)))


def _port_mappings(document: Mapping[str, Any]) -> list[dict[str, Any]]:
    mappings = []
    for node in document["nodes"]:
        mappings += node.get("extraPortMappings", ())
    return mappings


def _node_with_ports(node: _NodeEntry, ports: Mapping[int, int]) -> _NodeEntry:
    mappings = [
        {"listenAddress": "127.0.0.1", "hostPort": host_port, "containerPort": node_port}
        for node_port, host_port in ports.items()
    ]
    return {**node, "extraPortMappings": mappings}


def _node_with_light_image(node: _NodeEntry) -> _NodeEntry:
    image_name, _, _ = node["image"].rpartition(":")
    if image_name not in IMAGES_WITH_LIGHT_VARIANT:
        return node
    return {**node, "image": f"{node['image']}{LIGHT_TAG_SUFFIX}"}


def _node_with_runtime(node: _NodeEntry, runtime: NodeRuntime) -> _NodeEntry:
    """Give an app node the runtime's image and socket. Other nodes stay as they are."""
    image_name, _, tag = node["image"].rpartition(":")
    is_app_node = image_name == CONTAINERD.image
    if not is_app_node or runtime == CONTAINERD:
        return node

    registration = {"criSocket": f"unix:///{runtime.socket}"}
    patch = {"kind": "JoinConfiguration", "nodeRegistration": registration}
    return {**node, "image": f"{runtime.image}:{tag}", "kubeadmConfigPatches": [json.dumps(patch)]}
