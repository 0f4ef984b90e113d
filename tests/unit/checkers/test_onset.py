"""Tests that links are dated by their onset, and not by the sample that reports it."""

import pytest

from lab.checkers.onset import episode_onset_s, turned_bad_at_s
from lab.checkers.order import ORDER_TOLERANCE_S
from lab.core import paths
from lab.history.history import Sample
from lab.report.folder import read_and_judge
from tests.support.histories import platform


@pytest.mark.parametrize(
    ("request_", "onset_s"),
    [
        pytest.param(Sample(110, 10_000, started_s=100, ended_s=110), 102, id="slow"),
        pytest.param(
            Sample(110, None, started_s=100, ended_s=109), 102, id="failed after the threshold"
        ),
        pytest.param(
            Sample(101.5, None, started_s=100, ended_s=101), 101, id="failed before the threshold"
        ),
        pytest.param(
            Sample(110, 8_000, ended_s=110.5),
            104.5,
            id="collected late, in a history without starts",
        ),
        pytest.param(Sample(100, 8_000, ended_s=108.1), 102, id="the probe waited for it"),
        pytest.param(Sample(100, 8_000), 102, id="simulated"),
    ],
)
def test_a_request_counts_from_when_it_passed_the_threshold_or_failed(request_, onset_s):
    assert turned_bad_at_s(request_, threshold_ms=2000) == onset_s


def test_an_earlier_stray_request_is_not_the_onset():
    assert episode_onset_s([85, 100, 103, 104], 104) == 100


def test_consul_is_slow_from_the_first_read_that_hangs_and_not_from_the_third_time_out():
    story = platform()
    for start_s in (100, 100.5, 101):
        timed_out = {
            "value": None,
            "reason": "timed out after 10 s",
            "started_s": start_s,
            "ended_s": start_s + 10,
        }
        story.add(start_s + 10.25, "sample", series="agent_read_ms", target="agents", **timed_out)
    assert story.link(6).fired_at_s == 100.25


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["lab/examples/run", "tests/data/recorded/shared-service"])
def test_in_a_real_run_consul_is_slow_before_vault_fails_and_no_cause_follows_its_effect(folder):
    _, verdict = read_and_judge(paths.project() / folder)
    assert verdict.link(2).fired_at_s < verdict.link(6).fired_at_s < verdict.link(7).fired_at_s
    # A time-lapse can fill the backlog a moment before the probe notices that Kafka is away.
    assert verdict.link(0).fired_at_s <= verdict.link(1).fired_at_s + ORDER_TOLERANCE_S
    assert all(
        verdict.link(link.after).fired_at_s <= link.fired_at_s
        for link in verdict.links[2:]
        if link.after is not None
    )
