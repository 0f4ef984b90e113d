"""Measures the CPU time that the lab's sidecar needs for one line of a backlog, in a short burst while Kafka is up."""

from dataclasses import dataclass

from lab.core.errors import Aborted
from lab.core.protocols import LoadGenerator
from lab.logs.tally import parse_tallies
from lab.platform.cluster import PlatformCluster
from lab.sizing.measure import Wait

LINES_PER_POD = 4000
"""These are eight full batches of the sidecar, and take a slow core one second."""
LINES_PER_POD_MIN = 1000
"""A slow machine writes only a part of the burst in its time. Two batches are enough to tell their cost from the steady load."""
WRITING_S, LOCUST_START_S = 8.0, 4.0
"""Locust gets the first time for the burst (loadtests/backlog.py), and needs up to the second before it begins."""
SHIPPING_S_MAX = 60
WAITING_BYTES_PER_POD_MAX = 25_000
"""The burst is shipped when only two seconds of a pod's steady lines are waiting."""


@dataclass(frozen=True, slots=True)
class SidecarTotals:
    """Holds the counters of all sidecars together, at one moment."""

    at_s: float
    pods: int
    cpu_s: float
    shipped_lines: int
    waiting_bytes: int

    @classmethod
    def read(cls, cluster: PlatformCluster) -> "SidecarTotals":
        """Read the pods' tallies."""
        tallies = parse_tallies(cluster.nodes.read_counter_files()).values()
        cpu_s = sum(tally.logger_cpu_us for tally in tallies) / 1e6
        shipped, waiting = sum(tally.shipped_lines for tally in tallies), sum(tally.backlog_bytes for tally in tallies)
        return cls(cluster.clock.now_s(), len(tallies), cpu_s, shipped, waiting)


def measure_burst(cluster: PlatformCluster, load: LoadGenerator, wait: Wait, steady_from: SidecarTotals) -> tuple[int, float]:
    """Return the lines of a burst and the CPU seconds for each, without the steady load, which has run since `steady_from`.

    Raises:
        Aborted: the burst was not written or not shipped.
    """
    before = SidecarTotals.read(cluster)
    lines = LINES_PER_POD * before.pods
    load.start_backlog(lines, WRITING_S)
    try:
        wait(LOCUST_START_S + WRITING_S)
    finally:
        load.stop_backlog()
    for _ in range(SHIPPING_S_MAX):
        if (after := SidecarTotals.read(cluster)).waiting_bytes <= WAITING_BYTES_PER_POD_MAX * before.pods:
            break
        wait(1.0)
    steady_share = (after.at_s - before.at_s) / (before.at_s - steady_from.at_s)
    shipped = after.shipped_lines - before.shipped_lines - steady_share * (before.shipped_lines - steady_from.shipped_lines)
    cpu_s = after.cpu_s - before.cpu_s - steady_share * (before.cpu_s - steady_from.cpu_s)
    if shipped < LINES_PER_POD_MIN * before.pods or cpu_s <= 0:
        cause = f"the sidecars shipped {max(0, shipped):,.0f} of {lines:,} lines, with {cpu_s:.1f} s of CPU"
        raise Aborted("measure what a log line costs", cause, "read locust.log in the run's folder, and run it again")
    return min(lines, round(shipped)), cpu_s / shipped
