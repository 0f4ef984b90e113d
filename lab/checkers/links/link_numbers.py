"""Names the numbers of the links, which are the steps of the cascade.

Experiment files, verdicts and messages identify a link by its number, so the numbers never change.
They are plain integers, and a module can use them without importing the links' checks.
"""

from lab.experiments.links import FIRST_PLATFORM_LINK, METASTABLE_LINK

KAFKA_LINK = 0  # The Kafka broker does not answer.
FLOOD_LINK = 1  # Logs pile up, and then flood the broker.
STARVATION_LINK = 2  # A node's kubelet and container runtime starve.
NODE_LOSS_LINK = 3  # Nodes become NotReady.
EVICTION_LINK = 4  # Their pods are evicted.
GOSSIP_LINK = 5  # Members of Consul's gossip pool fail, leave and join.
CONSUL_LINK = 6  # Consul answers slowly.
VAULT_LINK = 7  # Vault is down.
BALANCER_LINK = 8  # The load balancer fails.
DEPLOY_LINK = 9  # Deploys fail.

LINKS_BEFORE_GOSSIP = range(KAFKA_LINK, GOSSIP_LINK)
"""Links 0 to 4 concern Kafka and Kubernetes, whereas all later links involve Consul."""
TRIGGER_LINKS = (KAFKA_LINK, FLOOD_LINK)
"""A fault of Kafka causes links 0 and 1 directly, whatever the machine does."""


def is_platform_link(number: int) -> bool:
    """Return whether a link shows a failing platform. The metastable link only sums these up."""
    return number >= FIRST_PLATFORM_LINK and number != METASTABLE_LINK
