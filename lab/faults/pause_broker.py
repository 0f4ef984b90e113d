"""Make Kafka unreachable as the network upgrade did: the broker keeps its connections and answers nobody."""

from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

BROKER = "java"
"""Kafka is the only Java program on the core node."""
WITNESS_TIMEOUT_S = 2.0
"""`has_effect` waits this long for the broker. A running broker answers a metadata request within 10 ms."""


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
        return not cluster.broker_answers(WITNESS_TIMEOUT_S)
