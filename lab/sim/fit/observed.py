"""Reads what a run on containers shows of the simulator's costs.

A *cost* is a field of `Costs`, such as the CPU with which a pod's *logger* ships a log line. Most
differ between a node that is *full*, because it keeps running into its CPU limit (the *cap*), and
one that is *calm*. So the run is divided into windows (windows.py), in each of which a node counts
as full, calm or neither. CPU use, lease renewals and latencies are then sorted by these states.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from lab.core.errors import Refused
from lab.core.requests import find_requests, read_requests
from lab.experiments.model import Shape
from lab.history.history import HISTORY_FILE, History
from lab.sim.fit.windows import WINDOW_S, Floats, Mask, TimeWindows

SKIPPED_STARTUP_S = 15.0
"""This much of the steady phase is left out, because the system has just started (as in
lab/checkers/run_times.py)."""
FULL_THROTTLED_RATIO = 0.9
CALM_THROTTLED_RATIO = 0.6
"""A node whose share of throttled periods lies between these two was full only part of the time."""
SHIPPING_MIN_PER_S = 20.0
"""The loggers count as working if they ship at least this many lines a second."""

BUSY_LOGGERS_CAP_SHARE = 0.25
"""A full node's kubelet is starved if the loggers use this share of the cap; with a backlog they
use half. If the runtime's work fills the node instead, they are idle, and the kubelet is fine."""
BUSY_BACKLOG_BYTES = 500_000
"""The loggers must also have a backlog that takes several seconds to ship, because on a small node
even the steady logs take a quarter of the cap."""
RENEWAL_GAP_S_MIN = 0.6
"""Two renewals that are closer than this are the same one, read twice. The clocks of the probe and
of the lease differ by less."""
SERVERS_SLOW_MS = 100.0
"""If a read at the servers takes longer than this, thirty times its idle latency, then a read
through an agent says nothing about the agent."""

POD_STEPS = {
    "create_s": ("scheduled", "alive"),
    "stop_s": ("terminating", "left"),
    "remove_s": ("left", "deleted"),
}
"""Each of these costs is the runtime's work between two changes of a pod or of its agent."""


@dataclass(frozen=True, slots=True)
class RunObservations:
    """Holds the observations of one run, with W windows and N app nodes.

    Args:
        shape: how the nodes shared their CPU.
        cap_cores: the CPU cap of a node.
        calibrated_cores: the CPU use from which the cap was set; NaN if the history lacks it.
        shipped_per_s: (W,) the log lines that reached the broker.
        cores, logger_cores: (W, N) the CPU use of each node, and of its loggers alone.
        throttled_ratio: (W, N) the share of scheduler periods in which the node was throttled.
        pods: (W, N) the pods that had containers on the node.
        is_full, is_calm: (W, N) the node's state.
        renewal_gaps_s: the times between two lease renewals of starved kubelets.
        latencies_ms: the latencies, by their name in `Costs`, such as "starved_read".
        pod_steps_s: the durations of each of the `POD_STEPS`.
    """

    shape: Shape
    cap_cores: float
    calibrated_cores: float
    shipped_per_s: Floats
    cores: Floats
    logger_cores: Floats
    throttled_ratio: Floats
    pods: Floats
    is_full: Mask
    is_calm: Mask
    renewal_gaps_s: Floats
    latencies_ms: Mapping[str, Floats]
    pod_steps_s: Mapping[str, Floats]


def read_observations(folder: Path) -> RunObservations:
    """Read the observations from a run's folder, leaving out the time before its caps were set.

    Raises:
        Refused: the folder has no run on capped containers with a complete steady phase.
    """
    history = History.read(folder / HISTORY_FILE)
    steady = history.phase_span_s("steady")
    what = f"fit the simulator to {folder}"
    if history.header.get("world") == "simulated":
        raise Refused(what, "it is a simulated run", "name runs on containers")
    if steady is None or history.first_event("phase", phase="steady", state="end") is None:
        raise Refused(what, "its steady phase was not completed", "name completed runs")

    caps = history.sizing.caps
    if caps is None:
        raise Refused(what, "its nodes had no caps", "name runs with shape.capped")
    calibrated_cores = _calibrated_cores(history)

    steady_begin_s, steady_end_s = steady
    begin_s = max(steady_begin_s + SKIPPED_STARTUP_S, history.sized_at_s(steady_end_s))
    windows = TimeWindows(history, begin_s)
    throttled = windows.means_per_node("node_throttled_ratio")
    logger_cores = windows.means_per_node("sidecar_cpu_cores")
    shipped_per_s = windows.means("shipped_lines_per_s", "logs")

    # Two kinds of windows would distort the CPU of a pod: no cost includes the work of creating
    # pods, and pods use more CPU without a broker.
    creates_pods = (windows.means("pods_pending", "lab") > 0)[:, None]
    is_shipping = (shipped_per_s >= SHIPPING_MIN_PER_S)[:, None]
    is_at_cap = throttled >= FULL_THROTTLED_RATIO

    has_busy_loggers = logger_cores >= BUSY_LOGGERS_CAP_SHARE * caps.app_cap_cores
    has_backlog = windows.means_per_node("log_backlog_bytes") >= BUSY_BACKLOG_BYTES

    return RunObservations(
        cap_cores=caps.app_cap_cores,
        calibrated_cores=calibrated_cores,
        shipped_per_s=shipped_per_s,
        cores=windows.means_per_node("node_cpu_cores"),
        logger_cores=logger_cores,
        throttled_ratio=throttled,
        pods=windows.pods_per_node(),
        is_full=is_at_cap & ~creates_pods,
        is_calm=(throttled < CALM_THROTTLED_RATIO) & ~creates_pods & is_shipping,
        renewal_gaps_s=_renewal_gaps_s(windows, is_at_cap & has_busy_loggers & has_backlog),
        latencies_ms=_latencies_by_node_state(windows, folder, throttled),
        pod_steps_s=_pod_step_durations_s(history),
        shape=Shape.model_validate(history.header["experiment"]["shape"]),
    )


