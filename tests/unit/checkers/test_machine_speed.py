"""Tests the warning about a machine whose speed changed after the sizing."""

import pytest

from tests.histories import FLOOD, OUTAGE, baseline, cascade

SIZING = {"app_cap_cores": 0.135, "app_use_cores": 0.09, "achieved_multiple": 1.5}
CHANGED = OUTAGE + 10


def locust_using(factor, span_s=(CHANGED, FLOOD + 10), usual=0.02, story=cascade, sizing=SIZING):
    sized = story().add(0.1, "phase", phase="prepare", state="end", settings={"sizing": sizing})
    return sized.during("locust_cpu_cores", "locust", span_s, factor * usual, usual, every_s=10)


@pytest.mark.parametrize(
    ("factor", "words"),
    [
        (1.5, "slower after the sizing: the load generator needed 50% more CPU, so the multiple may have been 1.00 instead of 1.50"),
        (0.8, "faster after the sizing: the load generator needed 20% less CPU, so the multiple may have been 1.88 instead of 1.50"),
    ],
)
def test_a_change_during_the_outage_gets_a_warning_and_keeps_the_verdict(factor, words):
    verdict = locust_using(factor).verdict()
    (warning,) = verdict.warnings
    assert words in warning
    assert (verdict.verdict, verdict.as_expected) == ("deviated", True)


@pytest.mark.parametrize(
    "story",
    [
        pytest.param(lambda: locust_using(1.1), id="small change"),
        pytest.param(lambda: locust_using(6, (CHANGED, CHANGED + 10)), id="one sample"),
        pytest.param(lambda: locust_using(0), id="load generator ended"),
        pytest.param(lambda: locust_using(1.5, usual=0.002), id="use too small to measure"),
        pytest.param(lambda: locust_using(1.5, sizing={}), id="no caps"),
        pytest.param(lambda: locust_using(1.5, story=baseline), id="no fault"),
        pytest.param(lambda: locust_using(1.5).add(CHANGED, "locust", profile="flood", change="start"), id="log burst"),
        pytest.param(lambda: locust_using(1.5).add(CHANGED, "member_change", member="app-1", state="left"), id="member left"),
        pytest.param(lambda: locust_using(1.5).add(CHANGED, "pod", pod="app-x", node="", change="created", reason=""), id="new pod"),
        pytest.param(
            lambda: locust_using(1.5).add(CHANGED, "fault", fault="pause-agents", target="agents", change="injected"), id="other fault"
        ),
    ],
)
def test_noise_and_changed_work_get_no_warning(story):
    assert story().verdict().warnings == []
