"""Checks link 0: the broker does not answer."""

from itertools import groupby

from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    peak_value,
    present_values,
    recovery_time_s,
    samples_after_steady,
    seconds_since_good_value,
    steady_range,
    timed_values,
)
from lab.history.history import History

CONSECUTIVE_FAILURES = 2
"""This many consecutive unanswered requests fire the link, because a busy host can lose a single answer."""
SILENCE_S_MIN = 5
"""The broker must be silent for this many seconds. On a starved node it can be silent for 2 s; a real outage takes much longer."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire at the first of `CONSECUTIVE_FAILURES` unanswered or missing metadata requests that span `SILENCE_S_MIN`."""
    if not history.experiment.workload.logging:
        return LINK.result("quiet", "this experiment runs without Kafka")
    probes = history.samples("kafka_answer_ms")
    silence = seconds_since_good_value(probes, lambda answer_ms: answer_ms is not None)
    usual = steady_range(silence, times)
    later = samples_after_steady(silence, times)
    if usual is None or not present_values(later):
        return LINK.result("unknown", "too few kafka_answer_ms samples")
    answers_ms = steady_range(probes, times)
    evidence = {"answer_ms_steady": answers_ms.model_dump() if answers_ms else None}
    fired_at_s = _first_silence_at_s(samples_after_steady(probes, times))
    common = {"steady": usual, "peak": peak_value(later), "evidence": evidence}
    if fired_at_s is None:
        return LINK.result("quiet", "the broker answered the whole time", **common)
    back_s = recovery_time_s(later, SILENCE_S_MIN / 2, fired_at_s)
    reason = f"the broker did not answer for up to {peak_value(later):.0f} s"
    return LINK.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=back_s, **common)


def answered_at_s(history: History, since_s: float) -> float | None:
    """Return the time of the broker's first answer from `since_s` on, or None if there was none."""
    return next((at_s for at_s, _ in timed_values(history.samples("kafka_answer_ms")) if at_s >= since_s), None)


def _first_silence_at_s(probes: Series) -> float | None:
    rows = (list(row) for silent, row in groupby(probes, key=lambda point: point.value is None) if silent)
    return next((row[0].at_s for row in rows if len(row) >= CONSECUTIVE_FAILURES and row[-1].at_s - row[0].at_s >= SILENCE_S_MIN), None)


LINK = Link(
    number=0,
    title="Kafka away",
    short="Kafka away",
    measure="seconds since the broker last answered",
    unit="s",
    causes=(),
    sources=("kafka_answer_ms",),
    shown_by=("kafka_answer_ms",),
    check=check,
    describe=None,
)
