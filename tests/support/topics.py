"""Builds record batches, topics and tallies for the tests of log counting."""

import json
import struct
from unittest.mock import patch

from kafka.record import default_records
from kafka.record.default_records import DefaultRecordBatchBuilder

from lab.adapters.kafka_topic import Partition, split_batches
from lab.logs.arrivals import LineArrivals


def line(pod, seq):
    return json.dumps(
        {"pod": pod, "seq": seq, "at": 1.5, "message": f"line:{pod}:{seq}: GET / 200 {'x' * 90}"}
    ).encode()


def batch(values, base=0, codec=0):
    """Return a record batch as kafka-python's producer builds it, with the base offset that the broker would set.

    Its checksum is 0, because the lab does not read it, and computing it in Python takes most of a test's time.
    """
    builder = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 10_000_000)
    for offset, value in enumerate(values):
        builder.append(offset, 1000 + offset, b"key", value, [])
    with patch.object(default_records, "calc_crc32c", lambda _: 0):
        return base.to_bytes(8) + bytes(builder.build())[8:]


def arrived(**pods):
    """Return the arrivals of these sequence numbers by pod, with one record each."""
    arrivals = LineArrivals()
    arrivals.expect(dict.fromkeys(pods, 0), 0.0)
    if values := [line(pod, seq) for pod, numbers in pods.items() for seq in numbers]:
        arrivals.add(split_batches(batch(values)), 0.0)
    return arrivals


def tally_file(written=0, shipped=0, cpu_us=0):
    return struct.pack("<8Q", written, written * 200, shipped, shipped * 200, cpu_us, 0, 0, 0)


class FakeTopics:
    """Fakes a `TopicReader`, which returns one batch per fetch. `send` schedules a batch for a time on the clock."""

    def __init__(self, clock):
        self.clock = clock
        self.batches = {}
        self.closed = False

    def send(self, topic, values, after_s=0.0, partition=0):
        self.batches.setdefault(Partition(topic, partition), []).append(
            (self.clock.now_s() + after_s, values)
        )

    def partitions(self):
        return list(self.batches)

    def fetch(self, partition, offset):
        found, end = b"", 0
        for values in (
            values for at_s, values in self.batches.get(partition, ()) if at_s <= self.clock.now_s()
        ):
            found = batch(values, end) if end == offset else found
            end += len(values)
        return found, end

    def close(self):
        self.closed = True
