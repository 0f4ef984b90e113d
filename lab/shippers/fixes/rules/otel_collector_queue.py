"""Edits the queue and the batches of one exporter of the Collector, in the form that its version has."""

from dataclasses import dataclass

from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.rules.otel_collector_pipeline import kind
from lab.shippers.fixes.rules.scope import Scope
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN

MEMORY_QUEUE_BYTES = 64_000_000
"""This was chosen because the lines take three to four times as much memory, and 512 MiB is a usual limit."""
REQUEST_BYTES = 3_000_000
"""gRPC servers and Loki accept 4 MiB by default."""
DISK_QUEUE_REQUESTS = 10_000
"""A version without limits in bytes gets this many. With 100 lines of 1 KB in each request, they take 1 GB."""
BLOCKING, BYTE_LIMITS = "0.123.0", "0.130.0"
"""Since these versions a full queue can stop the reading, and a queue on disk can count bytes and form batches."""
ELASTICSEARCH_RETRIES = "0.148.0"
"""Before this version, the exporter `elasticsearch` ignores `max_retries`, stops pausing between retries, or sends past its queue."""
WITHOUT_DEFAULT_QUEUE = ("elasticsearch", "opensearch")


@dataclass(frozen=True, slots=True, repr=False)
class Queue:
    """Gives access to an exporter's `sending_queue`. `may_block` is false if another exporter gets the same lines, and must go on."""

    scope: Scope
    name: str
    exporter: Setting
    may_block: bool

    @property
    def settings(self) -> Setting:
        """Return its group of settings."""
        return self.exporter["sending_queue"]

    @property
    def is_enabled(self) -> bool:
        """Return whether the exporter has a queue today."""
        return self.settings["enabled"].flag(default=kind(self.name) not in WITHOUT_DEFAULT_QUEUE)

    @property
    def blocks(self) -> bool:
        """Return whether it stops the reading when it is full, after its edits."""
        return self.settings["block_on_overflow"].flag() or (self.may_block and self.scope.has_version(BLOCKING))

    @property
    def unit(self) -> str:
        """Return what its size counts today."""
        return self.settings["sizer"].text() or "requests"

    @property
    def has_default_size(self) -> bool:
        """Return whether its size is the Collector's default for most exporters."""
        return (self.unit, self.settings["queue_size"].number(0)) == ("requests", 1000) and kind(self.name) != "elasticsearch"

    @property
    def keeps_request_limit(self) -> bool:
        """Return whether the user limits it by requests, so that smaller requests would shrink it."""
        return self.unit == "requests" and self.scope.must_keep(self.settings["queue_size"], is_default=self.has_default_size)

    def version_min(self, *, on_disk: bool = False) -> str:
        """Return the oldest version in which edits of this exporter work together with the settings that it keeps."""
        if kind(self.name) == "elasticsearch":
            return ELASTICSEARCH_RETRIES
        return BYTE_LIMITS if on_disk and self.unit != "requests" else ""

    def turned_on(self) -> list[ConfigEdit]:
        """Return the edits that turn it on, and let it stop the reading when it is full."""
        blocking = self.settings["block_on_overflow"]
        return self.settings["enabled"].set(True, unless=self.is_enabled) + blocking.set(True, unless=blocking.flag() or not self.blocks)

    def limited(self, *, on_disk: bool) -> list[ConfigEdit]:
        """Return the edits that turn it on, and give it a limit that fits its place."""
        return self.turned_on() + self._size(on_disk=on_disk)

    def _size(self, *, on_disk: bool) -> list[ConfigEdit]:
        queue, size, is_default = self.settings, self.settings["queue_size"], self.has_default_size
        if not self.scope.has_version(BYTE_LIMITS):
            is_enough = not on_disk or size.number(0) >= DISK_QUEUE_REQUESTS
            return self.scope.limit(size, DISK_QUEUE_REQUESTS, unless=is_enough, is_default=is_default)
        in_bytes = self.unit == "bytes"
        is_enough = in_bytes and size.number(0) >= (DISK_BUFFER_BYTES_MIN if on_disk else REQUEST_BYTES)
        edits = self.scope.limit(size, DISK_BUFFER_BYTES if on_disk else MEMORY_QUEUE_BYTES, unless=is_enough, is_default=is_default)
        if not edits or in_bytes:
            return edits
        unit = queue["batch"]["sizer"].add("items") if queue["batch"].exists else []  # The batch would take the queue's new unit.
        return [*queue["sizer"].set("bytes"), *edits, *unit]

    def on_disk(self) -> tuple[str, float]:
        """Return the unit and the size of its limit, once it is on disk."""
        if not self._size(on_disk=True):
            return self.unit, self.settings["queue_size"].number(1000)
        return ("bytes", DISK_BUFFER_BYTES) if self.scope.has_version(BYTE_LIMITS) else ("requests", DISK_QUEUE_REQUESTS)

    def disk_bytes(self) -> float:
        """Return the size of its content when it is full. A request counts as 100 lines of 1 KB."""
        unit, size = self.on_disk()
        return size * {"bytes": 1, "items": 1000}.get(unit, 100_000)

    def batch_bytes(self) -> int:
        """Return the largest batch that the destination takes. The Collector measures it as protobuf, and JSON is larger."""
        is_json = "json" in (self.exporter["logs"]["encoding"].text() or self.exporter["encoding"].text())
        if kind(self.name) == "kafka":
            return int(self.exporter["producer"]["max_message_bytes"].number(1_000_000) * (0.6 if is_json else 0.9))
        return REQUEST_BYTES // 2 if is_json else REQUEST_BYTES

    def batching(self, processor: Setting | None) -> list[ConfigEdit]:
        """Return the edits that let it form batches, in place of a batch processor whose limit and time-out it takes over."""
        batch, size = self.settings["batch"], self.batch_bytes()
        limit, in_bytes = batch["max_size"].number(0), (batch["sizer"].text() or self.unit) == "bytes"
        if limit and (self.scope.must_keep(batch["max_size"]) or (in_bytes and limit <= size)):
            return []
        unit, least = "bytes", 1 if kind(self.name) == "kafka" else size // 3  # Kafka's client joins small messages by itself.
        lines = int(processor["send_batch_max_size"].number(0)) if processor else 0
        if processor and lines and self.scope.must_keep(processor["send_batch_max_size"]):
            unit, least, size = "items", min(int(processor["send_batch_size"].number(8192)), lines), lines
        if unit == self.unit:  # The Collector does not start if the queue cannot hold the smallest batch.
            least = min(least, int(self.settings["queue_size"].number(1000)))
        timeout = (processor and processor["timeout"].value) or "200ms"  # Only versions since 0.138 have this as the default.
        return [
            *batch["sizer"].set(unit),
            *batch["min_size"].set(least),
            *batch["max_size"].set(size),
            *batch["flush_timeout"].add(timeout),
        ]
