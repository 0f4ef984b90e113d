"""Finds a node's cgroups in its kubelet's metrics, and their CPU weights.

The kubelet's cAdvisor (`/metrics/cadvisor`) shows the cgroups of the pods and of the kubelet. It
shows the runtime's only with --runtime-cgroups, and usually not the slice around the two, whose
weight is the one that counts. That weight is then *derived*: it is that of an enforced reservation,
or else the default.
"""

import math
import posixpath
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Self

from prometheus_client.parser import text_string_to_metric_families

from lab.margin.facts import (
    DEFAULT_WEIGHT_BY_VERSION,
    KnownWeight,
    NodeFacts,
    is_within,
    possible_pinnings,
)
from lab.margin.nodes import SHARES_MAX, SHARES_MIN, KubeletConfig, Node, to_shares
from lab.margin.result import NoMargin
from lab.margin.steps import REPORT_STEP
from lab.margin.usage import Counter, Counters, Usage

V2_WEIGHT_MAX = 10_000
VERSION_BY_DEFAULT_SHARES = {1024: 1, 2597: 2}
"""cAdvisor shows a cgroup that has the default weight with these shares."""

PODS_NAME = re.compile(r"(.+-)?kubepods(\.slice)?")
KUBELET_NAME = re.compile(r"kubelet(\.service)?|(k3s|rke2)(-agent|-server)?\.service")
RUNTIME_NAME = re.compile(r"(containerd|crio|docker)\.service")

TALOS_SLICE = "/podruntime"
TALOS_SLICE_CORES = 4
"""Talos gives its slice the weight of this many cores, or of all if the node has fewer. The source
is CgroupPodRuntimeRootMillicores in siderolabs/talos."""

SHARES = "container_spec_cpu_shares"
QUOTA = "container_spec_cpu_quota"
PERIOD = "container_spec_cpu_period"
USAGE = "container_cpu_usage_seconds_total"
VERSION = "kubelet_cgroup_version"
PROCESS_USAGE = "process_cpu_seconds_total"


@dataclass(frozen=True, slots=True)
class Cgroups:
    """Holds what cAdvisor shows of one node, without the cgroups of single pods.

    Args:
        version: 1 or 2.
        runtime: None unless --runtime-cgroups names a cgroup other than the kubelet's.
        weights: the weights that cAdvisor shows, by path.
        quota_cores: the CPU quotas by path. A node that is itself a container can have one at "/".
    """

    version: int
    pods: str
    kubelet: str
    runtime: str | None
    weights: Mapping[str, KnownWeight]
    quota_cores: Mapping[str, float]

    @classmethod
    def parse(cls, cadvisor: str, metrics: str, config: KubeletConfig, counters: Counters) -> Self:
        """Read the answers of `/metrics/cadvisor` and `/metrics`, or raise `NoMargin`."""
        # cAdvisor omits an idle cgroup's use, and the shares of one without the CPU controller.
        shares = _values_by_cgroup(cadvisor, SHARES)
        used_s = _values_by_cgroup(cadvisor, USAGE)
        paths = [path for path in shares | used_s if path.startswith("/")]
        pods = _find_by_name(paths, PODS_NAME)
        if pods is None:
            raise NoMargin("The kubelet's metrics show no cgroup of all pods.", REPORT_STEP)

        apart = [path for path in paths if not (is_within(path, pods) or is_within(pods, path))]
        used_s = {path: used_s[path] for path in apart if path in used_s}
        kubelet = (
            config.kubelet_cgroup
            or _find_by_name(apart, KUBELET_NAME)
            or _find_by_counter(used_s, counters.services.get("kubelet"))
            or (apart[0] if len(apart) == 1 else None)
        )
        if kubelet is None:
            raise NoMargin("The kubelet's metrics do not show its cgroup.", REPORT_STEP)

        # k0s names one cgroup for both, but only the kubelet moves there. So a counter under two
        # names says nothing about the runtime's place.
        others_first = dict(sorted(used_s.items(), key=lambda item: item[0] == kubelet))
        runtime = _find_by_counter(others_first, counters.services.get("runtime"))
        if runtime is None and not config.system_cgroup:
            # Without systemCgroups, only --runtime-cgroups makes cAdvisor show such a unit.
            runtime = _find_by_name(apart, RUNTIME_NAME)

        version = _cgroup_version(metrics, [shares.get(path) for path in (kubelet, *apart)])
        weights = {
            path: KnownWeight.exactly(_file_weight(shares[path], version), "cadvisor")
            for path in paths
            if shares.get(path, 0) >= SHARES_MIN and path != "/" and not _is_below(path, pods)
        }
        if pods not in weights:
            raise NoMargin("The kubelet's metrics do not show the pods' weight.", REPORT_STEP)

        quota_cores = _quota_cores(cadvisor, ["/", *apart])
        return cls(
            version, pods, kubelet, None if runtime == kubelet else runtime, weights, quota_cores
        )

    @property
    def is_talos(self) -> bool:
        return is_within(self.kubelet, TALOS_SLICE)

    def is_as_configured(self, config: KubeletConfig) -> bool:
        """Return whether cAdvisor shows only what any equal node would show."""
        if any(is_within(self.kubelet, path) for path in self.quota_cores):
            return False

        expected = self._enforced_weights(config)
        expected[self.pods] = _kubelet_weight(config.pods_shares, self.version)
        default = DEFAULT_WEIGHT_BY_VERSION[self.version]

        # Only the weight of a cgroup beside the pods' path counts, and Talos sets its own.
        return all(
            weight.least == expected.get(path, default)
            for path, weight in self.weights.items()
            if is_within(self.pods, posixpath.dirname(path))
            and (path == self.pods or not self.is_talos)
        )

    def for_equal_nodes(self) -> Self:
        """Return a copy that does not claim to be read on the node that it is used for."""
        weights = {
            path: weight._replace(source="equal_node") for path, weight in self.weights.items()
        }
        return replace(self, weights=weights)

    def facts(self, node: Node, config: KubeletConfig, usage: Usage) -> NodeFacts:
        """Combine all that the kubelet has told, or raise `NoMargin`."""
        if node.platform == "lab" and "/" in self.quota_cores:
            reason = "A run of the lab has set this node's weights, and its kubelet hides them."
            raise NoMargin(reason, "Read the margin in that run's report, or wait for its end.")

        enforced = self._enforced_weights(config)
        weights = {
            path: KnownWeight.exactly(weight, "reservation") for path, weight in enforced.items()
        }
        runtime = None if "runtime" in usage.idle_services else self.runtime
        path_by_service = {
            "misc": config.system_cgroup,
            "runtime": runtime,
            "kubelet": self.kubelet,
        }
        if self.is_talos:
            node = replace(node, platform="talos")
            weights.setdefault(TALOS_SLICE, self._talos_weight(node))
            runtime = runtime or f"{TALOS_SLICE}/runtime"

        return NodeFacts(
            node=node,
            cores=min(node.cores, self.quota_cores.get("/", math.inf)),
            version=self.version,
            pods=self.pods,
            kubelet=self.kubelet,
            runtimes=(runtime,) if runtime else (),
            weights={**weights, **self.weights},
            enforced=frozenset(enforced),
            quota_cores=self.quota_cores,
            pinnings=possible_pinnings(config),
            used_cores={
                path: usage.cores_by_service[service]
                for service, path in path_by_service.items()
                if path and service in usage.cores_by_service
            },
            kubelet_process_cores=usage.kubelet_process_cores,
            outside_pods_cores=usage.outside_pods_cores,
        )

    def _enforced_weights(self, config: KubeletConfig) -> dict[str, int]:
        """Return the weights that the kubelet sets for its reservations whenever it starts."""
        uses_systemd = self.pods.endswith(".slice")

        weights = {}
        for name, shares in config.enforced_shares:
            path = _slice_path(name) if uses_systemd else "/" + name.strip("/")
            weights[path] = _kubelet_weight(shares, self.version)
        return weights

    def _talos_weight(self, node: Node) -> KnownWeight:
        """Return the weight of Talos' slice. Talos sets none on cgroup v1 or in a container."""
        default = DEFAULT_WEIGHT_BY_VERSION[self.version]
        weight = _kubelet_weight(to_shares(min(node.cores, TALOS_SLICE_CORES)), self.version)

        kubelet_weight = self.weights.get(self.kubelet)
        if kubelet_weight and kubelet_weight.least != default:
            return KnownWeight.exactly(weight, "talos")
        return KnownWeight(min(weight, default), max(weight, default), "talos")


