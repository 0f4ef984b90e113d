"""Counts the lines in the shippers' topics.

Each output is counted by itself, because a second output could otherwise hide the loss of the
first. One `TopicFollower` reads all topics, and treats each output as a shipper of its own.
"""

from collections.abc import Mapping, Sequence

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kafka_topic import FETCH_TIMEOUT_S, TopicReader
from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.deployments.deployment import Deployment, Output
from lab.deployments.topics import topic_pattern
from lab.faults.fault import Fault
from lab.faults.pause_broker import WITNESS_TIMEOUT_S as HEALTH_TIMEOUT_S
from lab.faults.pause_broker import PauseBroker
from lab.logs.arrivals import LineArrivals
from lab.logs.follower import TopicFollower
from lab.logs.table import Shipper

_retry_if_unavailable = retry(
    retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(3), reraise=True
)


class KafkaDestination:
    """Implements `Destination` and `HasTopics` for the Kafka outputs of some deployments."""

    title = "Kafka"

    def __init__(
        self, cluster: Cluster, reader: TopicReader, deployments: Sequence[Deployment]
    ) -> None:
        self._cluster = cluster
        self._reader = reader

        outputs = []
        for deployment in deployments:
            kafka_outputs = [output for output in deployment.outputs if output.kind == "kafka"]
            outputs += [(deployment.name, output) for output in kafka_outputs]

        topic_patterns = {
            _key(shipper, output): list(map(topic_pattern, output.topics))
            for shipper, output in outputs
        }
        followed = [Shipper(key) for key in topic_patterns]
        self._follower = TopicFollower(followed, reader, cluster.clock, topic_patterns, sized=True)

        self.arrivals: dict[str, dict[Output, LineArrivals]] = {}
        for shipper, output in outputs:
            lines = self._follower.arrivals[_key(shipper, output)]
            self.arrivals.setdefault(shipper, {})[output] = lines

    def read(self, written: Mapping[str, int], timeout_s: float) -> None:
        """Count the new lines. `written` has the number of lines that each pod has written."""
        self._follower.expect(written)
        self._follower.poll(timeout_s)

    def freeze(self) -> Fault:
        return PauseBroker(fault="pause-broker")

    def answers(self) -> bool:
        return self._cluster.broker_answers(HEALTH_TIMEOUT_S)

    @_retry_if_unavailable
    def topic_ids(self) -> dict[str, str]:
        """Return the id of each existing topic by its name. A recreated topic has a new id."""
        return {partition.topic: partition.topic_id for _, partition in self._follower.partitions()}

    def delete_topics(self, names: Sequence[str]) -> None:
        self._reader.delete_topics(names)

    @_retry_if_unavailable
    def create_topics(self, names: Sequence[str]) -> None:
        self._reader.create_topics(names, FETCH_TIMEOUT_S)


def _key(shipper: str, output: Output) -> str:
    """Return the name by which the follower knows an output, such as "fluent-bit/logs"."""
    return f"{shipper}/{output.title}"
