"""Stands in for Loki's push API, with the default limits of Loki 3.

A push passes the same checks as in Loki: those of each stream and entry, then the rate and the size
of what is left, and last the order within each stream. Only the limit on the rate of a single
stream is missing. The model is pkg/loghttp/push, pkg/distributor and pkg/ingester of grafana/loki,
and docs/shippers/results/loki.csv has a real Loki's answers.
"""

import re
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace

from lab.deployments.destinations.receiver.loki_push import (
    NS_PER_S,
    Labels,
    LokiEntry,
    LokiStream,
    parse_push,
)
from lab.deployments.destinations.receiver.messages import Reply, Request

REQUEST_BYTES_MAX = 4 * 2**20
"""The gateway of Loki's chart has this limit, which applies to the compressed body."""
INGESTER_BYTES_MAX = 4 * 2**20
"""Loki passes a push on to its ingester in one gRPC message, with this uncompressed size."""
RATE_BYTES_PER_S = 4 * 2**20
BURST_BYTES = 6 * 2**20

STREAMS_MAX = 5000
LABELS_MAX = 15
LABEL_NAME_BYTES_MAX = 1024
LABEL_VALUE_BYTES_MAX = 2048
_LABEL_NAME = re.compile(r"[a-zA-Z_][a-zA-Z0-9_]*")

LINE_BYTES_MAX = 256 * 2**10
METADATA_BYTES_MAX = 64 * 2**10
METADATA_PAIRS_MAX = 128
AGE_S_MAX = 7 * 86400
AHEAD_S_MAX = 600
BEHIND_S_MAX = 3600
"""An entry may be this much older than the newest entry of its stream."""


@dataclass(slots=True)
class _TokenBucket:
    """Limits a node's rate. The node could send `bytes_left` at the time `updated_s`."""

    updated_s: float
    bytes_left: float = BURST_BYTES

    def take(self, size_bytes: int, now_s: float) -> bool:
        """Refill the bucket, and take these bytes if it has them. Return whether it had."""
        refill_bytes = max(0.0, now_s - self.updated_s) * RATE_BYTES_PER_S
        self.bytes_left = min(BURST_BYTES, self.bytes_left + refill_bytes)
        self.updated_s = now_s

        if size_bytes > self.bytes_left:
            return False
        self.bytes_left -= size_bytes
        return True


class Loki:
    """Takes the pushes of one output. `now_s` returns the Unix time.

    Each node has its own rate limit, so that a test on one node cannot make another lose lines.
    """

    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._lock = threading.Lock()  # It guards the three collections below.
        self._buckets: dict[str, _TokenBucket] = {}
        self._newest_ns_by_stream: dict[Labels, int] = {}  # Each active stream has an entry.
        self._entry_hashes: set[int] = set()

    def answer(self, request: Request) -> Reply:
        """Answer a request. As in Loki, valid entries are kept even if others fail the push."""
        if request.method in ("GET", "HEAD"):
            return _text_reply(200, "ready")
        if request.sent_bytes > REQUEST_BYTES_MAX:
            return _text_reply(413, "Request Entity Too Large", reason="batch-size")

        streams = parse_push(request)
        if not streams:
            return _text_reply(422, "at least one valid stream is required for ingestion")
        for stream in streams:
            for name, _ in sorted(stream.labels):
                if not _LABEL_NAME.fullmatch(name):
                    return _text_reply(400, f"couldn't parse labels: invalid name {name[:100]}")

        with self._lock:
            now_s = self._now_s()
            valid_streams, errors = _validate(streams, now_s)
            size_bytes = sum(map(_size_bytes, valid_streams))
            if refusal := self._charge_or_refuse(request.node, size_bytes, now_s):
                return refusal
            answer = self._store(valid_streams, errors)

        # From these, the receiver learns which node has sent a pod's lines.
        offered = [entry.line for stream in streams for entry in stream.entries]
        return replace(answer, offered=offered)

    def _charge_or_refuse(self, node: str, size: int, now_s: float) -> Reply | None:
        """Charge a push to the node's rate limit. Return a refusal if it exceeds any limit."""
        bucket = self._buckets.setdefault(node, _TokenBucket(now_s))
        if not bucket.take(size, now_s):
            message = (
                f"ingestion rate limit exceeded (limit: {RATE_BYTES_PER_S} bytes/sec) "
                f"while attempting to ingest {size} bytes"
            )
            can_never_pass = size > BURST_BYTES
            return _text_reply(429, message, reason="batch-size" if can_never_pass else "429")

        if size > INGESTER_BYTES_MAX:
            message = f"grpc: received message larger than max ({size} vs. {INGESTER_BYTES_MAX})"
            return _text_reply(500, message, reason="batch-size")
        return None

    def _store(self, streams: list[LokiStream], validation_errors: list[str]) -> Reply:
        """Keep the entries that are new and recent enough, and answer with the first error."""
        records = []
        errors = list(validation_errors)
        has_too_many_streams = False
        for stream in streams:
            if (
                stream.labels in self._newest_ns_by_stream
                or len(self._newest_ns_by_stream) < STREAMS_MAX
            ):
                new_lines, stream_errors = self._append_to_stream(stream)
                records += new_lines
                errors += stream_errors
            else:
                has_too_many_streams = True

        if has_too_many_streams:
            return _text_reply(429, "maximum active stream limit exceeded", records, reason="429")
        if errors:
            return _text_reply(400, errors[0], records)
        return Reply(204, records=records)

    def _append_to_stream(self, stream: LokiStream) -> tuple[list[bytes], list[str]]:
        """Return the accepted lines, and the errors. A duplicate is dropped silently."""
        new_lines = []
        errors = []
        newest_ns = self._newest_ns_by_stream.get(stream.labels, 0)
        for entry in stream.entries:
            entry_hash = hash((stream.labels, *entry))
            if entry.time_ns < newest_ns - BEHIND_S_MAX * NS_PER_S:
                errors.append("entry too far behind")
            elif entry_hash not in self._entry_hashes:
                self._entry_hashes.add(entry_hash)
                new_lines.append(entry.line)
                newest_ns = max(newest_ns, entry.time_ns)

        self._newest_ns_by_stream[stream.labels] = newest_ns
        return new_lines, errors


