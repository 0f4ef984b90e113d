"""Reads what a run on containers shows of the simulator's costs.

A *cost* is a field of `Costs`, such as the CPU with which a pod's *logger* ships a log line. Most
differ between a node that is *full*, because it keeps running into its CPU limit (the *cap*), and
one that is *calm*. So the run is divided into windows of 6 s (windows.py), and each node is
classified in each window. CPU use, lease renewals and latencies are then sorted by these classes.

In the shapes of arrays, W is the number of windows, and N that of app nodes.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import numpy as np

from lab.core.errors import Refused
from lab.core.requests import find_requests, read_requests
from lab.experiments.model import Shape
from lab.history.history import HISTORY_FILE, History
from lab.sim.chain.parameters import system_share_factor
from lab.sim.fit.windows import Floats, Mask, TimeWindows, WindowedSamples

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
    "create_s": ("scheduled", "alive"),  # The pod's Consul agent joins once its container runs.
    "stop_s": ("terminating", "left"),  # The agent leaves when it gets the signal to stop.
    "remove_s": ("left", "deleted"),  # The pod is deleted once its containers are removed.
}
"""Each of these costs is the runtime's work between two changes of a pod or of its agent."""


class _NodeClasses(NamedTuple):
    """Classifies each node in each window. All masks have the shape (W, N)."""

    is_at_cap: Mask  # This and the next class select the latencies.
    is_below_cap: Mask
    is_full: Mask  # The node is at its cap, and nothing distorts the CPU of its pods.
    is_calm: Mask  # It is below its cap, and nothing distorts the CPU of its pods.
    is_kubelet_starved: Mask  # It is at its cap because its loggers ship a backlog.


@dataclass(frozen=True, slots=True)
class RunObservations:
    """Holds the observations of one run."""

    node_shape: Shape  # These are the experiment's settings for the nodes' CPU limits and weights.
    cap_cores: float
    calibrated_cores: float  # The cap was set from this CPU use. It is NaN if the history lacks it.
    shipped_per_s: Floats  # (W,) log lines that reached the broker
    cores: Floats  # (W, N) CPU use of each node
    logger_cores: Floats  # (W, N) CPU use of its loggers alone
    throttled_ratio: Floats  # (W, N) share of scheduler periods in which the node was throttled
    pods: Floats  # (W, N) pods that had containers on the node
    is_full: Mask  # (W, N)
    is_calm: Mask  # (W, N)
    renewal_gaps_s: Floats  # Starved kubelets left these times between two lease renewals.
    latencies_ms: Mapping[str, Floats]  # The key "read" is for `read_ms` and `read_spread`.
    pod_steps_s: Mapping[str, Floats]  # The keys are those of `POD_STEPS`.

    @property
    def weighted_cap_cores(self) -> float:
        """Return the cap x the effect of its settings on what kubelet and runtime get of it."""
        return self.cap_cores * system_share_factor(self.node_shape)


def read_observations(folder: Path) -> RunObservations:
    """Read the observations from a run's folder, leaving out the time before its caps were set.

    Raises:
        Refused: the folder has no run on capped containers with a complete steady phase.
    """
    history = History.read(folder / HISTORY_FILE)
    what = f"fit the simulator to {folder}"
    if history.header.get("world") == "simulated":
        raise Refused(what, "it is a simulated run", "name runs on containers")

    steady = _completed_steady_span_s(history)
    if steady is None:
        raise Refused(what, "its steady phase was not completed", "name completed runs")

    caps = history.sizing.caps
    if caps is None:
        raise Refused(what, "its nodes had no caps", "name runs with shape.capped")

    steady_begin_s, steady_end_s = steady
    caps_sized_at_s = history.sized_at_s(steady_end_s=steady_end_s)
    begin_s = max(steady_begin_s + SKIPPED_STARTUP_S, caps_sized_at_s)
    return _observe(TimeWindows(history, begin_s), caps.app_cap_cores, folder)


def _completed_steady_span_s(history: History) -> tuple[float, float] | None:
    has_ended = history.first_event("phase", phase="steady", state="end") is not None
    return history.phase_span_s("steady") if has_ended else None


