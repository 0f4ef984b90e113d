"""Runs a temporary Prometheus on loopback, writes samples into it, and queries them.

The samples go in by remote write, because an import from a file cannot mark a series as stale.
Prometheus would then show the last value before a gap for 5 minutes.
"""

import json
import socket
import struct
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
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

Points = Sequence[tuple[float, float | None]]
"""A point has a Unix time and a value. From a point without a value on, its series is stale."""

_TIMEOUT_S = 130.0
"""Prometheus itself ends a query after 2 minutes."""

_KILL_WHEN_INPUT_ENDS = 'exec 3<&0; (read -r _ <&3; kill -KILL 0) & exec "$@"'
"""This script makes Prometheus exit with the lab, even if the lab is killed."""

_FLAGS = (
    "--config.file=/dev/null",
    "--web.enable-remote-write-receiver",
    # Prometheus refuses samples that are more than half a block older than its newest one.
    "--storage.tsdb.min-block-duration=30d",
    "--storage.tsdb.max-block-duration=30d",
    "--log.level=warn",
)

_STALE_MARKER = struct.pack("<Q", 0x7FF0000000000002)
"""The source of this NaN, and of the messages below, is the specification of remote write 1.0."""
_WRITE_HEADERS = {"Content-Type": "application/x-protobuf", "Content-Encoding": "snappy"}
_WRITE_BYTES = 2_000_000
"""Chosen: requests of this size keep the memory of both programs low."""


class InvalidQuery(LabError):
    """Prometheus cannot parse an expression."""


class FailedQuery(LabError):
    """A valid expression fails on these samples, as with an ambiguous match of two vectors."""


class Prometheus:
    """Writes to and queries the server at a port. Each method may raise `Unavailable`."""

    def __init__(self, port: int) -> None:
        self._port = port

    def write(self, series: Iterable[tuple[Mapping[str, str], Points]]) -> None:
        """Store new series. The labels of each include `__name__`."""
        request = bytearray()
        for labels, points in series:
            request += _field(1, _encode_series(labels, points))
            if len(request) > _WRITE_BYTES:
                self._send_write_request(request)
                request.clear()
        if request:
            self._send_write_request(request)

    def query_range(self, expression: str, times_s: Sequence[float]) -> list[dict[str, Any]]:
        """Evaluate an expression at evenly spaced Unix times, and return the API's series.

        Raises:
            InvalidQuery: the expression is not PromQL.
            FailedQuery: the evaluation failed at one of the times.
        """
        step_s = round(times_s[1] - times_s[0], 3) if len(times_s) > 1 else 1
        form = {"query": expression, "start": times_s[0], "end": times_s[-1], "step": step_s}
        return list(self._ask("query_range", form)["result"])

    def has_series(self, selector: str) -> bool:
        """Return whether a selector matches any series at any time, or raise `InvalidQuery`."""
        return bool(self._ask("series", {"match[]": selector}))

    def is_ready(self) -> bool:
        try:
            response = plain_http.request("GET", self._port, "/-/ready", timeout_s=_TIMEOUT_S)
        except Unavailable:
            return False
        return response.status == HTTPStatus.OK

    def _ask(self, path: str, form: Mapping[str, Any]) -> Any:
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        response = self._post(path, urlencode(form).encode(), headers)
        with plain_http.as_unavailable("query Prometheus", _TIMEOUT_S, ValueError):
            answer = json.loads(response.body)

        if response.status == HTTPStatus.OK:
            return answer["data"]
        if response.status == HTTPStatus.BAD_REQUEST:
            raise InvalidQuery("query Prometheus", answer["error"])
        if response.status == HTTPStatus.UNPROCESSABLE_ENTITY:
            raise FailedQuery("query Prometheus", answer["error"])
        raise Unavailable("query Prometheus", answer["error"])

    def _send_write_request(self, request: bytearray) -> None:
        body = bytes(cramjam.snappy.compress_raw(bytes(request)))
        response = self._post("write", body, _WRITE_HEADERS)
        if response.status != HTTPStatus.NO_CONTENT:
            cause = response.body.decode(errors="replace").strip()
            raise Unavailable("write the samples to Prometheus", cause)

    def _post(self, path: str, body: bytes, headers: Mapping[str, str]) -> plain_http.HttpResponse:
        return plain_http.request(
            "POST", self._port, f"/api/v1/{path}", timeout_s=_TIMEOUT_S, body=body, headers=headers
        )


@contextmanager
def temporary_prometheus(program: Path) -> Iterator[Prometheus]:
    """Start an empty Prometheus, and remove it with its files on exit.

    Raises:
        Unavailable: the program does not start.
    """
    with socket.create_server((HOST, 0)) as listener:
        port = listener.getsockname()[1]
    prometheus = Prometheus(port)

    with tempfile.TemporaryDirectory(prefix="lab-alerts-") as folder:
        log = Path(folder, "log")
        flags = [*_FLAGS, f"--web.listen-address={HOST}:{port}", f"--storage.tsdb.path={folder}/db"]
        child = ChildProcess(["sh", "-c", _KILL_WHEN_INPUT_ENDS, "sh", str(program), *flags], log)

        def still_starting() -> str | None:
            return "no answer" if child.code is None and not prometheus.is_ready() else None

        try:
            problem = poll(SystemClock(), still_starting, _TIMEOUT_S, interval_s=0.05)
            if problem or child.code is not None:
                advice = "put Prometheus 2.34 or later on PATH, or remove yours from it"
                raise Unavailable(f"start {program}", problem or shell.read_log_tail(log), advice)
            yield prometheus
        finally:
            child.close_stdin_and_wait(_TIMEOUT_S)


def _encode_series(labels: Mapping[str, str], points: Points) -> bytes:
    """Return the Protocol Buffers message `TimeSeries`."""
    parts = [
        _field(1, _field(1, name.encode()) + _field(2, value.encode()))
        for name, value in sorted(labels.items())
    ]
    for at_s, value in points:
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
