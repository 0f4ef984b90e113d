"""Lists the links that an experiment can name.

A *link* is one step of the cascade, from Kafka's outage (0) to a platform that does not recover
(10). Experiments name links by number. To add a link, write its module in `lab.checkers.links`, and
add a line to `LINK_MODULES`.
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
"""The module in `lab.checkers.links` that checks each link. Causes come before their effects."""

FIRST_PLATFORM_LINK = 3
"""The links from this one on show a failure of the platform. Earlier links only show the outage,
the flood of logs and its load."""

METASTABLE_LINK = 10
"""This link fires if the platform stays down after its trigger is gone."""

LINKS_OF_A_LOST_NODE = (4, 5)
"""These links fire when a fault takes a node away, with its pods and their Consul agents."""

LINKS_THAT_NEED_CONSUL = frozenset(range(5, 10))
"""A run without Consul also has no Vault and no balancer, and cannot measure these links."""

LINKS_THAT_NEED_ONE_CLUSTER = frozenset(range(7, 10))
"""A run with several clusters does not probe Vault, the balancer and deploys."""


def unmeasured_links(*, has_consul: bool, clusters: int) -> frozenset[int]:
    """Return the links for which a run with these settings has no probes."""
    if not has_consul:
        return LINKS_THAT_NEED_CONSUL
    if clusters > 1:
        return LINKS_THAT_NEED_ONE_CLUSTER
    return frozenset()
