"""Measures how much CPU a node's system services keep when its pods compete with them.

The *system services* are the kubelet, the container runtime, and the node's other daemons. Their
*share* is their CPU use divided by their use *at rest*, in the steady phase before any fault, so
0.25 is a quarter. It is averaged over the node's grace period, the time after which Kubernetes
marks a silent node as NotReady. These figures explain why a node starved, but do not decide
whether it did. An *app node* runs the workload, and a node is *lost* while it is NotReady.

A run on a user's existing cluster also records each node's *budget*: its `cores`, and the
`kept_cores` that the cgroup weights leave to its system services.
"""

import math
from collections import defaultdict
from statistics import fmean
from typing import NamedTuple

from lab.checkers.run_times import RunTimes
from lab.checkers.running_nodes import samples_of_running_nodes
from lab.checkers.series import (
    Series,
    by_target,
    present_values,
    samples_between,
    sliding_windows,
    steady_mean,
    steady_values,
)
from lab.core.margin import cpu_margin
from lab.core.nodes import KUBELET, RUNTIME
from lab.history.history import History, Sample

SERIES = "system_services_cpu_cores"
STEP_S = 4
"""The chart of the worst share has one point in this time."""


class CpuMargin(NamedTuple):
    """Compares the CPU that a node's services keep under contention with their steady use."""

    node: str
    kept_cores: float
    at_rest_cores: float


def system_cpu_shares(history: History, times: RunTimes) -> dict[str, float]:
    """Return each app node's share at its worst, such as `{"worker2": 0.25}`.

    For a lost node, that is the grace period before the loss. For other nodes, it is the worst
    window of that length between the heal of the last fault and the end of the flood of logs.
    """
    window_s = history.experiment.shape.node_grace_period_s
    lost_at_s = _first_losses_after_heal(history, times)

    shares = {}
    for node, samples in _samples_by_app_node(history).items():
        if node in lost_at_s:
            window_ends_s = [lost_at_s[node]]
        else:
            window_ends_s = _window_ends_in_flood_s(samples, times, window_s)

        windows = [samples_between(samples, end_s - window_s, end_s) for end_s in window_ends_s]
        means_cores = [fmean(cores) for cores in map(present_values, windows) if cores]
        cores_at_rest = steady_mean(samples, times)
        if means_cores and cores_at_rest:
            shares[node] = round(min(means_cores) / cores_at_rest, 3)
    return shares


def _window_ends_in_flood_s(samples: Series, times: RunTimes, window_s: float) -> list[float]:
    healed_s = times.from_release_s
    flood_end_s = times.flood_end_s or times.end_s
    return [sample.at_s for sample in samples if healed_s + window_s <= sample.at_s <= flood_end_s]


def worst_share_over_time(history: History, times: RunTimes | None) -> list[Sample]:
    """Return the share of the worst app node over time, with one sample every `STEP_S`.

    Without a steady phase, the use in the whole run is the reference.
    """
    window_s = history.experiment.shape.node_grace_period_s

    shares_by_step = defaultdict(list)
    for samples in _samples_by_app_node(history).values():
        steady_cores = steady_values(samples, times) if times else present_values(samples)
        if not any(steady_cores):
            continue

        cores_at_rest = fmean(steady_cores)
        present = [sample for sample in samples if sample.value is not None]
        for window in sliding_windows(present, window_s):
            step_s = STEP_S * math.ceil(window[-1].at_s / STEP_S)  # Round up to the next step.
            shares_by_step[step_s].append(fmean(present_values(window)) / cores_at_rest)

    return [Sample(at_s, min(shares)) for at_s, shares in sorted(shares_by_step.items())]


def tightest_cpu_margin(history: History, times: RunTimes) -> CpuMargin | None:
    """Return the node whose budget protects its system services least, if there are budgets."""
    budgets = cpu_budgets(history)
    samples_by_node = by_target(history.samples(SERIES))

    cores_at_rest = {node: steady_mean(samples_by_node[node], times) for node in budgets}
    nodes = [node for node in budgets if cores_at_rest[node]]
    if not nodes:
        return None

    tightest = min(nodes, key=lambda node: budgets[node]["kept_cores"] / cores_at_rest[node])
    return CpuMargin(tightest, budgets[tightest]["kept_cores"], round(cores_at_rest[tightest], 4))


def margin_of_app_nodes(history: History, times: RunTimes) -> float | None:
    """Return the margin of a mean app node on kind, from its cap and its weights as read back."""
    record = history.sizing
    services = (KUBELET, RUNTIME)
    if record.sizing is None or not record.cpu_weights.keys() >= set(services):
        return None

    at_rest = [steady_mean(samples, times) for samples in _samples_by_app_node(history).values()]
    measured_cores = [cores for cores in at_rest if cores]
    cap_cores = record.sizing.app_cap_cores
    if not measured_cores or not cap_cores:
        return None
    return cpu_margin(cap_cores, record.cpu_weights, services, fmean(measured_cores))


def cpu_budgets(history: History) -> dict[str, dict[str, float]]:
    """Return the budgets by node, as in `{"worker": {"cores": 4, "kept_cores": 1.5}}`."""
    settings = history.header.get("settings") or {}
    return settings.get("cpu_left") or {}


def _first_losses_after_heal(history: History, times: RunTimes) -> dict[str, float]:
    lost_at_s: dict[str, float] = {}
    for event in history.events_of("node"):
        if event["ready"] != "True" and event.at_s >= times.from_release_s:
            lost_at_s.setdefault(event["node"], event.at_s)
    return lost_at_s


def _samples_by_app_node(history: History) -> dict[str, list[Sample]]:
    app_nodes = history.targets("sidecar_cpu_cores")  # Only app nodes run sidecars.
    samples_by_node = by_target(samples_of_running_nodes(history, SERIES))
    return {node: samples for node, samples in samples_by_node.items() if node in app_nodes}
