"""Runs both ends of the tunnel as real processes, between a client and a server on loopback."""

import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from tenacity import Retrying, stop_after_delay, wait_fixed

from lab.agent import tunnel


@pytest.fixture
def ends():
    """Yield a server, and a function that connects to it through the tunnel."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_server(("127.0.0.1", 0)) as spare:
            here, there = spare.getsockname()[1], server.getsockname()[1]
        server.settimeout(30)
        far_end = [sys.executable, "-S", tunnel.__file__, str(there)]
        script = f"import asyncio, lab.adapters.forwarder as f; asyncio.run(f.forward_ports({far_end}, {{{here}: {there}}}))"
        patiently = Retrying(stop=stop_after_delay(30), wait=wait_fixed(0.05))
        with subprocess.Popen([sys.executable, "-c", script]) as near_end:
            yield server, lambda: patiently(socket.create_connection, ("127.0.0.1", here), 30)
            near_end.kill()


@pytest.mark.slow
def test_a_server_that_does_not_read_holds_up_no_other_connection_and_an_answer_arrives_complete(ends):
    server, connect = ends
    answer = bytes(range(256)) * 40_000
    with connect() as unheard, server.accept()[0], connect() as client, client.makefile("rb") as arriving, ThreadPoolExecutor() as pool:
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
