"""Follows each Kafka output of a shipper by itself, so that one output cannot hide the loss of another."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.adapters.kafka_topic import TopicReader
from lab.core.clock import Clock
from lab.shippers.arrivals import LineArrivals, TopicFollower
from lab.shippers.deployment import EVERY_LINE, Deployment, Output
from lab.shippers.table import Shipper
from lab.shippers.topics import topic_pattern


@dataclass(frozen=True, slots=True)
class ShipperArrivals:
    """Holds the lines that have arrived from each output of one shipper."""

    by_output: dict[Output, LineArrivals]

    @property
    def delivering(self) -> list[Output]:
        """Return the outputs from which any line of the writers has arrived."""
        return [output for output, lines in self.by_output.items() if lines.seen]

    @property
    def counted(self) -> list[Output]:
        """Return the outputs that must deliver every line: those that deliver, and those that get the same lines by the config.

        Any other output is taken to be meant for other pods. If none delivers, all are returned.
        """
        delivering = self.delivering
        routes = {EVERY_LINE, *(output.route for output in delivering)} - {""}
        return [output for output in self.by_output if output in delivering or output.route in routes or not delivering]

    def highest_number(self, stream: str) -> int:
        """Return the highest sequence number that the slowest delivering output has reached, or 0."""
        return min((self.by_output[output].highest_number(stream) for output in self.delivering), default=0)


def follow_outputs(
    deployments: Sequence[Deployment], reader: TopicReader, clock: Clock
) -> tuple[TopicFollower, dict[str, ShipperArrivals]]:
    """Return a follower of all outputs' topics, and the lines that it counts for each shipper, by name."""
    keys = {one.name: {output: f"{one.name}/{output.title}" for output in one.outputs} for one in deployments}
    patterns = {key: list(map(topic_pattern, output.topics)) for own in keys.values() for output, key in own.items()}
    follower = TopicFollower([Shipper(key) for key in patterns], reader, clock, patterns, sized=True)
    return follower, {name: ShipperArrivals({output: follower.arrivals[key] for output, key in own.items()}) for name, own in keys.items()}
