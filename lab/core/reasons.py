"""Classifies why a value is missing, or why a run ended early.

A history stores each reason twice: as text for people, and as a `ReasonCode` for the verdict, which
must not depend on the wording. Some reasons come without a code: a library's error message, the
reading of a user's probe, or a reason of the simulator. Their code is derived from the text.
"""

import functools
import re
from enum import StrEnum
from typing import Any


class ReasonCode(StrEnum):
    """Says why a value is missing, or why a run ended early."""

    NOT_ASKED = "not_asked"  # No request was sent, so the service is not to blame.
    PROBE_FAILED = "probe_failed"
    STOPPED_EARLY = "stopped_early"
    TIMED_OUT = "timed_out"
    TOO_SLOW = "too_slow"  # The request timed out, and that is the result of the measurement.
    REFUSED = "refused"
    DISCONNECTED = "disconnected"
    OTHER = "other"


_CODE_BY_PATTERN = {
    "^not asked|^this lab has no": ReasonCode.NOT_ASKED,
    "^the probe raised": ReasonCode.PROBE_FAILED,
    "^stopped early": ReasonCode.STOPPED_EARLY,
    "timed out|timeout|time-out": ReasonCode.TIMED_OUT,
    "connection refused": ReasonCode.REFUSED,
    "connection reset|closed connection|broken pipe": ReasonCode.DISCONNECTED,
    "no route to host|unreachable": ReasonCode.DISCONNECTED,
}
"""The first pattern that occurs in a reason gives its code."""


@functools.lru_cache(maxsize=1024)
def code_of(reason: str) -> ReasonCode:
    """Derive the code of a reason from its text."""
    for pattern, code in _CODE_BY_PATTERN.items():
        if re.search(pattern, reason, re.IGNORECASE):
            return code
    return ReasonCode.OTHER


def parse_timeout_s(reason: str) -> float | None:
    """Return the time-out that a reason names, such as 10 for "timed out after 10 s"."""
    match = re.search(r"after ([0-9]+(?:\.[0-9]+)?) s\b", reason)
    return float(match[1]) if match else None


def parse_failed_step(reason: str) -> str:
    """Return the step that a reason names, such as "token" for "failed at token: no answer"."""
    step, _, _ = reason.removeprefix("failed at ").partition(":")
    return step


def reason_fields(reason: str, code: ReasonCode | None = None) -> dict[str, Any]:
    """Return the fields in which a sample stores its reason.

    For example: {"reason": "timed out after 10 s", "reason_code": "timed_out", "timeout_s": 10.0}.
    """
    code = code or code_of(reason)
    fields: dict[str, Any] = {"reason": reason, "reason_code": code.value}

    if code == ReasonCode.TIMED_OUT:
        timeout_s = parse_timeout_s(reason)
        if timeout_s is not None:
            fields["timeout_s"] = timeout_s
    return fields
