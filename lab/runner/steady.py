"""Checks the steady state before the fault: without one a run proves nothing, so it stops before it breaks anything."""

import threading
from collections import deque

from lab.core.errors import Aborted
from lab.history.history import Event

WINDOW_S = 10.0
"""The steady state must hold this long, which covers five samples of each node's lease."""

SETTLE_TIMEOUT_S = 45.0
"""The load gets this much extra time to settle after the steady phase. Then the run stops."""

QUERIES_SHARE_MIN = 0.9
"""The servers must hold this share of the blocking queries. The margin allows for those that are just reconnecting."""
QUERIES_AGE_S_MAX = 30.0
"""The latest count must be at most this old, which is three of its intervals."""

_READINGS_MAX = 600
_QUERIES_SERIES = ("consul_open_queries", "servers")
_CONSUL_READ_SERIES = ("consul_read_ms", "servers")


class SteadyStateCheck:
    """Keeps the latest readings that the check needs; `observe` is an observer of the history."""

    def __init__(self, pods: int, window_s: float = WINDOW_S, *, consul: bool = True, queries: int = 0) -> None:
        self._pods = pods
        self._queries = queries
        self._consul = consul
        self._wanted = {("nodes_not_ready", "cluster"): 0, ("pods_running", "lab"): pods}
        self._window_s = window_s
        self._lock = threading.Lock()
        keys = (*self._wanted, _CONSUL_READ_SERIES, _QUERIES_SERIES)
        self._readings: dict[tuple[str, str], deque[tuple[float, float | None]]] = {key: deque(maxlen=_READINGS_MAX) for key in keys}

    def observe(self, event: Event) -> None:
        """Store the event if it is a sample that the check needs."""
        if event.kind == "sample" and (key := (event["series"], event["target"])) in self._readings:
            with self._lock:
                self._readings[key].append((event.at_s, event["value"]))

    def violations(self, now_s: float, windows: int = 1) -> list[str]:
        """Return what violated the steady state in the last `windows` windows."""

        def recent(key: tuple[str, str]) -> list[float]:
            with self._lock:
                return [value for at_s, value in self._readings[key] if now_s - at_s <= windows * self._window_s and value is not None]

        violations: list[str] = []
        for (series, target), wanted in self._wanted.items():
            if not (values := recent((series, target))):
                violations.append(f"{series}[{target}] was not measured")
            elif off := [value for value in values if value != wanted]:
                violations.append(f"{series}[{target}] was {off[-1]:g}, must be {wanted:g}")
        if self._consul and not recent(_CONSUL_READ_SERIES):
            violations.append("the Consul servers did not answer a read")
        return [*violations, *self._missing_queries(now_s)]

    def failure(self, now_s: float) -> Aborted:
        """Return the error of a run that gives up waiting for its steady state."""
        advice = f"lab status; or fewer pods: --set workload.pods={max(1, self._pods * 3 // 4)}"
        if self._missing_queries(now_s):
            advice = (
                "read Consul's answers in locust.log in the run's folder, and logs/forwarder.log in the cache; "
                "if Docker's port forwarding limits the connections, use fewer: "
                "--set workload.watches=N"
            )
        return Aborted("reach a steady state before the fault", "; ".join(self.violations(now_s)), advice)

    def _missing_queries(self, now_s: float) -> list[str]:
        """Judge only the latest count, because the queries are opened one after another when the load starts."""
        if not self._queries:
            return []
        with self._lock:
            counts = [count for at_s, count in self._readings[_QUERIES_SERIES] if now_s - at_s <= QUERIES_AGE_S_MAX and count is not None]
        if not counts:
            return ["the blocking queries at the Consul servers could not be counted"]
        if counts[-1] < QUERIES_SHARE_MIN * self._queries:
            return [f"the Consul servers hold at most {counts[-1]:,.0f} of the {self._queries:,} blocking queries of workload.watches"]
        return []
