"""Defines the requests and replies that the receiver's APIs exchange with its HTTP server.

Each API is a function from a `Request` to a `Reply`. The reply also says which *records* the API
has stored. A record is one log entry as the shipper sent it.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


class BadRequest(Exception):
    """The request is rejected as a whole, with this status."""

    def __init__(self, message: str, status: int = 400) -> None:
        super().__init__(message)
        self.status = status


@dataclass(frozen=True, slots=True)
class Request:
    """Holds a shipper's request.

    Args:
        path: the path without its query.
        body: the body, with its Content-Encoding undone before an API gets it.
        sent_bytes: the size of the body before decompression.
        node: the Kubernetes node that the request comes from.
    """

    method: str
    path: str
    body: bytes = b""
    content_type: str = ""
    sent_bytes: int = 0
    node: str = ""


@dataclass(frozen=True, slots=True)
class Reply:
    """Holds a response, and what the receiver must note about the request.

    Args:
        records: the stored records, which the lab will count.
        rejected: the number of rejected requests or items by reason, such as {"batch-size": 1}.
        error: describes a rejection that the status does not show.
        offered: all lines of the request, also rejected ones, from which the receiver learns which
            node sent a pod's lines. It defaults to searching the body, but Loki's may be in Snappy.
    """

    status: int
    body: bytes = b""
    records: list[bytes] = field(default_factory=list)
    rejected: Mapping[str, int] = field(default_factory=dict)
    content_type: str = "application/json"
    headers: Mapping[str, str] = field(default_factory=dict)
    error: str = ""
    offered: list[bytes] = field(default_factory=list)


def to_json(value: Any) -> bytes:
    """Return compact JSON, because some shippers search a response for `"errors":false`."""
    return json.dumps(value, separators=(",", ":")).encode()
