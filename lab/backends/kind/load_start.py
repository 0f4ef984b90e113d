"""Opens an experiment's blocking queries in batches, before its steady phase.

A *blocking query* is a request that Consul holds open until its answer changes. Opening thousands
at once would take the nodes' CPU, so each batch waits until the machine has caught up.
"""

from lab.core.polling import poll
from lab.core.progress import Progress
from lab.platform.cluster import PlatformCluster
from lab.workload.locust import LocalLoadGenerator

BATCH_QUERIES = 100
"""A batch costs a slow machine 0.3 s of CPU, in the clients, in Docker's proxy and in Consul."""

# The next batch starts once the lab has had this share of the CPU to spare during one window, or
# else after the longest wait.
BATCH_SPARE_SHARE = 0.15
BATCH_WINDOW_S = 0.5
BATCH_WAIT_S_MAX = 3.0


def open_queries(
    progress: Progress, cluster: PlatformCluster, load: LocalLoadGenerator, queries: int
) -> None:
    """Open this number of queries. The steady phase checks later that the servers hold them."""
    totals_after_batch = [*range(BATCH_QUERIES, queries, BATCH_QUERIES), queries]

    with progress.step(f"Opening {queries:,} blocking queries") as step:
        load.start_watchers(0)
        for total in totals_after_batch:
            load.limit_queries(total)
            step.set_detail(f"{total:,} are sent" if total < queries else "")
            _await_spare_cpu(cluster)


def _await_spare_cpu(cluster: PlatformCluster) -> None:
    def why_busy() -> str | None:
        has_spare_cpu = cluster.spare_cpu_share(BATCH_WINDOW_S) >= BATCH_SPARE_SHARE
        return None if has_spare_cpu else "the nodes are busy"

    # The checks need no pause between them, because each measures for a whole window.
    poll(cluster.clock, why_busy, BATCH_WAIT_S_MAX, interval_s=0)
