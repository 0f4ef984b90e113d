"""Link 1: the pods' log backlog and their loggers' CPU use, from the tallies on the nodes' machine."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.platform.tally import Tally
from lab.probes.pods import Pod, PodWatch
from lab.probes.polling import FIRST_READING, reason

ReadTallies = Callable[[Iterable[str]], Mapping[str, Tally]]
"""Returns the tallies of the named pods, without pods that have none yet."""
MEAN_S = 10.0
"""A logger counts its CPU time after each batch of lines, which takes seconds on a starved node. Chosen: with a mean over this time, the
loggers never seem to use more than their node."""


@dataclass(slots=True)
class TalliesProbe:
    """Backlog and logger CPU per node.

    A pod on a lost node counts until the API deletes it, because its log is still on that node.

    Args:
        nodes: app nodes; one without pods has a backlog of zero.
        watch: which pod is on which node.
        read: reads the tallies.
        interval_s: chosen: a flood lasts seconds, and reading 60 files costs 2 ms of CPU.
        timeout_s: only reads files.
    """

    nodes: Sequence[str]
    watch: PodWatch
    read: ReadTallies
    clock: Clock
    interval_s: float = 1.0
    timeout_s: float = 1.0
    name: str = "tallies"
    _counted: dict[str, "CountedCpu"] | None = None

    def sample(self) -> Sequence[Reading]:
        """`log_backlog_bytes` and `sidecar_cpu_cores` of each node, `log_backlog_bytes_max` of the pod with the largest backlog."""
        if self.watch.problem:
            self._counted = None
            return unknown(self.nodes, self.watch.problem)
        living = [pod for pod in self.watch.pods() if pod.phase not in ("Succeeded", "Failed")]
        try:
            tallies = self.read(pod.name for pod in living)
        except Unavailable as error:
            return unknown(self.nodes, reason(error))
        before, now_s = self._counted, self.clock.now_s()
        self._counted = {name: (before or {}).get(name, CountedCpu()) for name in tallies}
        cores = {name: self._counted[name].cores(now_s, tally.logger_cpu_us) for name, tally in tallies.items()}
        worst = max((tally.backlog_bytes for tally in tallies.values()), default=0)
        return [
            *(Reading("log_backlog_bytes", node, float(_backlog(living, tallies, node))) for node in self.nodes),
            Reading("log_backlog_bytes_max", "pod-max", float(worst)),
            *(_cores(living, None if before is None else cores, node) for node in self.nodes),
        ]


def unknown(nodes: Sequence[str], why: str) -> list[Reading]:
    """The readings of link 1 if the list of pods is not up to date."""
    per_node = [Reading(series, node, None, why) for node in nodes for series in ("log_backlog_bytes", "sidecar_cpu_cores")]
    return [*per_node, Reading("log_backlog_bytes_max", "pod-max", None, why)]


def _backlog(living: Sequence[Pod], tallies: Mapping[str, Tally], node: str) -> int:
    return sum(tallies[pod.name].backlog_bytes for pod in living if pod.node == node and pod.name in tallies)


def _cores(living: Sequence[Pod], cores: Mapping[str, float] | None, node: str) -> Reading:
    """Cores used by the loggers of `node`."""
    if cores is None:
        return Reading("sidecar_cpu_cores", node, None, FIRST_READING)
    return Reading("sidecar_cpu_cores", node, round(sum(cores.get(pod.name, 0.0) for pod in living if pod.node == node), 4))


class CountedCpu:
    """CPU use of a program that counts its CPU time now and then: the mean over the `MEAN_S` before its last count."""

    def __init__(self) -> None:
        self._counts: list[tuple[float, int]] = []

    def cores(self, now_s: float, cpu_us: int) -> float:
        """Cores, from its count at this time; 0 without a new count for `MEAN_S`, and after a restart, when it counts from zero."""
        counts = self._counts
        if not counts or cpu_us < counts[-1][1]:
            counts[:] = [(now_s, cpu_us)]
        elif cpu_us > counts[-1][1]:
            counts.append((now_s, cpu_us))
        end_s, end_us = counts[-1]
        begin_s = max(end_s - MEAN_S, counts[0][0])
        while len(counts) > 1 and counts[1][0] <= begin_s:
            counts.pop(0)
        if len(counts) == 1 or now_s - end_s > MEAN_S:
            return 0.0
        (first_s, first_us), (next_s, next_us) = counts[:2]
        begin_us = first_us + (next_us - first_us) * (begin_s - first_s) / (next_s - first_s)
        return (end_us - begin_us) / 1e6 / (end_s - begin_s)
