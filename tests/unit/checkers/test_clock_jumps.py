"""A jump of the wall clock makes all leases look old, although no node starves."""

from tests.support import histories
from tests.support.histories import APP_NODES, NODES


def with_jump():
    story = histories.baseline()
    for node in NODES:
        story.series("lease_gap_s", node, lambda at_s: at_s % 2 + (39 if at_s == 101 else 0))
    return story


def test_a_jump_only_causes_a_warning():
    verdict = with_jump().verdict()
    assert (verdict.verdict, "clock jumped by 39 s" in verdict.warnings[0]) == ("held", True)


def test_a_node_that_starves_during_a_jump_keeps_its_real_gap():
    story = with_jump().series(
        "lease_gap_s",
        APP_NODES[0],
        lambda at_s: at_s - 90 + 39 * (at_s > 100) if 90 <= at_s <= 120 else at_s % 2,
    )
    result = story.link(2)
    assert (result.evidence["nodes"], result.peak) == ([APP_NODES[0]], 30)
