"""Tests that each dropped message in the Consul agents' logs counts exactly once."""

import pytest

from lab.agent.consul_logs import ConsulLogs
from lab.agent.failure import CommandFailed

FULL = "2026-01-01T00:00:00Z stdout F [WARN] memberlist: handler queue full, dropping message (3) from=198.19.5.6:19002\n"
OTHER = (
    "2026-01-01T00:00:00Z stdout F [WARN] memberlist: Refuting a suspect message (from: app-1)\n"
)


@pytest.fixture
def log(tmp_path):
    """Return a function that creates the log of a container."""

    def create(text, pod="lab_app-1_uid", container="consul", node="n1"):
        file = tmp_path / node / "var/log/pods" / pod / container / "0.log"
        file.parent.mkdir(parents=True)
        file.write_text(text)
        return file

    return create


def test_only_the_agents_of_a_node_count(tmp_path, log):
    log(FULL + OTHER + FULL)
    log(FULL, container="app")
    log(FULL, pod="kube-system_consul_uid")
    log(FULL, node="n2")
    logs = ConsulLogs()
    assert [logs.count_dropped_messages(tmp_path / node) for node in ("n1", "n2", "n1")] == [
        2,
        1,
        2,
    ]
    with pytest.raises(CommandFailed, match=r"no .*n3"):
        logs.count_dropped_messages(tmp_path / "n3")


def test_a_line_counts_once_it_is_complete_and_stays_counted(tmp_path, log):
    file, logs = log(FULL + FULL[:60]), ConsulLogs()
    assert logs.count_dropped_messages(tmp_path / "n1") == 1
    with file.open("a") as opened:
        opened.write(FULL[60:])
    assert logs.count_dropped_messages(tmp_path / "n1") == 2
    file.write_text(FULL)  # This new log reuses the inode of a deleted one.
    assert logs.count_dropped_messages(tmp_path / "n1") == 3
    file.unlink()
    assert logs.count_dropped_messages(tmp_path / "n1") == 3


def test_a_rotated_log_is_read_to_its_end(tmp_path, log):
    file, logs = log(FULL + OTHER), ConsulLogs()
    assert logs.count_dropped_messages(tmp_path / "n1") == 1
    with file.open("a") as writer:  # The runtime writes to the old file until it reopens the log.
        rotated = file.rename(f"{file}.20260101-000000")
        writer.write(FULL)
    file.write_text(FULL + OTHER + OTHER + FULL)
    assert [logs.count_dropped_messages(tmp_path / "n1") for _ in range(2)] == [4, 4]
    rotated.rename(f"{rotated}.gz")
    assert logs.count_dropped_messages(tmp_path / "n1") == 4


def test_docker_s_links_are_followed_inside_the_node(tmp_path, log):
    file, kept = log(""), tmp_path / "n1/var/lib/docker/containers/abc/abc-json.log"
    kept.parent.mkdir(parents=True)
    kept.write_text(FULL + FULL)
    file.unlink()
    file.symlink_to("/var/lib/docker/containers/abc/abc-json.log")
    assert ConsulLogs().count_dropped_messages(tmp_path / "n1") == 2


def test_only_messages_about_a_death_count_as_dropped_deaths(tmp_path, log):
    log(FULL + FULL.replace("(3)", "(5)"))
    logs = ConsulLogs()
    assert [logs.count_dropped_deaths(tmp_path / "n1") for _ in range(2)] == [1, 1]
    assert logs.count_dropped_messages(tmp_path / "n1") == 2
