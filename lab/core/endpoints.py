"""Defines the local ports on which a cluster's services are reachable."""

from dataclasses import dataclass

HOST = "127.0.0.1"
TUNNELED_CONSUL_PORT = 18510
"""If the engine is on another machine or in a virtual machine, this port leads to Consul's servers through the lab's own tunnel."""


@dataclass(frozen=True, slots=True)
class Endpoints:
    """Holds one cluster's ports on 127.0.0.1. The defaults are the host ports in kind-config.yaml.

    Args:
        consul_servers: reaches one of the Consul servers.
        consul_agents: reaches the Consul agent of any pod. Each new connection may reach another one.
        app: reaches the app's pods directly.
        balancer: reaches the app through the load balancer.
        balancer_stats: reaches the load balancer's status pages.
        vaults: reach the Vault instances. The third instance exists only with Raft storage.
        kafka: reaches the broker's external listener.
        further_apps: reach the app's pods in further clusters, which get an equal share of the users' requests.
    """

    consul_servers: int = 18500
    consul_agents: int = 18501
    app: int = 18080
    balancer: int = 18090
    balancer_stats: int = 18404
    vaults: tuple[int, ...] = (18200, 18201, 18202)
    kafka: int = 19092
    further_apps: tuple[int, ...] = ()

    @property
    def services(self) -> dict[int, str]:
        """Map each local port to the `SERVICE:PORT` behind it in the lab's namespace."""
        return {
            self.consul_servers: "consul-external:8500",
            self.consul_agents: "agent:8500",
            self.app: "app:8080",
            self.balancer: "balancer-external:8080",
            self.balancer_stats: "balancer-external:8404",
            **{port: f"vault-{number}-external:8200" for number, port in enumerate(self.vaults)},
            self.kafka: "kafka-external:19092",
        }


DEFAULT_ENDPOINTS = Endpoints()
