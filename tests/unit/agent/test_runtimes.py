"""Tests the call to a container runtime against a socket that replies, refuses, hangs or is missing."""

import socket
import threading

import pytest

from lab.agent.failure import CommandFailed
from lab.agent.runtimes import encode_request, has_complete_reply, time_runtime_call

SETTINGS = bytes.fromhex("000000040000000000")
HEADERS = bytes.fromhex("000001010400000001") + b"\x88"
MESSAGE = bytes.fromhex("000009000000000001") + bytes.fromhex("0000000004") + b"v1.6"
TRAILERS = bytes.fromhex("000001010500000001") + b"\x88"
GOAWAY = bytes.fromhex("000008070000000000") + bytes(8)


@pytest.fixture
def runtime(tmp_path_factory):
    """Start a runtime that answers one call with `pieces`, and then closes the connection unless it hangs."""
    place, over, threads = (
        tmp_path_factory.mktemp("r") / "s",
        threading.Event(),
        [],
    )  # A socket path has at most 107 bytes.

    def serve(listener, pieces, hang):
        connected, _ = listener.accept()
        with connected:
            asked = b""
            while len(asked) < len(encode_request()):
                asked += connected.recv(4096)
            for piece in pieces:
                connected.sendall(piece)
            over.wait(5 if hang else 0)

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(place))
        listener.listen()

        def start(*pieces, hang=False):
            threads.append(
                threading.Thread(target=serve, args=(listener, pieces, hang), daemon=True)
            )
            threads[-1].start()
            return place

        yield start
        over.set()
        for thread in threads:
            thread.join(5)


def test_an_answer_may_come_in_pieces(runtime):
    whole = SETTINGS + HEADERS + MESSAGE + TRAILERS
    assert 0 < time_runtime_call(runtime(whole[:12], whole[12:25], whole[25:]), 2) < 2


@pytest.mark.parametrize(
    ("pieces", "why"),
    [
        ([SETTINGS + TRAILERS], "rejected"),
        ([SETTINGS + GOAWAY], "rejected"),
        ([SETTINGS], "closed the connection"),
    ],
)
def test_a_refusal_fails(runtime, pieces, why):
    with pytest.raises(CommandFailed, match=why):
        time_runtime_call(runtime(*pieces), 2)


def test_a_silent_runtime_and_a_missing_one_fail(runtime, tmp_path):
    with pytest.raises(CommandFailed, match=r"timed out after 0\.1 s"):
        time_runtime_call(runtime(SETTINGS, hang=True), 0.1)
    with pytest.raises(CommandFailed, match="FileNotFoundError"):
        time_runtime_call(tmp_path / "none", 0.1)


def test_half_a_frame_is_no_answer_yet():
    whole = SETTINGS + HEADERS + MESSAGE
    assert [
        has_complete_reply(whole[:length]) for length in (0, 5, 12, len(whole) - 1, len(whole))
    ] == [False] * 4 + [True]
