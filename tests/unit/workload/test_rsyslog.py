"""rsyslog as a shipper: its script with a program in rsyslog's place, and the text of its messages."""

import os
import re
import subprocess

from lab.core.paths import project
from lab.platform.shipped import STATS_FILE
from lab.workload.delivered import LINE

FOLDER = project() / "images" / "rsyslog"
VALUES = {
    "$!pod": "app-x2vqz",
    "$!seq": "17",
    "$!at": "1548000000.25",
    "$!message": "GET",
    "$.host": "node-1",
    "$now-unixtimestamp": "1548000001",
}


def config(name):
    """A file of rsyslog's, less its comments."""
    return re.sub(r"^\s*#.*$", "", (FOLDER / name).read_text(encoding="utf-8"), flags=re.MULTILINE)


def message():
    """What the template `line` makes of `VALUES`."""
    (body,) = re.findall(r'template\(name="line" type="list"\) \{(.*?)^\}', config("ship.conf"), re.MULTILINE | re.DOTALL)
    parts = re.findall(r'constant\(value="((?:[^"\\]|\\.)*)"\)|property\(name="([^"]+)"', body)
    return "".join(VALUES[name] if name else text.replace('\\"', '"') for text, name in parts)


def started(folder, *words, **env):
    """ship.sh with a program that only says how it was called."""
    fake = folder / "rsyslog-shipper"
    fake.write_text('#!/bin/sh\necho "$STATS $CONF $@"\n')
    fake.chmod(0o755)
    given = {
        "KAFKA": "kafka:9092",
        "POD_NAME": "app-x2vqz",
        "NODE_NAME": "node-1",
        "LOG_FILE": "app.log",
        "WORK": str(folder / "work"),
        "TALLY_DIR": str(folder),
    }
    asked = {**given, **env, "PATH": f"{folder}:{os.environ['PATH']}"}
    return subprocess.run(["/bin/sh", str(FOLDER / "ship.sh"), *words], env=asked, capture_output=True, text=True, timeout=30, check=False)


def test_a_message_is_known_by_pod_and_number_as_the_logger_s_is():
    assert LINE.findall(message().encode()) == [(b"app-x2vqz", b"17")]
    assert message().endswith('"message": "GET", "host": "node-1", "shipped_at": 1548000001}')


def test_each_start_counts_in_a_file_of_its_own_that_all_may_read(tmp_path):
    said = started(tmp_path, "sidecar").stdout.split()
    stats = next(path for path in tmp_path.iterdir() if path.name.startswith("app-x2vqz."))
    assert said == [str(stats), "/etc/shipper", "-n", "-i", "NONE", "-f", "/etc/shipper/sidecar.conf"]
    assert STATS_FILE.match(stats.name)["who"] == "app-x2vqz"
    assert stats.stat().st_mode & 0o444 == 0o444
    assert (tmp_path / "work").is_dir()


def test_a_collector_goes_by_its_node_and_needs_no_pod(tmp_path):
    said = started(tmp_path, "collector", POD_NAME="", NODE_NAME="cascade-lab-worker2").stdout.split()
    assert STATS_FILE.match(said[0].rpartition("/")[2])["who"] == "cascade-lab-worker2"
    assert said[-1] == "/etc/shipper/collector.conf"
    assert started(tmp_path, "sidecar", POD_NAME="").returncode != 0


def test_without_a_broker_s_name_it_does_not_start(tmp_path):
    ran = started(tmp_path, "sidecar", KAFKA="")
    assert ran.returncode != 0
    assert "KAFKA" in ran.stderr
