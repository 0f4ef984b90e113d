"""Tests counting the lines in Kafka's record batches, in the envelopes and compressions of real shippers."""

import json
import struct
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import cramjam
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.adapters.kafka_topic import Cursor, Partition
from lab.core.errors import LabError, Unavailable
from lab.core.paths import project
from lab.experiments.model import Workload
from lab.logs.arrivals import LineArrivals
from lab.logs.follower import TopicFollower
from lab.logs.table import SHIPPERS
from tests.support.fakes import FakeClock
from tests.support.topics import FakeTopics, batch, line

RECORDED = sorted((Path(__file__).parents[2] / "data" / "recorded" / "batches").glob("*.bin"))


def counted(*fetches, sized=False):
    arrivals = LineArrivals(sized=sized)
    arrivals.expect({"a": 5, "app-7c9d8b6f5-x2vqz": 5}, 0.0)
    cursor = arrivals.cursors[Partition("logs")] = Cursor()
    for raw in fetches:
        arrivals.add(cursor.committed_batches(raw), 0.0)
    return arrivals


def repacked(raw, payload, attributes):
    return (
        raw[:8]
        + struct.pack(">i", 49 + len(payload))
        + raw[12:21]
        + struct.pack(">h", attributes)
        + raw[23:61]
        + payload
    )


@pytest.mark.parametrize("file", RECORDED, ids=lambda file: file.stem)
def test_lines_of_real_shippers_are_counted_once_and_their_resends_as_duplicates(file):
    once, twice = counted(file.read_bytes()), counted(file.read_bytes() * 2)
    assert (once.seen, once.duplicates) == ({"app-7c9d8b6f5-x2vqz": b"\1" * 6}, 0)
    assert (twice.seen, twice.duplicates) == (once.seen, 5)


def test_recorded_batches_cover_every_compression():
    assert {file.read_bytes()[22] & 7 for file in RECORDED} == {0, 1, 2, 3, 4}


def test_snappy_blocks_of_java_clients_are_joined():
    raw = batch([line("a", 1), line("a", 2)])
    blocks = [bytes(cramjam.snappy.compress_raw(part)) for part in (raw[61:120], raw[120:])]
    framed = (
        b"\x82SNAPPY\x00"
        + struct.pack(">ii", 1, 1)
        + b"".join(len(block).to_bytes(4) + block for block in blocks)
    )
    assert counted(repacked(raw, framed, 2)).distinct == {"a": 2}


def test_logger_that_keeps_only_the_start_of_each_line_is_counted():
    assert (
        counted(batch([json.dumps({"pod": "a", "seq": 7, "at": 1.5}).encode()])).highest_number("a")
        == 7
    )


def test_same_line_in_two_adjacent_records_is_a_duplicate():
    assert counted(batch([line("a", 1), line("a", 1)])).duplicates == 1


@pytest.mark.parametrize("cut", [1, 40, 200])
def test_truncated_batch_is_left_for_the_next_fetch(cut):
    arrivals = counted(batch([line("a", 1)]) + batch([line("a", 2)], base=1)[:-cut])
    assert (arrivals.cursors[Partition("logs")].offset, arrivals.distinct) == (1, {"a": 1})


def test_unreadable_records_are_sampled_but_transaction_markers_are_not():
    marker = batch([b"commit"])
    assert counted(repacked(marker, marker[61:], 0x20)).unreadable == b""
    assert b"bGluZTph" in counted(batch([b"bGluZTph"])).unreadable


@settings(derandomize=True, max_examples=150, deadline=None)
@given(st.sampled_from(RECORDED), st.integers(0, 300), st.binary(min_size=1, max_size=4))
def test_damaged_batches_raise_only_lab_errors(file, position, damage):
    raw = file.read_bytes()
    with suppress(LabError):
        assert (
            counted(raw[:position] + damage + raw[position + len(damage) :]).distinct.total() <= 10
        )


def test_follower_reads_each_record_once_and_resumes_after_an_error(monkeypatch):
    clock = FakeClock()
    reader = FakeTopics(clock)
    follower = TopicFollower([SHIPPERS["rsyslog"]], reader, clock)
    follower.expect({"a": 3})
    follower.poll(1.0)
    for seq in (1, 2, 3):
        reader.send("logs", [line("a", seq)])
    with monkeypatch.context() as patched:
        fetch = reader.fetch
        patched.setattr(reader, "fetch", lambda *args: clock.sleep(2) or fetch(*args))
        with pytest.raises(Unavailable, match="at offset 1"):
            follower.poll(1.0)
    follower.poll(1.0)
    assert (follower.count_lines(), follower.arrivals["rsyslog"].duplicates) == (3, 0)


