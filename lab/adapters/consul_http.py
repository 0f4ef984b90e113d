"""Provides an HTTP transport for py-consul with one connection, one timeout and no proxy.

py-consul's own transport (requests) uses 1.9 ms of CPU per request, and this one 0.3 ms. That
matters, because the probes send several requests per second, and the lab may use 5 % of a core.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from http.client import HTTPConnection, RemoteDisconnected
from typing import Any

from consul import base

from lab.adapters.plain_http import request_on_connection

Headers = Mapping[str, str] | None
Query = Sequence[tuple[str, Any]] | None
Callback = Callable[[base.Response], Any]
"""py-consul passes such a function, which checks a response and extracts the result."""


@dataclass(frozen=True, slots=True)
class _Request:
    method: str
    target: str
    body: bytes
    headers: Mapping[str, str]


class PlainHttp(base.HTTPClient):
    """Sends requests with `http.client`. py-consul prescribes the public methods.

    Args:
        host: Consul's host name or address.
        port: Consul's HTTP port.
        timeout_s: the limit for connecting and receiving the first byte, and for each later read.
        keep: reuse one connection, which is not thread-safe. Otherwise each request has its own.
    """

    def __init__(self, host: str, port: int, timeout_s: float, *, keep: bool) -> None:
        super().__init__(host, port)
        self._timeout_s = timeout_s
        self._keep = keep
        self._idle_connection: HTTPConnection | None = None

    def get(
        self,
        callback: Callback,
        path: str,
        params: Query = None,
        headers: Headers = None,
        raw: bool = False,
    ) -> Any:
        assert not raw  # Only snapshots are binary, and the lab takes none.
        return callback(self._send("GET", path, params, b"", headers))

    def put(
        self,
        callback: Callback,
        path: str,
        params: Query = None,
        data: str | bytes = "",
        headers: Headers = None,
    ) -> Any:
        return callback(self._send("PUT", path, params, data, headers))

    def post(
        self,
        callback: Callback,
        path: str,
        params: Query = None,
        data: str | bytes = "",
        headers: Headers = None,
    ) -> Any:
        return callback(self._send("POST", path, params, data, headers))

    def delete(
        self,
        callback: Callback,
        path: str,
        params: Query = None,
        data: str | bytes = "",
        headers: Headers = None,
    ) -> Any:
        return callback(self._send("DELETE", path, params, data, headers))

    def close(self) -> None:
        """Close the connection, if one is open."""
        if self._idle_connection is not None:
            self._idle_connection.close()
            self._idle_connection = None

    def _send(
        self, method: str, path: str, params: Query, content: str | bytes, headers: Headers
    ) -> base.Response:
        """Send a request on the idle connection if there is one, and else on a new connection."""
        url = self.uri(path, list(params or ()))
        body = content.encode() if isinstance(content, str) else content
        request = _Request(method, url.removeprefix(self.base_uri), body, headers or {})

        idle_connection = self._idle_connection
        self._idle_connection = None
        if idle_connection is not None:
            try:
                return self._send_on(idle_connection, request)
            except (RemoteDisconnected, BrokenPipeError, ConnectionResetError):
                # The server has closed the idle connection, so the request is repeated below.
                idle_connection.close()

        new_connection = HTTPConnection(self.host, self.port, timeout=self._timeout_s)
        return self._send_on(new_connection, request)

    def _send_on(self, connection: HTTPConnection, request: _Request) -> base.Response:
        """Send a request, and afterwards either keep the connection as the idle one or close it."""
        try:
            response, body = request_on_connection(
                connection,
                request.method,
                request.target,
                request.body,
                request.headers,
                timeout_s=self._timeout_s,
            )
        except BaseException:
            connection.close()
            raise

        if self._keep and not response.will_close:
            self._idle_connection = connection
        else:
            connection.close()
        return base.Response(response.status, response.headers, body.decode())
