"""Defines the local ports through which the lab reaches the services in a cluster.

Probes and the load generator run outside the cluster, and always connect to 127.0.0.1. They take
their ports from an `Endpoints`, so that each cluster of a run can have different ones.
"""

from dataclasses import dataclass

HOST = "127.0.0.1"

TUNNELED_CONSUL_PORT = 18510
"""If Docker runs on another machine or in a virtual machine, this port leads to Consul's servers
through the lab's own tunnel."""


@dataclass(frozen=True, slots=True)
class Endpoints:
    """Holds one cluster's ports on 127.0.0.1. The defaults are the host ports in kind-config.yaml.

    Args:
        consul_servers: one of the Consul servers.
        consul_agents: the Consul agent of any pod. Each new connection may reach another agent.
        app: the app's pods, without the load balancer.
        balancer: the app, through the load balancer.
        balancer_stats: the load balancer's status pages.
        vaults: the Vault instances. The third instance exists only with Raft storage.
        kafka: the broker's external listener.
        further_apps: the app's pods in further clusters. Each cluster gets an equal share of the
            users' requests.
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
        """Map each local port to the lab's Service behind it, as in {18080: "app:8080"}."""
        vaults = {port: f"vault-{index}-external:8200" for index, port in enumerate(self.vaults)}
        return {
            self.consul_servers: "consul-external:8500",
            self.consul_agents: "agent:8500",
            self.app: "app:8080",
            self.balancer: "balancer-external:8080",
            self.balancer_stats: "balancer-external:8404",
            **vaults,
            self.kafka: "kafka-external:19092",
        }


DEFAULT_ENDPOINTS = Endpoints()
