import json
import socket
from types import SimpleNamespace

import pytest

from lab.logs.line_ids import LINE_ID_PATTERN, LINE_START_PATTERN
from lab.logs.tally import parse


def lines(programs: SimpleNamespace) -> list[dict[str, object]]:
    return [json.loads(line) for line in (programs.folder / "app.log").read_bytes().splitlines()]


def tally(programs: SimpleNamespace):
    return parse((programs.folder / "tally" / "app-1").read_bytes())


def test_lines_have_about_200_bytes_their_pod_and_the_next_number_also_after_a_restart(programs):
    for count in (3, 9):
        programs.app.LogFile().log(count, "GET / 200")
    log = (programs.folder / "app.log").read_bytes()
    assert (
        LINE_START_PATTERN.findall(log)
        == LINE_ID_PATTERN.findall(log)
        == [(b"app-1", b"%d" % seq) for seq in range(1, 13)]
    )
    assert all(190 <= len(line) <= 205 for line in log.splitlines())
    assert (tally(programs).written_lines, tally(programs).written_bytes) == (12, len(log))


def test_half_a_line_left_by_a_kill_is_cut_off(programs):
    programs.app.LogFile().log(3, "a")
    path = programs.folder / "app.log"
    path.write_bytes(path.read_bytes()[:-7])
    programs.app.LogFile().log(1, "b")
    assert [line["seq"] for line in lines(programs)] == [1, 2, 3]
    assert tally(programs).written_lines == 3


def test_a_write_that_fails_leaves_no_line_behind(programs, monkeypatch):
    log = programs.app.LogFile()
    log.log(2, "a")

    def full(*_):
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as patched:
        patched.setattr(programs.app.os, "write", full)
        with pytest.raises(OSError, match="space"):
            log.log(2, "b")
    log.log(1, "c")
    assert [line["seq"] for line in lines(programs)] == [1, 2, 3]


@pytest.mark.parametrize(
    ("target", "status", "written"),
    [
        ("/", "200", 20),
        ("/log?lines=7", "200", 7),
        ("/log?lines=0&elsewhere=5", "200", 0),
        ("/log?lines=0&elsewhere=5&node-1=7", "200", 7),
        ("/log?lines=50001", "400", 0),
        ("/log?lines=-1", "400", 0),
        ("/log", "400", 0),
        ("/count", "200", 0),
        ("/healthz", "200", 0),
        ("/retire", "200", 0),
        ("/else", "404", 0),
    ],
)
def test_each_path_gets_its_response(programs, target, status, written):
    log = programs.app.LogFile()
    assert programs.app.answer(log, target)[0].startswith(status)
    assert log.written == written


def test_count_returns_the_number_of_written_lines(programs):
    log = programs.app.LogFile()
    log.log(4, "a")
    assert json.loads(programs.app.answer(log, "/count")[1]) == {"pod": "app-1", "written": 4}


@pytest.mark.parametrize(
    ("request_head", "status"),
    [
        (b"GET /healthz HTTP/1.1\r\n\r\n", b"200"),
        (b"POST / HTTP/1.1\r\n\r\n", b"405"),
        (b"\r\n\r\n", b"405"),
        (b"GET /\xff HTTP/1.1\r\n\r\n", b"404"),
    ],
)
def test_each_request_gets_one_answer_that_closes_the_connection(programs, request_head, status):
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.sendall(request_head)
        programs.app.serve(programs.app.LogFile(), theirs)
        answer = ours.recv(4096)
    assert answer.startswith(b"HTTP/1.1 " + status)
    assert b"Connection: close" in answer