def parse_process_use_s(metrics: str) -> float:
    """Return the CPU time of the kubelet's process from `/metrics`, or raise `NoMargin`."""
    used_s = _values_by_cgroup(metrics, PROCESS_USAGE).get("")
    if used_s is None:
        raise NoMargin("The kubelet does not report its own CPU use.", REPORT_STEP)
    return used_s


def _is_below(path: str, ancestor: str) -> bool:
    return path != ancestor and is_within(path, ancestor)


def _find_by_name(paths: Collection[str], name: re.Pattern[str]) -> str | None:
    """Return the shortest path with this name, since a pod can hold a cluster of its own."""
    matching = [path for path in paths if name.fullmatch(posixpath.basename(path))]
    return min(matching, key=len, default=None)


def _find_by_counter(used_s: Mapping[str, float], counter: Counter | None) -> str | None:
    """Return the cgroup behind a counter of the summary, which was read seconds earlier."""
    if counter is None:
        return None
    return min(used_s, key=lambda path: abs(used_s[path] - counter.used_s), default=None)


def _cgroup_version(metrics: str, services_shares: Collection[float | None]) -> int:
    # Kubelets before 1.31 have no metric for the version.
    versions = [_values_by_cgroup(metrics, VERSION).get("")]
    versions += [VERSION_BY_DEFAULT_SHARES.get(int(shares or 0)) for shares in services_shares]
    for version in versions:
        if version in DEFAULT_WEIGHT_BY_VERSION:
            return int(version)
    raise NoMargin("The kubelet's metrics do not show the cgroup version.", REPORT_STEP)


def _quota_cores(cadvisor: str, paths: Collection[str]) -> dict[str, float]:
    quotas = _values_by_cgroup(cadvisor, QUOTA)
    limited = [path for path in paths if quotas.get(path, 0) > 0]
    periods = _values_by_cgroup(cadvisor, PERIOD) if limited else {}
    return {path: quotas[path] / periods[path] for path in limited}


def _values_by_cgroup(metrics: str, name: str) -> dict[str, float]:
    """Return the values of one metric by their label `id`, which is "" if they have none."""
    # A full node's metrics have megabytes, so only the lines of this one are parsed.
    lines = re.findall(rf"^{name}[{{ ].*\n", metrics, re.MULTILINE)

    values = {}
    for family in text_string_to_metric_families("".join(lines)):
        for sample in family.samples:
            if math.isfinite(sample.value):
                values[sample.labels.get("id", "")] = sample.value
    return values


def _slice_path(name: str) -> str:
    """Return the path that the kubelet's systemd driver means: "/a-b" is /a.slice/a-b.slice."""
    words = posixpath.basename(name.rstrip("/")).removesuffix(".slice").split("-")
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
