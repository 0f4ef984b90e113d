"""Tests what the verdict and the summary say about a quota on Kafka."""

import pytest

from lab.checkers.links.log_flood import flood_at_s
from lab.checkers.run_times import RunTimes
from lab.report.run.extra_sentences import extra_sentences
from tests.support.histories import APP_NODES, END, contained


def with_quota(drain_s, found=1700):
    """Return a run whose backlog would be gone `drain_s` after Kafka's return. As in Kafka, every fifth sample is not throttled."""
    story = contained().asking(hypothesis_links=[3, 4, 6])
    history = story.history()
    back_s = (
        flood_at_s(history, RunTimes.from_history(history))
        or RunTimes.from_history(history).release_s
    )
    story.drop("log_backlog_bytes")
    for node in APP_NODES:
        story.series(
            "log_backlog_bytes",
            node,
            lambda at_s: (
                1000 + (max(0, 1e7 * (1 - (at_s - back_s) / drain_s)) if at_s >= back_s else 0)
            ),
        )
    story.series(
        "kafka_throttle_s",
        "producers",
        lambda at_s: float(back_s <= at_s <= back_s + abs(drain_s) and at_s % 10 >= 2),
        2.0,
    )
    story.add(
        5, "quota", change="set", bytes_per_s=1700, normal_bytes_per_s=1000, client_ids=["beats"]
    )
    return story.add(END, "quota", change="checked", bytes_per_s=found).verdict()


def test_a_backlog_that_drains_in_the_run_has_a_measured_time():
    verdict = with_quota(60)
    assert (verdict.quota.catch_up_s, verdict.quota.throttled_s) == (
        pytest.approx(60, abs=2),
        pytest.approx(60, abs=6),
    )
    assert (
        verdict.quota.catch_up_estimate_s,
        verdict.quota.throttled_at_end,
        verdict.verdict != "unknown",
    ) == (None, False, True)
    assert all(
        words in extra_sentences(verdict)[0]
        for words in ("client id 'beats' (1.7 times normal)", "Catching up took", "Lost: ")
    )


def test_a_backlog_that_outlasts_the_run_has_an_estimate():
    verdict = with_quota(900)
    assert (verdict.quota.catch_up_s, verdict.quota.catch_up_estimate_s) == (
        None,
        pytest.approx(900, abs=2),
    )
    assert (
        "until the run ended. Catching up would take 15 minutes; this is an estimate"
        in extra_sentences(verdict)[0]
    )


def test_a_growing_backlog_has_no_estimate():
    verdict = with_quota(-900)
    assert verdict.quota.catch_up_estimate_s is None
    assert "gives no time to catch up" in extra_sentences(verdict)[0]


def test_a_quota_that_was_gone_at_the_end_makes_the_run_unknown():
    verdict = with_quota(60, found=None)
    assert (verdict.verdict, "quota was changed or removed" in verdict.reasons[0]) == (
        "unknown",
        True,
    )


def test_a_long_delay_counts_in_full_and_a_pause_between_delays_does_not():
    story = contained().series(
        "kafka_throttle_s", "producers", lambda at_s: {150: 40.0, 250: 3.0}.get(int(at_s), 0.0)
    )
    assert (
        story.add(5, "quota", change="set", bytes_per_s=2, normal_bytes_per_s=1)
        .verdict()
        .quota.throttled_s
        == 43
    )


def test_a_run_without_a_quota_stores_none():
    assert '"quota"' not in contained().verdict().to_json()


# In floating point, 128.3 - 113.3 is a little over 15, although 113.3 + 15 equals 128.3.
@pytest.mark.parametrize(
    ("first_s", "second_s", "throttled_s"), [(112, 128, 17), (112, 128.5, 2), (112.3, 128.3, 2)]
)
def test_a_pause_of_up_to_15_s_counts_as_throttled_and_is_rounded_as_in_stored_verdicts(
    first_s, second_s, throttled_s
):
    story = contained().add(5, "quota", change="set", bytes_per_s=1700, normal_bytes_per_s=1000)
    for at_s in (first_s, second_s):
        story.add(at_s, "sample", series="kafka_throttle_s", target="producers", value=1.0)
    assert story.verdict().quota.throttled_s == throttled_s
