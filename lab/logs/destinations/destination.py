"""Defines what a shipper test needs from the server to which the shippers write."""

from collections.abc import Mapping, Sequence
from typing import Literal, Protocol, runtime_checkable

from lab.faults.fault import Fault
from lab.logs.arrivals import LineArrivals
from lab.logs.deployment import Output

Rejection = Literal["429", "500", "503", "login", "bulk-items", "field-type", "batch-size", "rejected-line"]
"""These are the reasons for which a server turns lines away. The last three depend on the lines, and the others are injected."""


class Destination(Protocol):
    """Counts the lines that have reached one server, or several that fail together. It serves some outputs of the shippers."""

    @property
    def title(self) -> str:
        """Return its name at the start of a sentence, such as `Kafka`."""

    @property
    def arrivals(self) -> Mapping[str, Mapping[Output, LineArrivals]]:
        """Return the lines that it has acknowledged to each of its outputs, by the name of the shipper."""

    def read(self, written: Mapping[str, int], timeout_s: float) -> None:
        """Count all lines that have arrived by now. `written` has the number of lines that each pod has written.

        Raises:
            Unavailable: the server does not answer, or the time is up. The next call continues where this one stopped.
        """

    def freeze(self) -> Fault:
        """Return the fault with which it keeps its connections and answers no node."""

    def answers(self) -> bool:
        """Return whether it answers within a few seconds."""


@runtime_checkable
class Recreatable(Protocol):
    """Represents a destination whose topics can be deleted and created again."""

    def topic_ids(self) -> dict[str, str]:
        """Return the id of each of the shippers' topics that exists."""

    def delete_topics(self, names: Sequence[str]) -> None:
        """Delete these topics."""

    def create_topics(self, names: Sequence[str]) -> None:
        """Create these topics, unless a shipper has already made the server do so."""


@runtime_checkable
class Rejecting(Protocol):
    """Represents a destination that answers with errors."""

    def reject(self, node: str, reason: Rejection) -> Fault:
        """Return the fault with which it rejects what one node sends. Other nodes are served as before."""

    def ports(self, shipper: str, output: Output) -> list[int]:
        """Return the ports of its pod that only this output of a shipper uses."""

    def rejections(self, node: str, reason: Rejection) -> Mapping[str, int]:
        """Return how many requests or items from a node it has rejected for this reason so far, by the name of the shipper."""
