"""Defines the fault `pause-broker`, which starts the cascade by making Kafka unreachable.

A frozen broker keeps its connections and answers nobody, as during the incident's network upgrade.
The other faults on the broker share the base class in this file.
"""

from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

BROKER = "java"
"""The broker is found by this program name, since it is the only Java program on the core node."""

WITNESS_TIMEOUT_S = 2.0
"""A broker counts as silent after this time. A running one answers within 10 ms."""


class BrokerOutage(Fault):
    """Defines what the faults share that take the broker away from all its clients."""

    target = "broker"
    own_links = (0, 1)  # Kafka is away, and the logs pile up.

    @property
    def blast_radius(self) -> str:
        return "the one broker, and all its clients"

    @property
    def stopped_program(self) -> str:
        return "Kafka"

    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether the broker leaves a metadata request unanswered."""
        # The wait must end before a short fault does, or the healed broker would answer.
        duration_s = self.heal_at_s - self.inject_at_s
        return not cluster.broker_answers(min(WITNESS_TIMEOUT_S, duration_s / 2))


class PauseBroker(BrokerOutage):
    """Freeze the broker's processes."""

    fault: Literal["pause-broker"]
    title = "Kafka away"

    def inject(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], BROKER, SIGSTOP)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], BROKER, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.stopped([cluster.core], BROKER)
