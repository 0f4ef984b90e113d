"""Defines requests and answers, and decodes the bodies of requests."""

import json
import re
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from io import BufferedIOBase
from typing import Any

import cramjam

BODY_BYTES_MAX = 100 * 2**20
"""This is OpenSearch's default for http.max_content_length. It applies to all requests, before and after decompression."""
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})(;.*)?\r?\n")
_ZLIB_OR_GZIP = 32 + zlib.MAX_WBITS
_JSON_DECODER = json.JSONDecoder(strict=False)
_SPACE = re.compile(r"\s*")
_FIXED_BYTES = {1: 8, 5: 4}


class BadRequest(Exception):
    """The request is rejected as a whole, with this status."""

    def __init__(self, message: str, status: int = 400) -> None:
        super().__init__(message)
        self.status = status


@dataclass(frozen=True, slots=True)
class Request:
    """Holds a request with its decompressed body. `sent_bytes` is the size of the body as it was sent, and `path` has no query."""

    method: str
    path: str
    body: bytes = b""
    content_type: str = ""
    sent_bytes: int = 0
    node: str = ""


@dataclass(frozen=True, slots=True)
class Answer:
    """Holds a response, the records to count, and the number of requests or items that were rejected for each reason.

    `error` describes a rejection that the status does not show. `offered` has all lines of a request whose body does not show them.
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
    """Return compact JSON. Some shippers search a response for `"errors":false` instead of parsing it."""
    return json.dumps(value, separators=(",", ":")).encode()


def read_body(stream: BufferedIOBase, content_length: str, transfer_encoding: str) -> bytes:
    """Read a body of a given length, or in chunks.

    Raises:
        BadRequest: it is incomplete or too large. The connection cannot be used again.
    """
    if transfer_encoding.lower() != "chunked":
        if not re.fullmatch(r"[0-9]{0,18}", content_length):
            raise BadRequest("the Content-Length is not a number")
        return _read_exactly(stream, int(content_length or 0), BODY_BYTES_MAX)
    body = bytearray()
    while match := _CHUNK_SIZE.fullmatch(stream.readline(1024)):
        if not (size := int(match[1], 16)):
            while stream.readline(1024).strip():  # These are trailers.
                continue
            return bytes(body)
        body += _read_exactly(stream, size, BODY_BYTES_MAX - len(body))
        stream.readline(2)
    raise BadRequest("a chunk has no size")


def _read_exactly(stream: BufferedIOBase, size: int, size_max: int) -> bytes:
    if size > size_max:
        raise BadRequest("the body is too large", 413)
    if len(read := stream.read(size)) < size:
        raise BadRequest("the body is incomplete")
    return read


def decompress(body: bytes, encoding: str) -> bytes:
    """Undo a Content-Encoding.

    Raises:
        BadRequest: the encoding is unknown, or the body is damaged or too large.
    """
    if not body or encoding in ("", "identity"):
        return body
    try:
        if encoding in ("gzip", "deflate", "zlib"):
            body = _inflate(body)
        elif encoding == "zstd":
            body = bytes(cramjam.zstd.decompress(body))
        elif encoding != "snappy":
            raise BadRequest(f"the Content-Encoding {encoding} is not supported", 415)
        elif cramjam.snappy.decompress_raw_len(body) > BODY_BYTES_MAX:
            raise BadRequest("the decompressed body is too large", 413)
        else:
            body = bytes(cramjam.snappy.decompress_raw(body))
    except (zlib.error, cramjam.DecompressionError) as error:
        raise BadRequest(f"the body is not valid {encoding}: {error}") from error
    if len(body) > BODY_BYTES_MAX:
        raise BadRequest("the decompressed body is too large", 413)
    return body


def _inflate(rest: bytes) -> bytes:
    """Decompress all members of a gzip or zlib stream, but stop just above the size limit."""
    body = bytearray()
    while rest and len(body) <= BODY_BYTES_MAX:
        inflater = zlib.decompressobj(_ZLIB_OR_GZIP)
        body += inflater.decompress(rest, BODY_BYTES_MAX + 1 - len(body))
        if not inflater.eof and len(body) <= BODY_BYTES_MAX:
            raise zlib.error("it is incomplete")
        rest = inflater.unused_data
    return bytes(body)


def json_values(body: bytes) -> Iterator[Any]:
    """Yield the JSON values that follow each other in a body. An array stands for its elements.

    Raises:
        BadRequest: the rest is not JSON.
    """
    text, position = body.decode("utf-8-sig", errors="replace"), 0
    while (space := _SPACE.match(text, position)) and space.end() < len(text):
        try:
            value, position = _JSON_DECODER.raw_decode(text, space.end())
        except (ValueError, RecursionError) as error:
            raise BadRequest(f"the body is not JSON: {error}") from error
        yield from value if isinstance(value, list) else [value]


def protobuf_fields(message: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield the number and the value of each field (https://protobuf.dev/programming-guides/encoding). Fixed-size fields are skipped.

    Raises:
        BadRequest: the message is damaged.
    """
    position = 0
    while position < len(message):
        tag, position = _varint(message, position)
        if (wire_type := tag & 7) in _FIXED_BYTES:
            position += _FIXED_BYTES[wire_type]
            continue
        if wire_type not in (0, 2):
            raise BadRequest(f"the protobuf message has a field of the wire type {wire_type}")
        number, position = _varint(message, position)
        if wire_type == 0:
            yield tag >> 3, number
        else:
            position += number
            yield tag >> 3, message[position - number : position]
    if position > len(message):
        raise BadRequest("the protobuf message is incomplete")


def protobuf_children(message: bytes, number: int) -> list[bytes]:
    """Return the texts or messages in the field with this number."""
    return [value for field_number, value in protobuf_fields(message) if field_number == number and isinstance(value, bytes)]


def _varint(message: bytes, position: int) -> tuple[int, int]:
    value = shift = 0
    for byte in message[position : position + 10]:
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value, position + shift // 7
    raise BadRequest("the protobuf message has an incomplete number")
