"""Finds the ids of the lab's log lines in the raw bytes that a shipper has sent.

Each line's message starts with its pod and sequence number, as in `line:app-1:42:`. JSON,
MessagePack and protobuf all store these characters unchanged, so no format needs to be parsed.
"""

import re
from collections.abc import Container

Line = tuple[bytes, int, bool]
"""A line is `(pod, number, is_whole)`. It is a plain tuple, because there can be millions."""

_POD = rb"(?P<pod>[a-z0-9.-]{1,253})"  # Kubernetes allows 253 characters.
LINE_ID_PATTERN = re.compile(rb"line:%b:(?P<number>[0-9]{1,9}):" % _POD)
"""This matches the id that an experiment's app writes (images/workload/app.py)."""
LINE_START_PATTERN = re.compile(rb'\{"pod": "%b", "seq": (?P<number>[0-9]{1,9}), "at": ' % _POD)
"""A logger that drops the message can still be counted if it keeps the start of the line."""

# The lines of a shipper test group their digits, as in 12_345.
_NUMBER = rb"[0-9]{1,9}(?:_[0-9]{3}){0,2}"
_GROUPED_ID = rb"line:%b:(?P<number>%b):" % (_POD, _NUMBER)
_SIZED_LINE = re.compile(rb"%b(?:(?P<size>%b):(?P<text>[a-z ,]*\.)?)?" % (_GROUPED_ID, _NUMBER))
"""This matches `line:app-1:42:8:one two.`, also if it is cut anywhere after the id."""
_JOINED_LINE = re.compile(
    rb'"\}'  # The previous line ends.
    rb"(?:\\{1,4}[nr]|\s){0,4}"  # A line break may follow, raw or escaped.
    rb"(?:[0-9][0-9TZ:.+-]{18,40} stdout F )?"  # So may the container runtime's time and stream.
    rb'\{\\{0,7}"level'  # Three levels of JSON put seven backslashes before a quote.
    rb"[^{}]{20,90}?" + _GROUPED_ID  # Only the fields `seq` and `status` precede the message.
)
"""This matches line 42 in `...two."} {"level": "info", "seq": 42, "message": "line:app-1:42:`."""


def find_lines(payload: bytes, known_pods: Container[bytes]) -> list[Line]:
    """Find an experiment's lines by their ids or, if no id names a known pod, by their starts."""
    ids = LINE_ID_PATTERN.findall(payload)
    if not any(pod in known_pods for pod, _ in ids):
        ids = LINE_START_PATTERN.findall(payload) or ids
    return [(pod, int(number), True) for pod, number in ids]


def find_sized_lines(payload: bytes) -> list[Line]:
    """Find the lines of a shipper test. A line is whole if its text has the stated length."""
    return [
        (pod, int(number), bool(size) and len(text) == int(size))
        for pod, number, size, text in _SIZED_LINE.findall(payload)
    ]


def find_joined_lines(payload: bytes) -> list[tuple[bytes, int]]:
    """Return the pod and number of each line of a shipper test that is appended to another."""
    return [(pod, int(number)) for pod, number in _JOINED_LINE.findall(payload)]
