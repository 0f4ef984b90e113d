"""Stands in for Loki's push API, with the default limits in Loki's documentation.

Source: https://grafana.com/docs/loki/latest/operations/troubleshooting/troubleshoot-ingest/
"""

import json
import re
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from lab.logs.destinations.receiver.messages import Answer, BadRequest, Request, decompress, protobuf_children, protobuf_fields

REQUEST_BYTES_MAX = 4 * 2**20
"""The gateway of Loki's chart has this limit, which applies to the compressed body."""
LINE_BYTES_MAX = 256 * 2**10
RATE_BYTES_PER_S, BURST_BYTES = 4 * 2**20, 6 * 2**20
STREAMS_MAX, LABELS_MAX, LABEL_NAME_BYTES_MAX, LABEL_VALUE_BYTES_MAX = 5000, 15, 1024, 2048
AGE_S_MAX, AHEAD_S_MAX, BEHIND_S_MAX = 7 * 86400, 600, 3600
_NS_PER_S = 10**9
_LABEL_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*")
_LABEL = re.compile(r'\s*([^\s=,"]+)\s*=\s*"((?:[^"\\]|\\.)*)"\s*(?:,|$)')

_Labels = frozenset[tuple[str, str]]
_Entry = tuple[int, bytes]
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
        """Answer a request. As in Loki, the valid entries of a push are kept even if others make it fail."""
        if request.method in ("GET", "HEAD"):
            return _text_answer(200, "ready")
        if request.sent_bytes > REQUEST_BYTES_MAX:
            return _text_answer(413, "Request Entity Too Large", reason="batch-size")
        is_json = request.content_type.startswith("application/json")
        streams = list(_json_streams(request.body) if is_json else _protobuf_streams(decompress(request.body, "snappy")))
        with self._lock:
            now_s, errors = self._now_s(), list[str]()
            valid = [(labels, _valid_entries(labels, entries, now_s, errors)) for labels, entries in streams]
            size = sum(len(line) for _, entries in valid for _, line in entries)
            if not self._is_within_rate(request.node, size, now_s):
                message = f"ingestion rate limit exceeded (limit: {RATE_BYTES_PER_S} bytes/sec) while attempting to ingest {size} bytes"
                return _text_answer(429, message, reason="batch-size" if size > BURST_BYTES else "429")
            answer = self._store([stream for stream in valid if stream[1]], errors)
        return replace(answer, offered=[line for _, entries in streams for _, line in entries])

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
            for time_ns, line in entries:
                if time_ns < newest_ns - BEHIND_S_MAX * _NS_PER_S:
                    errors.append("entry too far behind")
                elif (key := hash((labels, time_ns, line))) not in self._entry_hashes:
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
    for time_ns, line in entries:
        if len(line) > LINE_BYTES_MAX:
            errors.append(f"max entry size '{LINE_BYTES_MAX}' bytes exceeded while adding an entry with length '{len(line)}' bytes")
        elif not oldest_ns <= time_ns <= newest_ns:
            errors.append(f"entry has timestamp too {'old' if time_ns < oldest_ns else 'new'}")
        else:
            valid.append((time_ns, line))
    return valid


def _label_error(labels: _Labels) -> str | None:
    if not labels:
        return "at least one label pair is required per stream"
    if len(labels) > LABELS_MAX:
        return f"entry has {len(labels)} label names; limit {LABELS_MAX}"
    for name, value in sorted(labels):
        if not _LABEL_NAME.fullmatch(name):
            return f"error parsing labels: invalid name {name[:100]}"
        if len(name) > LABEL_NAME_BYTES_MAX or len(value.encode(errors="replace")) > LABEL_VALUE_BYTES_MAX:
            return f"stream has label name or value too long: {name[:100]}"
    return None


def _json_streams(body: bytes) -> Iterator[_Stream]:
    try:
        for stream in json.loads(body.decode(errors="replace"), strict=False)["streams"]:
            labels = frozenset((name, _text(value)) for name, value in stream.get("stream", {}).items() if value != "")
            yield labels, [(int(_text(value[0])), _text(value[1]).encode(errors="replace")) for value in stream.get("values") or ()]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise BadRequest(f"the body is not a push request: {error!r}") from error


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError("labels, times and lines must be strings")
    return value


def _protobuf_streams(message: bytes) -> Iterator[_Stream]:
    """Read the streams (1) of a push. Each has labels (1) and entries (2), which have a timestamp (1) and a line (2)."""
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
            return seconds * _NS_PER_S + nanoseconds, line
    raise BadRequest("an entry has a field of the wrong type")
