"""Names the numbers of the links that the report treats specially.

A *link* is one step of the cascade, and *fires* when the run shows that step.
`lab.experiments.links` lists them all.
"""

OUTAGE_LINK = 0
FLOOD_LINK = 1
STARVED_LINK = 2
LOST_NODES_LINK = 3
EVICTIONS_LINK = 4
GOSSIP_LINK = 5
CONSUL_LINK = 6
VAULT_LINK = 7
BALANCER_LINK = 8
DEPLOYS_LINK = 9
