"""Runs the program that writes the lines of a shipper test, and counts its output."""

import json
import subprocess
import sys
import zlib
from dataclasses import asdict

from lab.adapters.kafka_topic import Batch
from lab.shippers.arrivals import LineArrivals
from lab.shippers.scenarios import oversized_line, writer
from lab.shippers.tally import parse
from lab.shippers.testbed import Order
from tests.fakes import eventually


def test_writer_follows_its_order_and_its_tallies_equal_its_whole_lines(tmp_path):
    (tmp_path / "orders").mkdir()
    order = Order(500, 50, {7: oversized_line.SIZE_BYTES}, lines_max=40)
    (tmp_path / "orders" / "app-a").write_text(json.dumps(asdict(order)))
    names = ("app-a", "app-a" + writer.HEARTBEAT_SUFFIX)

    def tallies():
        return {name: parse(raw).written_lines for name in names if (tmp_path / name).exists() and (raw := (tmp_path / name).read_bytes())}

    command = [sys.executable, "-I", "-S", writer.__file__, "app-a", tmp_path / "orders", tmp_path]
    with (tmp_path / "log").open("wb") as log, subprocess.Popen(command, stdout=log) as process:
        eventually(lambda: tallies().get("app-a") == 40)
        process.terminate()
    lines = (tmp_path / "log").read_bytes().splitlines()
    arrivals = LineArrivals(sized=True)
    arrivals.expect(tallies(), 0.0)
    arrivals.add([Batch(json.loads(line)["message"].encode(), 1, 0) for line in lines], 0.0)
    assert (process.returncode, arrivals.distinct, arrivals.duplicates, any(arrivals.cut.values())) == (0, tallies(), 0, False)
    assert len(zlib.compress(max(lines, key=len), 1)) > 2**20
    assert sum(map(len, lines[: writer.FIRST_HEARTBEATS])) > 1024