def _observe(windows: TimeWindows, cap_cores: float, folder: Path) -> RunObservations:
    history = windows.history
    classes = _classify_nodes(windows, cap_cores)

    pages = windows.place_in_windows(_read_page_latencies(folder))
    at_cap_ms = _latencies_ms(windows, pages, classes.is_at_cap)
    below_cap_ms = _latencies_ms(windows, pages, classes.is_below_cap)
    starved_ms = {f"starved_{name}": values for name, values in at_cap_ms.items()}

    return RunObservations(
        cap_cores=cap_cores,
        calibrated_cores=_calibrated_cores(history),
        shipped_per_s=windows.means("shipped_lines_per_s", "logs"),
        cores=windows.means_per_node("node_cpu_cores"),
        logger_cores=windows.means_per_node("sidecar_cpu_cores"),
        throttled_ratio=windows.means_per_node("node_throttled_ratio"),
        pods=windows.pods_per_node(),
        is_full=classes.is_full,
        is_calm=classes.is_calm,
        renewal_gaps_s=_renewal_gaps_s(windows, classes.is_kubelet_starved),
        latencies_ms=starved_ms | below_cap_ms,
        pod_steps_s=_pod_step_durations_s(history),
        node_shape=Shape.model_validate(history.header["experiment"]["shape"]),
    )


def _classify_nodes(windows: TimeWindows, cap_cores: float) -> _NodeClasses:
    throttled = windows.means_per_node("node_throttled_ratio")
    is_at_cap = throttled >= FULL_THROTTLED_RATIO
    is_below_cap = throttled < CALM_THROTTLED_RATIO

    # Two kinds of windows would distort the CPU of a pod: no cost includes the work of creating
    # pods, and pods use more CPU without a broker. These masks are (W, 1), for all nodes alike.
    creates_pods = windows.means("pods_pending", "lab")[:, np.newaxis] > 0
    is_shipping = windows.means("shipped_lines_per_s", "logs")[:, np.newaxis] >= SHIPPING_MIN_PER_S

    logger_cores = windows.means_per_node("sidecar_cpu_cores")
    has_busy_loggers = logger_cores >= BUSY_LOGGERS_CAP_SHARE * cap_cores
    has_backlog = windows.means_per_node("log_backlog_bytes") >= BUSY_BACKLOG_BYTES
    return _NodeClasses(
        is_at_cap=is_at_cap,
        is_below_cap=is_below_cap,
        is_full=is_at_cap & ~creates_pods,
        is_calm=is_below_cap & ~creates_pods & is_shipping,
        is_kubelet_starved=is_at_cap & has_busy_loggers & has_backlog,
    )


def _calibrated_cores(history: History) -> float:
    """Return the CPU use from which the lab set a node's cap, or NaN if the history lacks it."""
    sizing = history.sizing.sizing
    return float((sizing and sizing.app_use_cores) or np.nan)


def _renewal_gaps_s(windows: TimeWindows, is_starved: Mask) -> Floats:
    """Return the times between two renewals of a node that `is_starved` half way between them."""
    gaps_s = []
    for column, node in enumerate(windows.nodes):
        for earlier_s, later_s in pairwise(_renewal_times_s(windows, node)):
            middle_s = (earlier_s + later_s) / 2
            if (
                middle_s >= windows.begin_s
                and is_starved[windows.clamped_index_at(middle_s), column]
            ):
                gaps_s.append(later_s - earlier_s)
    return np.array(gaps_s)


def _renewal_times_s(windows: TimeWindows, node: str) -> Floats:
    """Return when the node renewed its lease.

    A sample says how long ago the last renewal was, so several samples can show the same one. The
    values 0.5, 1.5 and 0.3 at the seconds 10, 11 and 12 mean renewals at 9.5 and 11.7.
    """
    samples = windows.samples("lease_gap_s", node)
    renewed_at_s = np.sort(samples.at_s - samples.values)
    is_new = np.diff(renewed_at_s, prepend=-np.inf) > RENEWAL_GAP_S_MIN
    return np.asarray(renewed_at_s[is_new])


def _latencies_ms(
    windows: TimeWindows, pages: WindowedSamples, is_wanted: Mask
) -> dict[str, Floats]:
    """Return the latencies of reads, pages and calls to the runtime, on the (W, N) wanted nodes."""
    # A read or a page does not say which node served it, so all nodes must be wanted.
    are_all_wanted = np.asarray(is_wanted.all(axis=1))  # (W,)
    are_servers_fast = windows.means("consul_read_ms", "servers") <= SERVERS_SLOW_MS
    reads = windows.samples("agent_read_ms", "agents")

    calls_ms = [
        windows.samples("cri_latency_ms", node).values_in(is_wanted[:, column])
        for column, node in enumerate(windows.nodes)
    ]
    return {
        "read": reads.values_in(are_all_wanted & are_servers_fast),
        "page": pages.values_in(are_all_wanted),
        "cri": np.concatenate(calls_ms),
    }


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
