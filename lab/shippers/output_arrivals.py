"""Follows each output of a shipper by itself, so that one output cannot hide another's loss.

Lines are counted by *stream*. Each writer pod has two: its counted lines under the pod's name, and
its *heartbeats*, which only show that the shipper still sends, under that name with a suffix.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.deployments.deployment import EVERY_LINE, Output
from lab.deployments.destinations.destination import Destination
from lab.logs.arrivals import LineArrivals
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX

FOREIGN_DUPLICATES_MIN = 3
"""With this many duplicates of each line, other nodes probably send it too. If all five nodes read
a pod, a line has four duplicates, while a restart that sends the log again causes at most one."""


@dataclass(frozen=True, slots=True)
class ShipperArrivals:
    """Holds the lines that have arrived from each output of one shipper."""

    by_output: dict[Output, LineArrivals]

    @property
    def delivering(self) -> list[Output]:
        """Return the outputs from which any line of a writer pod has arrived."""
        return [output for output, lines in self.by_output.items() if lines.seen]

    @property
    def all_deliver(self) -> bool:
        return len(self.delivering) == len(self.by_output)

    @property
    def required_outputs(self) -> list[Output]:
        """Return the outputs that must deliver every line.

        These are the outputs that deliver, and those with the same *route*, which is the config's
        rule for the lines that an output gets, such as `kube.*`. Any other output is assumed to
        serve other pods. If none delivers, all are returned.
        """
        delivering = self.delivering
        if not delivering:
            return list(self.by_output)

        routes = {EVERY_LINE} | {output.route for output in delivering if output.route}
        same_route = [output for output in self.by_output if output.route in routes]
        return [output for output in self.by_output if output in (*delivering, *same_route)]

    def highest_number(self, stream: str) -> int:
        """Return the highest sequence number of the slowest delivering output, or 0."""
        numbers = [self.by_output[output].highest_number(stream) for output in self.delivering]
        return min(numbers, default=0)

    def describe_other_senders(self, pods: Sequence[str], node: str) -> str:
        """Describe the lines of `pods` that a node other than `node` sent, or return "" if none.

        A shipper that reads logs through the Kubernetes API can do that.
        """
        streams = [*pods, *(pod + HEARTBEAT_SUFFIX for pod in pods)]
        for lines in self.by_output.values():
            if lines.senders is None:  # Kafka does not store the sender.
                description = _describe_copies(lines, streams)
            else:
                senders = {sender for stream in streams for sender in lines.senders.get(stream, ())}
                description = _describe_other_nodes(sorted(senders - {node}))
            if description:
                return description
        return ""


def _describe_copies(lines: LineArrivals, streams: Sequence[str]) -> str:
    distinct = sum(lines.distinct[stream] for stream in streams)
    repeated = sum(lines.repeated[stream] for stream in streams)
    duplicates_per_line = repeated / distinct if distinct else 0.0
    if duplicates_per_line < FOREIGN_DUPLICATES_MIN:
        return ""
    return (
        f"Each line arrived about {duplicates_per_line + 1:.0f} times, "
        "so other nodes probably send this node's lines too"
    )


def _describe_other_nodes(nodes: list[str]) -> str:
    return f"Lines of this node's pods were sent from {join_with_and(nodes)}" if nodes else ""


def arrivals_by_shipper(destinations: Sequence[Destination]) -> dict[str, ShipperArrivals]:
    """Return the lines of each shipper, by name, over all destinations."""
    merged: dict[str, dict[Output, LineArrivals]] = {}
    for destination in destinations:
        for name, by_output in destination.arrivals.items():
            merged.setdefault(name, {}).update(by_output)
    return {name: ShipperArrivals(by_output) for name, by_output in merged.items()}
