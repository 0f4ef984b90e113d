"""Sets up the lab's network: a Docker bridge in a reserved range, and a static CNI configuration without a daemon.

Each node gets a ptp/host-local configuration for its range and one route per other node. None of this needs CPU later, so a starved node
still forwards packets. It is written while the nodes boot, so that they are Ready as soon as they join.
"""

import ipaddress
import json
from collections.abc import Mapping, Sequence

from lab.core.nodes import Nodes, in_parallel

SUBNET = "198.19.176.0/24"
"""The bridge's range lies between those of pods and services (kind-config.yaml, kind-neighbour.yaml). kind finds the bridge by name
(`KIND_EXPERIMENTAL_DOCKER_NETWORK`)."""
GATEWAY = "198.19.176.1"
"""The engine's machine has this address on the bridge."""
NODE_PREFIX_LENGTH = 24
"""This allows 254 pods per node, which is Kubernetes' default for IPv4 (`--node-cidr-mask-size`)."""
ROUTES_TIMEOUT_S = 60.0
"""Adding routes takes milliseconds on an idle machine, and seconds while all nodes boot on 2 cores."""
CNI_CONFIG_FILE = "/etc/cni/net.d/10-lab.conflist"


def assign_pod_cidrs(nodes: Sequence[str], pods: str) -> dict[str, str]:
    """Return the pod range of each node by name, cut from `pods` in the order of the nodes.

    Raises:
        ValueError: there are more nodes than ranges.
    """
    subnets = list(ipaddress.ip_network(pods).subnets(new_prefix=NODE_PREFIX_LENGTH))
    if len(nodes) > len(subnets):
        raise ValueError(f"{pods} has {len(subnets)} ranges of /{NODE_PREFIX_LENGTH}, but there are {len(nodes)} nodes")
    return {node: str(subnets[place]) for place, node in enumerate(nodes)}


def configure_nodes(nodes: Nodes, addresses: Mapping[str, str], cidrs: Mapping[str, str], services: str) -> None:
    """Write the routes and the CNI configuration of each node, in parallel.

    Service addresses are "unreachable" until kube-proxy serves them. Otherwise packets would be lost, and a CoreDNS that starts before
    kube-proxy would wait 30 s for the API server.

    Args:
        nodes: the client of the node agent.
        addresses: address of each node on the bridge, by name.
        cidrs: pod range of each node, by name.
        services: range of the service addresses.
    """

    def one(node: str) -> None:
        routes = [f"ip route replace unreachable {services}"]
        routes += [f"ip route replace {cidr} via {addresses[other]}" for other, cidr in cidrs.items() if other != node]
        nodes.shell(node, "\n".join(routes), timeout_s=ROUTES_TIMEOUT_S)
        nodes.write(node, CNI_CONFIG_FILE, cni_config(cidrs[node]))

    in_parallel(cidrs, one)


def add_routes(nodes: Nodes, names: Sequence[str], gateways: Mapping[str, str]) -> None:
    """Add routes to these nodes, in parallel: for each address range, its gateway on the bridge. Idempotent."""
    script = "\n".join(f"ip route replace {cidr} via {address}" for cidr, address in gateways.items())
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=ROUTES_TIMEOUT_S))


def remove_routes(nodes: Nodes, names: Sequence[str], cidrs: Sequence[str]) -> None:
    """Remove routes from these nodes. Idempotent."""
    script = "\n".join(f"ip route del {cidr} 2>/dev/null || true" for cidr in cidrs)
    in_parallel(names, lambda node: nodes.shell(node, script, timeout_s=ROUTES_TIMEOUT_S))


def cni_config(cidr: str) -> str:
    """Return the CNI configuration of a node with the pod range `cidr`."""
    ipam = {"type": "host-local", "ranges": [[{"subnet": cidr}]], "routes": [{"dst": "0.0.0.0/0"}], "dataDir": "/run/cni-ipam-state"}
    ptp = {"type": "ptp", "ipMasq": False, "mtu": 1500, "ipam": ipam}
    portmap = {"type": "portmap", "capabilities": {"portMappings": True}}
    return json.dumps({"cniVersion": "0.4.0", "name": "lab", "plugins": [ptp, portmap]}, indent=1)
