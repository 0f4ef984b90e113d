"""Measures the *backlog* (the logs not yet shipped) and the CPU use of the lab's logging sidecars.

Each of these *loggers* counts its shipped lines and its CPU time in the pod's *tally*, a small file
that the lab reads from outside (`lab.logs.tally`). So this probe puts no load on Kafka or the
nodes. Other shippers keep no such counts, and are measured by `backlog` and `shippers`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Reading
from lab.logs.tally import Tally, parse_tallies
from lab.probes.pods import Pod, PodWatch
from lab.probes.polling import FIRST_READING, missing, reason

MEAN_WINDOW_S = 10.0
"""A logger counts its CPU time after each batch of lines, which takes seconds on a starved node.
With a mean over this time, the loggers never seem to use more than their node."""


@dataclass(frozen=True, slots=True)
class _CpuReport:
    at_s: float
    cpu_us: int


class _CpuMovingAverage:
    """Smooths the CPU time that a program reports now and then.

    The result is the mean over the `MEAN_WINDOW_S` before the latest report. That window usually
    begins between two reports, so the CPU time at its start is interpolated.
    """

    def __init__(self) -> None:
        self._reports: list[_CpuReport] = []

    def update(self, now_s: float, cpu_us: int) -> float:
        """Take the program's present count, and return the cores that it uses.

        The result is 0 after `MEAN_WINDOW_S` without a new count, and after a restart.
        """
        if not self._reports or cpu_us < self._reports[-1].cpu_us:
            self._reports = [_CpuReport(now_s, cpu_us)]
        elif cpu_us > self._reports[-1].cpu_us:
            self._reports.append(_CpuReport(now_s, cpu_us))

        # Of the reports up to the start of the window, only the last one is kept.
        reports = self._reports
        latest = reports[-1]
        start_s = max(latest.at_s - MEAN_WINDOW_S, reports[0].at_s)
        while len(reports) > 1 and reports[1].at_s <= start_s:
            reports.pop(0)
        if len(reports) == 1 or now_s - latest.at_s > MEAN_WINDOW_S:
            return 0.0

        first, second = reports[:2]
        step_us = second.cpu_us - first.cpu_us
        start_us = first.cpu_us + step_us * (start_s - first.at_s) / (second.at_s - first.at_s)
        return (latest.cpu_us - start_us) / 1e6 / (latest.at_s - start_s)


@dataclass(slots=True)
class TalliesProbe:
    """Measures the backlog and the loggers' CPU use of each node, and the worst pod's backlog.

    The interval is short because a flood lasts seconds, and reading 60 files costs 2 ms of CPU.
    """

    app_nodes: Sequence[str]
    watch: PodWatch
    nodes: Nodes
    clock: Clock
    interval_s: float = 1.0
    timeout_s: float = 1.0
    name: str = "tallies"
    _last_averages: dict[str, _CpuMovingAverage] | None = None
    """Each pod's average as of the last sample, which is empty if that had no pods. None means that
    there is no sample to compare with: at the start, and after a gap in the watch of the pods."""

    def sample(self) -> Sequence[Reading]:
        if self.watch.problem:
            self._last_averages = None
            return self._missing_readings(self.watch.problem)

        # A pod on a lost node counts until the API deletes it, because its log is still there.
        pods = [pod for pod in self.watch.pods() if not pod.has_ended]
        try:
            all_tallies = parse_tallies(self.nodes.read_counter_files())
        except Unavailable as error:
            return self._missing_readings(reason(error))

        tallies = {pod.name: all_tallies[pod.name] for pod in pods if pod.name in all_tallies}
        return self._backlog_readings(pods, tallies) + self._cpu_readings(pods, tallies)

    def _backlog_readings(self, pods: Sequence[Pod], tallies: Mapping[str, Tally]) -> list[Reading]:
        readings = []
        for node in self.app_nodes:
            names = [pod.name for pod in pods if pod.node == node]
            node_bytes = sum(tallies[name].backlog_bytes for name in names if name in tallies)
            readings.append(Reading("log_backlog_bytes", node, float(node_bytes)))

        worst_bytes = max((tally.backlog_bytes for tally in tallies.values()), default=0)
        return [*readings, Reading("log_backlog_bytes_max", "pod-max", float(worst_bytes))]

    def _cpu_readings(self, pods: Sequence[Pod], tallies: Mapping[str, Tally]) -> list[Reading]:
        is_first_sample = self._last_averages is None
        cores_by_pod = self._update_averages(tallies)

        readings = []
        for node in self.app_nodes:
            if is_first_sample:
                readings.append(Reading("sidecar_cpu_cores", node, None, FIRST_READING))
            else:
                cores = sum(cores_by_pod.get(pod.name, 0.0) for pod in pods if pod.node == node)
                readings.append(Reading("sidecar_cpu_cores", node, round(cores, 4)))
        return readings

    def _update_averages(self, tallies: Mapping[str, Tally]) -> dict[str, float]:
        """Return the cores that each pod's logger uses, and forget the pods that are gone."""
        now_s = self.clock.now_s()
        previous = self._last_averages or {}
        self._last_averages = {pod: previous.get(pod, _CpuMovingAverage()) for pod in tallies}
        return {
            pod: average.update(now_s, tallies[pod].logger_cpu_us)
            for pod, average in self._last_averages.items()
        }

    def _missing_readings(self, why: str) -> list[Reading]:
        readings = []
        for node in self.app_nodes:
            readings += missing(("log_backlog_bytes", "sidecar_cpu_cores"), node, why)
        return [*readings, Reading("log_backlog_bytes_max", "pod-max", None, why)]
