"""Computes a node's CPU use from two answers of its kubelet's `/stats/summary`."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple, Self

from lab.adapters.kube import Object
from lab.margin.result import NoMargin

TIME_STEP_S = 1.0
"""The summary gives its times in whole seconds."""


class Counter(NamedTuple):
    """Holds the CPU time that a cgroup or a process had used at some time."""

    at_s: float
    used_s: float


@dataclass(frozen=True, slots=True)
class Counters:
    """Holds what one answer says.

    Args:
        services: the counters of the cgroups "kubelet", "runtime" and "misc", where reported.
        total: the counter of the whole node, if it is reported.
        pods: the counter of all pods, if it is reported.
        started_at_s: a time at which the node had already booted, if there is one.
        kubelet_process: the counter of the kubelet's process, which only `/metrics` has.
    """

    services: Mapping[str, Counter]
    total: Counter | None
    pods: Counter | None
    started_at_s: float | None
    kubelet_process: Counter | None = None

    @classmethod
    def parse(cls, summary: Object) -> Self:
        node = summary["node"]
        containers = node.get("systemContainers") or ()

        services = {}
        for container in containers:
            if counter := _parse_counter(container.get("cpu")):
                services[container["name"]] = counter
        pods = services.pop("pods", None)

        # Most of these are the times of cgroup files, which can move forward (cadvisor#2905).
        starts = [item["startTime"] for item in (node, *containers) if item.get("startTime")]
        started_at_s = min(map(_parse_time_s, starts), default=None)
        return cls(services, _parse_counter(node.get("cpu")), pods, started_at_s)


@dataclass(frozen=True, slots=True)
class Usage:
    """Holds the mean CPU use of a node.

    Args:
        idle_services: those whose counter has not advanced, so that nothing may run there.
        outside_pods_cores: the most that everything but the pods has used, if that is known.
    """

    cores_by_service: Mapping[str, float]
    idle_services: frozenset[str]
    kubelet_process_cores: float | None
    outside_pods_cores: float | None

    @classmethod
    def between(cls, first: Counters, second: Counters) -> Self:
        """Return the use between two answers, or raise `NoMargin`."""
        cores_by_service = {}
        for name, counter in first.services.items():
            if cores := _mean_cores(counter, second.services.get(name)):
                cores_by_service[name] = cores

        process_cores = _mean_cores(first.kubelet_process, second.kubelet_process)
        if not (process_cores or "kubelet" in cores_by_service):
            reason = "The kubelet's CPU counter did not advance, as after a restart."
            raise NoMargin(reason, "Run this command again.")

        idle_services = frozenset(first.services.keys() - cores_by_service.keys())
        return cls(
            cores_by_service, idle_services, process_cores, _outside_pods_cores(first, second)
        )


def _outside_pods_cores(first: Counters, second: Counters) -> float | None:
    """Return the most that everything but the pods has used."""
    total_cores = _mean_cores(first.total, second.total)
    if not (total_cores and first.total and second.total):
        return None
    pods_cores = _mean_cores(first.pods, second.pods)
    if not (pods_cores and first.pods and second.pods):
        return total_cores

    in_window = total_cores - pods_cores
    if second.started_at_s is None or second.started_at_s >= second.total.at_s:
        since_boot = total_cores
    else:
        uptime_s = second.total.at_s - second.started_at_s
        since_boot = (second.total.used_s - second.pods.used_s) / uptime_s

    # The kubelet reads the two counters at different times, so on a busy node their difference in
    # the window can be far too low. The mean since the boot has no such error, and so decides how
    # much of that error is added.
    skew_s = sum(
        abs(total.at_s - pods.at_s) + TIME_STEP_S
        for total, pods in ((first.total, first.pods), (second.total, second.pods))
    )
    error_cores = pods_cores * skew_s / (second.total.at_s - first.total.at_s)
    return max(in_window, min(since_boot, in_window + error_cores))


def _mean_cores(first: Counter | None, second: Counter | None) -> float | None:
    """Return the mean use between two readings, or None unless the counter has advanced."""
    if first and second and second.at_s > first.at_s and second.used_s > first.used_s:
        return (second.used_s - first.used_s) / (second.at_s - first.at_s)
    return None


def _parse_counter(cpu: Object | None) -> Counter | None:
    if not cpu or not cpu.get("usageCoreNanoSeconds"):
        return None
    return Counter(_parse_time_s(cpu["time"]), int(cpu["usageCoreNanoSeconds"]) / 1e9)


def _parse_time_s(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()
