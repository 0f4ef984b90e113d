"""Lists the links that an experiment can name, in order of cause. To add one, add its number and its module in `lab.checkers.links`
here.
"""

LINK_MODULES = {
    0: "broker_away",
    1: "log_flood",
    2: "node_starved",
    3: "nodes_not_ready",
    4: "pods_evicted",
    5: "gossip_churn",
    6: "consul_slow",
    7: "vault_down",
    8: "lb_down",
    9: "deploys_failed",
    10: "metastable",
}
FIRST_PLATFORM_LINK = 3
"""The links from this one on show a failure of the platform. Earlier ones only show the outage, the flood and its load."""
METASTABLE_LINK = 10
LINKS_OF_A_LOST_NODE = (4, 5)
"""A node that a fault takes away loses its pods and their Consul agents."""


LINKS_THAT_NEED_CONSUL = frozenset(range(5, 10))
LINKS_THAT_NEED_ONE_CLUSTER = frozenset(range(7, 10))
"""A run with several clusters does not probe Vault, the balancer and deploys."""


def unmeasured_links(*, has_consul: bool, clusters: int) -> frozenset[int]:
    """Return the links that a run with these settings has no probes for."""
    if not has_consul:
        return LINKS_THAT_NEED_CONSUL
    return LINKS_THAT_NEED_ONE_CLUSTER if clusters > 1 else frozenset()
