"""Parses a request to Loki's push API, in JSON or in protobuf.

A push has *streams*. A stream is a set of labels with its *entries*, each of which has a time in
nanoseconds, a line, and optional structured metadata. Labels with an empty value are dropped.

    {"streams": [{"stream": {"app": "shop"}, "values": [["17000...", "hello", {"pod": "a"}]]}]}
"""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from lab.deployments.destinations.receiver import protobuf
from lab.deployments.destinations.receiver.decoding import decompress
from lab.deployments.destinations.receiver.messages import BadRequest, Request

NS_PER_S = 10**9
_LABEL = re.compile(r'\s*([^\s=,"]+)\s*=\s*"((?:[^"\\]|\\.)*)"\s*(?:,|$)')  # This matches `a="b",`.

# These are the numbers of the protobuf fields, by the message that has them.
_PUSH_STREAMS = 1
_STREAM_LABELS = 1
_STREAM_ENTRIES = 2
_ENTRY_TIME = 1
_ENTRY_LINE = 2
_ENTRY_METADATA = 3
_TIME_SECONDS = 1
_TIME_NANOSECONDS = 2
_PAIR_NAME = 1
_PAIR_VALUE = 2

Labels = frozenset[tuple[str, str]]


class LokiEntry(NamedTuple):
    """Holds an entry. Loki drops it as a duplicate only if all three parts are equal."""

    time_ns: int
    line: bytes
    metadata: frozenset[tuple[bytes, bytes]]

    @property
    def metadata_bytes(self) -> int:
        """Return the metadata's size for Loki's limits, which leave out detected_level."""
        return sum(
            len(name) + len(value) for name, value in self.metadata if name != b"detected_level"
        )


class LokiStream(NamedTuple):
    """Holds the entries that a push has for one set of labels."""

    labels: Labels
    entries: list[LokiEntry]


def parse_push(request: Request) -> list[LokiStream]:
    """Return the streams of a push.

    Raises:
        BadRequest: the body is not a push.
    """
    if request.content_type.startswith("application/json"):
        return list(_json_streams(request.body))
    return list(_protobuf_streams(decompress(request.body, "snappy")))


def _json_streams(body: bytes) -> Iterator[LokiStream]:
    try:
        push = json.loads(body.decode(errors="replace"), strict=False)
        for stream in push["streams"]:
            pairs = stream.get("stream", {}).items()
            labels = frozenset((name, _as_text(value)) for name, value in pairs if value != "")
            entries = [_json_entry(*row[:3]) for row in stream.get("values") or ()]
            yield LokiStream(labels, entries)
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        # JSON of any other shape fails somewhere above, with one of these errors.
        raise BadRequest(f"the body is not a push request: {error!r}") from error


def _json_entry(time_ns: Any, line: Any, metadata: Any = None) -> LokiEntry:
    pairs = ((_as_bytes(name), _as_bytes(value)) for name, value in (metadata or {}).items())
    return LokiEntry(int(_as_text(time_ns)), _as_bytes(line), frozenset(pairs))


def _as_bytes(value: Any) -> bytes:
    return _as_text(value).encode(errors="replace")


def _as_text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError("labels, times, lines and metadata must be strings")
    return value


def _protobuf_streams(push: bytes) -> Iterator[LokiStream]:
    for stream in protobuf.children(push, _PUSH_STREAMS):
        label_text = _bytes_field(stream, _STREAM_LABELS).decode(errors="replace")
        labels = _parse_labels(label_text.strip())
        entries = [_protobuf_entry(entry) for entry in protobuf.children(stream, _STREAM_ENTRIES)]
        yield LokiStream(labels, entries)


def _parse_labels(text: str) -> Labels:
    """Parse labels such as {app="shop", pod="shop-1"}."""
    content = text[1:-1]
    has_braces = text.startswith("{") and text.endswith("}")
    leftover = _LABEL.sub("", content).strip()
    if not has_braces or leftover:
        raise BadRequest(f"error parsing labels: {text[:100]}")
    return frozenset((name, value) for name, value in _LABEL.findall(content) if value)


def _protobuf_entry(entry: bytes) -> LokiEntry:
    fields = dict(protobuf.fields(entry))
    timestamp = fields.get(_ENTRY_TIME, b"")
    line = fields.get(_ENTRY_LINE, b"")
    if not isinstance(timestamp, bytes) or not isinstance(line, bytes):
        raise BadRequest("an entry has a field of the wrong type")

    time_fields = dict(protobuf.fields(timestamp))
    seconds = time_fields.get(_TIME_SECONDS, 0)
    nanoseconds = time_fields.get(_TIME_NANOSECONDS, 0)
    if not isinstance(seconds, int) or not isinstance(nanoseconds, int):
        raise BadRequest("an entry has a field of the wrong type")

    metadata = frozenset(
        (_bytes_field(pair, _PAIR_NAME), _bytes_field(pair, _PAIR_VALUE))
        for pair in protobuf.children(entry, _ENTRY_METADATA)
    )
    return LokiEntry(seconds * NS_PER_S + nanoseconds, line, metadata)


def _bytes_field(message: bytes, number: int) -> bytes:
    return b"".join(protobuf.children(message, number))
