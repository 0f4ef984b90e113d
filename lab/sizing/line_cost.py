"""Measures the CPU time that the lab's sidecar needs to ship one waiting log line to Kafka.

While Kafka is up, the pods write a short *burst* of extra lines. The sidecars count their CPU time
and their shipped lines, and those counters are read before and after the burst. The steady load
goes on meanwhile, so its part is subtracted.
"""

from dataclasses import dataclass
from typing import Self

from lab.core.errors import Aborted
from lab.core.protocols import LoadGenerator
from lab.logs.tally import parse_tallies
from lab.platform.cluster import PlatformCluster
from lab.sizing.measure import Wait

LINES_PER_POD = 4000
"""The size of the burst: eight full batches of the sidecar, which take a slow core one second."""
LINES_PER_POD_MIN = 1000
"""A slow machine writes only a part of the burst in its time. Two batches are enough to tell their
cost from the steady load."""

WRITING_S = 8.0
"""Locust, the load generator, gets this long to cause the burst (loadtests/backlog.py)."""
LOCUST_START_S = 4.0
"""Locust needs up to this long before it begins."""
POLL_INTERVAL_S = 1.0
SHIPPING_POLLS_MAX = 60
"""The sidecars get a minute to ship the burst."""
WAITING_BYTES_PER_POD_MAX = 25_000
"""The burst counts as shipped at this level, which is two seconds of a pod's steady logging."""


@dataclass(frozen=True, slots=True)
class SidecarTotals:
    """Holds the counters of all sidecars together, at one moment."""

    at_s: float
    pods: int
    cpu_s: float
    shipped_lines: int
    waiting_bytes: int

    @classmethod
    def read(cls, cluster: PlatformCluster) -> Self:
        tallies = parse_tallies(cluster.nodes.read_counter_files()).values()
        return cls(
            at_s=cluster.clock.now_s(),
            pods=len(tallies),
            cpu_s=sum(tally.logger_cpu_us for tally in tallies) / 1e6,
            shipped_lines=sum(tally.shipped_lines for tally in tallies),
            waiting_bytes=sum(tally.backlog_bytes for tally in tallies),
        )


@dataclass(frozen=True, slots=True)
class Burst:
    """Holds the number of extra lines that were shipped, and the CPU time for each."""

    lines: int
    line_cpu_s: float


def measure_burst(
    cluster: PlatformCluster, load: LoadGenerator, wait: Wait, steady_from: SidecarTotals
) -> Burst:
    """Write a burst, wait until it is shipped, and return its cost.

    `steady_from` is an earlier reading, since which nothing but the steady load has run.

    Raises:
        Aborted: the burst was not written or not shipped.
    """
    before = SidecarTotals.read(cluster)
    planned_lines = LINES_PER_POD * before.pods

    load.start_backlog(planned_lines, WRITING_S)
    try:
        wait(LOCUST_START_S + WRITING_S)
    finally:
        load.stop_backlog()
    after = _await_shipping(cluster, wait, before.pods)

    lines, cpu_s = _beyond_steady_load(steady_from, before, after)
    if lines < LINES_PER_POD_MIN * before.pods or cpu_s <= 0:
        raise Aborted(
            "measure what a log line costs",
            f"the sidecars shipped {max(0, lines):,.0f} of {planned_lines:,} lines, "
            f"with {cpu_s:.1f} s of CPU",
            "read locust.log in the run's folder, and run it again",
        )

    # The run's totals leave the burst out, and must not lose more lines than were ordered.
    burst_lines = min(planned_lines, round(lines))
    return Burst(burst_lines, line_cpu_s=cpu_s / lines)


def _await_shipping(cluster: PlatformCluster, wait: Wait, pods: int) -> SidecarTotals:
    """Poll until the burst is shipped or the polls are used up, and return the last counters."""
    for _ in range(SHIPPING_POLLS_MAX):
        totals = SidecarTotals.read(cluster)
        if totals.waiting_bytes <= WAITING_BYTES_PER_POD_MAX * pods:
            return totals
        wait(POLL_INTERVAL_S)
    return totals  # The time is up, so only the shipped part counts.


def _beyond_steady_load(
    steady_from: SidecarTotals, before: SidecarTotals, after: SidecarTotals
) -> tuple[float, float]:
    """Return the lines and CPU seconds from `before` to `after`, less the earlier steady rates."""
    duration_ratio = (after.at_s - before.at_s) / (before.at_s - steady_from.at_s)
    steady_lines = duration_ratio * (before.shipped_lines - steady_from.shipped_lines)
    steady_cpu_s = duration_ratio * (before.cpu_s - steady_from.cpu_s)

    lines = after.shipped_lines - before.shipped_lines
    cpu_s = after.cpu_s - before.cpu_s
    return lines - steady_lines, cpu_s - steady_cpu_s
