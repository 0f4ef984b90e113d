"""Models three latencies: of users' *pages*, of reads through Consul agents, and of the runtime.

Each latency is log-normal. Its median and spread are higher on a node that is *full*, or at its CPU
limit. The distribution is assumed, not derived: a process on a throttled node waits many times, and
none of these waits is known.
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import RUNNING, PodRows

REQUESTS_CSV_HEADER = "at_s,profile,name,latency_ms,status,error"
REQUESTS_WRITTEN_MAX = 60
"""At most this many requests of a kind are recorded per second. That is all of them at the lab's
size, and a sample in larger runs."""
REQUEST_TIMEOUT_MS = 10_000.0
"""Reads and users' requests time out after this long (lab/probes/table.py, loadtests/shared.py)."""


@dataclass(slots=True)
class Latencies:
    """Draws latencies, and collects the lines of the file of users' requests in `request_lines`."""

    costs: Costs
    rng: np.random.Generator
    request_lines: list[str] = field(default_factory=list)

    def draw_agent_read_ms(self, platform: Platform) -> float | None:
        """Return the latency of a read through a random pod's agent, or None if no pod runs."""
        rows = platform.pods.rows_in_state(RUNNING)
        if not len(rows):
            return None
        if platform.nodes.is_full[self._node_of_random_pod(platform, rows)]:
            return self._draw_ms(self.costs.starved_read_ms, self.costs.starved_read_spread)
        return self._draw_ms(self.costs.read_ms, self.costs.read_spread)

    def draw_page_ms(self, platform: Platform) -> float | None:
        """Return the latency of a page from a random pod, or None if no pod serves pages."""
        rows = platform.page_pod_rows()
        if not len(rows):
            return None
        if platform.nodes.is_full[self._node_of_random_pod(platform, rows)]:
            return self._draw_ms(self.costs.starved_page_ms, self.costs.starved_page_spread)
        return self._draw_ms(self.costs.page_ms, self.costs.page_spread)

    def draw_cri_ms(self, platform: Platform, node: int) -> float:
        """Return the latency of a call to a node's container runtime."""
        if platform.nodes.is_full[node]:
            return self._draw_ms(self.costs.starved_cri_ms, self.costs.starved_cri_spread)
        return self._draw_ms(self.costs.cri_ms, self.costs.cri_spread)

    def record_requests(
        self, at_s: int, platform: Platform, profile: str, name: str, count: int, *, has_route: bool
    ) -> None:
        """Add lines for the requests of one kind in this second, each sent to a random pod.

        Args:
            at_s: when the second starts.
            platform: has the pods.
            profile: the load profile, "steady" or "flood".
            name: "page" for a user's request, or "log" for one that only writes log lines.
            count: the number of requests.
            has_route: is False if the balancer rejects them, because no backend answers.
        """
        recorded = min(count, REQUESTS_WRITTEN_MAX)
        moments_s = at_s + np.arange(recorded) / max(count, 1)
        line_starts = [f"{moment_s:.3f},{profile},{name}" for moment_s in moments_s]

        rows = platform.page_pod_rows() if name == "page" else platform.serving_pod_rows()
        if not len(rows):
            self.request_lines += [f"{start},,0,connection refused" for start in line_starts]
            return

        receivers = rows[self.rng.integers(0, len(rows), recorded)]
        is_full = platform.nodes.is_full[platform.pods.node[receivers]]
        medians_ms = np.where(is_full, self.costs.starved_page_ms, self.costs.page_ms)
        spreads = np.where(is_full, self.costs.starved_page_spread, self.costs.page_spread)
        latencies_ms = medians_ms * self.rng.lognormal(0, spreads)

        for start, took_ms in zip(line_starts, latencies_ms, strict=True):
            if not has_route:
                status_and_error = "503,no backend"
            elif took_ms > REQUEST_TIMEOUT_MS:
                status_and_error = "0,timed out"
            else:
                status_and_error = "200,"
            waited_ms = min(took_ms, REQUEST_TIMEOUT_MS)
            self.request_lines.append(f"{start},{waited_ms:.2f},{status_and_error}")

    def _node_of_random_pod(self, platform: Platform, rows: PodRows) -> int:
        row = rows[int(self.rng.integers(len(rows)))]
        return int(platform.pods.node[row])

    def _draw_ms(self, median_ms: float, spread: float) -> float:
        return float(median_ms * self.rng.lognormal(0, spread))
