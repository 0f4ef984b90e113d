"""Make Kafka unreachable as the network upgrade did: the broker keeps its connections and answers nobody."""

from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

BROKER = "java"
"""Kafka is the only Java program on the core node."""
WITNESS_TIMEOUT_S = 2.0
"""`has_effect` waits this long for the broker. A running broker answers a metadata request within 10 ms."""


def is_broker_silent(fault: Fault, cluster: Cluster) -> bool:
    """Return whether the broker gives no answer. The wait must end before a short fault does."""
    return not cluster.broker_answers(min(WITNESS_TIMEOUT_S, (fault.heal_at_s - fault.inject_at_s) / 2))


class PauseBroker(Fault):
    """Freeze the broker's processes."""

    fault: Literal["pause-broker"]
    target = "broker"
    own_links = (0, 1)
    title = "Kafka away"

    @property
    def blast_radius(self) -> str:
        return "the one broker, and all its clients"

    @property
    def stopped_program(self) -> str:
        return "Kafka"

    def inject(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], BROKER, SIGSTOP)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], BROKER, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.stopped([cluster.core], BROKER)

    def has_effect(self, cluster: Cluster) -> bool:
        return is_broker_silent(self, cluster)
