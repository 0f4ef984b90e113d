"""Counts real connections on the loopback interface."""

import os
import socket
import sys
from contextlib import ExitStack

import pytest

from lab.agent.sockets import count_accepted_connections

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="the node agent runs on Linux"),
]


@pytest.mark.parametrize("address", ["127.0.0.1", "::ffff:127.0.0.1"])
def test_only_connections_that_the_server_has_accepted_and_the_client_keeps_open_count(address):
    is_ipv6 = ":" in address
    if is_ipv6 and not socket.has_dualstack_ipv6():
        pytest.skip("this machine has no IPv6")
    with ExitStack() as opened:
        family = socket.AF_INET6 if is_ipv6 else socket.AF_INET
        server = opened.enter_context(
            socket.create_server((address, 0), family=family, dualstack_ipv6=is_ipv6)
        )
        port = server.getsockname()[1]
        clients = [
            opened.enter_context(socket.create_connection(("127.0.0.1", port))) for _ in range(5)
        ]
        accepted = [opened.enter_context(server.accept()[0]) for _ in range(3)]
        assert count_accepted_connections(os.getpid(), port) == 3
        clients[0].shutdown(socket.SHUT_WR)
        assert (accepted[0].recv(1), count_accepted_connections(os.getpid(), port)) == (b"", 2)
