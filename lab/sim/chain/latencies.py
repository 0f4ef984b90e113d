"""Models the latencies of reads through agents, of users' requests and of calls to the runtime.

All are log-normal, with one median and spread on a node at rest, and others on a full node. The distribution is assumed, not derived,
because a process on a throttled node waits many times, and none of these waits is known.
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import Platform, PodRows
from lab.sim.chain.pods import RUNNING

REQUESTS_WRITTEN_MAX = 60
"""At most this many users' requests are recorded per second: all at the lab's size, and a sample in larger runs."""
REQUEST_TIMEOUT_MS = 10_000.0
"""Reads and users' requests time out after this long (lab/probes/table.py, loadtests/shared.py)."""


@dataclass(slots=True)
class Latencies:
    """Draws random latencies.

    Args:
        costs: medians and spreads.
        rng: source of randomness.
        requests: lines of the file of users' requests.
    """

    costs: Costs
    rng: np.random.Generator
    requests: list[str] = field(default_factory=list)

    def agent_read_ms(self, platform: Platform) -> float | None:
        """Return the latency of a read through the agent of a random running pod, or None if no pod runs."""
        return self._draw_for_random_pod_ms("read", platform.pods.rows_in_state(RUNNING), platform)

    def page_ms(self, platform: Platform) -> float | None:
        """Return the latency of a page from a random serving pod, or None if no pod serves."""
        return self._draw_for_random_pod_ms("page", platform.page_pod_rows(), platform)

    def cri_ms(self, platform: Platform, node: int) -> float:
        """Return the latency of a call to a node's runtime."""
        return self._draw_latency_ms("cri", platform, node)

    def send_requests(self, at_s: int, platform: Platform, profile: str, counts: dict[str, int], *, has_route: bool) -> None:
        """Simulate the users' requests of one second, each to a random serving pod. They fail if no pod serves.

        Without `has_route`, the balancer has no backend that answers, so it rejects the page requests.
        """
        costs = self.costs
        for name, count in counts.items():
            rows = platform.page_pod_rows() if name == "page" else platform.serving_pod_rows()
            written = min(count, REQUESTS_WRITTEN_MAX)
            moments_s = at_s + np.arange(written) / max(count, 1)
            if not len(rows):
                self.requests += [f"{moment_s:.3f},{profile},{name},,0,connection refused" for moment_s in moments_s]
                continue
            full = platform.nodes.is_full[platform.pods.node[rows[self.rng.integers(0, len(rows), written)]]]
            medians_ms = np.where(full, costs.starved_page_ms, costs.page_ms)
            spreads = np.where(full, costs.starved_page_spread, costs.page_spread)
            for moment_s, took_ms in zip(moments_s, medians_ms * self.rng.lognormal(0, spreads), strict=True):
                end = "200," if took_ms <= REQUEST_TIMEOUT_MS else "0,timed out"
                end = "503,no backend" if name == "page" and not has_route else end
                self.requests.append(f"{moment_s:.3f},{profile},{name},{min(took_ms, REQUEST_TIMEOUT_MS):.2f},{end}")

    def _draw_for_random_pod_ms(self, what: str, rows: PodRows, platform: Platform) -> float | None:
        return self._draw_latency_ms(what, platform, platform.pods.node[rows[int(self.rng.integers(len(rows)))]]) if len(rows) else None

    def _draw_latency_ms(self, what: str, platform: Platform, node: int) -> float:
        """Draw a latency. `what` is the prefix of a median and its spread in `Costs`."""
        name = f"starved_{what}" if platform.nodes.is_full[node] else what
        return float(getattr(self.costs, f"{name}_ms") * self.rng.lognormal(0, getattr(self.costs, f"{name}_spread")))
