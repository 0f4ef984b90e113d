"""Defines the codes that a history stores beside its reasons. Verdicts read the code, and people read the text."""

import functools
import re
from enum import StrEnum
from typing import Any


class ReasonCode(StrEnum):
    """Says why a value is missing, or why a run ended early."""

    NOT_ASKED = "not_asked"
    PROBE_FAILED = "probe_failed"
    STOPPED_EARLY = "stopped_early"
    TIMED_OUT = "timed_out"
    REFUSED = "refused"
    DISCONNECTED = "disconnected"
    OTHER = "other"


CODES_BY_PATTERN = {
    "^not asked|^this lab has no": ReasonCode.NOT_ASKED,
    "^the probe raised": ReasonCode.PROBE_FAILED,
    "^stopped early": ReasonCode.STOPPED_EARLY,
    "timed out|timeout|time-out": ReasonCode.TIMED_OUT,
    "connection refused": ReasonCode.REFUSED,
    "connection reset|closed connection|no route to host|unreachable|broken pipe": ReasonCode.DISCONNECTED,
}
"""The first match gives the code of a reason that has none: an error message, a user's probe, or a history without codes."""


@functools.lru_cache(maxsize=1024)
def code_of(reason: str) -> ReasonCode:
    """Return the code that fits this text."""
    return next((code for pattern, code in CODES_BY_PATTERN.items() if re.search(pattern, reason, re.IGNORECASE)), ReasonCode.OTHER)


def named_timeout_s(reason: str) -> float | None:
    """Return the time-out in a text such as "timed out after 10 s"."""
    named = re.search(r"after ([0-9]+(?:\.[0-9]+)?) s\b", reason)
    return float(named[1]) if named else None


def named_step(reason: str) -> str:
    """Return the step in a text such as "failed at token: no answer"."""
    return reason.removeprefix("failed at ").partition(":")[0]


def reason_fields(reason: str, code: ReasonCode | None = None) -> dict[str, Any]:
    """Return the fields with which a sample stores its reason."""
    code = code or code_of(reason)
    timeout_s = named_timeout_s(reason) if code == ReasonCode.TIMED_OUT else None
    return {"reason": reason, "reason_code": code.value, **({} if timeout_s is None else {"timeout_s": timeout_s})}
