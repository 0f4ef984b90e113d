"""Serves pages over HTTP on the loopback address, for `lab serve` and the live page of `lab run`.

The standard library is enough for that, and saves a dependency. It is not hardened for use on a network.
"""

import ipaddress
import socket
import sys
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Protocol
from urllib.parse import urlsplit

from lab.core.errors import Refused

HOST = "127.0.0.1"
BODY_BYTES_MAX = 4096
"""A command from a button has less than 100 bytes."""
_UNKNOWN_HOST_HELP = (
    "This site only answers to localhost and loopback addresses, so that other web sites cannot read it through your browser. "
    "To reach it by another name, as through a reverse proxy or from Prometheus in a container, use: lab serve --allow-host NAME"
)


class ServedPage(Protocol):
    """Declares the parts of an HTTP reply that the server needs."""

    @property
    def status(self) -> int: ...
    @property
    def kind(self) -> str: ...
    @property
    def body(self) -> bytes: ...


Post = Callable[[str, str, bytes], ServedPage]
"""This function answers a POST request, given its path, its Authorization header and its body."""


def host_name(text: str) -> str:
    """Return the host in a Host header or an address, in lower case and without the port. It is empty if there is none."""
    try:
        return (urlsplit(text if "://" in text else f"//{text}").hostname or "") if "@" not in text else ""
    except ValueError:
        return ""


def _is_loopback(name: str) -> bool:
    try:
        address = ipaddress.ip_address(name)
    except ValueError:
        return name in ("localhost", "localhost.")
    return (getattr(address, "ipv4_mapped", None) or address).is_loopback


def listen(port: int) -> socket.socket:
    """Return a socket that listens on 127.0.0.1. Port 0 picks a free port.

    Raises:
        Refused: the port is in use.
    """
    try:
        return socket.create_server((HOST, port))
    except OSError as error:
        raise Refused(f"listen on {HOST}:{port}", error.strerror or str(error), "lab serve --port 8322") from error


def listener_url(listener: socket.socket) -> str:
    """Return the URL of the site on this socket."""
    return f"http://{HOST}:{listener.getsockname()[1]}/"


class LocalSite:
    """Serves the pages of `answer`, with one thread per connection.

    Args:
        answer: returns the page for `/path?query`. It must be thread-safe.
        listener: the socket from `listen`. The site closes it.
        hosts: further host names that the site answers to, as `host_name` returns them.
        post: answers the POST requests of the site's own pages. Without it, the site is read-only.
    """

    def __init__(
        self, answer: Callable[[str], ServedPage], listener: socket.socket, hosts: Collection[str] = (), post: Post | None = None
    ) -> None:
        self._replying: set[object] = set()
        self._replied = threading.Condition()
        members = {"answer": staticmethod(answer), "reply": self._track_reply, "hosts": set(hosts)}
        handler = type("Handler", (_PostHandler if post else _Handler,), {**members, **({"post": staticmethod(post)} if post else {})})
        self._server = _Server(listener.getsockname(), handler, bind_and_activate=False)
        self._server.socket.close()
        self._server.socket = listener
        self.address = listener_url(listener)

    def serve(self, close_within_s: float | None = 0.2) -> None:
        """Serve requests until `close` or Ctrl-C. With None the server never wakes up to check for `close`."""
        self._server.serve_forever(poll_interval=close_within_s or 3600)

    def finish_replies(self, within_s: float) -> None:
        """Wait until the replies in progress have been sent, so that the process can exit without cutting one off."""
        with self._replied:
            self._replied.wait_for(lambda: not self._replying, within_s)

    @contextmanager
    def _track_reply(self) -> Iterator[None]:
        self._replying.add(token := object())
        try:
            yield
        finally:
            with self._replied:
                self._replying.remove(token)
                self._replied.notify_all()

    def close(self) -> None:
        """Stop the server and free the port."""
        self._server.shutdown()
        self._server.server_close()


class _Server(ThreadingHTTPServer):
    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore clients that close the connection."""
        if not isinstance(sys.exception(), ConnectionError | TimeoutError):
            super().handle_error(request, client_address)


class _Handler(BaseHTTPRequestHandler):
    answer: Callable[[str], ServedPage]
    reply: Callable[[], AbstractContextManager[None]]
    hosts: Collection[str]
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    """Buffering sends the headers and a short body in one packet."""
    timeout = 30
    """An idle connection is closed after this many seconds, which is two scrape intervals of Prometheus."""

    def version_string(self) -> str:
        """Return the name of the server."""
        return "cascade-lab"

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002  # The base class names the parameter.
        """Do not log requests on the terminal."""

    def do_GET(self) -> None:
        """Answer with the page."""
        if not self._has_known_host():
            self.send_error(403, "only for this machine", _UNKNOWN_HOST_HELP)
            return
        with self.reply():
            self._send_page(self.answer(self.path))

    def _send_page(self, page: ServedPage) -> None:
        self.send_response_only(page.status)
        self.send_header("Content-Type", page.kind)
        self.send_header("Content-Length", str(len(page.body)))
        self.send_header("Cache-Control", "no-store")
        self.send_header("X-Content-Type-Options", "nosniff")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(page.body)
        self.wfile.flush()

    do_HEAD = do_GET  # noqa: N815  # The base class calls this name.

    def _has_known_host(self) -> bool:
        """Check the Host header, to prevent DNS rebinding attacks through a browser."""
        name = host_name(self.headers.get("Host", ""))
        return name in self.hosts or _is_loopback(name)


class _PostHandler(_Handler):
    post: Post

    def do_POST(self) -> None:
        """Answer a request of the site's own pages. A browser names the page that sends a request in the Origin header."""
        length = self.headers.get("Content-Length", "")
        if not self._has_known_host() or self.headers.get("Origin") != f"http://{self.headers['Host']}":
            self.send_error(403, "only for this site's own pages")
        elif not (length.isdecimal() and len(length) < 10 and int(length) <= BODY_BYTES_MAX):
            self.send_error(413, f"the body must have a Content-Length of at most {BODY_BYTES_MAX}")
        else:
            body = self.rfile.read(int(length))
            with self.reply():
                self._send_page(self.post(self.path, self.headers.get("Authorization", ""), body))
