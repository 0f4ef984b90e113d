"""Draws the latencies of users' requests, of reads through Consul agents, and of the runtime.

Each latency is log-normal. Its median and spread are higher on a node that is *full*, or at its CPU
limit; those fields of `Costs` begin with `starved_`. The distribution is assumed, not derived: a
process on a throttled node waits many times, and none of these waits is known.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np

from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import RUNNING, PodRows
from lab.sim.chain.sharing import Floats

REQUESTS_CSV_HEADER = "at_s,profile,name,latency_ms,status,error"
REQUESTS_WRITTEN_MAX = 60
"""Only the first requests of a kind in each second are recorded. At the lab's size, that is all."""
REQUEST_TIMEOUT_MS = 10_000.0
"""Reads and users' requests time out after this long (lab/probes/table.py, loadtests/shared.py)."""
PROTECTED_CRI_MS = 165.0
PROTECTED_CRI_SPREAD = 0.5
"""On a full node, a runtime with enough CPU only waits for the cap's next period. Its calls had
this median and spread in the flood of `cascade` with the fix `kubelet-weight`."""


class RequestBatch(NamedTuple):
    """Describes the requests of one kind in one second."""

    profile: str  # The load generator's profile is "steady" or "flood".
    name: str  # A user requests a "page", while a "log" request only writes log lines.
    size: int
    pod_rows: PodRows  # These pods can get the requests.
    has_route: bool = True  # If False, the balancer rejects them, because no backend answers.


@dataclass(slots=True)
class Latencies:
    """Draws latencies, and collects the lines of the requests' CSV file in `request_lines`."""

    platform: Platform
    costs: Costs
    rng: np.random.Generator
    request_lines: list[str] = field(default_factory=list)

    def draw_agent_read_ms(self) -> float | None:
        """Return the latency of a read through a random pod's agent, or None if no pod runs."""
        rows = self.platform.pods.rows_in_state(RUNNING)
        if not len(rows):
            return None
        if self.platform.nodes.is_full[self._draw_node(rows)]:
            return self._draw_ms(self.costs.starved_read_ms, self.costs.starved_read_spread)
        return self._draw_ms(self.costs.read_ms, self.costs.read_spread)

    def draw_page_ms(self) -> float | None:
        """Return the latency of a page from a random pod, or None if no pod serves pages."""
        rows = self.platform.page_pod_rows()
        if not len(rows):
            return None
        if self.platform.nodes.is_full[self._draw_node(rows)]:
            return self._draw_ms(self.costs.starved_page_ms, self.costs.starved_page_spread)
        return self._draw_ms(self.costs.page_ms, self.costs.page_spread)

    def draw_cri_ms(self, node: int) -> float:
        nodes = self.platform.nodes
        if not nodes.is_full[node]:
            return self._draw_ms(self.costs.cri_ms, self.costs.cri_spread)
        if nodes.is_system_protected(self.costs):
            return self._draw_ms(PROTECTED_CRI_MS, PROTECTED_CRI_SPREAD)
        return self._draw_ms(self.costs.starved_cri_ms, self.costs.starved_cri_spread)

    def record_requests(self, at_s: int, batch: RequestBatch) -> None:
        """Send each request to a random pod, and add a line like "7.250,steady,page,31.80,200,"."""
        recorded = min(batch.size, REQUESTS_WRITTEN_MAX)
        if len(batch.pod_rows):
            latencies_ms = self._draw_request_latencies_ms(batch.pod_rows, recorded)
            results = [_format_result(ms, has_route=batch.has_route) for ms in latencies_ms]
        else:
            results = [_format_columns("", status=0, error="connection refused")] * recorded

        for number, result in enumerate(results):
            sent_s = at_s + number / batch.size
            self.request_lines.append(f"{sent_s:.3f},{batch.profile},{batch.name},{result}")

    def _draw_request_latencies_ms(self, rows: PodRows, count: int) -> Floats:
        """Do `draw_page_ms` for many requests at once. A "log" request takes as long as a page."""
        receivers = rows[self.rng.integers(0, len(rows), count)]
        is_full = self.platform.nodes.is_full[self.platform.pods.node[receivers]]
        medians_ms = np.where(is_full, self.costs.starved_page_ms, self.costs.page_ms)
        spreads = np.where(is_full, self.costs.starved_page_spread, self.costs.page_spread)
        return medians_ms * self.rng.lognormal(0, spreads)

    def _draw_node(self, rows: PodRows) -> int:
        """Return the node of a random one of these pods."""
        return int(self.platform.pods.node[rows[self.rng.integers(len(rows))]])

    def _draw_ms(self, median_ms: float, spread: float) -> float:
        return float(median_ms * self.rng.lognormal(0, spread))


def _format_result(latency_ms: float, *, has_route: bool) -> str:
    waited_ms = f"{min(latency_ms, REQUEST_TIMEOUT_MS):.2f}"
    if not has_route:
        return _format_columns(waited_ms, status=503, error="no backend")
    if latency_ms > REQUEST_TIMEOUT_MS:
        return _format_columns(waited_ms, status=0, error="timed out")
    return _format_columns(waited_ms, status=200, error="")


def _format_columns(latency_ms: str, status: int, error: str) -> str:
    return f"{latency_ms},{status},{error}"
