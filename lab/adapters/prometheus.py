"""Runs a temporary Prometheus on loopback, writes samples into it, and queries them.

The samples go in by remote write, because an import from a file cannot mark a series as stale.
Prometheus would then show the last value before a gap for 5 minutes.
"""

import json
import socket
import struct
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import cramjam

from lab.adapters import plain_http, shell
from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import SystemClock
from lab.core.endpoints import HOST
from lab.core.errors import LabError, Unavailable
from lab.core.polling import poll

Points = dict[float, float | None]
"""The values of a series by Unix time. From a time without a value on, the series is stale."""

_TIMEOUT_S = 130.0  # Prometheus itself ends a query after 2 minutes.
_KILL_WHEN_INPUT_ENDS = 'exec 3<&0; (read -r _ <&3; kill -KILL 0) & exec "$@"'
"""This script makes Prometheus exit with the lab, even if the lab is killed."""
_FLAGS = (
    "--config.file=/dev/null",
    "--web.enable-remote-write-receiver",
    # Prometheus refuses samples that are more than half a block older than its newest one.
    "--storage.tsdb.min-block-duration=30d",
    "--storage.tsdb.max-block-duration=30d",
)
_STALE_MARKER = struct.pack("<Q", 0x7FF0000000000002)
"""The source of this NaN, and of the messages below, is the specification of remote write 1.0."""


class InvalidQuery(LabError):
    """Prometheus cannot parse an expression."""


class FailedQuery(LabError):
    """A valid expression fails on these samples, as with an ambiguous match of two vectors."""


@dataclass(frozen=True, slots=True)
class Prometheus:
    """Writes to and queries the server at a port. Each method may raise `Unavailable`."""

    port: int

    def write(self, labels: Mapping[str, str], points: Points) -> None:
        """Store a new series, whose labels include `__name__`."""
        body = bytes(cramjam.snappy.compress_raw(_field(1, _encode_series(labels, points))))
        response = self._post("write", body, "application/x-protobuf")
        if response.status != HTTPStatus.NO_CONTENT:
            raise Unavailable("write to Prometheus", response.body.decode(errors="replace"))

    def query_range(
        self, expression: str, begin_s: float, end_s: float, step_s: float
    ) -> list[tuple[dict[str, str], Points]]:
        """Return the labels and points of each series, or raise `InvalidQuery` or `FailedQuery`."""
        form = {"query": expression, "start": begin_s, "end": end_s, "step": step_s}
        return [
            (series["metric"], {at_s: float(value) for at_s, value in series["values"]})
            for series in self._ask("query_range", form)["result"]
        ]

    def has_series(self, selector: str) -> bool:
        """Return whether a selector matches any series at any time. A wrong one matches none."""
        try:
            return bool(self._ask("series", {"match[]": selector}))
        except InvalidQuery:
            return False

    def _ask(self, path: str, form: Mapping[str, Any]) -> Any:
        response = self._post(path, urlencode(form).encode(), "application/x-www-form-urlencoded")
        with plain_http.as_unavailable("query Prometheus", _TIMEOUT_S, ValueError):
            answer = json.loads(response.body)
        if response.status == HTTPStatus.OK:
            return answer["data"]
        error_type = InvalidQuery if response.status == HTTPStatus.BAD_REQUEST else FailedQuery
        raise error_type("query Prometheus", answer["error"])

    def _post(self, path: str, body: bytes, content_type: str) -> plain_http.HttpResponse:
        headers = {"Content-Type": content_type}
        return plain_http.request(
            "POST", self.port, f"/api/v1/{path}", timeout_s=_TIMEOUT_S, body=body, headers=headers
        )


@contextmanager
def temporary_prometheus(program: Path) -> Iterator[Prometheus]:
    """Start an empty Prometheus, or raise `Unavailable`. Remove it with its files on exit."""
    with socket.create_server((HOST, 0)) as listener:
        port = listener.getsockname()[1]

    with tempfile.TemporaryDirectory(prefix="lab-alerts-") as folder:
        log = Path(folder, "log")
        flags = [*_FLAGS, f"--web.listen-address={HOST}:{port}", f"--storage.tsdb.path={folder}/db"]
        child = ChildProcess(["sh", "-c", _KILL_WHEN_INPUT_ENDS, "sh", str(program), *flags], log)

        def still_starting() -> str | None:
            is_ready = b"ready to receive web requests" in log.read_bytes()
            return None if is_ready or child.code is not None else "it is not ready"

        try:
            if poll(SystemClock(), still_starting, _TIMEOUT_S, 0.05) or child.code is not None:
                advice = "put Prometheus 2.34 or later on PATH, or remove yours from it"
                raise Unavailable(f"start {program}", shell.read_log_tail(log), advice)
            yield Prometheus(port)
        finally:
            child.close_stdin_and_wait(_TIMEOUT_S)


def _encode_series(labels: Mapping[str, str], points: Points) -> bytes:
    """Return the Protocol Buffers message TimeSeries."""
    parts = [
        _field(1, _field(1, name.encode()) + _field(2, value.encode()))
        for name, value in sorted(labels.items())
    ]
    for at_s, value in sorted(points.items()):
        # A `Sample` has a double as its field 1, and the milliseconds as its field 2.
        double = _STALE_MARKER if value is None else struct.pack("<d", value)
        parts.append(_field(2, b"\x09" + double + b"\x10" + _varint(round(at_s * 1000))))
    return b"".join(parts)


def _field(number: int, content: bytes) -> bytes:
    """Return a field that has a length, such as a text or a message."""
    return _varint(number << 3 | 2) + _varint(len(content)) + content


@lru_cache(maxsize=8192)  # The series of a target share their times.
def _varint(number: int) -> bytes:
    rest, lowest_bits = divmod(number, 128)
    return bytes([lowest_bits + 128]) + _varint(rest) if rest else bytes([lowest_bits])