def _text_reply(
    status: int, text: str, records: list[bytes] | None = None, reason: str = ""
) -> Reply:
    """Return a reply in plain text. With a `reason`, it counts as one rejection of that kind."""
    body = f"{text}\n".encode(errors="replace")
    rejected = {reason: 1} if reason else {}
    return Reply(status, body, records or [], rejected, content_type="text/plain")


def _size_bytes(stream: LokiStream) -> int:
    return sum(len(entry.line) + entry.metadata_bytes for entry in stream.entries)


def _validate(streams: list[LokiStream], now_s: float) -> tuple[list[LokiStream], list[str]]:
    """Return the streams with only their valid entries, and an error for all that is left out."""
    earliest_allowed_ns = (now_s - AGE_S_MAX) * NS_PER_S
    latest_allowed_ns = (now_s + AHEAD_S_MAX) * NS_PER_S

    valid_streams = []
    errors = []
    for labels, entries in streams:
        if error := _label_error(labels):
            errors.append(error)
            continue

        valid_entries = []
        for entry in entries:
            if error := _entry_error(entry, earliest_allowed_ns, latest_allowed_ns):
                errors.append(error)
            else:
                valid_entries.append(entry)
        if valid_entries:
            valid_streams.append(LokiStream(labels, valid_entries))
    return valid_streams, errors


def _label_error(labels: Labels) -> str | None:
    # Loki gives each stream a service_name. So a stream without labels is valid, and that label
    # does not count.
    count = sum(name != "service_name" for name, _ in labels)
    if count > LABELS_MAX:
        return f"entry has {count} label names; limit {LABELS_MAX}"

    for name, value in sorted(labels):
        value_bytes = len(value.encode(errors="replace"))
        if len(name) > LABEL_NAME_BYTES_MAX or value_bytes > LABEL_VALUE_BYTES_MAX:
            return f"stream has label name or value too long: {name[:100]}"
    return None


def _entry_error(
    entry: LokiEntry, earliest_allowed_ns: float, latest_allowed_ns: float
) -> str | None:
    if entry.time_ns < earliest_allowed_ns:
        return "entry has timestamp too old"
    if entry.time_ns > latest_allowed_ns:
        return "entry has timestamp too new"
    if len(entry.line) > LINE_BYTES_MAX:
        return (
            f"max entry size '{LINE_BYTES_MAX}' bytes exceeded "
            f"while adding an entry with length '{len(entry.line)}' bytes"
        )

    pairs = len(entry.metadata)
    if entry.metadata_bytes > METADATA_BYTES_MAX or pairs > METADATA_PAIRS_MAX:
        return f"structured metadata too large: {entry.metadata_bytes} bytes in {pairs} labels"
    return None
