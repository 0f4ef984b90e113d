"""Sends HTTP requests to ports on 127.0.0.1, with one timeout and without a pool or a proxy.

The clients of the balancer, Consul and Vault are built on this module. Their probes measure how
long an answer takes, so nothing here retries a request.
"""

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
    method: str,
    port: int,
    path: str,
    *,
    timeout_s: float,
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
) -> HttpResponse:
    """Send a request on a new connection, and return the response, whatever its status.

    Args:
        method: GET, PUT or POST.
        port: the port on 127.0.0.1.
        path: the path with its query.
        timeout_s: the limit for connecting and receiving the first byte, and for each later read.
        body: the request's body, which never appears in an error message.
        headers: the request's headers, which never appear in an error message.

    Raises:
        Unavailable: there was no answer in time, or the connection failed.
    """
    all_headers = {"Connection": "close", **(headers or {})}
    connection = http.client.HTTPConnection(HOST, port, timeout=timeout_s)

    with as_unavailable(f"{method} {path} at {HOST}:{port}", timeout_s), closing(connection):
        response, response_body = request_on_connection(
            connection, method, path, body, all_headers, timeout_s=timeout_s
        )
    return HttpResponse(response.status, response_body)


def request_on_connection(
    connection: http.client.HTTPConnection,
    method: str,
    path: str,
    body: bytes,
    headers: Mapping[str, str],
    *,
    timeout_s: float,
) -> tuple[http.client.HTTPResponse, bytes]:
    """Send a request as `request` does, and return the response and its body.

    The connection is opened if necessary, and the caller closes it.

    Raises:
        OSError: the connection failed or timed out.
        HTTPException: the response is not valid HTTP.
    """
    deadline_s = time.monotonic() + timeout_s
    if connection.sock is None:
        connection.connect()

    # The response gets only the time that connecting has left.
    connection.sock.settimeout(max(0.001, deadline_s - time.monotonic()))
    connection.request(method, path, body or None, dict(headers))
    response = connection.getresponse()
    return response, response.read()


@contextmanager
def as_unavailable(tried: str, timeout_s: float, *other_errors: type[Exception]) -> Iterator[None]:
    """Raise `Unavailable` for a network error, an HTTP error, or one of `other_errors`."""
    errors: tuple[type[Exception], ...] = (OSError, http.client.HTTPException, *other_errors)
    try:
        yield
    except TimeoutError as error:
        raise Unavailable(tried, f"timed out after {timeout_s:g} s") from error
    except errors as error:
        cause = f"{type(error).__name__}: {error}"
        raise Unavailable(tried, cause[:_MESSAGE_CHARS_MAX]) from error
