"""`lab doctor` explains a broken setup, and does not crash on it."""

import os

import pytest

from lab.backends.kind import local_lab
from lab.clusters.kind import doctor
from lab.core import paths
from lab.live import command_log

pytestmark = pytest.mark.slow

NOBODY = 65534


@pytest.fixture(autouse=True)
def _no_lab(monkeypatch, tmp_path):
    """Keep the doctor away from this machine's engine, cluster and ports."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "closed" / "cache"))
    monkeypatch.setattr(command_log, "log_folder", lambda: paths.cache() / "logs")
    monkeypatch.setattr(local_lab.bring_up, "is_up", lambda: False)
    monkeypatch.setattr(local_lab, "_find_conflicts", lambda **_: [])
    monkeypatch.setattr(doctor, "_taken_ports", lambda _: ())


@pytest.mark.parametrize("host", ["tcp://127.0.0.1:23x5", "tcp://127.0.0.1:99999", "tcp://[::1"])
def test_a_typo_in_the_engines_address(lab, monkeypatch, host):
    monkeypatch.setenv("DOCKER_HOST", host)
    answer = lab("doctor")
    assert (answer.code, "has an invalid host or port" in answer.text) == (2, True), answer.text


def test_a_cache_below_a_closed_folder(lab, tmp_path):
    lab("doctor")  # Another user may be unable to import the modules.
    user = os.getuid()
    (tmp_path / "closed").chmod(0)
    try:
        if user == 0:  # No folder is closed to root.
            os.setresuid(NOBODY, NOBODY, 0)
        answer = lab("doctor")
    finally:
        if user == 0:
            os.setresuid(0, 0, 0)
        (tmp_path / "closed").chmod(0o700)
    assert (answer.code, "your user may not write to" in answer.text) == (2, True), answer.text
