"""Gives an experiment on an existing cluster blocking queries in place of the stand-in.

The stand-in for the rest of the gossip pool runs in the network of a kind node, so an existing
cluster cannot have it. This applies to the built-in experiments, and to a user's copy that has kept
their stand-in. Any other stand-in stays as it is, and is refused.
"""

from lab.experiments.load import ExperimentSource, read_source

BLOCKING_QUERIES = 2000
"""The built-in experiments without a stand-in load Consul with this many queries."""


def changes_without_stand_in(source: ExperimentSource) -> list[str]:
    """Return the `--set` changes that replace a built-in stand-in, or [] if there is none.

    Raises:
        Refused: the source is not YAML with fields.
    """
    fields = source.parse_tree()
    if fields.get("rest_of_pool") != read_source("cascade").parse_tree()["rest_of_pool"]:
        return []

    # The skew belongs to the stand-in's runs, and suits only the lab's five nodes.
    changes = ["rest_of_pool.members=0", "kubernetes.max_skew=0"]
    workload = fields.get("workload")
    if isinstance(workload, dict) and "watches" not in workload:
        changes.append(f"workload.watches={BLOCKING_QUERIES}")
    return changes
