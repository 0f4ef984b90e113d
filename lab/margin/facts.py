"""Defines what is known about one node, whether its kubelet or a DaemonSet has told it.

A service competes with the pods on the level where their paths part. Its cgroup on that level is
called its *slice*, and on a usual host that is /system.slice. A weight is in the unit of the node's
files: `cpu.shares` on cgroup v1, and `cpu.weight` on v2.
"""

import posixpath
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple, Self

from lab.margin.nodes import KubeletConfig, Node
from lab.margin.result import WeightSource

DEFAULT_WEIGHT_BY_VERSION = {1: 1024, 2: 100}
"""The kernel gives a new cgroup this weight, and systemd keeps it."""


class KnownWeight(NamedTuple):
    """Holds the lowest and the highest weight that a cgroup can have."""

    least: int
    most: int
    source: WeightSource

    @classmethod
    def exactly(cls, weight: int, source: WeightSource) -> Self:
        return cls(weight, weight, source)


class Pinning(NamedTuple):
    """Says that the services run only on this many cores, and whether pods run there too."""

    cores: int
    is_strict: bool


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """Holds all that was read about one node. Paths are those of cgroups.

    Args:
        cores: the node's cores, or its CPU cap.
        runtimes: where the container runtimes are. It is empty if that was not read.
        weights: those that were read or derived. All other cgroups have the default.
        enforced: the cgroups whose weight the kubelet sets, or None if its config was not read.
        quota_cores: the CPU quotas that were read.
        pinnings: each way in which the services may be pinned. None stands for all cores.
        used_cores: the use of each cgroup that has a counter.
        kubelet_process_cores: the use of the kubelet's process, if its cgroup has no counter.
        outside_pods_cores: the most that everything but the pods has used, if that is known.
    """

    node: Node
    cores: float
    version: int
    pods: str
    kubelet: str
    runtimes: tuple[str, ...]
    weights: Mapping[str, KnownWeight]
    enforced: frozenset[str] | None
    quota_cores: Mapping[str, float]
    pinnings: tuple[Pinning | None, ...]
    used_cores: Mapping[str, float]
    kubelet_process_cores: float | None = None
    outside_pods_cores: float | None = None

    @property
    def default_weight(self) -> int:
        return DEFAULT_WEIGHT_BY_VERSION[self.version]

    def weight_of(self, path: str) -> KnownWeight:
        return self.weights.get(path) or KnownWeight.exactly(self.default_weight, "default")

    def level_of(self, service: str) -> tuple[str, str]:
        """Return a service's slice, and its sibling that holds the pods."""
        parent = posixpath.commonpath([service, self.pods])
        return _child_towards(parent, service), _child_towards(parent, self.pods)

    def least_use(self, path: str) -> float:
        """Return the sum of what is known to be used in a cgroup."""
        if path in self.used_cores:
            return self.used_cores[path]
        known = self._known_cores()
        inside = [other for other in known if is_within(other, path)]
        return sum(known[other] for other in _outermost(inside))

    def most_use(self, path: str) -> float | None:
        """Return a cgroup's use, or else all use outside the pods that no other cgroup explains."""
        if path in self.used_cores:
            return self.used_cores[path]
        if self.outside_pods_cores is None:
            return None

        known = self._known_cores()
        apart = [other for other in known if not (is_within(other, path) or is_within(path, other))]
        explained_cores = sum(known[other] for other in _outermost(apart))
        return max(self.outside_pods_cores - explained_cores, self.least_use(path))

    def _known_cores(self) -> Mapping[str, float]:
        if self.kubelet_process_cores is None:
            return self.used_cores
        return {self.kubelet: self.kubelet_process_cores, **self.used_cores}


def possible_pinnings(config: KubeletConfig) -> tuple[Pinning | None, ...]:
    """Return the pinnings that fit a config, which does not say where the services really run."""
    if not config.reserved_cores:
        return (None,)
    pinned = Pinning(config.reserved_cores, config.is_strict)
    return (pinned,) if config.is_strict else (None, pinned)


def is_within(path: str, ancestor: str) -> bool:
    """Return whether a cgroup is the other one, or is below it."""
    return f"{path}/".startswith(f"{ancestor.rstrip('/')}/")


def _child_towards(parent: str, path: str) -> str:
    name = path.removeprefix(parent).lstrip("/").partition("/")[0]
    return posixpath.join(parent, name)


def _outermost(paths: Collection[str]) -> list[str]:
    """Leave out the cgroups that are below another one, whose counter includes theirs."""
    return [
        path
        for path in paths
        if not any(other != path and is_within(path, other) for other in paths)
    ]
