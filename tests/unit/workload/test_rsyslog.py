"""Tests rsyslog's start script, with a fake rsyslog that prints its settings."""

import os
import subprocess

from lab.core.paths import project

FOLDER = project() / "images" / "rsyslog"


def start(folder, **variables):
    fake = folder / "rsyslog-shipper"
    fake.write_text('#!/bin/sh\necho "$KAFKA_TOPIC $WORK $@"\n')
    fake.chmod(0o755)
    env = {
        "KAFKA": "kafka:9092",
        "NODE_NAME": "node-1",
        "LOG_FILE": "app.log",
        "PATH": f"{folder}:{os.environ['PATH']}",
        **variables,
    }
    return subprocess.run(
        ["/bin/sh", str(FOLDER / "ship.sh")],
        env=env,
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )


def test_script_uses_the_topic_state_folder_and_config_of_the_lab(tmp_path):
    printed = start(
        tmp_path, KAFKA_TOPIC="logs-2", STATE_DIR=str(tmp_path), CONFIG_FILE="mine.conf"
    ).stdout.split()
    assert (printed[:2], printed[-1]) == (["logs-2", str(tmp_path)], "mine.conf")


def test_script_works_with_the_variables_of_the_rsyslog_components(tmp_path):
    printed = start(tmp_path, WORK=str(tmp_path / "work")).stdout.split()
    assert (printed[0], printed[-1]) == ("logs", "/etc/shipper/ship.conf")
    assert (tmp_path / "work").is_dir()


def test_script_fails_without_a_broker(tmp_path):
    ran = start(tmp_path, KAFKA="", WORK=str(tmp_path))
    assert ran.returncode != 0
    assert "KAFKA" in ran.stderr


def test_rsyslog_runs_from_a_path_that_has_no_apparmor_profile():
    program = (FOLDER / "ship.sh").read_text().split("exec ")[1].split()[0]
    assert program != "rsyslogd"
    assert (
        f"cp /usr/sbin/rsyslogd /usr/local/bin/{program}\n" in (FOLDER / "Dockerfile").read_text()
    )
