"""Parses a pod's *tally*: a file of 64 bytes with counters that the pod writes and the lab reads.

The pod's programs map the file into memory, so reading it costs a starved node no CPU. The file
outlives the pod, so the lab also knows how many lines a deleted pod wrote.
"""

import struct
from collections.abc import Mapping
from dataclasses import dataclass

_FILE_LAYOUT = struct.Struct("<8Q")
"""The file has eight little-endian counters of 64 bits. The first six are the fields of `Tally`."""
SIZE_BYTES = _FILE_LAYOUT.size


@dataclass(frozen=True, slots=True)
class Tally:
    """Holds what a pod's app has logged since the pod's start, and what its sidecars have sent."""

    written_lines: int
    written_bytes: int
    shipped_lines: int  # Log lines that Kafka acknowledged.
    shipped_bytes: int  # The offset in the log file up to which Kafka acknowledged everything.
    logger_cpu_us: int  # The CPU time of the logging sidecar.
    metrics_sent: int  # Acknowledged messages of the metrics sidecar.

    @property
    def backlog_bytes(self) -> int:
        """Return the bytes that Kafka has not acknowledged."""
        # Two programs write the counters at different times, so the difference can be negative.
        return max(0, self.written_bytes - self.shipped_bytes)


def parse(raw: bytes) -> Tally:
    """Parse the start of `raw`, which must have at least `SIZE_BYTES`."""
    return Tally(*_FILE_LAYOUT.unpack_from(raw)[:6])


def parse_tallies(files: Mapping[str, bytes]) -> dict[str, Tally]:
    """Return the tally of each pod, from the files of `Nodes.read_counter_files`.

    A file of another size is skipped: it is not a tally, or is still incomplete.
    """
    return {pod: parse(raw) for pod, raw in files.items() if len(raw) == SIZE_BYTES}
