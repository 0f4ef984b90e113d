"""Holds the part of a Fluent Bit config that the fixes may edit, and limits its buffers.

The lab proves a fix by a test, in which some pods log numbered lines. Only the sections that these
lines pass are edited. Each fix must be valid without the others, so several contain the same
limits. librdkafka is the Kafka client inside Fluent Bit, which has a queue of its own.
"""

from dataclasses import dataclass, replace

from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Choice
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, read_pipeline, tested_pipeline
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN

KAFKA_QUEUE_LINES = 10_000
"""Fluent Bit sleeps for a second when the queue is full, so a smaller one would limit the rate."""
MEMORY_BUFFER_MB = 32
"""This fits into the usual memory limits of a Fluent Bit pod."""
KAFKA_QUEUE_NOTE = "A restart during an outage can still lose the lines in librdkafka's queue."

_DEFAULT_KAFKA_QUEUE_LINES = 100_000
_DISK_LIMIT = "storage.total_limit_size"
_NEW_DISK_LIMIT = "1G"  # This is `DISK_BUFFER_BYTES` in Fluent Bit's notation.


@dataclass(frozen=True, slots=True, repr=False)
class FluentBitRoute:
    """Holds a config's sections. The methods return edits, and change nothing.

    Args:
        whole: all sections of the config.
        tested: those that get the test's lines, without outputs for which it runs no server.
        remote_outputs: the outputs that get the lines and send them to a server. With a Kafka
            output and an S3 output, this has both, and `tested` has only the first.
    """

    scope: EditScope
    whole: Pipeline
    tested: Pipeline
    remote_outputs: list[Setting]

    @property
    def has_kafka(self) -> bool:
        return bool(self.tested.outputs_of("kafka"))

    @property
    def choices(self) -> tuple[Choice, ...]:
        """Return what the user must allow: a full buffer pauses the input for all its outputs."""
        return ("block-outputs",) if len(self.remote_outputs) > 1 else ()

    def disk_bytes_max(self) -> float:
        """Return the size that the buffers on disk can reach together, after the fixes."""
        limits_bytes = [output[_DISK_LIMIT].number(0) for output in self.remote_outputs]
        return sum(max(limit_bytes, DISK_BUFFER_BYTES) for limit_bytes in limits_bytes)

    def kafka_queue_edits(self) -> list[ConfigEdit]:
        """Return the edits that shrink librdkafka's queue, whose lines end with the process."""
        edits = []
        for output in self.tested.outputs_of("kafka"):
            size = output["rdkafka.queue.buffering.max.messages"]
            lines = size.number(0)
            is_unset_or_unlimited = lines <= 0
            if is_unset_or_unlimited or lines > KAFKA_QUEUE_LINES:
                is_default = lines == _DEFAULT_KAFKA_QUEUE_LINES
                edits += self.scope.limit_edits(size, KAFKA_QUEUE_LINES, is_default=is_default)
        return edits

    def memory_limit_edits(self) -> list[ConfigEdit]:
        """Return the edits that give each input a `mem_buf_limit`.

        The limit stops a buffer in memory from growing. With a buffer on disk, it unloads the full
        chunks, which would otherwise leave no room for retries.
        """
        edits = []
        for source in self.tested.inputs:
            edits += source["mem_buf_limit"].add(f"{MEMORY_BUFFER_MB}M")
        return edits

    def disk_limit_edits(self, *, raises_small_limits: bool = False) -> list[ConfigEdit]:
        """Return the edits that give each output a disk limit if it has none, or a small one."""
        edits = []
        for limit in self._disk_limits():
            is_unset = limit.number(0) < 1
            if is_unset or (raises_small_limits and _is_small(limit)):
                edits += self.scope.limit_edits(limit, _NEW_DISK_LIMIT)
        return edits

    def has_small_disk_limit(self) -> bool:
        """Return whether an output has a small limit on disk that a fix may raise."""
        limits = self._disk_limits()
        return any(_is_small(limit) and not self.scope.must_keep(limit) for limit in limits)

    def smallest_buffer_bytes(self, edits: list[ConfigEdit]) -> int:
        """Return the smallest limit on disk that an output has after these edits."""
        edited_places = {(edit.file, edit.path) for edit in edits}
        sizes_bytes = [
            DISK_BUFFER_BYTES if (limit.file, limit.path) in edited_places else limit.number(0)
            for limit in self._disk_limits()
        ]
        return int(min(sizes_bytes, default=0))

    def _disk_limits(self) -> list[Setting]:
        return [output[_DISK_LIMIT] for output in self.tested.outputs]


def _is_small(disk_limit: Setting) -> bool:
    return 1 <= disk_limit.number(0) < DISK_BUFFER_BYTES_MIN


def find_route(scope: EditScope) -> FluentBitRoute:
    """Follow the test's lines through a config."""
    whole = read_pipeline(scope.config)
    reached = tested_pipeline(scope, whole)
    remote_outputs = reached.remote_outputs()
    editable = [output for output in remote_outputs if scope.is_tested_output(output["name"].value)]
    return FluentBitRoute(scope, whole, replace(reached, outputs=editable), remote_outputs)
