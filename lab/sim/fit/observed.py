"""Reads what a run on containers shows of the simulator's costs: CPU use in windows of a few seconds, lease renewals and latencies."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from lab.core.errors import Refused
from lab.core.requests import find_requests, read_requests
from lab.experiments.experiment import Shape
from lab.history.history import HISTORY_FILE, History

Floats = NDArray[np.float64]
AVERAGING_WINDOW_S = 6.0
"""A window of this length has three samples of a node's CPU, and six of its loggers'."""
SKIPPED_STARTUP_S = 15.0
"""This much of the steady phase is left out, because the system has just started (as in lab/checkers/run_times.py)."""
FULL_THROTTLED_RATIO, CALM_THROTTLED_RATIO = 0.9, 0.6
"""A node counts as full above the first share of throttled periods in a window, and as not full below the second. In between it was full
part of the time."""
SHIPPING_MIN_PER_S = 20.0
"""Loggers count as working if they ship at least this many lines a second."""
BUSY_LOGGERS_CAP_SHARE = 0.25
"""Containers take up a node's CPU if the loggers use this share of the cap; with a backlog they use half. If the runtime's work takes up
the CPU instead, the loggers are idle and the kubelet is not starved."""
BUSY_BACKLOG_BYTES = 500_000
"""They must also have a backlog of this size, which takes several seconds to ship. On a small node, steady logs take a quarter of the
cap."""
SERVERS_SLOW_MS = 100.0
"""If reads at the servers take longer than this, thirty times their idle latency, reads through agents say nothing about the agent."""
RENEWAL_GAP_S_MIN = 0.6
"""Two renewals closer together than this are the same one read twice, because the probe's clock and the lease's differ by less."""
POD_STEPS = {"create_s": ("scheduled", "alive"), "stop_s": ("terminating", "left"), "remove_s": ("left", "deleted")}
"""The runtime's work on a pod lies between these changes of the pod or of its agent."""


@dataclass(frozen=True, slots=True)
class RunObservations:
    """Holds the observations of one run, with W windows and N app nodes. Unknown values are NaN.

    Args:
        cap_cores: most CPU that a node may use.
        calibrated_cores: use of a node while its cap was measured; NaN if the history does not say.
        shipped_per_s: (W,) log lines that reached the broker.
        cores, logger_cores: (W, N) CPU use of each node, and the part of it that loggers used.
        pods: (W, N) workload pods whose containers were on it.
        full: (W, N) whether it ran into its cap all the time. Not while pods were created, because no cost includes that work.
        calm: (W, N) whether it seldom did, while the broker took its lines. Without a broker, pods use more CPU.
        load: (W, N, 2) CPU use divided by the cap, and the share of throttled periods.
        renewals_s: (R,) times between two lease renewals of a node whose containers take up its CPU.
        latencies: ms by (`read`, `cri`, `page`) and whether the nodes were full.
        pod_steps_s: how long the runtime took for single pods, by the name of the cost. Only a rolling update without evictions shows it.
        shape: how the nodes shared their CPU.
    """

    cap_cores: float
    calibrated_cores: float
    shipped_per_s: Floats
    cores: Floats
    logger_cores: Floats
    pods: Floats
    full: NDArray[np.bool_]
    calm: NDArray[np.bool_]
    load: Floats
    renewals_s: Floats
    latencies: Mapping[tuple[str, bool], Floats]
    pod_steps_s: Mapping[str, Floats]
    shape: Shape


