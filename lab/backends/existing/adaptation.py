"""Adapts to an existing cluster those values of an experiment that its list `adaptable` names.

Each function returns `--set` changes, followed by the user's own, and raises `Refused` if the
experiment or a change cannot be read.
"""

from collections.abc import Sequence

from lab.checkers.links.nodes_not_ready import LINK as NODES_NOT_READY
from lab.experiments.fixes import EXPECT_HELD
from lab.experiments.load import ExperimentSource, load_experiment

BLOCKING_QUERIES = 2000
"""The built-in experiments without a stand-in load Consul with this many queries."""


def changes_for_existing_cluster(source: ExperimentSource, changes: Sequence[str]) -> list[str]:
    """Replace the stand-in, and expect no lost nodes, because the cluster gets no CPU caps."""
    changes = changes_without_stand_in(source, changes)
    experiment = load_experiment(source, changes)

    keeps_links = "expected.links" not in experiment.adaptable
    if keeps_links and NODES_NOT_READY.number in experiment.expected.links:
        return changes

    allowed = [held for held in EXPECT_HELD if held.partition("=")[0] in experiment.adaptable]
    return [*allowed, *changes]


def changes_without_stand_in(source: ExperimentSource, changes: Sequence[str]) -> list[str]:
    """Load Consul with blocking queries, because the stand-in needs the network of a kind node."""
    adaptable = source.draft(changes).adaptable

    adapted = []
    if "kubernetes.max_skew" in adaptable:  # A skew suits only the lab's five nodes.
        adapted.append("kubernetes.max_skew=0")
    if "rest_of_pool" in adaptable:
        adapted.append("rest_of_pool.members=0")
        if "workload.watches" in adaptable:
            adapted.append(f"workload.watches={BLOCKING_QUERIES}")
    return [*adapted, *changes]
