"""Times a call to a node's container runtime over its socket, the way that the kubelet calls it.

Starting a client in the node (`ctr version`) takes 0.4 to 0.8 s and 80 ms of the node's CPU, which
adds load to a node that is already starved. A direct call costs one connection and 0.2 ms. So this
module implements just enough of gRPC for one unary call: the frames of HTTP/2 (RFC 9113), and the
headers of HPACK (RFC 7541).
"""

import socket
import struct
import time
from pathlib import Path
from typing import Final

from .failure import CommandFailed

# containerd 1.6 and later and cri-dockerd support these methods of Kubernetes' CRI.
_VERSION_METHOD: Final = b"/runtime.v1.RuntimeService/Version"
_STATUS_METHOD: Final = b"/runtime.v1.RuntimeService/ContainerStatus"
_CONTAINER_ID_TAG: Final = b"\x0a"
"""In Protocol Buffers, this byte starts field 1 as a string: the container's id in the request."""
_GRPC_PREFIX_BYTES: Final = 5
"""gRPC prefixes each message with a compression flag and the length."""

_HTTP2_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_FRAME_HEADER_BYTES: Final = 9
"""A frame starts with 3 bytes of length, its type, its flags, and 4 bytes that name its stream."""
_DATA_FRAME: Final = 0
_HEADERS_FRAME: Final = 1
_SETTINGS_FRAME: Final = 4
_GOAWAY_FRAME: Final = 7
_END_STREAM_FLAG: Final = 1
_END_HEADERS_FLAG: Final = 4


def time_runtime_call(socket_path: Path, timeout_s: float, container: str = "") -> float:
    """Ask the runtime for its version, and return how many seconds the call took.

    With the id of a `container`, ask for the status of that container instead.

    Raises:
        CommandFailed: the runtime returned an error, or did not reply within `timeout_s`.
    """
    started_s = time.monotonic()
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
            connection.settimeout(timeout_s)
            connection.connect(str(socket_path))
            connection.sendall(encode_request(container))
            _await_reply(connection, deadline_s=started_s + timeout_s)
    except TimeoutError as error:
        raise CommandFailed("ask the runtime", f"timed out after {timeout_s:g} s") from error
    except OSError as error:
        raise CommandFailed("ask the runtime", f"{type(error).__name__}: {error}") from error
    return time.monotonic() - started_s


def _await_reply(connection: socket.socket, deadline_s: float) -> None:
    received = b""
    while not has_complete_reply(received):
        remaining_s = deadline_s - time.monotonic()
        if remaining_s <= 0:
            raise TimeoutError

        connection.settimeout(remaining_s)
        chunk = connection.recv(65536)
        if not chunk:
            raise ConnectionResetError("the runtime closed the connection")
        received += chunk


def encode_request(container: str = "") -> bytes:
    """Encode all that a client sends for one call, from the preface to the message."""
    if container:
        method = _STATUS_METHOD
        message = _CONTAINER_ID_TAG + _length_prefixed(container.encode())
    else:
        method = _VERSION_METHOD
        message = b""
    grpc_prefix = struct.pack(">BI", 0, len(message))

    # Stream 0 is the connection itself, and stream 1 is the client's first call.
    return (
        _HTTP2_PREFACE
        + _encode_frame(_SETTINGS_FRAME, flags=0, stream=0, payload=b"")
        + _encode_frame(_HEADERS_FRAME, _END_HEADERS_FLAG, stream=1, payload=_headers(method))
        + _encode_frame(_DATA_FRAME, _END_STREAM_FLAG, stream=1, payload=grpc_prefix + message)
    )


def has_complete_reply(received: bytes) -> bool:
    """Return whether the frames in `received` include one with a message.

    Raises:
        ConnectionError: the runtime rejected the call. It has ended the stream without a message,
            or it is closing the connection.
    """
    start = 0
    while len(received) >= start + _FRAME_HEADER_BYTES:
        length = int.from_bytes(received[start : start + 3], "big")
        frame_type = received[start + 3]
        flags = received[start + 4]
        end = start + _FRAME_HEADER_BYTES + length
        if len(received) < end:
            return False

        if frame_type == _DATA_FRAME and length > _GRPC_PREFIX_BYTES:
            return True
        ends_stream = frame_type in (_HEADERS_FRAME, _DATA_FRAME) and flags & _END_STREAM_FLAG
        if ends_stream or frame_type == _GOAWAY_FRAME:
            raise ConnectionError("the runtime rejected the call")
        start = end
    return False


def _headers(method: bytes) -> bytes:
    """Encode the headers of a call. The entries are those of HPACK's static table."""
    fields = [
        b"\x83",  # :method POST, entry 3
        b"\x86",  # :scheme http, entry 6
        b"\x04" + _length_prefixed(method),  # :path, the name of entry 4
        b"\x01" + _length_prefixed(b"localhost"),  # :authority, the name of entry 1
        b"\x0f\x10" + _length_prefixed(b"application/grpc"),  # content-type, the name of entry 31
        b"\x00" + _length_prefixed(b"te") + _length_prefixed(b"trailers"),
    ]
    return b"".join(fields)


def _encode_frame(frame_type: int, flags: int, stream: int, payload: bytes) -> bytes:
    length = len(payload).to_bytes(3, "big")
    return length + struct.pack(">BBI", frame_type, flags, stream) + payload


def _length_prefixed(text: bytes) -> bytes:
    """Encode a string of fewer than 127 bytes, without Huffman coding."""
    return bytes([len(text)]) + text
