"""Reads topics as decompressed record batches, fast enough to count millions of lines in seconds.

kafka-python's consumer takes 50 microseconds per record. Its protocol classes return the raw
batches instead, which can be searched as they are. So a `TopicReader` fetches raw bytes, and a
`Cursor` turns them into the batches that a consumer would see.

The format of a batch is described at https://kafka.apache.org/documentation/#recordbatch.
"""

import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from kafka.protocol.admin import DeleteTopicsRequest
from kafka.protocol.consumer import FetchRequest
from kafka.protocol.metadata import MetadataRequest

from lab.adapters.kafka import Broker, raise_for_error
from lab.core.errors import LabError

FETCH_BYTES: Final = 2 * 1024 * 1024
"""With about 8,000 lines per answer, round trips are negligible, and counting an answer does not
delay the probes."""
FETCH_TIMEOUT_S: Final = 15.0
"""An idle broker answers within 0.1 s, but one on a starved node needs much longer."""

_FETCH_REQUEST: Final = FetchRequest[11]
"""This is the last version without flexible encoding and topic ids. Kafka 2.3 to 4.3 support it."""
_METADATA_REQUEST: Final = MetadataRequest[10]
"""This is the first version with topic ids, from Kafka 2.8."""
_DELETE_REQUEST: Final = DeleteTopicsRequest[3]
_UNKNOWN_TOPIC_ERROR: Final = 3

_BATCH_HEADER: Final = struct.Struct(">qi4xb4xhi16xq6xi")
"""These are the base offset, length, magic, attributes, last offset delta, producer id and record
count of a batch."""
_LENGTH_PREFIX_BYTES: Final = 12
"""The length of a batch does not include its base offset and the length itself."""
_BATCH_MAGIC: Final = 2
_CODEC_BITS: Final = 0x07
_TRANSACTIONAL_BIT: Final = 0x10
_CONTROL_BIT: Final = 0x20

_MARKER_TYPE_BYTES: Final = slice(7, 9)
"""The only record of a marker has five bytes before its key, which is a version and a type."""
_COMMIT_MARKER: Final = b"\0\1"

_CODECS: Final = {1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}
_XERIAL_SNAPPY_MAGIC: Final = b"\x82SNAPPY\x00"
_XERIAL_HEADER_BYTES: Final = 16


