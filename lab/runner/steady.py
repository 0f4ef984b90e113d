"""Checks that the platform is in a *steady state* before the first fault is injected.

Without a steady state a run proves nothing, so it stops before it breaks anything. The platform is
steady if, in a window of some seconds, all nodes were always Ready, all pods always ran, and Consul
answered at least once. By their latest count, Consul's servers must also hold the *blocking
queries* (requests that wait for a change) that the experiment asks for.
"""

import threading
from collections import deque
from typing import NamedTuple

from lab.core.errors import Aborted, Command
from lab.history.history import Event

WINDOW_S = 10.0
"""The steady state must hold this long, which covers five samples of each node's heartbeat."""

STEADY_PERIODS_MAX = 3
"""Deadlines allow this many times an experiment's `steady_s` for its steady phase, because the
search for the nodes' CPU limits may measure for `steady_s` more than once."""

SETTLE_TIMEOUT_S = 45.0
"""The load gets this much extra time to settle after the steady phase. Then the run stops."""

QUERIES_SHARE_MIN = 0.9
"""The servers must hold this share of the blocking queries. The rest may just be reconnecting."""

QUERIES_AGE_S_MAX = 30.0
"""The latest count of the queries must be at most this old, which is three of its intervals."""

_SAMPLES_KEPT_PER_SOURCE = 600


class _MeasuredSeries(NamedTuple):
    series: str  # what is measured
    target: str  # where it is measured


_NODES_NOT_READY = _MeasuredSeries("nodes_not_ready", "cluster")
_PODS_RUNNING = _MeasuredSeries("pods_running", "lab")
_CONSUL_READS = _MeasuredSeries("consul_read_ms", "servers")
_OPEN_QUERIES = _MeasuredSeries("consul_open_queries", "servers")


class SteadyStateCheck:
    """Judges the latest samples of a run. Register `observe` as an observer of its history."""

    def __init__(
        self,
        expected_pods: int,
        window_s: float = WINDOW_S,
        *,
        has_consul: bool = True,
        expected_queries: int = 0,
    ) -> None:
        self._expected_pods = expected_pods
        self._window_s = window_s
        self._has_consul = has_consul
        self._expected_queries = expected_queries

        # The probes' threads add the samples, and the runner's thread reads them.
        self._lock = threading.Lock()
        sources = (_NODES_NOT_READY, _PODS_RUNNING, _CONSUL_READS, _OPEN_QUERIES)
        self._samples: dict[_MeasuredSeries, deque[Event]] = {
            source: deque(maxlen=_SAMPLES_KEPT_PER_SOURCE) for source in sources
        }

    def observe(self, event: Event) -> None:
        """Keep the event if it is a sample that the check needs."""
        if event.kind != "sample":
            return

        source = _MeasuredSeries(event["series"], event["target"])
        if source in self._samples:
            with self._lock:
                self._samples[source].append(event)

    def violations(self, now_s: float, windows: int = 1) -> list[str]:
        """Return what was not steady in the last `windows` windows.

        For example: `["pods_running[lab] was 49, must be 50"]`.
        """
        age_s_max = windows * self._window_s
        problems = [
            self._value_violation(_NODES_NOT_READY, 0, now_s, age_s_max),
            self._value_violation(_PODS_RUNNING, self._expected_pods, now_s, age_s_max),
        ]
        if self._has_consul and not self._recent_values(_CONSUL_READS, now_s, age_s_max):
            problems.append("the Consul servers did not answer a read")
        problems.append(self._queries_violation(now_s))
        return [problem for problem in problems if problem]

    def failure(self, now_s: float) -> Aborted:
        """Return the error of a run that gives up waiting for its steady state."""
        if self._queries_violation(now_s) is not None:
            advice = (
                "read Consul's answers in locust.log in the run's folder, "
                "and logs/forwarder.log in the cache; "
                "if Docker's port forwarding limits the connections, use fewer: "
                "--set workload.watches=N"
            )
        else:
            fewer_pods = max(1, self._expected_pods * 3 // 4)
            advice = Command("lab status") + f"; or fewer pods: --set workload.pods={fewer_pods}"

        cause = "; ".join(self.violations(now_s))
        return Aborted("reach a steady state before the fault", cause, advice)

    def _value_violation(
        self, source: _MeasuredSeries, wanted: int, now_s: float, age_s_max: float
    ) -> str | None:
        name = f"{source.series}[{source.target}]"
        values = self._recent_values(source, now_s, age_s_max)
        if not values:
            return f"{name} was not measured"

        for value in reversed(values):
            if value != wanted:
                return f"{name} was {value:g}, must be {wanted:g}"
        return None

    def _queries_violation(self, now_s: float) -> str | None:
        if not self._expected_queries:
            return None

        counts = self._recent_values(_OPEN_QUERIES, now_s, QUERIES_AGE_S_MAX)
        if not counts:
            return "the blocking queries at the Consul servers could not be counted"

        # Only the latest count is judged, because the load opens its queries one after another.
        latest_count = counts[-1]
        if latest_count < QUERIES_SHARE_MIN * self._expected_queries:
            return (
                f"the Consul servers hold at most {latest_count:,.0f} "
                f"of the {self._expected_queries:,} blocking queries of workload.watches"
            )
        return None

    def _recent_values(
        self, source: _MeasuredSeries, now_s: float, age_s_max: float
    ) -> list[float]:
        """Return the values of the samples up to this age, oldest first, without missing ones."""
        with self._lock:
            samples = self._samples[source]
            recent = [sample for sample in samples if now_s - sample.at_s <= age_s_max]
        return [sample["value"] for sample in recent if sample["value"] is not None]
