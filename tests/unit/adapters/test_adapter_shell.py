import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.adapters import shell
from lab.core.errors import LabError, Unavailable


def test_input_is_empty_or_a_file(tmp_path):
    (tmp_path / "given").write_text("from a file")
    assert shell.run(["cat"], timeout_s=60) == ""
    assert shell.run(["cat"], timeout_s=60, stdin=tmp_path / "given") == "from a file"


def test_an_error_contains_the_command_the_exit_code_and_the_output():
    with pytest.raises(LabError) as seen:
        shell.run(["sh", "-c", "echo broken >&2; exit 3"], timeout_s=60)
    assert "sh -c 'echo broken >&2; exit 3'" in str(seen.value)
    assert "exit 3: broken" in seen.value.cause


def test_a_failure_with_a_log_shows_its_tail_and_names_it(tmp_path):
    log = tmp_path / "made" / "part.log"
    with pytest.raises(LabError) as seen:
        shell.run(["sh", "-c", "echo first; exit 1"], timeout_s=60, log=log)
    assert str(log) in seen.value.next_step
    assert log.read_text() == "first\n"


def test_a_missing_program_raises_unavailable():
    with pytest.raises(Unavailable, match="no-such-program"):
        shell.run(["no-such-program"], timeout_s=60)


def test_a_slow_program_times_out():
    with pytest.raises(Unavailable, match="timed out after 0 s"):
        shell.run(["sleep", "600"], timeout_s=0.05)


def test_end_all_kills_the_programs_of_other_threads_with_their_children(tmp_path):
    os.mkfifo(fifo := tmp_path / "fifo")
    with ThreadPoolExecutor() as pool:
        running = pool.submit(
            shell.run_unchecked,
            ["sh", "-c", f"(sleep 60; echo survived) >{fifo} & wait"],
            timeout_s=120,
        )
        with fifo.open() as grandchild:
            while not running.done():
                shell.terminate_all()
            assert (running.result().code, grandchild.read()) == (-signal.SIGTERM, "")


def test_a_pipe_connects_two_programs(tmp_path):
    shell.pipe(["echo", "through"], ["sh", "-c", f"cat > {tmp_path}/out"], timeout_s=60)
    assert (tmp_path / "out").read_text() == "through\n"


@pytest.mark.parametrize(
    ("left", "right"), [("exit 4", "cat >/dev/null"), ("echo x", "cat >/dev/null; exit 4")]
)
def test_a_pipe_fails_when_either_side_does(left, right):
    with pytest.raises(LabError, match="4"):
        shell.pipe(["sh", "-c", left], ["sh", "-c", right], timeout_s=60)


def test_a_spawned_program_writes_to_its_log(tmp_path):
    pid = shell.spawn(["sh", "-c", "echo here"], log=tmp_path / "log")
    for thread in threading.enumerate():
        if thread.name == f"reap-{pid}":
            thread.join(10)
    assert (tmp_path / "log").read_text() == "here\n"


def test_programs_get_the_labs_docker_daemon_instead_of_the_users_context(monkeypatch):
    monkeypatch.setenv("DOCKER_CONTEXT", "desktop-linux")
    monkeypatch.setenv("DOCKER_HOST", "unix:///theirs")
    monkeypatch.setenv("DOCKER_DEFAULT_PLATFORM", "linux/amd64")
    words = ["sh", "-c", "echo $DOCKER_CONTEXT $DOCKER_HOST $DOCKER_DEFAULT_PLATFORM"]
    assert shell.run(words, timeout_s=60) == "default unix:///theirs\n"
