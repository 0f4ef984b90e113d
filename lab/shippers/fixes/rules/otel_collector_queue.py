"""Reads and edits the queues of the Collector's exporters, in the form that a version supports.

An exporter's `sending_queue` holds the lines that wait for the server. Its size counts requests,
items or bytes, as its `sizer` says. The lab prefers bytes, which tell how long an outage the queue
can hold, but only newer versions can count them on disk.
"""

from collections.abc import Collection
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute, signals_of, type_of
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN

MEMORY_QUEUE_BYTES = 64_000_000
"""The lines take three to four times this much memory, which fits a usual limit of 512 MiB."""
REQUEST_BYTES = 3_000_000
"""A batch has at most this size, because gRPC servers and Loki accept 4 MiB by default."""
DISK_QUEUE_REQUESTS = 10_000
"""A version that cannot count bytes gets this size. At 100 lines of 1 KB a request, it is 1 GB."""
_DEFAULT_QUEUE_SIZE = 1000
_ITEM_BYTES = 1000
_REQUEST_ITEMS = 100

BLOCKING_VERSION = "0.123.0"
"""Since this version, a full queue can stop the reading."""
BYTE_LIMITS_VERSION = "0.130.0"
"""Since this version, a queue on disk can count bytes and form batches."""
ELASTICSEARCH_RETRIES_VERSION = "0.148.0"
"""Before this version, the exporter `elasticsearch` ignores `max_retries`, stops pausing between
retries, or sends past its queue."""

GRPC_EXPORTERS = ("otlp", "otlp_grpc")
OTLP_EXPORTERS = (*GRPC_EXPORTERS, "otlphttp", "otlp_http")
LOCAL_EXPORTERS = ("debug", "logging", "nop", "file")
_WITHOUT_DEFAULT_QUEUE = ("elasticsearch", "opensearch")
_KNOWN_EXPORTERS = ("kafka", *OTLP_EXPORTERS, *_WITHOUT_DEFAULT_QUEUE, "splunk_hec", "loki")


@dataclass(frozen=True, slots=True)
class Capacity:
    """Holds the size of a queue, in "requests", "items" or "bytes"."""

    unit: str
    size: float


