"""Tests the warning about nodes whose CPU use rose after the sizing."""

import pytest

from tests.histories import APP_NODES, FLOOD, NODES, baseline

SIZING = {"app_cap_cores": 0.105, "app_use_cores": 0.07, "achieved_multiple": 1.5}


def rising_to(cores, nodes=APP_NODES, for_s=70):
    story = baseline().add(0.1, "phase", phase="prepare", state="end", settings={"sizing": SIZING})
    for node in NODES:
        story.during("node_cpu_cores", node, (FLOOD, FLOOD + for_s), cores if node in nodes else 0.07, 0.07)
    return story


def test_a_rise_without_a_fault_gets_a_warning_with_the_remaining_multiple():
    verdict = rising_to(0.098).verdict()
    (warning,) = verdict.warnings
    assert "rose by 40% without a fault, so their cap was only 1.07 times their use" in warning
    assert verdict.verdict == "held"


@pytest.mark.parametrize(
    "story",
    [
        pytest.param(lambda: rising_to(0.08), id="small rise"),
        pytest.param(lambda: rising_to(0.105, for_s=5), id="short rise"),
        pytest.param(lambda: rising_to(0.5, nodes=NODES[:2]), id="other nodes"),
        pytest.param(lambda: rising_to(0.098).add(FLOOD, "fault", fault="stress-node", target="app", change="injected"), id="fault"),
        pytest.param(lambda: rising_to(0.098).add(FLOOD, "locust", profile="flood", change="start"), id="log burst"),
    ],
)
def test_noise_and_intended_load_get_no_warning(story):
    assert story().verdict().warnings == []
