"""Provides an HTTP transport for py-consul with one connection, one timeout and no proxy.

py-consul's own transport (requests) uses 1.9 ms of CPU per request, this one 0.3 ms. That matters: the probes send several requests per
second, and the lab may use 5 % of a core.
"""

import http.client
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from consul import base

from lab.adapters import plain_http

Headers = Mapping[str, str] | None
ResponseCallback = Callable[[base.Response], Any]
QueryParams = Sequence[tuple[str, Any]] | None


class PlainHttp(base.HTTPClient):
    """Sends requests with `http.client`.

    Args:
        host: host name or address.
        port: TCP port.
        timeout_s: the limit for connecting and receiving the first byte, and then for each later read.
        keep: reuse one connection, which is not thread-safe. Otherwise each request opens and closes its own.
    """

    def __init__(self, host: str, port: int, timeout_s: float, *, keep: bool) -> None:
        super().__init__(host, port)
        self._timeout_s = timeout_s
        self._keep = keep
        self._idle: http.client.HTTPConnection | None = None

    def get(self, callback: ResponseCallback, path: str, params: QueryParams = None, headers: Headers = None, raw: bool = False) -> Any:
        assert not raw  # Only snapshots are binary, and the lab takes none.
        return callback(self._request("GET", path, params, b"", headers))

    def put(
        self, callback: ResponseCallback, path: str, params: QueryParams = None, data: str | bytes = "", headers: Headers = None
    ) -> Any:
        return callback(self._request("PUT", path, params, data, headers))

    def post(
        self, callback: ResponseCallback, path: str, params: QueryParams = None, data: str | bytes = "", headers: Headers = None
    ) -> Any:
        return callback(self._request("POST", path, params, data, headers))

    def delete(
        self, callback: ResponseCallback, path: str, params: QueryParams = None, data: str | bytes = "", headers: Headers = None
    ) -> Any:
        return callback(self._request("DELETE", path, params, data, headers))

    def close(self) -> None:
        """Close the connection, if one is open."""
        if self._idle is not None:
            self._idle.close()
            self._idle = None

    def _request(self, method: str, path: str, params: QueryParams, sent: str | bytes, headers: Headers) -> base.Response:
        target = self.uri(path, list(params or ()))[len(self.base_uri) :]
        body = sent.encode() if isinstance(sent, str) else sent
        idle, self._idle = self._idle, None
        if idle is not None:
            try:
                return self._request_on_connection(idle, method, target, body, headers)
            except (http.client.RemoteDisconnected, BrokenPipeError, ConnectionResetError):
                idle.close()  # The server has closed the idle connection, so the request is repeated on a new one.
        fresh = http.client.HTTPConnection(self.host, self.port, timeout=self._timeout_s)
        return self._request_on_connection(fresh, method, target, body, headers)

    def _request_on_connection(
        self, connection: http.client.HTTPConnection, method: str, target: str, body: bytes, headers: Headers
    ) -> base.Response:
        try:
            response, received = plain_http.request_on_connection(
                connection, method, target, body, headers or {}, timeout_s=self._timeout_s
            )
        except BaseException:
            connection.close()
            raise
        if self._keep and not response.will_close:
            self._idle = connection
        else:
            connection.close()
        return base.Response(response.status, response.headers, received.decode())
