"""Sets up the lab's network: a Docker bridge in a reserved range, and pod routes without a daemon.

Each node gets a static CNI configuration (the plugins ptp and host-local) for its range of pod
addresses, and one route to each other node. None of this needs CPU later, so a starved node still
forwards packets. It is written while the nodes boot, so that they are Ready as soon as they join.
"""

import ipaddress
import json
from collections.abc import Mapping, Sequence

from lab.core.nodes import Nodes, in_parallel

SUBNET = "198.19.176.0/24"
"""The bridge's range lies between those of pods and services (kind-config.yaml and
kind-neighbour.yaml). kind finds the bridge by name (`KIND_EXPERIMENTAL_DOCKER_NETWORK`)."""

GATEWAY = "198.19.176.1"
"""The engine's machine has this address on the bridge."""

NODE_PREFIX_LENGTH = 24
"""This allows 254 pods per node, and is Kubernetes' default for IPv4 (`--node-cidr-mask-size`)."""

ROUTES_TIMEOUT_S = 60.0
"""Adding routes takes milliseconds on an idle machine, and seconds while nodes boot on 2 cores."""

CNI_CONFIG_FILE = "/etc/cni/net.d/10-lab.conflist"


def assign_pod_cidrs(node_names: Sequence[str], pod_subnet: str) -> dict[str, str]:
    """Cut the cluster's pod subnet into one range for each node, in the order of the nodes.

    For example: `{"control-plane": "198.19.0.0/24", "worker": "198.19.1.0/24"}`.

    Raises:
        ValueError: there are more nodes than ranges.
    """
    ranges = list(ipaddress.ip_network(pod_subnet).subnets(new_prefix=NODE_PREFIX_LENGTH))
    if len(node_names) > len(ranges):
        raise ValueError(
            f"{pod_subnet} has {len(ranges)} ranges of /{NODE_PREFIX_LENGTH}, "
            f"but there are {len(node_names)} nodes"
        )
    return {name: str(cidr) for name, cidr in zip(node_names, ranges, strict=False)}


def configure_nodes(
    nodes: Nodes, addresses: Mapping[str, str], pod_cidrs: Mapping[str, str], service_subnet: str
) -> None:
    """Write the routes and the CNI configuration of each node, in parallel.

    Args:
        nodes: the client of the node agent.
        addresses: the address of each node on the bridge, by name.
        pod_cidrs: the pod range of each node, by name.
        service_subnet: the range of the service addresses.
    """

    def configure(node: str) -> None:
        # Service addresses are unreachable until kube-proxy serves them. Otherwise packets would be
        # lost, and a CoreDNS that starts before kube-proxy would wait 30 s for the API server.
        commands = [f"ip route replace unreachable {service_subnet}"]
        for peer, cidr in pod_cidrs.items():
            if peer != node:
                commands.append(f"ip route replace {cidr} via {addresses[peer]}")

        nodes.shell(node, "\n".join(commands), timeout_s=ROUTES_TIMEOUT_S)
        nodes.write(node, CNI_CONFIG_FILE, cni_config(pod_cidrs[node]))

    in_parallel(pod_cidrs, configure)


def add_routes(nodes: Nodes, names: Sequence[str], next_hops: Mapping[str, str]) -> None:
    """On the named nodes, route each address range to its next hop on the bridge. Idempotent."""
    commands = [f"ip route replace {cidr} via {address}" for cidr, address in next_hops.items()]
    _run_on_each(nodes, names, commands)


def remove_routes(nodes: Nodes, names: Sequence[str], cidrs: Sequence[str]) -> None:
    """Remove the routes to these address ranges from the named nodes. Idempotent."""
    commands = [f"ip route del {cidr} 2>/dev/null || true" for cidr in cidrs]
    _run_on_each(nodes, names, commands)


def cni_config(pod_cidr: str) -> str:
    """Return the content of `CNI_CONFIG_FILE` for a node with this pod range."""
    address_management = {
        "type": "host-local",
        "ranges": [[{"subnet": pod_cidr}]],
        "routes": [{"dst": "0.0.0.0/0"}],
        "dataDir": "/run/cni-ipam-state",
    }
    plugins = [
        {"type": "ptp", "ipMasq": False, "mtu": 1500, "ipam": address_management},
        {"type": "portmap", "capabilities": {"portMappings": True}},
    ]
    return json.dumps({"cniVersion": "0.4.0", "name": "lab", "plugins": plugins}, indent=1)


def _run_on_each(nodes: Nodes, names: Sequence[str], commands: Sequence[str]) -> None:
    script = "\n".join(commands)
    in_parallel(names, lambda name: nodes.shell(name, script, timeout_s=ROUTES_TIMEOUT_S))
