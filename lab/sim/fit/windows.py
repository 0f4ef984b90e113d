"""Divides a run into windows of a few seconds, so that its series can be compared.

The lab samples each series at its own rate. As means over the same windows, they line up: if
the windows begin at second 20, all samples from 26 to just before 32 make up window 1.

In the shapes of arrays, W is the number of windows, and N that of app nodes. NaN means unknown.
"""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.history.history import History

Floats = NDArray[np.float64]
Mask = NDArray[np.bool_]

WINDOW_S = 6.0
"""A window of this length has three samples of a node's CPU, and six of its log shippers'."""


class WindowedSamples(NamedTuple):
    """Holds samples as three arrays of equal length: their times, values and windows."""

    at_s: Floats
    values: Floats
    windows: NDArray[np.int64]

    def values_in(self, is_wanted: Mask) -> Floats:
        """Return the values that lie in the (W,) wanted windows."""
        return np.asarray(self.values[is_wanted[self.windows]])


class TimeWindows:
    """Covers a run from `begin_s` on with `count` whole windows.

    `nodes` has the nodes that ever had a pod, by name. They are the columns of all (W, N) arrays.
    """

    def __init__(self, history: History, begin_s: float) -> None:
        self.history = history
        self.begin_s = begin_s
        self.count = int((history.end_s - begin_s) / WINDOW_S)

        pod_events = history.events_of("pod")
        self.nodes = sorted({event["node"] for event in pod_events if event.get("node")})

    def clamped_index_at(self, at_s: float) -> int:
        """Return the window of a time from `begin_s` on. The last also takes any later time."""
        return min(int((at_s - self.begin_s) / WINDOW_S), self.count - 1)

    def place_in_windows(self, timed_values: Sequence[tuple[float, float]]) -> WindowedSamples:
        """Find the window of each (time, value), and drop those that are in none."""
        at_s = np.array([at_s for at_s, _ in timed_values], float)
        values = np.array([value for _, value in timed_values], float)
        windows = np.floor((at_s - self.begin_s) / WINDOW_S).astype(np.int64)
        is_inside = (windows >= 0) & (windows < self.count)
        return WindowedSamples(at_s[is_inside], values[is_inside], windows[is_inside])

    def samples(self, series: str, target: str) -> WindowedSamples:
        """Return the known values of a series and target, such as "lease_gap_s" of one node."""
        stored = self.history.samples(series, target)
        return self.place_in_windows(
            [(sample.at_s, sample.value) for sample in stored if sample.value is not None]
        )

    def means(self, series: str, target: str) -> Floats:
        samples = self.samples(series, target)
        sums = np.bincount(samples.windows, samples.values, self.count)
        counts = np.bincount(samples.windows, minlength=self.count)
        unknown = np.full(self.count, np.nan)
        return np.asarray(np.divide(sums, counts, out=unknown, where=counts > 0))

    def means_per_node(self, series: str) -> Floats:
        """Return the (W, N) means of a series that each node has."""
        return np.stack([self.means(series, node) for node in self.nodes], axis=1)

    def pods_per_node(self) -> Floats:
        """Return the (W, N) pods that had containers on each node in the middle of each window."""
        events = deque(self.history.events_of("pod"))
        node_of_pod: dict[str, str] = {}

        # The events are replayed in order. An evicted pod keeps its containers until it is deleted.
        counts = np.zeros((self.count, len(self.nodes)))
        for window in range(self.count):
            middle_s = self.begin_s + (window + 0.5) * WINDOW_S
            while events and events[0].at_s <= middle_s:
                event = events.popleft()
                if event["change"] in ("running", "evicting"):
                    node_of_pod[event["pod"]] = event.get("node", "")
                elif event["change"] == "deleted":
                    node_of_pod.pop(event["pod"], None)

            occupied = list(node_of_pod.values())
            counts[window] = [occupied.count(node) for node in self.nodes]
        return counts
