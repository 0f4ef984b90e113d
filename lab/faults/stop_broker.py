"""Shuts Kafka down, so that its connections close and new ones are refused."""

from signal import SIGCONT, SIGSTOP, SIGTERM
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.pause_broker import BROKER, is_broker_silent

RESTARTER_PROGRAM = "kafka-restarter"
"""This shell restarts the broker unless it is frozen (manifests/factors/stoppable-kafka)."""


class StopBroker(Fault):
    """Shut the broker down, and start it again with its data when the fault is healed."""

    fault: Literal["stop-broker"]
    target = "broker"
    own_links = (0, 1)
    title = "Kafka stopped"

    @property
    def blast_radius(self) -> str:
        return "the one broker, and all its clients"

    @property
    def stopped_program(self) -> str:
        return "Kafka"

    def inject(self, cluster: Cluster) -> None:
        if cluster.nodes.signal([cluster.core], RESTARTER_PROGRAM, SIGSTOP):
            cluster.nodes.signal([cluster.core], BROKER, SIGTERM)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], RESTARTER_PROGRAM, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.stopped([cluster.core], RESTARTER_PROGRAM)

    def has_effect(self, cluster: Cluster) -> bool:
        return is_broker_silent(self, cluster)
