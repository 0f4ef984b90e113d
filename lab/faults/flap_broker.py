"""Defines the fault `flap-broker`, which makes Kafka come and go.

In the incident that the lab reproduces, a network upgrade did that for hours. Each time Kafka
returns, all log shippers flush at once.
"""

from signal import SIGCONT
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript
from lab.faults.fault import Period
from lab.faults.pause_broker import BROKER, BrokerOutage

SCRIPT_NAME = "lab-flap-broker"


class FlapBroker(BrokerOutage):
    """Freeze and resume the broker in turn."""

    fault: Literal["flap-broker"]
    title = "Kafka flapping"

    away_s: Period = Field(
        15,
        description="seconds frozen; the default is longer than the 5 s of silence that count as "
        "an outage",
    )
    back_s: Period = Field(
        5,
        description="seconds running in between; the default is enough for a burst from every "
        "logger, but not for its complete backlog",
    )

    def inject(self, cluster: Cluster) -> None:
        freeze = f"pkill -STOP -x {BROKER}; sleep {self.away_s:g}"
        resume = f"pkill -CONT -x {BROKER}; sleep {self.back_s:g}"
        script = f"while :; do {freeze}; {resume}; done"
        cluster.nodes.start(BackgroundScript(SCRIPT_NAME, [cluster.core], script))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(SCRIPT_NAME)
        # The script may have ended while the broker was frozen.
        cluster.nodes.signal([cluster.core], BROKER, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(SCRIPT_NAME) or cluster.nodes.stopped([cluster.core], BROKER)
