"""Checks the steady state before the fault: without one a run proves nothing, so it stops before it breaks anything."""

import threading
from collections import deque

from lab.history.history import Event

WINDOW_S = 10.0
"""The steady state must hold this long, which covers five samples of each node's lease."""

SETTLE_TIMEOUT_S = 45.0
"""The load gets this much extra time to settle after the steady phase. Then the run stops."""

_READINGS_MAX = 600
_CONSUL_READ_SERIES = ("consul_read_ms", "servers")


class SteadyStateCheck:
    """Keeps the latest readings that the check needs; `observe` is an observer of the history."""

    def __init__(self, pods: int, window_s: float = WINDOW_S, *, consul: bool = True) -> None:
        self._consul = consul
        self._wanted = {("nodes_not_ready", "cluster"): 0, ("pods_running", "lab"): pods}
        self._window_s = window_s
        self._lock = threading.Lock()
        keys = (*self._wanted, _CONSUL_READ_SERIES)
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
        return violations if not self._consul or recent(_CONSUL_READ_SERIES) else [*violations, "the Consul servers did not answer a read"]