def read_observations(folder: Path) -> RunObservations:
    """Read a run's folder.

    Raises:
        Refused: it has no run on containers with a complete steady phase.
    """
    history = History.read(folder / HISTORY_FILE)
    steady = history.phase_span_s("steady")
    if history.header.get("world") == "simulated":
        raise Refused(f"fit the simulator to {folder}", "it is a simulated run", "name runs on containers")
    if steady is None or history.first_event("phase", phase="steady", state="end") is None:
        raise Refused(f"fit the simulator to {folder}", "its steady phase was not completed", "name completed runs")
    record = history.sizing
    if record.caps is None:
        raise Refused(f"fit the simulator to {folder}", "its nodes had no caps", "name runs with shape.capped")
    cap_cores = record.caps.app_cap_cores
    older_calibration = (history.prepared_settings or history.header["settings"]).get("calibration") or {}
    use_cores = record.sizing.app_use_cores if record.sizing else older_calibration.get("use_cores")
    grid = _TimeWindows(history, max(steady[0] + SKIPPED_STARTUP_S, history.sized_at_s(steady[1])))
    throttled, cores, loggers = map(grid.node_window_means, ("node_throttled_ratio", "node_cpu_cores", "sidecar_cpu_cores"))
    at_rest = ~(grid.window_means("pods_pending", "lab") > 0)[:, None]
    full, shipped_per_s = throttled >= FULL_THROTTLED_RATIO, grid.window_means("shipped_lines_per_s", "logs")
    busy = (loggers >= BUSY_LOGGERS_CAP_SHARE * cap_cores) & (grid.node_window_means("log_backlog_bytes") >= BUSY_BACKLOG_BYTES)
    return RunObservations(
        cap_cores=cap_cores,
        calibrated_cores=float(use_cores or np.nan),
        shipped_per_s=shipped_per_s,
        cores=cores,
        logger_cores=loggers,
        pods=grid.pods_per_node(),
        full=full & at_rest,
        calm=(throttled < CALM_THROTTLED_RATIO) & at_rest & (shipped_per_s >= SHIPPING_MIN_PER_S)[:, None],
        load=np.stack([np.minimum(1.0, cores / cap_cores), throttled], axis=2),
        renewals_s=grid.renewal_gaps_s(full & busy),
        latencies=grid.latencies_by_load(folder, throttled),
        pod_steps_s=_pod_step_durations_s(history),
        shape=Shape.model_validate(history.header["experiment"]["shape"]),
    )


def _pod_step_durations_s(history: History) -> dict[str, Floats]:
    """Return the durations of each of `POD_STEPS`, if pods were replaced one at a time on nodes that had nothing else to do."""
    changes = [(event["pod"], event["change"], event.at_s) for event in history.events_of("pod")]
    changes += [(event["member"], event["state"], event.at_s) for event in history.events_of("member_change")]
    first_s = {(pod, change): at_s for pod, change, at_s in reversed(changes)}
    is_update = any(event["fault"] == "rolling-update" for event in history.events_of("fault"))
    pods = sorted({pod for pod, _ in first_s}) if is_update and not any(change == "evicting" for _, change in first_s) else []
    return {
        name: np.array([first_s[pod, end] - first_s[pod, begin] for pod in pods if (pod, begin) in first_s and (pod, end) in first_s])
        for name, (begin, end) in POD_STEPS.items()
    }


