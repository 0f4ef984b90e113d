"""Tests the reading of a container's log files, and the size limit."""

import gzip
import json

import pytest

from lab.agent.service_logs import fit_lines, read_container_log


def test_a_log_has_the_lines_of_the_run_from_all_its_files(tmp_path):
    folder = tmp_path / "var/log/pods/lab_consul-0_uid/consul"
    folder.mkdir(parents=True)
    rotated = b"1970-01-01T00:00:09.1Z stdout F too early\n1970-01-01T00:00:11.123456789Z stdout F rotated\n"
    (folder / "0.log.19700101-000011.gz").write_bytes(gzip.compress(rotated))
    (folder / "0.log").write_bytes(
        b"1970-01-01T02:00:12+02:00 stderr F panic \xff\n1970-01-01T02:0"
    )
    (tmp_path / "docker.json").write_text(
        json.dumps({"time": "1970-01-01T00:00:13Z", "log": "restarted\n"})
    )
    (folder / "1.log").symlink_to("/docker.json")
    assert read_container_log(tmp_path, "consul-0_uid", "consul", 10) == [
        "1970-01-01T00:00:11.123+00:00 rotated",
        "1970-01-01T00:00:12.000+00:00 panic \ufffd",
        "1970-01-01T00:00:13.000+00:00 restarted",
    ]


def test_the_logs_of_other_namespaces_are_not_read(tmp_path):
    with pytest.raises(ValueError, match="not the log folder"):
        read_container_log(tmp_path, "consul-0_uid", "../other_pod_uid/app", 0)


def test_the_size_limit_keeps_a_rare_message_among_repeated_ones():
    lines = [
        f"2026-01-01T00:00:{number // 20:02} [ERR] http: Request GET /v1/health/service/workload-{number}"
        for number in range(1000)
    ]
    lines.insert(510, rare := "2026-01-01T00:00:25 [WARN] raft: stepping down")
    text, left_out = fit_lines(lines, 2000)
    kept = text.splitlines()
    assert 1900 < len(text) <= 2000
    assert rare in kept
    assert (kept, left_out) == ([line for line in lines if line in kept], len(lines) - len(kept))
    assert fit_lines(lines, 10**6) == ("\n".join(lines) + "\n", 0)
