"""Tests link 2 on the nodes of an existing cluster, which have no CPU cap and are never throttled."""

import pytest

from tests.support.histories import APP_NODES, baseline, constant

NODE = APP_NODES[0]


def uncapped(used_cores):
    """Return a run in which a node with 16 cores uses this many from 100 s to 230 s."""
    story = baseline().opened(settings={"cpu_left": {NODE: {"cores": 16, "kept_cores": 2.2}}})
    story.series("node_throttled_ratio", NODE, constant(0), 2)
    return story.during("node_cpu_cores", NODE, (100, 230), used_cores, 3.0, every_s=2)


@pytest.mark.parametrize(("used_cores", "status"), [(15.9, "fired"), (8.0, "quiet")])
def test_a_slow_runtime_counts_as_starved_only_while_all_cores_are_busy(used_cores, status):
    story = uncapped(used_cores).during("cri_latency_ms", NODE, (110, 140), 3000.0, 60.0, every_s=4)
    assert story.link(2).status == status


def test_busy_cores_alone_do_not_fire_the_link():
    assert uncapped(15.9).link(2).status == "quiet"


@pytest.mark.parametrize(("used_cores", "is_blocked"), [(15.9, False), (8.0, True)])
def test_a_runtime_is_called_blocked_only_if_cpu_was_available(used_cores, is_blocked):
    story = uncapped(used_cores).during(
        "container_status_ms", NODE, (100, 220), None, 3.0, every_s=10
    )
    result = story.link(2)
    assert (result.status, "although CPU was available" in result.reason) == ("fired", is_blocked)
