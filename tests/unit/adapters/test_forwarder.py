"""Runs both ends of the tunnel as real processes, between a client and a server on loopback."""

import json
import resource
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
from tenacity import Retrying, stop_after_delay, wait_fixed

from lab.adapters import forwarder
from lab.agent import tunnel


def under_ulimit(options, *command):
    return ["sh", "-c", f'ulimit {options} && exec "$@"', "sh", *command]


@contextmanager
def tunnel_to_server(remote_ulimit="-Sn 1024", log=None):
    """Yield a server, and a function that connects to it through the tunnel. The soft limit of 1,024 files is systemd's default."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_server(("127.0.0.1", 0)) as spare:
            here, there = spare.getsockname()[1], server.getsockname()[1]
        server.settimeout(30)
        remote_end = under_ulimit(
            remote_ulimit, sys.executable, "-S", tunnel.__file__, f"{here}:127.0.0.1:{there}"
        )
        arguments = [forwarder.EXIT_WITH_STDIN_OPTION, json.dumps(remote_end), str(here)]
        local_end = under_ulimit(
            "-Sn 1024", sys.executable, "-m", forwarder.MODULE_NAME, *arguments
        )
        patiently = Retrying(stop=stop_after_delay(30), wait=wait_fixed(0.05))
        with subprocess.Popen(local_end, stdin=subprocess.PIPE, stderr=log):
            yield server, lambda: patiently(socket.create_connection, ("127.0.0.1", here), 30)


@pytest.fixture
def ends():
    with tunnel_to_server() as server_and_connect:
        yield server_and_connect


@pytest.fixture
def many_files():
    """Let the test itself hold both sockets of each connection."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 8192), hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.slow
def test_2000_connections_stay_open_under_a_soft_limit_of_1024_files(ends, many_files):
    server, connect = ends
    with ExitStack() as sockets:
        pairs = [
            (sockets.enter_context(connect()), sockets.enter_context(server.accept()[0]))
            for _ in range(2000)
        ]
        for number, (client, served) in enumerate(pairs):
            message = str(number).encode()
            served.settimeout(30)
            client.sendall(message)
            served.sendall(served.recv(16))
            assert client.recv(16) == message


@pytest.mark.slow
def test_a_hard_limit_of_open_files_at_the_remote_end_is_logged_once(tmp_path):
    with (
        (tmp_path / "log").open("w") as log,
        tunnel_to_server("-n 32", log) as (_, connect),
        ExitStack() as sockets,
    ):
        clients = [sockets.enter_context(connect()) for _ in range(40)]
        assert [client.recv(1) for client in clients[-2:]] == [b"", b""]
    assert (tmp_path / "log").read_text().count("Too many open files") == 1


@pytest.mark.slow
def test_a_server_that_does_not_read_holds_up_no_other_connection_and_an_answer_arrives_complete(
    ends,
):
    server, connect = ends
    answer = bytes(range(256)) * 40_000
    with (
        connect() as unheard,
        server.accept()[0],
        connect() as client,
        client.makefile("rb") as arriving,
        ThreadPoolExecutor() as pool,
    ):
        unheard.sendall(answer)
        client.sendall(b"?")
        arrived = pool.submit(arriving.read)
        with server.accept()[0] as served:
            assert served.recv(1) == b"?"
            served.sendall(answer)
        assert arrived.result() == answer


def test_a_connection_ends_at_once_if_nothing_listens_there(ends):
    server, connect = ends
    server.close()
    with connect() as client:
        assert client.recv(1) == b""
