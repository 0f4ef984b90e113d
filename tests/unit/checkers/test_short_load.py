"""A run whose users sent clearly fewer requests than it asks for says so, and keeps no limit on requests."""

import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.doubts.load import SIMULATED_REQUESTS_PER_S_MAX
from lab.checkers.judge import judge
from lab.core.requests import LoadRequest
from lab.sim.chain.latencies import REQUESTS_WRITTEN_MAX
from tests.support.disturbances import lose_node, with_load
from tests.support.histories import END, FLOOD, OUTAGE, RECOVERY, STEADY, baseline

RATE_PER_S = 10
ERRORS = {"name": "errors", "series": "requests_failed_ratio", "max": 0.1}
PODS = {"name": "pods", "series": "pods_running", "min": 1}
HANG_S = (FLOOD, FLOOD + 60)
"""This is a quarter of the time after the steady phase."""


def sent(rate_per_s=RATE_PER_S, pause_s=(0, 0), failing_s=(0, 0)):
    moments_s = [
        STEADY + number / rate_per_s for number in range(round((END - STEADY) * rate_per_s))
    ]
    moments_s = [at_s for at_s in moments_s if not pause_s[0] <= at_s < pause_s[1]]
    return [
        LoadRequest(at_s, "steady", "page", 5.0, failing_s[0] <= at_s < failing_s[1])
        for at_s in moments_s
    ]


def judged(requests, *limits, story=None, rate_per_s=RATE_PER_S):
    story = with_load(story or baseline(), rate_per_s)
    if limits:
        story.asking(limits=list(limits), expected={"verdict": "held", "limits_only": True})
    return judge(story.history(), requests)


def statuses(verdict):
    return [limit.status for limit in verdict.limits]


def test_a_hang_breaks_the_limit_at_the_full_rate():
    verdict = judged(sent(failing_s=HANG_S), ERRORS)
    assert (verdict.limits[0].summary, exit_code_of(verdict)) == ("broken, 25\u00a0%", 1)


def test_a_hang_in_which_the_users_stopped_sending_keeps_no_limit():
    requests = [
        request for request in sent(failing_s=HANG_S) if not request.failed or request.at_s % 10 < 2
    ]
    verdict = judged(requests, ERRORS)
    assert verdict.limits[0].value < ERRORS["max"]
    assert (statuses(verdict), exit_code_of(verdict)) == (["unknown"], 3)
    assert "the users sent 1,920 of 2,400 requests" in verdict.reasons[0]


@pytest.mark.parametrize(
    "series", ["requests_failed", "request_latency_ms_p99", "requests_failed_ratio_max"]
)
def test_a_pause_takes_away_only_the_limits_on_its_requests(series):
    limits = [
        {
            "name": phase,
            "series": series,
            "max": 0.5 if "failed" in series else 500,
            "during": phase,
        }
        for phase in ("outage", "flood")
    ]
    verdict = judged(sent(pause_s=(FLOOD, FLOOD + 10)), *limits, PODS)
    assert statuses(verdict) == ["kept", "unknown", "kept"]
    assert verdict.link(3).status == "quiet"


def test_a_pause_in_the_steady_phase_matters_only_to_a_limit_on_it():
    requests = sent(pause_s=(OUTAGE - 20, OUTAGE - 10))
    assert statuses(judged(requests, ERRORS)) == ["kept"]
    assert statuses(judged(requests, ERRORS, {**ERRORS, "name": "before", "during": "steady"})) == [
        "kept",
        "unknown",
    ]


def test_a_load_that_ended_early_keeps_no_limit():
    assert statuses(judged(sent(pause_s=(END - 10, END)), ERRORS)) == ["unknown"]


@pytest.mark.parametrize("limits", [[ERRORS], [PODS], []])
def test_a_rate_that_the_machine_cannot_reach_proves_nothing(limits):
    verdict = judged(sent(0.8 * RATE_PER_S), *limits)
    assert (verdict.verdict, [doubt.name for doubt in verdict.doubts]) == (
        "unknown",
        ["short-load"],
    )


def test_a_short_load_excuses_no_failed_requests():
    verdict = judged(sent(0.5 * RATE_PER_S, failing_s=HANG_S), ERRORS, PODS)
    assert (statuses(verdict), exit_code_of(verdict)) == (["broken", "unknown"], 1)


def test_a_short_load_that_explains_no_result_is_a_warning():
    story = lose_node(baseline(), 200).asking(expected={"verdict": "deviated", "links": [3]})
    verdict = judged(sent(pause_s=(RECOVERY, RECOVERY + 10)), story=story)
    assert verdict.as_expected
    assert [warning.startswith("the load fell short") for warning in verdict.warnings] == [True]


@pytest.mark.parametrize(
    ("requests", "rate_per_s"),
    [
        (sent(), RATE_PER_S),
        (sent(pause_s=(FLOOD, FLOOD + 3)), RATE_PER_S),
        (sent(0.97 * RATE_PER_S), RATE_PER_S),
        ([request._replace(at_s=request.at_s // 2 * 2) for request in sent()], RATE_PER_S),
        (sent(0.2), 0.2),
    ],
    ids=["even", "change of profile", "slightly slow", "bursts", "low rate"],
)
def test_a_load_that_kept_its_rate_raises_nothing(requests, rate_per_s):
    verdict = judged(requests, ERRORS, rate_per_s=rate_per_s)
    assert (verdict.as_expected, verdict.warnings) == (True, [])


def test_the_simulators_sample_of_a_high_rate_is_no_shortfall():
    assert SIMULATED_REQUESTS_PER_S_MAX == REQUESTS_WRITTEN_MAX
    story = baseline().opened(world="simulated")
    assert statuses(judged(sent(REQUESTS_WRITTEN_MAX), ERRORS, story=story, rate_per_s=500)) == [
        "kept"
    ]
