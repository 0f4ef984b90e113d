"""Finds a node's cgroups in its kubelet's metrics, and their CPU weights.

The kubelet's cAdvisor (`/metrics/cadvisor`) shows the cgroups of the pods, of the kubelet and of
the runtime, but usually not the slice around the last two, whose weight is the one that counts.
That weight is *read* if cAdvisor or the DaemonSet `kubelet-weight` shows it. Otherwise it is
*derived*: it is that of an enforced reservation, or else systemd's default.

A weight is in the unit of the node's files: `cpu.shares` on cgroup v1, and `cpu.weight` on v2.
"""

import math
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Self

from prometheus_client.parser import text_string_to_metric_families

from lab.margin.nodes import SHARES_MAX, SHARES_MIN, KubeletConfig
from lab.margin.result import NoMargin, Weight, WeightSource

DEFAULT_WEIGHT_BY_VERSION = {1: 1024, 2: 100}
V2_WEIGHT_MAX = 10_000
VERSION_BY_DEFAULT_SHARES = {1024: 1, 2597: 2}
"""cAdvisor shows a cgroup that has the default weight with these shares."""

PODS_NAME = re.compile(r"(.+-)?kubepods(\.slice)?")
KUBELET_NAME = re.compile(r"kubelet(\.service)?|(k3s|rke2)(-agent|-server)?\.service")
RUNTIME_NAME = re.compile(r"(containerd|crio|docker)\.service")

SHARES = "container_spec_cpu_shares"
QUOTA = "container_spec_cpu_quota"
PERIOD = "container_spec_cpu_period"
USAGE = "container_cpu_usage_seconds_total"
VERSION = "kubelet_cgroup_version"

_DAEMONSET_WEIGHT = re.compile(r" (/\S+)=([1-9]\d*)")
_DAEMONSET_PREFIX = "weights:"

ON_THE_NODE_STEP = "Compare the weights on the node, as docs/cascade/your-platform.md shows."


@dataclass(frozen=True, slots=True)
class Cgroups:
    """Holds what cAdvisor shows of one node.

    Args:
        version: 1 or 2.
        path_by_role: the cgroups of "pods", "kubelet" and "runtime". A runtime that cAdvisor does
            not show is assumed to be beside the kubelet.
        weights: the weights that cAdvisor shows, by path.
        cap_cores: the CPU quota of a node that is itself a container.
    """

    version: int
    path_by_role: Mapping[str, str]
    weights: Mapping[str, int]
    cap_cores: float | None

    @classmethod
    def parse(cls, cadvisor: str, metrics: str, config: KubeletConfig) -> Self:
        """Read the answers of `/metrics/cadvisor` and `/metrics`, or raise `NoMargin`."""
        # cAdvisor omits an idle cgroup's use, and the shares of one without the CPU controller.
        shares = _values_by_cgroup(cadvisor, SHARES)
        paths = list(shares | _values_by_cgroup(cadvisor, USAGE))
        pods = _find_cgroup(paths, PODS_NAME)
        if pods is None:
            raise NoMargin("The kubelet's metrics show no cgroup of all pods.", ON_THE_NODE_STEP)

        outside_pods = [path for path in paths if not PurePosixPath(path).is_relative_to(pods)]
        kubelet = config.kubelet_cgroup or _find_cgroup(outside_pods, KUBELET_NAME)
        if kubelet is None:
            raise NoMargin("The kubelet's metrics do not show its cgroup.", ON_THE_NODE_STEP)
        runtime = _find_cgroup(outside_pods, RUNTIME_NAME) or kubelet

        version = _cgroup_version(metrics, shares.get(kubelet))
        # cAdvisor shows 0 for a cgroup without the CPU controller.
        weights = {path: _file_weight(value, version) for path, value in shares.items() if value}

        quota = _values_by_cgroup(cadvisor, QUOTA).get("/")
        cap_cores = quota / _values_by_cgroup(cadvisor, PERIOD)["/"] if quota else None

        path_by_role = {"pods": pods, "kubelet": kubelet, "runtime": runtime}
        competing = _competing_cgroups(path_by_role)
        shown = {path: weight for path, weight in weights.items() if path in competing}
        return cls(version, path_by_role, shown, cap_cores)

    def competing_weights(
        self, config: KubeletConfig, by_daemonset: Mapping[str, int]
    ) -> tuple[Weight, ...]:
        """Return the weights that divide the CPU among pods, kubelet and runtime.

        Raises:
            NoMargin: a weight can be neither read nor derived.
        """
        weights = []
        for path, roles in _competing_cgroups(self.path_by_role).items():
            weight, source = self._weight_of(path, config, by_daemonset)
            weights.append(Weight(cgroup=path, holds=roles, weight=weight, source=source))
        return tuple(weights)

    def is_as_configured(self, config: KubeletConfig, by_daemonset: Mapping[str, int]) -> bool:
        """Return whether cAdvisor shows only what any node with this config would show."""
        pods_weight = _kubelet_weight(config.pods_shares, self.version)
        expected = self.enforced_weights(config) | {self.path_by_role["pods"]: pods_weight}
        expected |= by_daemonset

        default = DEFAULT_WEIGHT_BY_VERSION[self.version]
        are_equal = [weight == expected.get(path, default) for path, weight in self.weights.items()]
        return all(are_equal) and self.cap_cores is None

    def enforced_weights(self, config: KubeletConfig) -> dict[str, int]:
        """Return the weights that the kubelet sets for its reservations whenever it starts."""
        uses_systemd = self.path_by_role["pods"].endswith(".slice")

        weights = {}
        for name, shares in config.enforced_shares:
            path = _slice_path(name) if uses_systemd else str(PurePosixPath("/", name))
            weights[path] = _kubelet_weight(shares, self.version)
        return weights

    def _weight_of(
        self, path: str, config: KubeletConfig, by_daemonset: Mapping[str, int]
    ) -> tuple[int, WeightSource]:
        enforced = self.enforced_weights(config)
        if path in by_daemonset:
            return by_daemonset[path], "daemonset"
        if path in self.weights:
            return self.weights[path], "cadvisor"
        if path in enforced:
            return enforced[path], "reservation"
        if path.endswith((".slice", ".service")) and path != self.path_by_role["pods"]:
            return DEFAULT_WEIGHT_BY_VERSION[self.version], "default"

        reason = f"The kubelet shows no weight for {path}, and systemd's default does not apply."
        raise NoMargin(reason, ON_THE_NODE_STEP)


