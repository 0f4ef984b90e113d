"""Make Kafka come and go, as the network upgrade did for hours. At each return all loggers flush at once."""

from signal import SIGCONT
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript
from lab.faults.fault import Fault, Period
from lab.faults.pause_broker import BROKER, is_broker_silent

FLAP_LOOP = "lab-flap-broker"


class FlapBroker(Fault):
    """Freeze and resume the broker in turn."""

    fault: Literal["flap-broker"]
    target = "broker"
    own_links = (0, 1)
    title = "Kafka flapping"
    away_s: Period = Field(15, description="seconds frozen; the default is longer than the 5 s of silence that count as an outage")
    back_s: Period = Field(
        5, description="seconds running in between; the default is enough for a burst from every logger, but not for its complete backlog"
    )

    @property
    def blast_radius(self) -> str:
        return "the one broker, and all its clients"

    @property
    def stopped_program(self) -> str:
        return "Kafka"

    def inject(self, cluster: Cluster) -> None:
        script = f"while :; do pkill -STOP -x {BROKER}; sleep {self.away_s:g}; pkill -CONT -x {BROKER}; sleep {self.back_s:g}; done"
        cluster.nodes.start(BackgroundScript(FLAP_LOOP, [cluster.core], script))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(FLAP_LOOP)
        cluster.nodes.signal([cluster.core], BROKER, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(FLAP_LOOP) or cluster.nodes.stopped([cluster.core], BROKER)

    def has_effect(self, cluster: Cluster) -> bool:
        return is_broker_silent(self, cluster)
