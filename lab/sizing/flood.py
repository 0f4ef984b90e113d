"""Plans the backlog, so that the sidecars need `FLOOD_S` to ship it after Kafka's return."""

from lab.experiments.experiment import BACKLOG_S_MAX, Experiment
from lab.experiments.time_lapse import FLOOD_S, shortest_pause_s
from lab.history.sizing import CpuCaps
from lab.sizing.corrections import BACKLOG, OUTAGE, Corrections, reference
from lab.sizing.measure import CpuUse

APP_NODES = 5
"""The lab's cluster has this many app nodes (kind-config.yaml)."""
SYSTEM_LOSS_SHARE = 0.85
"""In a flood, the sidecars get about this share of the CPU that kubelet and runtime normally use."""


def values_for_cap(cap_cores: float, use: CpuUse, line_cpu_s: float) -> dict[str, float]:
    """Return the backlog that the sidecars of `cascade` ship in `FLOOD_S` under this cap, and the pause to write it."""
    workload = reference().workload
    lines = FLOOD_S * _backlog_lines_per_s(cap_cores, use, line_cpu_s)
    return _values_for_backlog(lines / (workload.requests_per_s * workload.lines_per_request))


def values_for_caps(requested: Experiment, caps: CpuCaps, use: CpuUse, line_cpu_s: float) -> dict[str, float]:
    """Return the same for a run's final caps. A multiple that the user chose does not change the backlog, which would cancel its effect."""
    users_factor = requested.shape.cap_multiple / reference().shape.cap_multiple
    return values_for_cap(caps.app_cap_cores / users_factor, use, line_cpu_s)


def values_for_same_flood(first: Corrections, cap_factor: float, slowdown: float) -> dict[str, float]:
    """Return the backlog whose flood lasts as long as that of a run with the same multiple, given the ratios of their caps and speeds."""
    if BACKLOG not in first.values:
        return {}
    return _values_for_backlog(first.values[BACKLOG] * cap_factor / slowdown)


def planned_length_s(experiment: Experiment, caps: CpuCaps, use: CpuUse, line_cpu_s: float) -> float | None:
    """Return how long the flood of the experiment's time-lapse should last, or None if it has none or the caps leave no CPU for it."""
    lines_per_s = _backlog_lines_per_s(caps.app_cap_cores, use, line_cpu_s)
    if experiment.time_lapse is None or lines_per_s <= 0:
        return None
    return round(experiment.time_lapse.lines / lines_per_s)


def _backlog_lines_per_s(cap_cores: float, use: CpuUse, line_cpu_s: float) -> float:
    spare_cores = cap_cores - use.app_cores + SYSTEM_LOSS_SHARE * use.system_cores
    return APP_NODES * spare_cores / line_cpu_s


def _values_for_backlog(backlog_s: float) -> dict[str, float]:
    usual_pause_s = reference().outage_s
    backlog_s = max(2 * usual_pause_s, round(backlog_s, -1))
    backlog_s = min(BACKLOG_S_MAX, backlog_s)
    return {BACKLOG: backlog_s, OUTAGE: max(usual_pause_s, shortest_pause_s(backlog_s))}
