"""Opens the blocking queries no faster than the machine can take them, so that the nodes keep their CPU meanwhile."""

from lab.core.polling import poll
from lab.core.progress import Progress
from lab.platform.cluster import PlatformCluster
from lab.workload.locust import LocalLoadGenerator

BATCH_QUERIES, BATCH_WINDOW_S = 100, 0.5
"""A batch costs a slow machine 0.3 s of CPU, in the watchers, in Docker's proxy and in Consul."""
BATCH_SPARE_SHARE, BATCH_WAIT_S_MAX = 0.15, 3.0
"""The next batch starts once the lab has this share of the CPU to spare, so that the nodes have caught up, or else after this time."""


def open_queries(progress: Progress, cluster: PlatformCluster, load: LocalLoadGenerator, queries: int) -> None:
    """Open the queries in batches. The steady phase checks that the servers hold them."""
    with progress.step(f"Opening {queries:,} blocking queries") as step:
        load.start_watchers(0)
        for number in [*range(BATCH_QUERIES, queries, BATCH_QUERIES), queries]:
            load.limit_queries(number)
            step.set_detail(f"{number:,} are sent" if number < queries else "")
            poll(cluster.clock, lambda: _describe_busy(cluster), BATCH_WAIT_S_MAX, 0)


def _describe_busy(cluster: PlatformCluster) -> str | None:
    return None if cluster.spare_cpu_share(BATCH_WINDOW_S) >= BATCH_SPARE_SHARE else "the nodes are busy"
