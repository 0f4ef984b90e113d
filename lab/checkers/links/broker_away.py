"""Checks link 0 of the cascade: the Kafka broker does not answer.

A probe keeps asking the broker for its metadata. The link *fires* at the start of the first silence
that is too long to be chance, from its first to its last unanswered request. Otherwise it is
*quiet*. `LINK` at the end declares this step of the failure for the judge and the reports.
"""

from lab.checkers.links.link_numbers import KAFKA_LINK
from lab.checkers.periods import Period, length_s
from lab.checkers.result import Link, LinkResult, Measurement
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    failure_streaks,
    peak_value,
    recovery_time_s,
    samples_after_steady,
    seconds_since_good_value,
    steady_range,
)
from lab.history.history import History

CONSECUTIVE_FAILURES = 2
"""A silence needs this many unanswered requests, because a busy host can lose a single answer."""
SILENCE_S_MIN = 5
"""A broker on a starved node can be silent for 2 s. A real outage takes much longer than this."""
RECOVERED_ANSWER_AGE_S_MAX = SILENCE_S_MIN / 2


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if consecutive requests to the broker go unanswered for `SILENCE_S_MIN`."""
    if not history.experiment.workload.logging:
        return LINK.result("quiet", "this experiment runs without Kafka")

    requests = history.samples("kafka_answer_ms")
    answer_ages = seconds_since_good_value(requests, lambda answer_ms: answer_ms is not None)
    steady_ages = steady_range(answer_ages, times)
    later_ages = samples_after_steady(answer_ages, times)
    longest_s = peak_value(later_ages)
    if steady_ages is None or longest_s is None:
        return LINK.result("unknown", "too few kafka_answer_ms samples")

    steady_answer_ms = steady_range(requests, times)
    evidence = {"answer_ms_steady": steady_answer_ms.model_dump() if steady_answer_ms else None}
    measurement = Measurement(LINK, steady_ages, longest_s, evidence)

    silences = silences_s(history, times)
    if not silences:
        return measurement.quiet("the broker answered the whole time")

    fired_at_s, _ = silences[0]
    recovered_at_s = recovery_time_s(later_ages, RECOVERED_ANSWER_AGE_S_MAX, fired_at_s)
    reason = f"the broker did not answer for up to {longest_s:.0f} s"
    return measurement.fired(reason, fired_at_s, recovered_at_s)


def silences_s(history: History, times: RunTimes) -> list[Period]:
    """Return each silence after the steady phase, from its first to its last unanswered request."""
    streaks = failure_streaks(samples_after_steady(history.samples("kafka_answer_ms"), times))
    periods = [
        (streak[0].at_s, streak[-1].at_s)
        for streak in streaks
        if len(streak) >= CONSECUTIVE_FAILURES
    ]
    return [period for period in periods if length_s(period) >= SILENCE_S_MIN]


def answered_at_s(history: History, since_s: float) -> float | None:
    """Return the time of the broker's first answer from `since_s` on, or None if there was none."""
    for request in history.samples("kafka_answer_ms"):
        if request.value is not None and request.at_s >= since_s:
            return request.at_s
    return None


LINK = Link(
    number=KAFKA_LINK,
    title="Kafka away",
    short="Kafka away",
    measure="seconds since the broker last answered",
    unit="s",
    causes=(),
    sources=("kafka_answer_ms",),
    shown_by=("kafka_answer_ms",),
    check=check,
    describe=None,  # A run's summary begins with the outage anyway.
)
