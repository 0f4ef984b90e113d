"""Serves pages over HTTP on the loopback address, for `lab serve` and the live page of `lab run`.

The standard library is enough for that, and saves a dependency. The server is not hardened for use
on a network. Other web sites can still reach it through the user's browser, so it checks the Host
header of every request, and the Origin header of a POST.
"""

import ipaddress
import socket
import sys
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Protocol
from urllib.parse import urlsplit

from lab.core.errors import Command, Refused

HOST = "127.0.0.1"
BODY_BYTES_MAX = 4096
"""A command from a button has less than 100 bytes."""
_UNKNOWN_HOST_HELP = (
    "This site only answers to localhost and loopback addresses, so that other web sites cannot "
    "read it through your browser. To reach it by another name, as through a reverse proxy or from "
    "Prometheus in a container, use: lab serve --allow-host NAME"
)


class ServedPage(Protocol):
    """Declares the parts of an HTTP reply that the server needs. `kind` is the content type."""

    @property
    def status(self) -> int: ...
    @property
    def kind(self) -> str: ...
    @property
    def body(self) -> bytes: ...


Get = Callable[[str], ServedPage]
"""Such a function answers a GET request, given its path with the query."""
Post = Callable[[str, str, bytes], ServedPage]
"""Such a function answers a POST request, given its path, its Authorization header and its body."""


def host_name(text: str) -> str:
    """Return the host in a Host header or a URL, or "" if there is none.

    For example, "Lab.Example:8321" gives "lab.example".
    """
    if "@" in text:
        return ""

    url = text if "://" in text else f"//{text}"
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""


def listen(port: int) -> socket.socket:
    """Return a socket that listens on 127.0.0.1. Port 0 picks a free port.

    Raises:
        Refused: the port is in use.
    """
    try:
        return socket.create_server((HOST, port))
    except OSError as error:
        cause = error.strerror or str(error)
        advice = Command("lab serve --port 8322")
        raise Refused(f"listen on {HOST}:{port}", cause, advice) from error


def listener_url(listener: socket.socket) -> str:
    """Return the URL of the site on this socket."""
    port = listener.getsockname()[1]
    return f"http://{HOST}:{port}/"


class LocalSite:
    """Serves the pages of `answer`, with one thread per connection.

    Args:
        answer: returns the page for `/path?query`. It must be thread-safe.
        listener: the socket from `listen`. The site closes it.
        hosts: further host names that the site answers to, as `host_name` returns them.
        post: answers the POST requests of the site's own pages. Without it, the site is read-only.
    """

    def __init__(
        self,
        answer: Get,
        listener: socket.socket,
        hosts: Collection[str] = (),
        post: Post | None = None,
    ) -> None:
        self._server = _SiteServer(listener, answer, post, hosts)
        self.address = listener_url(listener)

    def serve(self, close_within_s: float | None = 0.2) -> None:
        """Serve requests until `close` or Ctrl-C.

        The server wakes up every `close_within_s` to check for `close`, or for None once an hour.
        """
        self._server.serve_forever(poll_interval=close_within_s or 3600)

    def finish_replies(self, within_s: float) -> None:
        """Wait for the replies in progress, so that an exit of the process cuts none off."""
        self._server.replies.wait_until_sent(within_s)

    def close(self) -> None:
        """Stop the server, and free the port."""
        self._server.shutdown()
        self._server.server_close()


class _RepliesInProgress:
    """Tracks the replies that the server's threads are computing or sending."""

    def __init__(self) -> None:
        self._tokens: set[object] = set()
        self._reply_sent = threading.Condition()

    @contextmanager
    def track(self) -> Iterator[None]:
        token = object()
        self._tokens.add(token)
        try:
            yield
        finally:
            with self._reply_sent:
                self._tokens.remove(token)
                self._reply_sent.notify_all()

    def wait_until_sent(self, within_s: float) -> None:
        with self._reply_sent:
            self._reply_sent.wait_for(lambda: not self._tokens, within_s)


class _SiteServer(ThreadingHTTPServer):
    """Accepts connections on a given socket, and holds what their handlers share."""

    def __init__(
        self, listener: socket.socket, get: Get, post: Post | None, hosts: Collection[str]
    ) -> None:
        handler = _PostHandler if post else _ReadOnlyHandler
        super().__init__(listener.getsockname(), handler, bind_and_activate=False)
        self.socket.close()  # The base class has made a socket of its own.
        self.socket = listener

        self.get = get
        self.post = post
        self.hosts = set(hosts)
        self.replies = _RepliesInProgress()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Print an error, unless a client has only closed its connection or fallen silent."""
        if not isinstance(sys.exception(), ConnectionError | TimeoutError):
            super().handle_error(request, client_address)


class _ReadOnlyHandler(BaseHTTPRequestHandler):
    """Answers the GET and HEAD requests of one connection."""

    server: _SiteServer
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    """Buffering sends the headers and a short body in one packet."""
    timeout = 30
    """An idle connection ends after this many seconds, or two scrape intervals of Prometheus."""

    def version_string(self) -> str:
        return "cascade-lab"

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002  # The name is inherited.
        """Do not log requests on the terminal."""

    def do_GET(self) -> None:
        if not self._has_known_host():
            self.send_error(403, "only for this machine", _UNKNOWN_HOST_HELP)
            return

        with self.server.replies.track():
            self._send_page(self.server.get(self.path))

    do_HEAD = do_GET  # noqa: N815  # The base class calls this name.

    def _has_known_host(self) -> bool:
        """Check the Host header, to prevent DNS rebinding attacks through a browser."""
        name = host_name(self.headers.get("Host", ""))
        return name in self.server.hosts or _is_loopback(name)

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


class _PostHandler(_ReadOnlyHandler):
    """Also answers POST requests, if they come from the site's own pages."""

    def do_POST(self) -> None:
        # In the Origin header, a browser names the site whose page sends the request.
        own_origin = f"http://{self.headers['Host']}"
        if not self._has_known_host() or self.headers.get("Origin") != own_origin:
            self.send_error(403, "only for this site's own pages")
            return

        length = self.headers.get("Content-Length", "")
        is_number = length.isdecimal() and len(length) < 10
        if not is_number or int(length) > BODY_BYTES_MAX:
            self.send_error(413, f"the body must have a Content-Length of at most {BODY_BYTES_MAX}")
            return

        body = self.rfile.read(int(length))
        authorization = self.headers.get("Authorization", "")
        assert self.server.post is not None
        with self.server.replies.track():
            self._send_page(self.server.post(self.path, authorization, body))


def _is_loopback(name: str) -> bool:
    try:
        address = ipaddress.ip_address(name)
    except ValueError:
        return name in ("localhost", "localhost.")

    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        return address.ipv4_mapped.is_loopback
    return address.is_loopback
