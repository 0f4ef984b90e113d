"""Stands in for Loki's push API, with the default limits of Loki 3. It has no limit on the rate of a single stream.

It follows pkg/loghttp/push, pkg/distributor and pkg/ingester of grafana/loki. docs/shippers/results/loki.csv has a real Loki's answers.
"""

import json
import re
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, NamedTuple

from lab.logs.destinations.receiver.messages import Answer, BadRequest, Request, decompress, protobuf_children, protobuf_fields

REQUEST_BYTES_MAX = 4 * 2**20
"""The gateway of Loki's chart has this limit, which applies to the compressed body."""
INGESTER_BYTES_MAX = 4 * 2**20
"""Loki passes a push on to its ingester in one gRPC message, which has this limit after decompression."""
LINE_BYTES_MAX = 256 * 2**10
RATE_BYTES_PER_S, BURST_BYTES = 4 * 2**20, 6 * 2**20
STREAMS_MAX, LABELS_MAX, LABEL_NAME_BYTES_MAX, LABEL_VALUE_BYTES_MAX = 5000, 15, 1024, 2048
AGE_S_MAX, AHEAD_S_MAX, BEHIND_S_MAX = 7 * 86400, 600, 3600
METADATA_BYTES_MAX, METADATA_PAIRS_MAX = 64 * 2**10, 128
_NS_PER_S = 10**9
_LABEL_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*")
_LABEL = re.compile(r'\s*([^\s=,"]+)\s*=\s*"((?:[^"\\]|\\.)*)"\s*(?:,|$)')


class _Entry(NamedTuple):
    """Holds an entry with its structured metadata. Loki drops an entry as a duplicate only if all three parts are equal."""

    time_ns: int
    line: bytes
    metadata: frozenset[tuple[bytes, bytes]]

    @property
    def metadata_bytes(self) -> int:
        return sum(len(name) + len(value) for name, value in self.metadata if name != b"detected_level")


_Labels = frozenset[tuple[str, str]]
_Stream = tuple[_Labels, list[_Entry]]


class Loki:
    """Takes the pushes of one output. Each node has its own rate limit, so that one scenario cannot cost another its lines.

    Args:
        now_s: returns the Unix time.
    """

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._lock = threading.Lock()
        self._allowances: dict[str, tuple[float, float]] = {}
        self._newest_ns: dict[_Labels, int] = {}
        self._entry_hashes: set[int] = set()

    def answer(self, request: Request) -> Answer:
        """Answer a request. As in Loki, the valid entries of a push are kept even if others make it fail, unless it cannot be parsed."""
        if request.method in ("GET", "HEAD"):
            return _text_answer(200, "ready")
        if request.sent_bytes > REQUEST_BYTES_MAX:
            return _text_answer(413, "Request Entity Too Large", reason="batch-size")
        is_json = request.content_type.startswith("application/json")
        streams = list(_json_streams(request.body) if is_json else _protobuf_streams(decompress(request.body, "snappy")))
        if not streams:
            return _text_answer(422, "at least one valid stream is required for ingestion")
        for name in (name for labels, _ in streams for name, _ in sorted(labels) if not _LABEL_NAME.fullmatch(name)):
            return _text_answer(400, f"couldn't parse labels: invalid name {name[:100]}")
        with self._lock:
            now_s, errors = self._now_s(), list[str]()
            valid = [(labels, _valid_entries(labels, entries, now_s, errors)) for labels, entries in streams]
            size = sum(len(entry.line) + entry.metadata_bytes for _, entries in valid for entry in entries)
            if refusal := self._refuse_size(request.node, size, now_s):
                return refusal
            answer = self._store([stream for stream in valid if stream[1]], errors)
        return replace(answer, offered=[entry.line for _, entries in streams for entry in entries])

    def _refuse_size(self, node: str, size: int, now_s: float) -> Answer | None:
        if not self._is_within_rate(node, size, now_s):
            message = f"ingestion rate limit exceeded (limit: {RATE_BYTES_PER_S} bytes/sec) while attempting to ingest {size} bytes"
            return _text_answer(429, message, reason="batch-size" if size > BURST_BYTES else "429")
        if size > INGESTER_BYTES_MAX:
            return _text_answer(500, f"grpc: received message larger than max ({size} vs. {INGESTER_BYTES_MAX})", reason="batch-size")
        return None

    def _is_within_rate(self, node: str, size: int, now_s: float) -> bool:
        """Take `size` bytes from the node's token bucket, if it has them."""
        left, at_s = self._allowances.get(node, (BURST_BYTES, now_s))
        left = min(BURST_BYTES, left + max(0.0, now_s - at_s) * RATE_BYTES_PER_S)
        self._allowances[node] = (left - size if size <= left else left), now_s
        return size <= left

    def _store(self, streams: list[_Stream], errors: list[str]) -> Answer:
        records, has_too_many_streams = [], False
        for labels, entries in streams:
            if labels not in self._newest_ns and len(self._newest_ns) >= STREAMS_MAX:
                has_too_many_streams = True
                continue
            newest_ns = self._newest_ns.get(labels, 0)
            for time_ns, line, metadata in entries:
                if time_ns < newest_ns - BEHIND_S_MAX * _NS_PER_S:
                    errors.append("entry too far behind")
                elif (key := hash((labels, time_ns, line, metadata))) not in self._entry_hashes:
                    self._entry_hashes.add(key)
                    records.append(line)
                    newest_ns = max(newest_ns, time_ns)
            self._newest_ns[labels] = newest_ns
        if has_too_many_streams:
            return _text_answer(429, "maximum active stream limit exceeded", records, "429")
        return _text_answer(400, errors[0], records) if errors else Answer(204, records=records)


