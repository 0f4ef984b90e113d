"""Follows each output of a shipper by itself, so that one output cannot hide the loss of another."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.logs.arrivals import LineArrivals
from lab.logs.deployment import EVERY_LINE, Output
from lab.logs.destinations.destination import Destination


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


def arrivals_by_shipper(destinations: Sequence[Destination]) -> dict[str, ShipperArrivals]:
    """Return the lines of each shipper, by name, over all destinations."""
    by_shipper: dict[str, ShipperArrivals] = {}
    for destination in destinations:
        for name, by_output in destination.arrivals.items():
            by_shipper.setdefault(name, ShipperArrivals({})).by_output.update(by_output)
    return by_shipper
