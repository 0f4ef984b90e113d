"""Tests the HTTP server over the loopback interface."""

import http.client
import socket
import struct
import threading
from contextlib import closing
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from lab.adapters.site import HOST, LocalSite, listen
from lab.core.errors import Refused


@pytest.fixture
def port():
    site = LocalSite(
        lambda address: SimpleNamespace(status=200, kind="text/plain", body=address.encode()),
        listen(0),
    )
    assert site.address.startswith("http://127.0.0.1:")
    threading.Thread(target=site.serve).start()
    yield urlsplit(site.address).port
    site.close()


def ask(port, method, host):
    with closing(http.client.HTTPConnection(HOST, port, timeout=30)) as connection:
        connection.request(method, "/a?b=1", headers={"Host": host})
        reply = connection.getresponse()
        return reply.status, reply.read(), reply.headers


@pytest.mark.parametrize(
    ("method", "host", "page"), [("GET", "localhost:8321", b"/a?b=1"), ("HEAD", HOST, b"")]
)
def test_page_is_served_with_its_type_and_not_cached(port, method, host, page):
    status, body, headers = ask(port, method, host)
    assert (status, body) == (200, page)
    assert (headers["Content-Type"], headers["Content-Length"], headers["Cache-Control"]) == (
        "text/plain",
        "6",
        "no-store",
    )


@pytest.mark.parametrize(
    ("method", "host", "status"),
    [("POST", HOST, 501), ("GET", "evil.example:8321", 403), ("GET", f"{HOST}.example", 403)],
)
def test_post_and_foreign_host_headers_are_rejected(port, method, host, status):
    assert ask(port, method, host)[0] == status


def test_a_taken_port_is_refused_with_what_to_do(port):
    with pytest.raises(Refused, match="lab serve --port"):
        listen(port)


def test_client_disconnect_prints_nothing(port, capsys):
    before = set(threading.enumerate())
    with socket.create_connection((HOST, port), timeout=30) as client:
        client.sendall(f"GET /a?b=1 HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
        client.recv(10)
        answering = set(threading.enumerate()) - before
        client.setsockopt(
            socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
        )  # closing it is a reset, as when a browser is killed
    assert answering
    for thread in answering:
        thread.join(5)
    assert capsys.readouterr().err == ""
