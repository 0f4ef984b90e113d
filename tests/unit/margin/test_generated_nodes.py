"""Checks on generated nodes that the range of `lab margin` contains the true margin.

`pytest -s` prints how many nodes of each distribution get a verdict.
"""

from collections import Counter
from itertools import cycle, islice

import pytest
from numpy.random import default_rng

from lab.margin.survey import survey_cluster
from tests.support.fakes import FakeClock, FakeProgress
from tests.support.mock_cluster import MockCluster, daemonset_pod
from tests.support.node_layouts import DISTRIBUTIONS, LAYOUTS, generate_node

NODE_COUNTS = [2 * len(LAYOUTS), pytest.param(1000, marks=pytest.mark.slow)]
ROUNDING = 1e-3
"""The counters are whole numbers."""


def generated(count, seed):
    random = default_rng(seed)
    for name in islice(cycle(LAYOUTS), count):
        yield name, generate_node(random, LAYOUTS[name])


def judged(node, **options):
    cluster = MockCluster(FakeClock(), [node.as_mock("a")], **options)
    (group,) = survey_cluster(cluster, None, cluster.clock, FakeProgress()).groups
    assert group.figures, (group, node)
    return group


@pytest.mark.parametrize("count", NODE_COUNTS)
def test_the_kubelets_answers_give_a_range_that_contains_the_margin(count):
    clear, decided = Counter(), Counter()
    for name, node in generated(count, seed=1):
        group, margin = judged(node), node.margin()
        low, high = group.figures.margin, group.figures.margin_max
        assert low * (1 - ROUNDING) <= margin <= high * (1 + ROUNDING), (name, node)

        if name in DISTRIBUTIONS and not 1 <= margin <= 4:
            for key in (name, "all", "above 4" if margin > 4 else "below 1"):
                clear[key] += 1
                decided[key] += group.status != "unknown"

    print({key: f"{decided[key]} of {clear[key]}" for key in clear})  # noqa: T201
    if count == 1000:
        assert decided["all"] >= 0.9 * clear["all"]


@pytest.mark.parametrize("count", NODE_COUNTS)
def test_reports_give_the_exact_margin_also_with_weights_set_by_hand(count):
    random = default_rng(2)
    for name, node in generated(count, seed=3):
        paths = random.choice(node.cgroups(), size=random.integers(4)).tolist()
        node.by_hand = {path: int(random.integers(2, 10_000)) for path in paths}
        group = judged(node, pods=[daemonset_pod("a")], denied=["nodes/proxy"])

        ends = [group.figures.margin, group.figures.margin_max]
        assert ends == pytest.approx(2 * [node.margin()], rel=ROUNDING), (name, node)
        assert group.assumption is None
