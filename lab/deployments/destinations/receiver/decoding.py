"""Reads the body of an HTTP request, decompresses it, and splits it into JSON values."""

import json
import re
import zlib
from collections.abc import Iterator
from io import BufferedIOBase
from typing import Any

import cramjam

from lab.deployments.destinations.receiver.messages import BadRequest

BODY_BYTES_MAX = 100 * 2**20
"""This is OpenSearch's default for http.max_content_length. The receiver applies it to all
requests, before and after decompression."""

_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})(;.*)?\r?\n")  # An example is "1a2b;name=value".
_ZLIB_OR_GZIP = 32 + zlib.MAX_WBITS  # With 32 added, zlib detects the header.
_CHUNK_LINE_BYTES_MAX = 1024
_JSON_DECODER = json.JSONDecoder(strict=False)  # Strings may contain control characters.
_NOT_SPACE = re.compile(r"\S")


def read_body(stream: BufferedIOBase, content_length: str, transfer_encoding: str) -> bytes:
    """Read a body of a given length, or in chunks.

    Raises:
        BadRequest: the body is incomplete or too large. The connection cannot be used again.
    """
    if transfer_encoding.lower() == "chunked":
        return _read_chunks(stream)
    if not re.fullmatch(r"[0-9]{0,18}", content_length):
        raise BadRequest("the Content-Length is not a number")
    return _read_exactly(stream, int(content_length or 0), BODY_BYTES_MAX)


def _read_chunks(stream: BufferedIOBase) -> bytes:
    body = bytearray()
    while match := _CHUNK_SIZE.fullmatch(stream.readline(_CHUNK_LINE_BYTES_MAX)):
        size = int(match[1], 16)
        if size == 0:
            # The last chunk is empty. Trailers may follow it, up to an empty line.
            while stream.readline(_CHUNK_LINE_BYTES_MAX).strip():
                continue
            return bytes(body)

        body += _read_exactly(stream, size, BODY_BYTES_MAX - len(body))
        stream.readline(2)  # Each chunk ends with a line break.
    raise BadRequest("a chunk has no size")


def _read_exactly(stream: BufferedIOBase, size: int, size_max: int) -> bytes:
    if size > size_max:
        raise BadRequest("the body is too large", 413)
    content = stream.read(size)
    if len(content) < size:
        raise BadRequest("the body is incomplete")
    return content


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
        elif encoding == "snappy":
            _check_decompressed_size(cramjam.snappy.decompress_raw_len(body))
            body = bytes(cramjam.snappy.decompress_raw(body))
        else:
            raise BadRequest(f"the Content-Encoding {encoding} is not supported", 415)
    except (zlib.error, cramjam.DecompressionError) as error:
        raise BadRequest(f"the body is not valid {encoding}: {error}") from error

    _check_decompressed_size(len(body))
    return body


def _check_decompressed_size(size: int) -> None:
    if size > BODY_BYTES_MAX:
        raise BadRequest("the decompressed body is too large", 413)


def _inflate(compressed: bytes) -> bytes:
    """Decompress all members of a gzip or zlib stream, but stop just above the size limit."""
    body = bytearray()
    while compressed and len(body) <= BODY_BYTES_MAX:
        inflater = zlib.decompressobj(_ZLIB_OR_GZIP)
        body += inflater.decompress(compressed, BODY_BYTES_MAX + 1 - len(body))
        if not inflater.eof and len(body) <= BODY_BYTES_MAX:
            raise zlib.error("it is incomplete")
        compressed = inflater.unused_data
    return bytes(body)


def json_values(body: bytes) -> Iterator[Any]:
    """Yield the JSON values in a body: `{"a": 1} [{"b": 2}, {"c": 3}]` has three objects.

    Raises:
        BadRequest: the rest of the body is not JSON.
    """
    text = body.decode("utf-8-sig", errors="replace")
    position = 0
    while next_value := _NOT_SPACE.search(text, position):
        try:
            value, position = _JSON_DECODER.raw_decode(text, next_value.start())
        except (ValueError, RecursionError) as error:
            raise BadRequest(f"the body is not JSON: {error}") from error

        if isinstance(value, list):
            yield from value
        else:
            yield value
