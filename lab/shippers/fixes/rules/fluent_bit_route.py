"""Holds the part of a Fluent Bit config that the test's lines pass, and limits its buffers.

Each fix must be valid without the others, so several fixes contain the same limits. The methods of
`FluentBitRoute` return these edits, and change nothing. librdkafka is the Kafka client inside
Fluent Bit, which has a queue of its own.
"""

from dataclasses import dataclass, replace

from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Choice
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, read_pipeline, tested_pipeline
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES

KAFKA_QUEUE_LINES = 10_000
"""Fluent Bit sleeps for a second when the queue is full, so a smaller one would limit the rate."""
MEMORY_BUFFER_MB = 32
"""Chosen: this fits into the usual memory limits of a Fluent Bit pod."""
KAFKA_QUEUE_NOTE = "A restart during an outage can still lose the lines in librdkafka's queue."

_DEFAULT_KAFKA_QUEUE_LINES = 100_000
_DISK_LIMIT = "storage.total_limit_size"
_NEW_DISK_LIMIT = "1G"  # This is `DISK_BUFFER_BYTES` in Fluent Bit's notation.


@dataclass(frozen=True, slots=True, repr=False)
class FluentBitRoute:
    """Holds the sections that the test's lines pass.

    Args:
        scope: what the rules may edit.
        whole: all sections of the config.
        tested: the sections that get the lines, with only the outputs that the rules may edit.
        remote_outputs: all outputs that get the lines and send them to a server.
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
        """Return what the user must allow, since a dead output's chunks take the others' room."""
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
            if not 0 < lines <= KAFKA_QUEUE_LINES:
                is_default = lines == _DEFAULT_KAFKA_QUEUE_LINES
                edits += self.scope.set_limit(size, KAFKA_QUEUE_LINES, is_default=is_default)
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

    def disk_limit_edits(self, *, bytes_min: int = 1) -> list[ConfigEdit]:
        """Return the edits that set each output's disk limit if it is missing or too small."""
        edits = []
        for output in self.tested.outputs:
            limit = output[_DISK_LIMIT]
            if limit.number(0) < bytes_min:
                edits += self.scope.set_limit(limit, _NEW_DISK_LIMIT)
        return edits

    def smallest_buffer_bytes(self, edits: list[ConfigEdit]) -> int:
        """Return the smallest limit on disk that an output has after these edits."""
        sizes_bytes = []
        for output in self.tested.outputs:
            limit = output[_DISK_LIMIT]
            is_edited = any(edit in edits for edit in limit.set(_NEW_DISK_LIMIT))
            sizes_bytes.append(DISK_BUFFER_BYTES if is_edited else limit.number(0))
        return int(min(sizes_bytes, default=0))


def find_route(scope: EditScope) -> FluentBitRoute:
    """Follow the test's lines through a config."""
    whole = read_pipeline(scope.config)
    reached = tested_pipeline(scope, whole)
    remote_outputs = reached.remote_outputs()
    editable = [output for output in remote_outputs if scope.is_tested_output(output["name"].value)]
    return FluentBitRoute(scope, whole, replace(reached, outputs=editable), remote_outputs)
