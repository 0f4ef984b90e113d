"""Follows each output of a shipper by itself, so that one output cannot hide the loss of another."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.logs.arrivals import LineArrivals
from lab.logs.deployment import EVERY_LINE, Output
from lab.logs.destinations.destination import Destination
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX

FOREIGN_DUPLICATES_MIN = 3
"""If all five shippers read a pod, each line has four duplicates. A restart that sends the log again causes at most one."""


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

    def describe_other_senders(self, pods: Sequence[str], node: str) -> str:
        """Return a clause that says how other nodes have delivered lines of these pods on `node`, or an empty text.

        A shipper that reads logs through the Kubernetes API can do that. Kafka does not store the sender, so duplicates must show it.
        """
        streams = [*pods, *(pod + HEARTBEAT_SUFFIX for pod in pods)]
        for lines in self.by_output.values():
            if lines.senders is not None:
                if others := sorted({sender for stream in streams for sender in lines.senders.get(stream, ())} - {node}):
                    return f"Lines of this node's pods were sent from {join_with_and(others)}"
            elif distinct := sum(lines.distinct[stream] for stream in streams):
                duplicates = sum(lines.repeated[stream] for stream in streams) / distinct
                if duplicates >= FOREIGN_DUPLICATES_MIN:
                    return f"Each line arrived about {duplicates + 1:.0f} times, so other nodes probably send this node's lines too"
        return ""


def arrivals_by_shipper(destinations: Sequence[Destination]) -> dict[str, ShipperArrivals]:
    """Return the lines of each shipper, by name, over all destinations."""
    by_shipper: dict[str, ShipperArrivals] = {}
    for destination in destinations:
        for name, by_output in destination.arrivals.items():
            by_shipper.setdefault(name, ShipperArrivals({})).by_output.update(by_output)
    return by_shipper