def _text_answer(status: int, text: str, records: list[bytes] | None = None, reason: str = "") -> Answer:
    return Answer(status, f"{text}\n".encode(errors="replace"), records or [], {reason: 1} if reason else {}, "text/plain")


def _valid_entries(labels: _Labels, entries: list[_Entry], now_s: float, errors: list[str]) -> list[_Entry]:
    """Return the entries that are within the limits, and append an error for the others."""
    if error := _label_error(labels):
        errors.append(error)
        return []
    valid, oldest_ns, newest_ns = [], (now_s - AGE_S_MAX) * _NS_PER_S, (now_s + AHEAD_S_MAX) * _NS_PER_S
    for entry in entries:
        if not oldest_ns <= entry.time_ns <= newest_ns:
            errors.append(f"entry has timestamp too {'old' if entry.time_ns < oldest_ns else 'new'}")
        elif len(entry.line) > LINE_BYTES_MAX:
            errors.append(f"max entry size '{LINE_BYTES_MAX}' bytes exceeded while adding an entry with length '{len(entry.line)}' bytes")
        elif entry.metadata_bytes > METADATA_BYTES_MAX or len(entry.metadata) > METADATA_PAIRS_MAX:
            errors.append(f"structured metadata too large: {entry.metadata_bytes} bytes in {len(entry.metadata)} labels")
        else:
            valid.append(entry)
    return valid


def _label_error(labels: _Labels) -> str | None:
    """Loki gives each stream a `service_name`, so a stream without labels is valid, and that label does not count."""
    if (count := sum(name != "service_name" for name, _ in labels)) > LABELS_MAX:
        return f"entry has {count} label names; limit {LABELS_MAX}"
    for name, value in sorted(labels):
        if len(name) > LABEL_NAME_BYTES_MAX or len(value.encode(errors="replace")) > LABEL_VALUE_BYTES_MAX:
            return f"stream has label name or value too long: {name[:100]}"
    return None


def _json_streams(body: bytes) -> Iterator[_Stream]:
    try:
        for stream in json.loads(body.decode(errors="replace"), strict=False)["streams"]:
            labels = frozenset((name, _text(value)) for name, value in stream.get("stream", {}).items() if value != "")
            yield labels, [_json_entry(*value[:3]) for value in stream.get("values") or ()]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise BadRequest(f"the body is not a push request: {error!r}") from error


def _json_entry(time_ns: Any, line: Any, metadata: Any = None) -> _Entry:
    pairs = ((name.encode(errors="replace"), _text(value).encode(errors="replace")) for name, value in (metadata or {}).items())
    return _Entry(int(_text(time_ns)), _text(line).encode(errors="replace"), frozenset(pairs))


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError("labels, times, lines and metadata must be strings")
    return value


def _protobuf_streams(message: bytes) -> Iterator[_Stream]:
    """Read the streams (1) of a push. Each has labels (1) and entries (2), which have a timestamp (1), a line (2) and metadata (3)."""
    for stream in protobuf_children(message, 1):
        text = b"".join(protobuf_children(stream, 1)).decode(errors="replace").strip()
        if text[:1] + text[-1:] != "{}" or _LABEL.sub("", text[1:-1]).strip():
            raise BadRequest(f"error parsing labels: {text[:100]}")
        labels = frozenset((name, value) for name, value in _LABEL.findall(text[1:-1]) if value)
        yield labels, [_protobuf_entry(entry) for entry in protobuf_children(stream, 2)]


def _protobuf_entry(entry: bytes) -> _Entry:
    fields = dict(protobuf_fields(entry))
    timestamp, line = fields.get(1, b""), fields.get(2, b"")
    if isinstance(timestamp, bytes) and isinstance(line, bytes):
        parts = dict(protobuf_fields(timestamp))
        seconds, nanoseconds = parts.get(1, 0), parts.get(2, 0)
        if isinstance(seconds, int) and isinstance(nanoseconds, int):
            pairs = ((b"".join(protobuf_children(one, 1)), b"".join(protobuf_children(one, 2))) for one in protobuf_children(entry, 3))
            return _Entry(seconds * _NS_PER_S + nanoseconds, line, frozenset(pairs))
    raise BadRequest("an entry has a field of the wrong type")
