"""Sends HTTP requests to local ports with one timeout, without a connection pool and without a proxy."""

import http.client
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from typing import Final

from lab.core.endpoints import HOST
from lab.core.errors import Unavailable

_MESSAGE_CHARS_MAX: Final = 200


@dataclass(frozen=True, slots=True)
class HttpResponse:
    """Holds an HTTP response. The repr omits the body, which may contain a secret."""

    status: int
    body: bytes = field(repr=False)


def request(
    method: str, port: int, path: str, *, timeout_s: float, body: bytes = b"", headers: Mapping[str, str] | None = None
) -> HttpResponse:
    """Send a request on a new connection and return the response, whatever its status.

    Args:
        method: GET, PUT or POST.
        port: the port on 127.0.0.1.
        path: the path with its query.
        timeout_s: the limit for connecting and receiving the first byte, and then for each later read.
        body: the request body, which never appears in an error message.
        headers: the request headers, which never appear in an error message.

    Raises:
        Unavailable: no answer in time, or the connection failed.
    """
    connection = http.client.HTTPConnection(HOST, port, timeout=timeout_s)
    with as_unavailable(f"{method} {path} at {HOST}:{port}", timeout_s), closing(connection):
        response, received = request_on_connection(
            connection, method, path, body, {"Connection": "close", **(headers or {})}, timeout_s=timeout_s
        )
        return HttpResponse(response.status, received)


@contextmanager
def as_unavailable(tried: str, timeout_s: float, *others: type[Exception]) -> Iterator[None]:
    """Convert network errors, HTTP errors and the exceptions in `others` to `Unavailable`."""
    failures: tuple[type[Exception], ...] = (OSError, http.client.HTTPException, *others)
    try:
        yield
    except TimeoutError as error:
        raise Unavailable(tried, f"timed out after {timeout_s:g} s") from error
    except failures as error:
        raise Unavailable(tried, f"{type(error).__name__}: {error}"[:_MESSAGE_CHARS_MAX]) from error


def request_on_connection(
    connection: http.client.HTTPConnection, method: str, path: str, body: bytes, headers: Mapping[str, str], *, timeout_s: float
) -> tuple[http.client.HTTPResponse, bytes]:
    """Send a request and read the response. The connection is opened if necessary, and the caller closes it.

    The arguments are those of `request`. Failures raise `OSError` or `http.client.HTTPException`.
    """
    deadline_s = time.monotonic() + timeout_s
    if connection.sock is None:
        connection.connect()
    connection.sock.settimeout(max(0.001, deadline_s - time.monotonic()))
    connection.request(method, path, body or None, dict(headers))
    response = connection.getresponse()
    return response, response.read()