@dataclass(frozen=True, slots=True, repr=False)
class Queue:
    """Reads and edits the `sending_queue` of one exporter.

    A size that the user has chosen stays, unless the user allows changing it (`scope.must_keep`).
    `may_block` is false if another exporter gets the same lines, and must go on when this queue is
    full.
    """

    scope: EditScope
    name: str
    exporter: Setting
    may_block: bool

    @property
    def exporter_type(self) -> str:
        return type_of(self.name)

    @property
    def settings(self) -> Setting:
        return self.exporter["sending_queue"]

    @property
    def is_enabled(self) -> bool:
        is_on_by_default = self.exporter_type not in _WITHOUT_DEFAULT_QUEUE
        return self.settings["enabled"].flag(default=is_on_by_default)

    @property
    def will_block(self) -> bool:
        """Return whether the full queue stops the reading, once it has its edits."""
        blocks_today = self.settings["block_on_overflow"].flag()
        return blocks_today or (self.may_block and self.scope.has_version(BLOCKING_VERSION))

    @property
    def unit(self) -> str:
        """Return what the queue's size counts today."""
        return self.settings["sizer"].text() or "requests"

    @property
    def size(self) -> float:
        return self.settings["queue_size"].number(_DEFAULT_QUEUE_SIZE)

    @property
    def has_default_size(self) -> bool:
        """Return whether the config spells out the default size. Elasticsearch's is another."""
        if self.unit != "requests" or self.exporter_type == "elasticsearch":
            return False
        return self.settings["queue_size"].number(0) == _DEFAULT_QUEUE_SIZE

    @property
    def keeps_request_limit(self) -> bool:
        """Return whether the user's size in requests must stay. Small batches then waste room."""
        if self.unit != "requests":
            return False
        return self.scope.must_keep(self.settings["queue_size"], is_default=self.has_default_size)

    def version_min(self, *, on_disk: bool = False) -> str | None:
        """Return the version that this queue's edits need, or None if any will do."""
        if self.exporter_type == "elasticsearch":
            return ELASTICSEARCH_RETRIES_VERSION
        return BYTE_LIMITS_VERSION if on_disk and self.unit != "requests" else None

    def enable_edits(self) -> list[ConfigEdit]:
        """Return the edits that turn the queue on, and let it block."""
        return self.settings["enabled"].set(True, unless=self.is_enabled) + self.blocking_edits()

    def blocking_edits(self) -> list[ConfigEdit]:
        """Return the edit that lets the full queue stop the reading, if it may and does not yet."""
        blocking = self.settings["block_on_overflow"]
        return blocking.set(True) if self.will_block and not blocking.flag() else []

    def size_edits(self, *, on_disk: bool) -> list[ConfigEdit]:
        """Return the edits for a size that suits a queue on disk, or a queue in memory."""
        capacity = self._new_capacity(on_disk=on_disk)
        if capacity is None:
            return []
        size_edits = self.settings["queue_size"].set(capacity.size)
        if capacity.unit == "requests" or self.unit == "bytes":
            return size_edits

        edits = self.settings["sizer"].set("bytes") + size_edits
        # A batch without a unit uses the queue's, so its sizes would now be read as bytes.
        if self.settings["batch"].exists:
            edits += self.settings["batch"]["sizer"].add("items")
        return edits

    def _new_capacity(self, *, on_disk: bool) -> Capacity | None:
        """Return the size that the queue should get, or None if it keeps its own."""
        size = self.settings["queue_size"]
        if self.scope.must_keep(size, is_default=self.has_default_size):
            return None

        if not self.scope.has_version(BYTE_LIMITS_VERSION):
            is_too_small = on_disk and size.number(0) < DISK_QUEUE_REQUESTS
            return Capacity("requests", DISK_QUEUE_REQUESTS) if is_too_small else None

        bytes_min = DISK_BUFFER_BYTES_MIN if on_disk else REQUEST_BYTES
        if self.unit == "bytes" and size.number(0) >= bytes_min:
            return None
        return Capacity("bytes", DISK_BUFFER_BYTES if on_disk else MEMORY_QUEUE_BYTES)

    def capacity_on_disk(self) -> Capacity:
        """Return the size that the queue has after the edits for a queue on disk."""
        return self._new_capacity(on_disk=True) or Capacity(self.unit, self.size)

    def disk_bytes(self) -> float:
        """Estimate the content of the full queue on disk."""
        capacity = self.capacity_on_disk()
        if capacity.unit == "bytes":
            return capacity.size
        items = capacity.size if capacity.unit == "items" else capacity.size * _REQUEST_ITEMS
        return items * _ITEM_BYTES


def has_several_servers(route: CollectorRoute) -> bool:
    """Return whether several servers get the lines. To stop reading for one would stop them all."""
    return sum(type_of(name) not in LOCAL_EXPORTERS for name in route.exporters) > 1


def editable_queues(
    route: CollectorRoute, types: Collection[str] = _KNOWN_EXPORTERS
) -> list[Queue]:
    """Return the queues of the exporters of these types for which the lab runs a server."""
    may_block = not has_several_servers(route)
    queues = []
    for name, exporter in route.exporters.items():
        if type_of(name) in types and route.scope.is_tested_output(name):
            queues.append(Queue(route.scope, name, exporter, may_block))
    return queues


def total_disk_bytes(route: CollectorRoute) -> float:
    """Return the size of all queues on disk, of which an exporter has one for each signal."""
    queues = editable_queues(route)
    return sum(queue.disk_bytes() * len(signals_of(route.root, queue.name)) for queue in queues)


def full_queue_note(route: CollectorRoute) -> str:
    """Return the sentences that tell the user what happens when a queue is full."""
    blocking_queues = [queue for queue in editable_queues(route) if queue.will_block]
    if not blocking_queues:
        if has_several_servers(route):
            return "A full queue refuses new lines, so that the other exporters go on."
        return (
            "A full queue refuses new lines, "
            f"because only versions since {BLOCKING_VERSION} can stop reading."
        )

    note = (
        "With a full queue the Collector stops reading, "
        "and the lines wait until the kubelet removes their files."
    )
    signals = {signal for queue in blocking_queues for signal in signals_of(route.root, queue.name)}
    if other_signals := sorted(signals - {"logs"}):
        names = join_with_and(other_signals)
        note += f" The same exporter sends {names}, whose senders then wait too."
    return note