def _calibrated_cores(history: History) -> float:
    # Older runs have the figure in their settings.
    settings = history.prepared_settings or history.header["settings"]
    use_cores = (settings.get("calibration") or {}).get("use_cores")

    sizing = history.sizing.sizing
    if sizing:
        use_cores = sizing.app_use_cores
    return float(use_cores or np.nan)


def _renewal_gaps_s(windows: TimeWindows, is_starved: Mask) -> Floats:
    """Return the times between two renewals of a node that `is_starved` half way between them."""
    gaps_s = [np.zeros(0)]  # np.concatenate refuses an empty list.
    for column, node in enumerate(windows.nodes):
        # Each sample says how long ago the last renewal was, so several show the same one.
        samples = windows.samples("lease_gap_s", node)
        renewed_s = np.sort(samples.at_s - samples.values)
        renewed_s = renewed_s[np.diff(renewed_s, prepend=-np.inf) > RENEWAL_GAP_S_MIN]

        middles_s = (renewed_s[1:] + renewed_s[:-1]) / 2
        positions = (middles_s - windows.begin_s) / WINDOW_S
        middle_windows = np.clip(positions.astype(np.int64), 0, windows.count - 1)
        is_wanted = is_starved[middle_windows, column] & (positions >= 0)
        gaps_s.append(np.diff(renewed_s)[is_wanted])
    return np.concatenate(gaps_s)


def _latencies_by_node_state(
    windows: TimeWindows, folder: Path, throttled: Floats
) -> dict[str, Floats]:
    """Return the latencies of reads, pages and calls to the runtime, on full and on calm nodes."""
    are_servers_fast = windows.means("consul_read_ms", "servers") <= SERVERS_SLOW_MS
    calls_by_node = [windows.samples("cri_latency_ms", node) for node in windows.nodes]
    reads = windows.samples("agent_read_ms", "agents")
    pages = windows.assign(_read_page_latencies(folder))

    # In `Costs`, a latency on a full node has the prefix "starved_", and on a calm node none.
    states = {"starved_": throttled >= FULL_THROTTLED_RATIO, "": throttled < CALM_THROTTLED_RATIO}
    latencies_ms = {}
    for prefix, is_in_state in states.items():
        # A read or a page does not say which node served it, so all nodes must be in the state.
        all_in_state = np.asarray(is_in_state.all(axis=1))
        shows_agents = all_in_state & are_servers_fast
        latencies_ms[f"{prefix}read"] = reads.values[shows_agents[reads.windows]]
        latencies_ms[f"{prefix}page"] = pages.values[all_in_state[pages.windows]]

        calls_ms = [
            calls.values[is_in_state[calls.windows, column]]
            for column, calls in enumerate(calls_by_node)
        ]
        latencies_ms[f"{prefix}cri"] = np.concatenate(calls_ms)
    return latencies_ms


def _read_page_latencies(folder: Path) -> list[tuple[float, float]]:
    """Return the time and the latency in ms of each page that a user got."""
    path = find_requests(folder)
    try:
        requests = read_requests(path) if path else []
    except (OSError, EOFError, ValueError) as error:
        cause = f"its file of requests cannot be read: {error}"
        advice = "restore the file, or leave out this run"
        raise Refused(f"learn from {folder}", cause, advice) from error

    latencies_ms = []
    for request in requests:
        is_served_page = request.name == "page" and not request.failed
        if is_served_page and request.latency_ms is not None:
            latencies_ms.append((request.at_s, request.latency_ms))
    return latencies_ms


def _pod_step_durations_s(history: History) -> dict[str, Floats]:
    """Return the durations of each of the `POD_STEPS`.

    Only a rolling update without evictions shows them, because it replaces one pod at a time, on
    nodes that have nothing else to do.
    """
    changes_by_pod = _first_changes_by_pod(history)
    is_update = any(event["fault"] == "rolling-update" for event in history.events_of("fault"))
    has_evictions = any("evicting" in changes for changes in changes_by_pod.values())
    if not is_update or has_evictions:
        return {cost: np.zeros(0) for cost in POD_STEPS}

    durations_s = {}
    for cost, (begin, end) in POD_STEPS.items():
        spans_s = []
        for _, changed_at_s in sorted(changes_by_pod.items()):
            if begin in changed_at_s and end in changed_at_s:
                spans_s.append(changed_at_s[end] - changed_at_s[begin])
        durations_s[cost] = np.array(spans_s)
    return durations_s


def _first_changes_by_pod(history: History) -> dict[str, dict[str, float]]:
    """Return when each pod and its agent first changed: {"app-7": {"scheduled": 81.5, ...}}."""
    changes_by_pod: dict[str, dict[str, float]] = {}
    for event in history.events_of("pod"):
        changes_by_pod.setdefault(event["pod"], {}).setdefault(event["change"], event.at_s)
    for event in history.events_of("member_change"):
        changes_by_pod.setdefault(event["member"], {}).setdefault(event["state"], event.at_s)
    return changes_by_pod
