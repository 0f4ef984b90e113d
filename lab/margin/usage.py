"""Computes the CPU use of kubelet and runtime from two answers of a kubelet's `/stats/summary`."""

from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple, Self

from lab.adapters.kube import Object
from lab.margin.result import NoMargin


class Counter(NamedTuple):
    """Holds the CPU time that a cgroup had used when the kubelet last looked."""

    at_s: float
    used_s: float


@dataclass(frozen=True, slots=True)
class Counters:
    """Holds what one answer says.

    Args:
        runtime: None unless the kubelet was started with `--runtime-cgroups`.
        total: the counter of the whole node, if it is reported.
        pods: the counter of all pods, if it is reported.
    """

    kubelet: Counter
    runtime: Counter | None
    total: Counter | None
    pods: Counter | None
    booted_at_s: float

    @classmethod
    def parse(cls, summary: Object) -> Self:
        node = summary["node"]
        cpu_by_name = {item["name"]: item.get("cpu") for item in node.get("systemContainers", ())}

        kubelet = _parse_counter(cpu_by_name.get("kubelet"))
        if kubelet is None:
            step = "Turn on CPUAccounting for the kubelet's systemd unit, or retry if it is new."
            raise NoMargin("The kubelet does not report its own CPU use.", step)

        return cls(
            kubelet=kubelet,
            runtime=_parse_counter(cpu_by_name.get("runtime")),
            total=_parse_counter(node.get("cpu")),
            pods=_parse_counter(cpu_by_name.get("pods")),
            booted_at_s=_parse_time_s(node["startTime"]),
        )


@dataclass(frozen=True, slots=True)
class Usage:
    """Holds a node's CPU use. The fields are those of `lab.margin.result.Figures`."""

    kubelet_cores: float
    runtime_cores: float | None
    runtime_cores_max: float

    @classmethod
    def between(cls, first: Counters, second: Counters) -> Self:
        """Return the mean use between two answers, or raise `NoMargin`."""
        kubelet_cores = _mean_cores(first.kubelet, second.kubelet)
        if first.runtime and second.runtime:
            runtime_cores = _mean_cores(first.runtime, second.runtime)
            return cls(kubelet_cores, runtime_cores, runtime_cores)
        return cls(kubelet_cores, None, _outside_pods_cores(first, second))


def _outside_pods_cores(first: Counters, second: Counters) -> float:
    """Return the use of all but the pods, which the runtime's use cannot exceed."""
    if not (first.total and first.pods and second.total and second.pods) or (
        second.total.used_s <= second.pods.used_s
    ):
        step = "Start the kubelet with --runtime-cgroups."
        raise NoMargin("The kubelet does not report the CPU use of the runtime.", step)

    # The kubelet reads the two counters at different times, so on a busy node their difference in
    # the window can be far too low. The mean since the boot is exact, but misses a recent rise.
    in_window = _mean_cores(first.total, second.total) - _mean_cores(first.pods, second.pods)
    uptime_s = second.total.at_s - second.booted_at_s
    since_boot = (second.total.used_s - second.pods.used_s) / uptime_s
    return max(in_window, since_boot)


def _mean_cores(first: Counter, second: Counter) -> float:
    if second.at_s <= first.at_s or second.used_s <= first.used_s:
        reason = "A CPU counter of the node did not advance, as after a restart."
        raise NoMargin(reason, "Run the command again.")
    return (second.used_s - first.used_s) / (second.at_s - first.at_s)


def _parse_counter(cpu: Object | None) -> Counter | None:
    if not cpu or not cpu.get("usageCoreNanoSeconds"):
        return None
    return Counter(_parse_time_s(cpu["time"]), cpu["usageCoreNanoSeconds"] / 1e9)


def _parse_time_s(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()