def test_lines_of_a_late_shipper_are_seen_while_the_backlog_of_another_is_still_read(monkeypatch):
    clock = FakeClock()
    reader = FakeTopics(clock)
    follower = TopicFollower(
        Workload(shipper="rsyslog", compared_shippers=["filebeat"]).shippers, reader, clock
    )
    follower.expect({"a": 99})
    for seq in range(1, 100):
        reader.send("logs", [line("a", seq)])
    reader.send("logs-filebeat", [line("a", 1)], after_s=4)
    fetch = reader.fetch
    monkeypatch.setattr(reader, "fetch", lambda *args: clock.sleep(1) or fetch(*args))
    with pytest.raises(Unavailable):
        follower.poll(10.0)
    assert follower.arrivals["filebeat"].distinct == {"a": 1}


def in_transaction(producer, *values, commit=None):
    """Return a batch of this producer's transaction, or with `commit` the marker that ends it."""
    raw = batch(values or [b""])
    marker = b"\x20\0\0\0\x08" + struct.pack(">hh", 0, bool(commit)) + b"\x0c" + bytes(7)
    raw = repacked(raw, raw[61:], 0x10) if commit is None else repacked(raw, marker, 0x30)
    return raw[:43] + producer.to_bytes(8) + raw[51:]


def test_only_committed_transactions_count_and_an_open_one_hides_no_other_line():
    first = (
        in_transaction(7, line("a", 1))
        + in_transaction(8, line("a", 2))
        + in_transaction(9, line("a", 3))
        + batch([line("a", 4)])
    )
    assert counted(first).seen["a"] == b"\1\0\0\0\1"
    ended = counted(
        first,
        in_transaction(7, commit=False) + in_transaction(8, commit=True),
        in_transaction(7, commit=True),
    )
    assert (ended.seen["a"], ended.duplicates) == (b"\1\0\1\0\1", 0)


@pytest.mark.parametrize(
    "stray", [b"pipeline:prod:2026:12", b"baseline:eu-1:20261227:a", b"line:a:999999999:"]
)
def test_text_that_only_looks_like_an_id_counts_for_nothing(stray):
    arrivals = counted(batch([line("a", seq) + stray for seq in (1, 2, 3)]))
    assert (arrivals.seen, arrivals.duplicates) == ({"a": b"\1" * 4}, 0)


def test_lines_that_arrive_before_their_pod_is_known_are_counted_later():
    arrivals = counted(batch([line("new", 1), line("new", 1), line("new", 2)]))
    arrivals.expect({"new": 2}, 0.0)
    assert (arrivals.distinct, arrivals.duplicates) == ({"new": 2}, 1)


def test_line_is_cut_until_a_copy_with_the_stated_length_arrives():
    pieces = [
        b"line:a:1:6:ab cd.",
        b"line:a:2:6:ab c",
        b"line:a:3:6:abd.",
        b"line:a:4:",
        b"line:a:5:6:ab\nstdout F  cd.",
    ]
    assert counted(batch(pieces), sized=True).cut["a"] == {2, 3, 4, 5}
    assert counted(batch(pieces), batch([b"line:a:2:6:ab cd.", b"line:a:1:6:a"]), sized=True).cut[
        "a"
    ] == {3, 4, 5}


def test_all_partitions_of_all_topics_of_a_shipper_are_read():
    clock = FakeClock()
    reader = FakeTopics(clock)
    for seq, (topic, partition) in enumerate(
        [("kube.lab", 0), ("kube.lab", 1), ("audit", 0), ("audit-old", 0)], 1
    ):
        reader.send(topic, [line("a", seq)], partition=partition)
    follower = TopicFollower(
        [SHIPPERS["rsyslog"]], reader, clock, {"rsyslog": [r"kube\..+", "audit"]}
    )
    follower.expect({"a": 4})
    follower.poll(1.0)
    assert follower.arrivals["rsyslog"].seen == {"a": b"\1" * 4}


BENCHMARK = """
import resource, time
from lab.adapters.kafka_topic import split_batches
from lab.logs.arrivals import LineArrivals
from lab.logs.accounting import account_for_lines
from tests.support.topics import batch, line

template = b"".join(batch([line("app-7c9d8b6f5-#####", seq) for seq in range(first, first + 100)]) for first in range(1, 8001, 100))
arrivals, took_s = LineArrivals(), 0.0
for pod in range(1250):
    raw = template.replace(b"#####", b"%05d" % pod)
    begun_s = time.process_time()
    arrivals.expect({"app-7c9d8b6f5-%05d" % pod: 8000}, 0.0)
    arrivals.add(split_batches(raw), 0.0)
    took_s += time.process_time() - begun_s
lines = account_for_lines({}, arrivals, (), acks=False, settled=True)
print(lines.delivered, took_s, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024)
"""


@pytest.mark.timing
@pytest.mark.skipif(sys.platform != "linux", reason="ru_maxrss has another unit elsewhere")
def test_ten_million_lines_are_counted_in_30_s_and_500_mb(record_property):
    output = subprocess.run(
        [sys.executable, "-c", BENCHMARK], cwd=project(), capture_output=True, text=True, check=True
    ).stdout
    lines, took_s, memory_mb = map(float, output.split())
    record_property("lines, seconds, MB", output)
    assert (lines, took_s <= 30, memory_mb <= 500) == (10_000_000, True, True), output