def parse_daemonset_log(log: str) -> dict[str, int]:
    """Read the DaemonSet's last line, such as "weights: /kubepods.slice=2500 /system.slice=833"."""
    if not log.startswith(_DAEMONSET_PREFIX):
        return {}
    return {path: int(weight) for path, weight in _DAEMONSET_WEIGHT.findall(log)}


def _competing_cgroups(path_by_role: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Return the cgroups whose weights count, each with the roles that it holds.

    A service competes with the pods on the level where their paths part. On a usual host, that
    leaves /kubepods.slice and /system.slice.
    """
    pods = PurePosixPath(path_by_role["pods"])

    competing = set()
    for role in ("kubelet", "runtime"):
        service = PurePosixPath(path_by_role[role])
        if pods.is_relative_to(service):
            raise NoMargin(f"The {role} has no cgroup apart from the pods.", ON_THE_NODE_STEP)

        common = next(parent for parent in service.parents if pods.is_relative_to(parent))
        for path in (pods, service):
            competing.add(common / path.relative_to(common).parts[0])

    roles_by_cgroup = {}
    for cgroup in sorted(competing):
        roles = [
            role
            for role, path in path_by_role.items()
            if PurePosixPath(path).is_relative_to(cgroup)
        ]
        roles_by_cgroup[str(cgroup)] = tuple(roles)
    return roles_by_cgroup


def _find_cgroup(paths: Collection[str], name: re.Pattern[str]) -> str | None:
    """Return the shortest path with this name, since a pod can hold a cluster of its own."""
    matching = [path for path in paths if name.fullmatch(PurePosixPath(path).name)]
    return min(matching, key=len, default=None)


def _cgroup_version(metrics: str, kubelet_shares: float | None) -> int:
    # Kubelets before 1.31 have no metric for the version.
    version = _values_by_cgroup(metrics, VERSION).get("")
    version = version or VERSION_BY_DEFAULT_SHARES.get(int(kubelet_shares or 0))
    if version not in DEFAULT_WEIGHT_BY_VERSION:
        raise NoMargin("The kubelet's metrics do not show the cgroup version.", ON_THE_NODE_STEP)
    return int(version)


def _values_by_cgroup(metrics: str, name: str) -> dict[str, float]:
    """Return the values of one metric by their label `id`, which is "" if they have none."""
    # A full node's metrics have megabytes, so only the lines of this one are parsed.
    lines = re.findall(rf"^{name}[{{ ].*\n", metrics, re.MULTILINE)

    values = {}
    for family in text_string_to_metric_families("".join(lines)):
        for sample in family.samples:
            values[sample.labels.get("id", "")] = sample.value
    return values


def _slice_path(name: str) -> str:
    """Return the path that the kubelet's systemd driver means: "/a-b" is /a.slice/a-b.slice."""
    words = PurePosixPath(name).name.removesuffix(".slice").split("-")
    slices = ["-".join(words[:count]) + ".slice" for count in range(1, len(words) + 1)]
    return "/" + "/".join(slices)


def _kubelet_weight(shares: int, version: int) -> int:
    """Return the weight that the kubelet writes for these shares. It rounds down."""
    if version == 1:
        return shares
    return 1 + (shares - SHARES_MIN) * (V2_WEIGHT_MAX - 1) // (SHARES_MAX - SHARES_MIN)


def _file_weight(shown_shares: float, version: int) -> int:
    """Return the weight in a cgroup's file. On v2, cAdvisor shows it as shares, rounded down."""
    if version == 1:
        return int(shown_shares)
    steps = (shown_shares - SHARES_MIN) * (V2_WEIGHT_MAX - 1) / (SHARES_MAX - SHARES_MIN)
    return 1 + math.ceil(steps)
