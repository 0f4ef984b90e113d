"""Defines the fault `stop-broker`, which closes Kafka's connections and refuses new ones.

For this fault, the broker runs under a shell that restarts it (manifests/factors/stoppable-kafka).
Freezing that shell keeps the broker down, and resuming it brings the broker back without the delay
of the kubelet's restart back-off.
"""

from signal import SIGCONT, SIGSTOP, SIGTERM
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.pause_broker import BROKER, BrokerOutage

RESTARTER_PROGRAM = "kafka-restarter"


class StopBroker(BrokerOutage):
    """Shut the broker down, and start it again with its data when the fault is healed."""

    fault: Literal["stop-broker"]
    title = "Kafka stopped"

    def inject(self, cluster: Cluster) -> None:
        frozen_restarters = cluster.nodes.signal([cluster.core], RESTARTER_PROGRAM, SIGSTOP)
        # Without a restarter, the heal could not bring the broker back.
        if frozen_restarters:
            cluster.nodes.signal([cluster.core], BROKER, SIGTERM)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], RESTARTER_PROGRAM, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.stopped([cluster.core], RESTARTER_PROGRAM)
