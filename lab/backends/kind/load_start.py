"""Opens the blocking queries without saturating the machine, before the app nodes get their CPU weights and pinning.

With those, a kubelet gets almost no CPU while its core is full, so a busy machine would lose nodes before the fault.
"""

from lab.core.polling import poll
from lab.core.progress import Progress
from lab.platform.cluster import PlatformCluster
from lab.platform.reset import IDLE_SHARE
from lab.workload.locust import LocalLoadGenerator

BATCH_QUERIES, BATCH_WINDOW_S = 100, 0.5
"""A batch costs a slow machine 0.3 s of CPU, in the watchers, in Docker's proxy and in Consul."""
BATCH_IDLE_SHARE, BATCH_WAIT_S_MAX = 0.15, 3.0
"""The next batch starts once this share of the CPU is idle, so that the nodes have caught up, or else after this time."""
BUSY_WINDOW_S, BUSY_WAIT_S_MAX = 5.0, 120.0
"""A shorter window can be idle by chance. The wait outlasts a short slowdown; after it, the sizing decides whether the run fits."""


def open_queries(progress: Progress, cluster: PlatformCluster, load: LocalLoadGenerator, queries: int) -> None:
    """Open the queries in batches. The steady phase checks that the servers hold them."""
    with progress.step(f"Opening {queries:,} blocking queries") as step:
        load.start_watchers(0)
        for number in [*range(BATCH_QUERIES, queries, BATCH_QUERIES), queries]:
            load.limit_queries(number)
            step.set_detail(f"{number:,} are sent" if number < queries else "")
            poll(cluster.clock, lambda: _describe_busy(cluster, BATCH_IDLE_SHARE, BATCH_WINDOW_S), BATCH_WAIT_S_MAX, 0)


def await_spare_cpu(progress: Progress, cluster: PlatformCluster) -> None:
    """Wait until the machine has CPU left for the users' requests and the probes, or for `BUSY_WAIT_S_MAX`."""
    with progress.step("Waiting for spare CPU on this machine", BUSY_WAIT_S_MAX) as step:

        def check() -> str | None:
            step.set_detail((problem := _describe_busy(cluster, IDLE_SHARE, BUSY_WINDOW_S)) or "")
            return problem

        poll(cluster.clock, check, BUSY_WAIT_S_MAX, 0)


def _describe_busy(cluster: PlatformCluster, idle_share_min: float, window_s: float) -> str | None:
    idle = cluster.idle_share(window_s)
    return None if idle >= idle_share_min else f"only {idle:.0%} of its CPU is idle; stop other work on it"
