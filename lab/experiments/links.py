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
