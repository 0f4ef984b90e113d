"""Tests that the reload script also loads a change that arrives while HAProxy's master starts or reloads."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from ruamel.yaml import YAML

from tests.support.fakes import eventually

CONFIG = Path(__file__).parents[3] / "manifests" / "core" / "balancer-config.yaml"
MASTER = """
import signal, sys, time
signal.signal(signal.SIGUSR2, signal.SIG_IGN)
print(flush=True)
sys.stdin.readline()
signal.signal(signal.SIGUSR2, lambda *_: print("reloaded", flush=True))
while True:
    time.sleep(0.05)
"""
"""This fake HAProxy master ignores the reload signal until it has read a line."""


@pytest.fixture
def reload(tmp_path: Path) -> Callable[[], subprocess.Popen[bytes]]:
    """Return a function that starts the script in the test's own folder."""
    text = YAML(typ="safe").load(CONFIG.read_text())["data"]["reload.sh"]
    assert "-lt 200" in text
    (tmp_path / "reload.sh").write_text(
        text.replace("/run/balancer", str(tmp_path)).replace("-lt 200", "-lt ${TRIES:-1000}")
    )
    return lambda: subprocess.Popen(["sh", tmp_path / "reload.sh", "users"], stderr=subprocess.PIPE)


@pytest.fixture
def master(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    """Start a fake HAProxy master that does not serve yet."""
    with subprocess.Popen(
        [sys.executable, "-c", MASTER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        process.stdout.readline()
        yield process
        process.kill()


@pytest.mark.parametrize("pid_file", ["written", "empty", "removed"])
def test_a_change_that_comes_while_the_master_starts_is_counted_and_loaded(
    reload, master, tmp_path, pid_file
):
    (tmp_path / "users.renders").write_text("6\n")
    if pid_file != "removed":
        (tmp_path / "users.pid").write_text(f"{master.pid}\n" if pid_file == "written" else "")
    with reload() as script:
        eventually(lambda: (tmp_path / "users.renders").read_text() == "7\n")
        with pytest.raises(subprocess.TimeoutExpired):  # it waits
            script.wait(0.3)
        (tmp_path / "users.pid").write_text(f"{master.pid}\n")
        print(file=master.stdin, flush=True)
        assert (script.wait(60), master.stdout.readline()) == (0, "reloaded\n")


def test_the_generator_does_not_end_where_there_is_no_master(
    reload: Callable[[], subprocess.Popen[bytes]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TRIES", "2")
    with reload() as none:
        assert none.wait(30) == 0
    with subprocess.Popen(["true"]) as gone:
        gone.wait()
    assert not Path(f"/proc/{gone.pid}").exists()
    (tmp_path / "users.pid").write_text(f"{gone.pid}\n")
    with reload() as dead:
        assert dead.wait(30) == 0
    assert (tmp_path / "users.renders").read_text() == "2\n"
