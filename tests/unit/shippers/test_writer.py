"""Runs the program that writes the lines of a shipper test, and counts its output."""

import json
import subprocess
import sys
import zlib
from dataclasses import asdict

from lab.adapters.kafka_topic import Batch
from lab.logs.arrivals import LineArrivals
from lab.logs.tally import parse
from lab.shippers.scenarios import writer
from lab.shippers.scenarios.steps.long_lines import OVERSIZED_BYTES
from lab.shippers.scenarios.steps.writing import BACKLOG_ORDER
from lab.shippers.testbed import Order
from tests.support.fakes import eventually


def test_writer_follows_its_order_and_its_tallies_equal_its_whole_lines(tmp_path):
    (tmp_path / "orders").mkdir()
    order = Order(
        500,
        50,
        {7: OVERSIZED_BYTES},
        lines_max=40,
        text_bytes=BACKLOG_ORDER.text_bytes,
        status="timeout",
    )
    (tmp_path / "orders" / "app-a").write_text(json.dumps(asdict(order)))
    names = ("app-a", "app-a" + writer.HEARTBEAT_SUFFIX)

    def tallies():
        return {
            name: parse(raw).written_lines
            for name in names
            if (tmp_path / name).exists() and (raw := (tmp_path / name).read_bytes())
        }

    command = [sys.executable, "-I", "-S", writer.__file__, "app-a", tmp_path / "orders", tmp_path]
    with (tmp_path / "log").open("wb") as log, subprocess.Popen(command, stdout=log) as process:
        eventually(lambda: tallies().get("app-a") == 40)
        process.terminate()
    lines = (tmp_path / "log").read_bytes().splitlines()
    arrivals = LineArrivals(sized=True)
    arrivals.expect(tallies(), 0.0)
    arrivals.add([Batch(json.loads(line)["message"].encode(), 1, 0) for line in lines], 0.0)
    assert (
        process.returncode,
        arrivals.distinct,
        arrivals.duplicates,
        any(arrivals.cut.values()),
    ) == (0, tallies(), 0, False)
    assert len(zlib.compress(max(lines, key=len), 1)) > 2**20
    assert sum(map(len, lines[: writer.FIRST_HEARTBEATS])) > 1024


def test_writer_crashes_once_and_its_next_container_continues_the_numbers(tmp_path):
    (tmp_path / "orders").mkdir()
    order = tmp_path / "orders" / "app-a"
    command = [sys.executable, "-I", "-S", writer.__file__, "app-a", tmp_path / "orders", tmp_path]
    order.write_text(json.dumps(asdict(Order(500, lines_max=30, crash_after=30))))
    first = subprocess.run(command, capture_output=True, timeout=20, check=False)
    order.write_text(json.dumps(asdict(Order(500, lines_max=40, crash_after=30))))
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        eventually(lambda: parse((tmp_path / "app-a").read_bytes()).written_lines == 40)
        process.terminate()
        second = process.communicate()[0]
    numbers = [
        json.loads(line)["seq"]
        for line in (first.stdout + second).splitlines()
        if b"line:app-a:" in line
    ]
    assert (first.returncode, process.returncode, numbers) == (1, 0, list(range(1, 41)))


def test_backlog_has_lines_up_to_1_kb_and_fills_a_log_file_no_faster_than_once_a_minute():
    prefix = len("2026-01-01T12:00:00.123456789Z stdout F ")
    sizes = [
        len(writer.format_line("app-backlog-then-update", 100_000, size))
        for size in BACKLOG_ORDER.text_bytes
    ]
    bytes_per_s = (prefix + sum(sizes) / len(sizes)) * (BACKLOG_ORDER.lines_per_s + 10)
    assert (min(sizes) < 150, 950 < max(sizes) <= 1024, 10 * 2**20 / bytes_per_s > 60) == (
        True,
        True,
        True,
    )
