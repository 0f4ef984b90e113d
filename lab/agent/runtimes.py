"""Times a call to a node's container runtime over its socket, the way that the kubelet calls it.

Starting a client in the node (`ctr version`) takes 0.4-0.8 s and 80 ms of the node's CPU, and adds load to nodes that are already starved.
This way costs one connection and 0.2 ms.

This module implements just enough of gRPC (HTTP/2, RFC 9113, RFC 7541) for one unary call.
"""

import socket
import struct
import time
from pathlib import Path
from typing import Final

from .failure import CommandFailed

_VERSION_METHOD: Final = b"/runtime.v1.RuntimeService/Version"
_STATUS_METHOD: Final = b"/runtime.v1.RuntimeService/ContainerStatus"
"""containerd 1.6 and later and cri-dockerd support these methods of Kubernetes' CRI."""

_HTTP2_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA_FRAME, _HEADERS_FRAME, _SETTINGS_FRAME, _GOAWAY_FRAME = 0, 1, 4, 7
_END_STREAM, _END_HEADERS = 1, 4
_GRPC_PREFIX_BYTES: Final = 5
"""gRPC prefixes each message with a compression flag and the length."""


def time_runtime_call(path: Path, timeout_s: float, container: str = "") -> float:
    """Ask the runtime for its version, or for the status of a container by id, and return how many seconds the call took.

    Raises:
        CommandFailed: the runtime returned an error, or did not reply within `timeout_s`.
    """
    began_s = time.monotonic()
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(timeout_s)
            connection.connect(str(path))
            connection.sendall(encode_request(container))
            _await_reply(connection, began_s + timeout_s)
    except TimeoutError as error:
        raise CommandFailed("ask the runtime", f"timed out after {timeout_s:g} s") from error
    except OSError as error:
        raise CommandFailed("ask the runtime", f"{type(error).__name__}: {error}") from error
    return time.monotonic() - began_s


def _await_reply(connection: socket.socket, until_s: float) -> None:
    received = b""
    while (left_s := until_s - time.monotonic()) > 0:
        connection.settimeout(left_s)
        more = connection.recv(65536)
        if not more:
            raise ConnectionResetError("the runtime closed the connection")
        received += more
        if has_complete_reply(received):
            return
    raise TimeoutError


def encode_request(container: str = "") -> bytes:
    """Encode the complete call: preface, settings, headers, and a message that is empty or holds the container's id."""
    method, body = (_STATUS_METHOD, b"\x0a" + _length_prefixed(container.encode())) if container else (_VERSION_METHOD, b"")
    headers = b"".join(
        (
            b"\x83",  # :method POST, entry 3 of HPACK's table
            b"\x86",  # :scheme http, entry 6
            b"\x04" + _length_prefixed(method),  # :path, the name of entry 4
            b"\x01" + _length_prefixed(b"localhost"),  # :authority, the name of entry 1
            b"\x0f\x10" + _length_prefixed(b"application/grpc"),  # content-type, the name of entry 31
            b"\x00" + _length_prefixed(b"te") + _length_prefixed(b"trailers"),
        )
    )
    message = _encode_frame(_DATA_FRAME, _END_STREAM, 1, b"\0" + len(body).to_bytes(_GRPC_PREFIX_BYTES - 1, "big") + body)
    return _HTTP2_PREFACE + _encode_frame(_SETTINGS_FRAME, 0, 0, b"") + _encode_frame(_HEADERS_FRAME, _END_HEADERS, 1, headers) + message


def has_complete_reply(received: bytes) -> bool:
    """Return whether `received` contains a complete reply.

    Raises:
        ConnectionError: the runtime rejected the call: the stream ended without a message, or it closes the connection.
    """
    at = 0
    while len(received) >= at + 9:
        length = int.from_bytes(received[at : at + 3], "big")
        kind, flags = received[at + 3], received[at + 4]
        if len(received) < at + 9 + length:
            return False
        if kind == _DATA_FRAME and length > _GRPC_PREFIX_BYTES:
            return True
        if kind == _GOAWAY_FRAME or (kind in (_HEADERS_FRAME, _DATA_FRAME) and flags & _END_STREAM):
            raise ConnectionError("the runtime rejected the call")
        at += 9 + length
    return False


def _encode_frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def _length_prefixed(raw: bytes) -> bytes:
    """Encode a string of fewer than 127 bytes, without Huffman coding."""
    return bytes([len(raw)]) + raw
