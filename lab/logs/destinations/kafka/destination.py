"""Counts the lines in the shippers' topics, each output by itself."""

from collections.abc import Mapping, Sequence

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kafka_topic import FETCH_TIMEOUT_S, TopicReader
from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.faults.fault import Fault
from lab.faults.pause_broker import WITNESS_TIMEOUT_S, PauseBroker
from lab.logs.arrivals import TopicFollower
from lab.logs.deployment import Deployment
from lab.logs.table import Shipper
from lab.logs.topics import topic_pattern

_retried = retry(retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(3), reraise=True)


class KafkaDestination:
    """Implements `Destination` and `Recreatable` for the Kafka outputs of these deployments."""

    title = "Kafka"

    def __init__(self, cluster: Cluster, reader: TopicReader, deployments: Sequence[Deployment]) -> None:
        keys = {one.name: {output: f"{one.name}/{output.title}" for output in one.outputs if output.kind == "kafka"} for one in deployments}
        patterns = {key: list(map(topic_pattern, output.topics)) for own in keys.values() for output, key in own.items()}
        self._cluster = cluster
        self._reader = reader
        self._follower = TopicFollower([Shipper(key) for key in patterns], reader, cluster.clock, patterns, sized=True)
        self.arrivals = {name: {output: self._follower.arrivals[key] for output, key in own.items()} for name, own in keys.items() if own}

    def read(self, written: Mapping[str, int], timeout_s: float) -> None:
        """Read all topics to their ends."""
        self._follower.expect(written)
        self._follower.poll(timeout_s)

    def freeze(self) -> Fault:
        """Return the fault that freezes the broker."""
        return PauseBroker(fault="pause-broker")

    def answers(self) -> bool:
        """Return whether the broker answers."""
        return self._cluster.broker_answers(WITNESS_TIMEOUT_S)

    @_retried
    def topic_ids(self) -> dict[str, str]:
        """Return the id of each of the shippers' topics that exists."""
        return {partition.topic: partition.topic_id for _, partition in self._follower.partitions()}

    def delete_topics(self, names: Sequence[str]) -> None:
        """Delete these topics."""
        self._reader.delete_topics(names)

    @_retried
    def create_topics(self, names: Sequence[str]) -> None:
        """Create these topics, unless a shipper has already made Kafka do so."""
        self._reader.create_topics(names, FETCH_TIMEOUT_S)
