"""Defines what a history consists of: events, and the samples that are taken from them.

All times are on the *run clock*, which counts the seconds since the history was opened. Neither
class is frozen, because a history has very many of them and frozen ones are much slower to create.
Still, nobody may change them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.core.reasons import ReasonCode, code_of, parse_failed_step, parse_timeout_s

_NUMBER = (int, float)


@dataclass(slots=True)
class Event:
    """Holds one line of a history. `event["node"]` reads one of its fields.

    Args:
        seq: the number of the event, counted from 0 in the order of writing.
        at_s: the time on the run clock.
        kind: what happened, such as `phase`, `fault`, `sample`, `node` or `pod`.
        cause: the `seq` of the event that caused this one, if it is known.
        fields: the details, which depend on the kind (`lab.history.event_fields`).
    """

    seq: int
    at_s: float
    kind: str
    cause: int | None
    fields: Mapping[str, Any] = field(default_factory=dict)

    def __getitem__(self, name: str) -> Any:
        return self.fields[name]

    def get(self, name: str, default: Any = None) -> Any:
        return self.fields.get(name, default)

    @property
    def reason_code(self) -> str:
        """Return the `ReasonCode` of a sample or of a recovery event."""
        return self.get("reason_code") or code_of(str(self.get("reason") or ""))


@dataclass(slots=True, unsafe_hash=True)
class Sample:
    """Holds one value of a series, or None and the reason why the value is missing.

    A missing value is neither zero nor healthy. Simulated and computed samples have a reason only
    as text, so read the properties instead of the fields that begin with "stored".

    Args:
        at_s: the start of the probe's *tick*, which is one call of the probe.
        value: the measured value, or None.
        reason: why the value is missing.
        target: where it was measured. A sample that is computed from others has no target.
        started_s: the start of a measurement that an earlier tick began.
        ended_s: the end of such a measurement, or else of the tick, if the history has it.
    """

    at_s: float
    value: float | None
    reason: str | None = None
    target: str = ""
    started_s: float | None = field(default=None, compare=False)
    ended_s: float | None = field(default=None, compare=False)
    stored_code: str | None = field(default=None, compare=False)
    stored_timeout_s: float | None = field(default=None, compare=False)
    stored_step: str | None = field(default=None, compare=False)

    @property
    def reason_code(self) -> str:
        """Return the `ReasonCode` that says why the value is missing."""
        return self.stored_code or code_of(self.reason or "")

    @property
    def timeout_s(self) -> float | None:
        """Return the time-out of a request that timed out, if the history has it."""
        if self.stored_code:
            return self.stored_timeout_s
        return parse_timeout_s(self.reason or "")

    @property
    def failed_step(self) -> str:
        """Return the step at which a measurement of several steps, such as a deploy, has failed."""
        return self.stored_step or parse_failed_step(self.reason or "")

    @property
    def timed_out(self) -> bool:
        """Return whether the request timed out. Its duration is then at least the time-out."""
        return self.value is None and self.reason_code == ReasonCode.TIMED_OUT

    @property
    def asked(self) -> bool:
        """Return whether the probe sent its request.

        A probe skips a request while earlier ones are still waiting, or if it lacks the permission.
        """
        return self.reason is None or self.reason_code != ReasonCode.NOT_ASKED


def sample_of(event: Event) -> Sample:
    """Return the sample that an event of the kind `sample` records."""
    fields = event.fields
    sample = Sample(event.at_s, fields["value"], fields.get("reason"), fields["target"])

    started_s = fields.get("started_s")
    if isinstance(started_s, _NUMBER) and isinstance(fields.get("ended_s"), _NUMBER):
        sample.started_s = started_s
        sample.ended_s = fields["ended_s"]
    else:
        took_ms = fields.get("took_ms")
        if type(took_ms) is float and took_ms > 0:
            sample.ended_s = event.at_s + took_ms / 1000

    if "reason_code" in fields:
        sample.stored_code = fields["reason_code"]
        sample.stored_timeout_s = fields.get("timeout_s")
        sample.stored_step = fields.get("step")
    return sample