class _TimeWindows:
    """Divides a run into windows, from `begin_s` to its end."""

    def __init__(self, history: History, begin_s: float) -> None:
        self.history, self.begin_s = history, begin_s
        self.nodes = sorted({event["node"] for event in history.events_of("pod") if event.get("node")})
        self.count = int((history.end_s - begin_s) / AVERAGING_WINDOW_S)

    def known_samples(self, series: str, target: str) -> tuple[Floats, Floats, NDArray[np.int64]]:
        """Return the time, value and window of each known sample within the grid."""
        return self._assign_to_windows(
            [(sample.at_s, sample.value) for sample in self.history.samples(series, target) if sample.value is not None]
        )

    def _assign_to_windows(self, samples: Sequence[tuple[float, float]]) -> tuple[Floats, Floats, NDArray[np.int64]]:
        at_s, value = np.array(samples, float).reshape(-1, 2).T
        window = np.floor((at_s - self.begin_s) / AVERAGING_WINDOW_S).astype(np.int64)
        inside = (window >= 0) & (window < self.count)
        return at_s[inside], value[inside], window[inside]

    def window_means(self, series: str, target: str) -> Floats:
        """Return the (W,) mean of a series in each window."""
        _, value, window = self.known_samples(series, target)
        many = np.bincount(window, minlength=self.count)
        return np.asarray(np.divide(np.bincount(window, value, self.count), many, out=np.full(self.count, np.nan), where=many > 0))

    def node_window_means(self, series: str) -> Floats:
        """Return the (W, N) mean of a series in each window, for each node."""
        return np.stack([self.window_means(series, node) for node in self.nodes], axis=1)

    def pods_per_node(self) -> Floats:
        """Return the (W, N) pods with containers on each node half way through a window."""
        events = [event for event in self.history.events_of("pod") if event["change"] in ("running", "evicting", "deleted")]
        here: dict[str, str] = {}
        counts, done = np.zeros((self.count, len(self.nodes))), 0
        for window in range(self.count):
            while done < len(events) and events[done].at_s <= self.begin_s + (window + 0.5) * AVERAGING_WINDOW_S:
                here[events[done]["pod"]] = "" if events[done]["change"] == "deleted" else events[done].get("node", "")
                done += 1
            counts[window] = [list(here.values()).count(node) for node in self.nodes]
        return counts

    def renewal_gaps_s(self, crowded: NDArray[np.bool_]) -> Floats:
        """Return the times between two renewals of a node that was `crowded` (W, N) half way between them."""
        gaps_s = [np.zeros(0)]
        for number, node in enumerate(self.nodes):
            at_s, gap_s, _ = self.known_samples("lease_gap_s", node)
            moments = np.sort(at_s - gap_s)
            distinct = moments[np.diff(moments, prepend=-np.inf) > RENEWAL_GAP_S_MIN]
            middle = ((distinct[1:] + distinct[:-1]) / 2 - self.begin_s) / AVERAGING_WINDOW_S
            window = np.clip(middle.astype(np.int64), 0, self.count - 1)
            gaps_s.append(np.diff(distinct)[crowded[window, number] & (middle >= 0)])
        return np.concatenate(gaps_s)

    def latencies_by_load(self, folder: Path, throttled: Floats) -> dict[tuple[str, bool], Floats]:
        """Return the latencies of reads and pages while all nodes were full or all calm, and those of calls to the runtime by the state
        of their node.
        """
        latencies_ms: dict[tuple[str, bool], Floats] = {}
        prompt = np.asarray(self.window_means("consul_read_ms", "servers") <= SERVERS_SLOW_MS)
        calls = [self.known_samples("cri_latency_ms", node) for node in self.nodes]
        _, read_ms, read_in = self.known_samples("agent_read_ms", "agents")
        page_ms, page_in = self._page_latencies(folder)
        for full, state in ((True, throttled >= FULL_THROTTLED_RATIO), (False, throttled < CALM_THROTTLED_RATIO)):
            everywhere = np.asarray(state.all(axis=1))
            latencies_ms["read", full] = read_ms[everywhere[read_in] & prompt[read_in]]
            latencies_ms["page", full] = page_ms[everywhere[page_in]]
            latencies_ms["cri", full] = np.concatenate([took_ms[state[window, node]] for node, (_, took_ms, window) in enumerate(calls)])
        return latencies_ms

    def _page_latencies(self, folder: Path) -> tuple[Floats, NDArray[np.int64]]:
        """Return the latency and window of users' page requests."""
        path = find_requests(folder)
        try:
            requests = read_requests(path) if path else []
        except (OSError, EOFError, ValueError) as error:
            cause = f"its file of requests cannot be read: {error}"
            raise Refused(f"learn from {folder}", cause, "restore the file, or leave out this run") from error
        _, took_ms, window = self._assign_to_windows(
            [(sent.at_s, sent.latency_ms) for sent in requests if sent.name == "page" and not sent.failed and sent.latency_ms is not None]
        )
        return took_ms, window
