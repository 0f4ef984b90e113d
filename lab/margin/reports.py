"""Reads the reports that the DaemonSets of manifests/margin write to their logs.

A report is one line of KEY=VALUE words. It says where kubelet and runtime run, and gives the
weight, the counter and the quota of each cgroup on their paths. Two reports give an exact margin.
"""

import math
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

from lab.agent.nodes import parse_cpu_list
from lab.margin.facts import KnownWeight, NodeFacts, Pinning, possible_pinnings
from lab.margin.nodes import KubeletConfig, Node
from lab.margin.result import NoMargin
from lab.margin.steps import LOG_STEP, UPDATE_STEP

REPORT_PREFIX = "report: "
PROBLEM_PREFIX = "problem: "
NO_QUOTA = ("", "max", "-1")


@dataclass(frozen=True, slots=True)
class Report:
    """Holds one report. Paths are those of cgroups.

    Args:
        node_cpus: the cores that the node may use. It is empty without the cpuset controller.
        pod_cpus: the cores that pods without exclusive cores share.
        kubelet_cpus: the cores on which the kubelet may run.
    """

    uptime_s: float
    version: int
    pods: str
    kubelet: str
    runtimes: tuple[str, ...]
    node_cpus: frozenset[int]
    pod_cpus: frozenset[int]
    kubelet_cpus: frozenset[int]
    weights: Mapping[str, int]
    used_s: Mapping[str, float]
    quota_cores: Mapping[str, float]

    @classmethod
    def parse(cls, log: str) -> Self:
        """Read the last line of a log, or raise `NoMargin`."""
        line = log.strip().rpartition("\n")[2]
        if line.startswith(PROBLEM_PREFIX):
            raise NoMargin(
                f"The DaemonSet says that {line.removeprefix(PROBLEM_PREFIX)}.", LOG_STEP
            )
        if not line.startswith(REPORT_PREFIX):
            raise NoMargin("The DaemonSet's log does not end with a report.", UPDATE_STEP)

        values: dict[str, list[str]] = defaultdict(list)
        for word in line.removeprefix(REPORT_PREFIX).split():
            key, _, value = word.partition("=")
            values[key].append(value)

        weights, used_s, quota_cores = {}, {}, {}
        for entry in values["cgroup"]:
            path, weight, used_us, quota_us, period_us = entry.rsplit(",", 4)
            if weight:
                weights[path] = int(weight)
            if used_us:
                used_s[path] = int(used_us) / 1e6
            if quota_us not in NO_QUOTA:
                quota_cores[path] = int(quota_us) / int(period_us)

        return cls(
            uptime_s=float(values["uptime_s"][0]),
            version=int(values["version"][0]),
            pods=values["pods"][0],
            kubelet=values["kubelet"][0],
            runtimes=tuple(dict.fromkeys(values["runtime"])),
            node_cpus=_parse_cpus(values["node_cpus"][0]),
            pod_cpus=_parse_cpus(values["pod_cpus"][0]),
            kubelet_cpus=_parse_cpus(values["kubelet_cpus"][0]),
            weights=weights,
            used_s=used_s,
            quota_cores=quota_cores,
        )

    @property
    def needs_config(self) -> bool:
        """Return whether the kubelet shares its cores with pods, but also has some that they lack.

        Those cores are either strictly reserved, or belong to single pods. Only its config tells.
        """
        return bool(self.kubelet_cpus & self.pod_cpus and self.kubelet_cpus - self.pod_cpus)

    def facts(self, first: "Report", node: Node, config: KubeletConfig | None) -> NodeFacts:
        """Return this report's facts, with the use since an earlier one, or raise `NoMargin`."""
        if self.uptime_s <= first.uptime_s:
            raise NoMargin("The DaemonSet wrote no new report, or the node restarted.", LOG_STEP)

        used_cores = {}
        for path, used_s in self.used_s.items():
            if used_s >= first.used_s.get(path, math.inf):
                used_cores[path] = (used_s - first.used_s[path]) / (self.uptime_s - first.uptime_s)

        usable_cores = min(node.cores, len(self.node_cpus) or math.inf)
        facts = NodeFacts(
            node=node,
            cores=min(usable_cores, self.quota_cores.get("/", math.inf)),
            version=self.version,
            pods=self.pods,
            kubelet=self.kubelet,
            runtimes=self.runtimes,
            weights={
                path: KnownWeight.exactly(weight, "daemonset")
                for path, weight in self.weights.items()
            },
            enforced=None,
            quota_cores=self.quota_cores,
            pinnings=self._pinnings(usable_cores, config),
            used_cores=used_cores,
        )

        slices = {facts.level_of(service)[0] for service in (self.kubelet, *self.runtimes)}
        if not slices <= self.used_s.keys():
            step = "Turn on systemd's DefaultCPUAccounting on these nodes."
            raise NoMargin("The slice of kubelet or runtime has no CPU counter.", step)
        if not (slices <= used_cores.keys() and any(used_cores[path] for path in slices)):
            reason = "A slice's CPU counter did not advance, as after a restart."
            raise NoMargin(reason, "Run this command again.")
        return facts

    def _pinnings(
        self, usable_cores: float, config: KubeletConfig | None
    ) -> tuple[Pinning | None, ...]:
        pinned = None
        if 0 < len(self.kubelet_cpus) < usable_cores:
            is_strict = self.kubelet_cpus.isdisjoint(self.pod_cpus)
            pinned = Pinning(len(self.kubelet_cpus), is_strict)

        if not self.needs_config:
            return (pinned,)
        if config is None:
            return pinned, Pinning(len(self.kubelet_cpus - self.pod_cpus), is_strict=True)
        return possible_pinnings(config) if config.is_strict else (pinned,)


def _parse_cpus(text: str) -> frozenset[int]:
    return frozenset(parse_cpu_list(text) if text else ())
