"""Reads topics as decompressed record batches, fast enough to count millions of lines in seconds.

kafka-python's consumer takes 50 microseconds per record. Its protocol classes return the raw batches, which can be searched as they are.
"""

import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from kafka.protocol.admin import DeleteTopicsRequest
from kafka.protocol.consumer import FetchRequest
from kafka.protocol.metadata import MetadataRequest

from lab.adapters.kafka import Broker
from lab.core.errors import LabError, Unavailable

_FETCH_REQUEST: Final = FetchRequest[11]
"""This is the last version without flexible encoding and topic ids. Kafka 2.3 to 4.3 support it."""
_METADATA_REQUEST: Final = MetadataRequest[10]
"""This is the first version with topic ids, from Kafka 2.8."""
_DELETE_REQUEST: Final = DeleteTopicsRequest[3]
FETCH_BYTES: Final = 2 * 1024 * 1024
"""With about 8,000 lines per answer, round trips are negligible, and counting an answer does not delay the probes."""
FETCH_TIMEOUT_S: Final = 15.0
"""An idle broker answers within 0.1 s, but one on a starved node needs much longer."""
_UNKNOWN_TOPIC_ERROR: Final = 3

_BATCH_HEADER: Final = struct.Struct(">qi4xb4xhi16xq6xi")
"""These are the base offset, length, magic, attributes, last offset delta, producer id and record count of a batch.
Source: https://kafka.apache.org/documentation/#recordbatch."""
_LENGTH_PREFIX_BYTES: Final = 12
_CODEC_BITS, _TRANSACTIONAL_BIT, _CONTROL_BIT = 0x07, 0x10, 0x20
_MARKER_TYPE_BYTES, _COMMIT_MARKER = slice(7, 9), b"\0\1"
"""The only record of a control batch has five bytes before its key, which consists of a version and a type."""
_CODECS = {1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}
_XERIAL_SNAPPY_MAGIC: Final = b"\x82SNAPPY\x00"


@dataclass(frozen=True, slots=True)
class Batch:
    """Holds the decompressed records of one batch, their number, and the offset that follows them.

    `producer` is set if the batch is part of a transaction, or is the marker that ends it. A marker has no records.
    """

    payload: bytes
    records: int
    next_offset: int
    producer: int | None = None


@dataclass(frozen=True, slots=True)
class Partition:
    """Identifies a partition. A topic that is deleted and created again has another `topic_id`."""

    topic: str
    index: int = 0
    topic_id: str = ""


@dataclass(slots=True)
class Cursor:
    """Holds the next offset to read in a partition, its end at the latest fetch, and the batches of open transactions.

    The broker's own isolation level is not used, because one open transaction would hide the later records of all other producers.
    """

    offset: int = 0
    end_offset: int = 0
    _uncommitted: dict[int, list[Batch]] = field(default_factory=dict)

    def committed_batches(self, raw: bytes) -> list[Batch]:
        """Move past the batches of one fetch, and return those that a consumer with `read_committed` gets.

        Raises:
            LabError: a batch has an unknown format or cannot be decompressed.
        """
        committed = []
        for batch in list(split_batches(raw)):
            self.offset = batch.next_offset
            if batch.producer is None:
                committed.append(batch)
            elif batch.records:
                self._uncommitted.setdefault(batch.producer, []).append(batch)
            else:
                transaction = self._uncommitted.pop(batch.producer, [])
                committed += transaction if batch.payload[_MARKER_TYPE_BYTES] == _COMMIT_MARKER else []
        return committed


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
        base, length, magic, attributes, last, producer, records = _BATCH_HEADER.unpack_from(raw, position)
        start, position = position + _BATCH_HEADER.size, position + _LENGTH_PREFIX_BYTES + length
        if position > len(raw):
            return
        codec = attributes & _CODEC_BITS
        if magic != 2 or position < start or codec > max(_CODECS):
            raise LabError("read a record batch", f"magic {magic}, length {length}, attributes {attributes} at offset {base}")
        payload = _decompress(_CODECS[codec], raw[start:position]) if codec else raw[start:position]
        yield Batch(
            payload, 0 if attributes & _CONTROL_BIT else records, base + last + 1, producer if attributes & _TRANSACTIONAL_BIT else None
        )


class TopicReader(Broker):
    """Extends a broker connection by listing, reading and deleting topics. All methods raise `Unavailable` for no answer or an error."""

    def partitions(self) -> list[Partition]:
        """Return the partitions of all topics, except those of Kafka itself."""
        answer = self._request(_METADATA_REQUEST(topics=None, allow_auto_topic_creation=False), FETCH_TIMEOUT_S)
        topics = [topic for topic in answer.topics if not topic.error_code and not topic.is_internal]
        return [Partition(topic.name, part.partition_index, str(topic.topic_id)) for topic in topics for part in topic.partitions]

    def fetch(self, partition: Partition, offset: int) -> tuple[bytes, int]:
        """Return the raw batches from `offset` on, and the partition's end offset. A partition that does not exist yet is empty."""
        named = _FETCH_REQUEST.FetchTopic
        part = named.FetchPartition(partition=partition.index, fetch_offset=offset, partition_max_bytes=FETCH_BYTES)
        topics = [named(topic=partition.topic, partitions=[part])]
        request = _FETCH_REQUEST(max_wait_ms=0, min_bytes=0, max_bytes=FETCH_BYTES, topics=topics)
        answer = self._request(request, FETCH_TIMEOUT_S).responses[0].partitions[0]
        if answer.error_code == _UNKNOWN_TOPIC_ERROR and not offset:
            return b"", 0
        if answer.error_code:
            raise Unavailable(f"read topic {partition.topic} at offset {offset}", f"Kafka error code {answer.error_code}")
        return bytes(answer.records or b""), int(answer.high_watermark)

    def delete_topics(self, names: Sequence[str]) -> None:
        """Delete those of these topics that exist."""
        request = _DELETE_REQUEST(topic_names=list(names), timeout_ms=int(FETCH_TIMEOUT_S * 1000))
        for answer in self._request(request, FETCH_TIMEOUT_S).responses:
            if answer.error_code not in (0, _UNKNOWN_TOPIC_ERROR):
                raise Unavailable(f"delete topic {answer.name}", f"Kafka error code {answer.error_code}")
