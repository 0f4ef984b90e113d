"""Computes how the kernel divides a full node's CPU among its cgroups."""

from collections.abc import Mapping
from pathlib import PurePosixPath


def cpu_share(cgroup: str, weights: Mapping[str, float]) -> float:
    """Return the share of the CPU that a cgroup gets while all cgroups in `weights` are busy.

    On each level of the tree, busy siblings divide their parent's CPU by their weights. So the
    share is the product of what the cgroup's branch gets on each level. A parent that `weights`
    leaves out has no busy sibling.
    """
    weight_by_path = {PurePosixPath(name): weight for name, weight in weights.items()}
    path = PurePosixPath(cgroup)

    share = 1.0
    for branch in (path, *path.parents):
        if branch in weight_by_path:
            siblings = [other for other in weight_by_path if other.parent == branch.parent]
            share *= weight_by_path[branch] / sum(weight_by_path[other] for other in siblings)
    return share
