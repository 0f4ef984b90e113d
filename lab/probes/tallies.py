"""Measures the log backlog (link 1) and the CPU use of loggers that keep a tally. It puts no load on Kafka or the nodes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Reading
from lab.logs.tally import Tally, parse_tallies
from lab.probes.pods import Pod, PodWatch
from lab.probes.polling import FIRST_READING, reason

MEAN_WINDOW_S = 10.0
"""A logger counts its CPU time after each batch of lines, which takes seconds on a starved node. With a mean over this time, the
loggers never seem to use more than their node."""


@dataclass(slots=True)
class TalliesProbe:
    """Reads the backlog and the loggers' CPU use of each node from the tallies.

    A pod on a lost node counts until the API deletes it, because its log is still on that node.
    The interval is short because a flood lasts seconds, and reading 60 files costs only 2 ms of CPU.
    """

    app_nodes: Sequence[str]
    watch: PodWatch
    nodes: Nodes
    clock: Clock
    interval_s: float = 1.0
    timeout_s: float = 1.0
    name: str = "tallies"
    _counted: dict[str, "CpuMovingAverage"] | None = None

    def sample(self) -> Sequence[Reading]:
        """Return `log_backlog_bytes` and `sidecar_cpu_cores` of each node, and `log_backlog_bytes_max` of the worst pod."""
        if self.watch.problem:
            self._counted = None
            return _missing_readings(self.app_nodes, self.watch.problem)
        running = [pod for pod in self.watch.pods() if pod.phase not in ("Succeeded", "Failed")]
        names = {pod.name for pod in running}
        try:
            counted = {name: tally for name, tally in parse_tallies(self.nodes.read_counter_files()).items() if name in names}
        except Unavailable as error:
            return _missing_readings(self.app_nodes, reason(error))
        before, now_s = self._counted, self.clock.now_s()
        self._counted = {name: (before or {}).get(name, CpuMovingAverage()) for name in counted}
        cores = {name: self._counted[name].cores(now_s, tally.logger_cpu_us) for name, tally in counted.items()}
        worst = max((tally.backlog_bytes for tally in counted.values()), default=0)
        return [
            *(Reading("log_backlog_bytes", node, float(_node_backlog_bytes(running, counted, node))) for node in self.app_nodes),
            Reading("log_backlog_bytes_max", "pod-max", float(worst)),
            *(_logger_cpu_reading(running, None if before is None else cores, node) for node in self.app_nodes),
        ]


def _missing_readings(nodes: Sequence[str], why: str) -> list[Reading]:
    """Return readings without values."""
    per_node = [Reading(series, node, None, why) for node in nodes for series in ("log_backlog_bytes", "sidecar_cpu_cores")]
    return [*per_node, Reading("log_backlog_bytes_max", "pod-max", None, why)]


def _node_backlog_bytes(running: Sequence[Pod], counted: Mapping[str, Tally], node: str) -> int:
    return sum(counted[pod.name].backlog_bytes for pod in running if pod.node == node and pod.name in counted)


def _logger_cpu_reading(running: Sequence[Pod], cores: Mapping[str, float] | None, node: str) -> Reading:
    """Return the cores used by the loggers of `node`."""
    if cores is None:
        return Reading("sidecar_cpu_cores", node, None, FIRST_READING)
    return Reading("sidecar_cpu_cores", node, round(sum(cores.get(pod.name, 0.0) for pod in running if pod.node == node), 4))


class CpuMovingAverage:
    """Smooths the CPU time that a program reports now and then, as the mean over the `MEAN_WINDOW_S` before its last report."""

    def __init__(self) -> None:
        self._counts: list[tuple[float, int]] = []

    def cores(self, now_s: float, cpu_us: int) -> float:
        """Return the cores used. The result is 0 after `MEAN_WINDOW_S` without a new count, and after a restart."""
        counts = self._counts
        if not counts or cpu_us < counts[-1][1]:
            counts[:] = [(now_s, cpu_us)]
        elif cpu_us > counts[-1][1]:
            counts.append((now_s, cpu_us))
        end_s, end_us = counts[-1]
        begin_s = max(end_s - MEAN_WINDOW_S, counts[0][0])
        while len(counts) > 1 and counts[1][0] <= begin_s:
            counts.pop(0)
        if len(counts) == 1 or now_s - end_s > MEAN_WINDOW_S:
            return 0.0
        (first_s, first_us), (next_s, next_us) = counts[:2]
        begin_us = first_us + (next_us - first_us) * (begin_s - first_s) / (next_s - first_s)
        return (end_us - begin_us) / 1e6 / (end_s - begin_s)