@dataclass(frozen=True, slots=True)
class Batch:
    """Holds one batch of records, or the *marker* that commits or aborts a transaction.

    Args:
        payload: the decompressed records.
        records: the number of records, which is 0 for a marker.
        next_offset: the offset that follows the batch.
        producer: the producer's id if the batch belongs to a transaction, or is its marker.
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
    """Tracks how far a partition has been read, and holds back the batches of open transactions.

    The broker's own isolation level is not used, because one open transaction would hide the later
    records of all other producers.

    Args:
        offset: the next offset to read.
        end_offset: the partition's end at the latest fetch.
    """

    offset: int = 0
    end_offset: int = 0
    _uncommitted: dict[int, list[Batch]] = field(default_factory=dict)

    def committed_batches(self, raw: bytes) -> list[Batch]:
        """Move past the batches of one fetch, and return what a `read_committed` consumer gets.

        Raises:
            LabError: a batch has an unknown format, or cannot be decompressed. The cursor stays.
        """
        batches = list(split_batches(raw))

        committed = []
        for batch in batches:
            self.offset = batch.next_offset
            if batch.producer is None:
                committed.append(batch)
            elif batch.records:
                self._uncommitted.setdefault(batch.producer, []).append(batch)
            else:  # This marker ends the producer's transaction.
                transaction = self._uncommitted.pop(batch.producer, [])
                if batch.payload[_MARKER_TYPE_BYTES] == _COMMIT_MARKER:
                    committed += transaction
        return committed


class TopicReader(Broker):
    """Lists, reads and deletes a broker's topics. No answer, or an error, raises `Unavailable`."""

    def partitions(self) -> list[Partition]:
        """Return the partitions of all topics, except the topics of Kafka itself."""
        request = _METADATA_REQUEST(topics=None, allow_auto_topic_creation=False)
        answer = self._request(request, FETCH_TIMEOUT_S)

        partitions = []
        for topic in answer.topics:
            if not topic.error_code and not topic.is_internal:
                indexes = [partition.partition_index for partition in topic.partitions]
                topic_id = str(topic.topic_id)
                partitions += [Partition(topic.name, index, topic_id) for index in indexes]
        return partitions

    def fetch(self, partition: Partition, offset: int) -> tuple[bytes, int]:
        """Return the raw batches from `offset` on, and the partition's end offset."""
        topic_type = _FETCH_REQUEST.FetchTopic
        position = topic_type.FetchPartition(
            partition=partition.index, fetch_offset=offset, partition_max_bytes=FETCH_BYTES
        )
        topics = [topic_type(topic=partition.topic, partitions=[position])]
        request = _FETCH_REQUEST(max_wait_ms=0, min_bytes=0, max_bytes=FETCH_BYTES, topics=topics)

        answer = self._request(request, FETCH_TIMEOUT_S).responses[0].partitions[0]
        if answer.error_code == _UNKNOWN_TOPIC_ERROR and offset == 0:
            return b"", 0  # A partition that does not exist yet is empty.
        raise_for_error(f"read topic {partition.topic} at offset {offset}", answer.error_code)
        return bytes(answer.records or b""), int(answer.high_watermark)

    def delete_topics(self, names: Sequence[str]) -> None:
        """Delete these topics, as far as they exist."""
        request = _DELETE_REQUEST(topic_names=list(names), timeout_ms=int(FETCH_TIMEOUT_S * 1000))
        for answer in self._request(request, FETCH_TIMEOUT_S).responses:
            if answer.error_code != _UNKNOWN_TOPIC_ERROR:
                raise_for_error(f"delete topic {answer.name}", answer.error_code)


def split_batches(raw: bytes) -> Iterator[Batch]:
    """Yield the complete batches of one fetch.

    Raises:
        LabError: a batch has an unknown format, or cannot be decompressed.
    """
    start = 0
    while start + _BATCH_HEADER.size <= len(raw):
        header = _BATCH_HEADER.unpack_from(raw, start)
        base_offset, length, magic, attributes, last_offset_delta, producer, records = header
        payload_start = start + _BATCH_HEADER.size
        end = start + _LENGTH_PREFIX_BYTES + length
        if end > len(raw):
            return  # The broker may truncate the last batch.

        codec = attributes & _CODEC_BITS
        if magic != _BATCH_MAGIC or end < payload_start or codec > max(_CODECS):
            fields = f"magic {magic}, length {length}, attributes {attributes}"
            raise LabError("read a record batch", f"{fields} at offset {base_offset}")

        payload = raw[payload_start:end]
        if codec:
            payload = _decompress(_CODECS[codec], payload)
        yield Batch(
            payload,
            records=0 if attributes & _CONTROL_BIT else records,
            next_offset=base_offset + last_offset_delta + 1,
            producer=producer if attributes & _TRANSACTIONAL_BIT else None,
        )
        start = end


def _decompress(codec: str, compressed: bytes) -> bytes:
    import cramjam  # noqa: PLC0415  # Most runs never see a compressed batch.

    try:
        if codec == "snappy":
            blocks = _snappy_blocks(compressed)
            return b"".join(bytes(cramjam.snappy.decompress_raw(block)) for block in blocks)
        return bytes(getattr(cramjam, codec).decompress(compressed))
    except cramjam.DecompressionError as error:
        raise LabError(f"decompress a record batch with {codec}", str(error)) from error


def _snappy_blocks(compressed: bytes) -> Iterator[bytes]:
    """Yield the single block that librdkafka writes, or the several blocks of a Java client."""
    if not compressed.startswith(_XERIAL_SNAPPY_MAGIC):
        yield compressed
        return

    # In Java's xerial framing, each block follows four bytes with its length.
    position = _XERIAL_HEADER_BYTES
    while position < len(compressed):
        block_start = position + 4
        length = int.from_bytes(compressed[position:block_start])
        position = block_start + length
        yield compressed[block_start:position]
