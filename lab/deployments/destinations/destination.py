"""Defines what a shipper test needs from a server to which the shippers write.

Every server is a `Destination`. Some scenarios need more, and apply only to a destination that is
also `HasTopics` or `Rejecting`.
"""

from collections.abc import Mapping, Sequence
from typing import Literal, Protocol, runtime_checkable

from lab.deployments.deployment import Output
from lab.faults.fault import Fault
from lab.logs.arrivals import LineArrivals

Rejection = Literal[
    # The lab can inject these.
    "429",
    "500",
    "503",
    "login",  # The server refuses a valid login.
    "bulk-items",  # Half of the items of a bulk request fail.
    # The shipper's own requests cause these.
    "field-type",  # A field's type conflicts with that in earlier lines.
    "batch-size",  # A request is too large.
    "rejected-line",  # A line has the text that the server always rejects.
]


class Destination(Protocol):
    """Counts the lines that have reached one server, or several servers that fail together."""

    @property
    def title(self) -> str:
        """Return the destination's name at the start of a sentence, such as `Kafka`."""

    @property
    def arrivals(self) -> Mapping[str, Mapping[Output, LineArrivals]]:
        """Return the acknowledged lines, by the shipper's name and by the output that sent them."""

    def read(self, written: Mapping[str, int], timeout_s: float) -> None:
        """Fetch the new lines into `arrivals`.

        `written` has the number of lines that each of the test's pods has written so far.

        Raises:
            Unavailable: the server does not answer, or the time is up. The next call continues
                where this one stopped.
        """

    def freeze(self) -> Fault:
        """Return a fault, not yet injected, in which the server keeps connections but is silent."""

    def answers(self) -> bool:
        """Ask the server, and return whether it answers within a few seconds."""


@runtime_checkable
class HasTopics(Protocol):
    """Represents a destination whose topics can be deleted and created again."""

    def topic_ids(self) -> dict[str, str]:
        """Return the id of each of the shippers' topics that exists, by the topic's name."""

    def delete_topics(self, names: Sequence[str]) -> None:
        """Delete these topics."""

    def create_topics(self, names: Sequence[str]) -> None:
        """Create these topics, unless a shipper has already made the server do so."""


@runtime_checkable
class Rejecting(Protocol):
    """Represents a destination that can answer with errors."""

    def reject(self, node: str, reason: Rejection) -> Fault:
        """Return the fault that rejects what one node sends. Other nodes are served as before."""

    def ports(self, shipper: str, output: Output) -> list[int]:
        """Return the ports of the server's pod that only this output of a shipper uses."""

    def rejections(self, node: str, reason: Rejection) -> Mapping[str, int]:
        """Return how many of a node's requests or items were rejected so far, by shipper."""
