"""Reads a topic as decompressed record batches, fast enough to count millions of lines in seconds.

kafka-python's consumer takes 50 microseconds per record. Its protocol classes return the raw batches, which can be searched as they are.
"""

import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from kafka.protocol.consumer import FetchRequest

from lab.adapters.kafka import Broker
from lab.core.errors import LabError, Unavailable

_FETCH_REQUEST: Final = FetchRequest[11]
"""This is the last version without flexible encoding and topic ids. Kafka 2.3 to 4.3 support it."""
FETCH_BYTES: Final = 2 * 1024 * 1024
"""With about 8,000 lines per answer, round trips are negligible, and counting an answer does not delay the probes."""
FETCH_TIMEOUT_S: Final = 15.0
"""An idle broker answers within 0.1 s, but one on a starved node needs much longer."""
_UNKNOWN_TOPIC_ERROR: Final = 3

_BATCH_HEADER: Final = struct.Struct(">qi4xb4xhi30xi")
"""These are the base offset, length, magic, attributes, last offset delta and record count of a batch.
Source: https://kafka.apache.org/documentation/#recordbatch."""
_LENGTH_PREFIX_BYTES: Final = 12
_CODEC_BITS, _CONTROL_BIT = 0x07, 0x20
_CODECS = {1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}
_XERIAL_SNAPPY_MAGIC: Final = b"\x82SNAPPY\x00"


@dataclass(frozen=True, slots=True)
class Batch:
    """Holds the decompressed records of one batch, their number, and the offset that follows them."""

    payload: bytes
    records: int
    next_offset: int


def _decompress(codec: str, packed: bytes) -> bytes:
    import cramjam  # noqa: PLC0415  # Most runs never see a compressed batch.

    try:
        if codec != "snappy":
            return bytes(getattr(cramjam, codec).decompress(packed))
        return b"".join(bytes(cramjam.snappy.decompress_raw(block)) for block in _snappy_blocks(packed))
    except cramjam.DecompressionError as error:
        raise LabError(f"decompress a record batch with {codec}", str(error)) from error


def _snappy_blocks(packed: bytes) -> Iterator[bytes]:
    """Yield the single block that librdkafka writes, or the length-prefixed blocks (xerial framing) of Java clients."""
    if not packed.startswith(_XERIAL_SNAPPY_MAGIC):
        yield packed
        return
    end = 16
    while end < len(packed):
        start = end + 4
        end = start + int.from_bytes(packed[end:start])
        yield packed[start:end]


def split_batches(raw: bytes) -> Iterator[Batch]:
    """Yield the complete batches in `raw`; the broker may truncate the last one. Transaction markers have no records.

    Raises:
        LabError: a batch has an unknown format or cannot be decompressed.
    """
    position = 0
    while position + _BATCH_HEADER.size <= len(raw):
        base, length, magic, attributes, last, records = _BATCH_HEADER.unpack_from(raw, position)
        start, position = position + _BATCH_HEADER.size, position + _LENGTH_PREFIX_BYTES + length
        if position > len(raw):
            return
        codec = attributes & _CODEC_BITS
        if magic != 2 or position < start or codec > max(_CODECS):
            raise LabError("read a record batch", f"magic {magic}, length {length}, attributes {attributes} at offset {base}")
        payload = _decompress(_CODECS[codec], raw[start:position]) if codec else raw[start:position]
        yield Batch(payload, 0 if attributes & _CONTROL_BIT else records, base + last + 1)


class TopicReader(Broker):
    """Extends a broker connection by reading topics with one partition."""

    def fetch(self, topic: str, offset: int) -> tuple[bytes, int]:
        """Return the raw batches from `offset` on, and the topic's end offset. A topic that does not exist yet is empty.

        Raises:
            Unavailable: the broker does not answer in time, or answers with an error.
        """
        named = _FETCH_REQUEST.FetchTopic
        part = named.FetchPartition(partition=0, fetch_offset=offset, partition_max_bytes=FETCH_BYTES)
        request = _FETCH_REQUEST(max_wait_ms=0, min_bytes=0, max_bytes=FETCH_BYTES, topics=[named(topic=topic, partitions=[part])])
        answer = self._request(request, FETCH_TIMEOUT_S).responses[0].partitions[0]
        if answer.error_code == _UNKNOWN_TOPIC_ERROR and not offset:
            return b"", 0
        if answer.error_code:
            raise Unavailable(f"read topic {topic} at offset {offset}", f"Kafka error code {answer.error_code}")
        return bytes(answer.records or b""), int(answer.high_watermark)
