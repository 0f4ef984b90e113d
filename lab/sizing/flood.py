"""Plans the backlog, so that the flood lasts `FLOOD_S` on any machine.

The *backlog* is the logs that pile up while Kafka is paused, given in seconds of usual logging. The
*flood* lasts from Kafka's return until the sidecars have shipped them. The sidecars need
`line_cpu_s` for each line, and get the CPU that is left below their node's limit, its *cap*.

A backlog is returned as settings, together with a pause that is long enough to write it, for
example `{"workload.backlog_s": 900, "outage_s": 60}`.
"""

from lab.experiments.experiment import Experiment
from lab.experiments.model import BACKLOG_S_MAX
from lab.experiments.time_lapse import FLOOD_S, shortest_pause_s
from lab.history.sizing import CpuCaps
from lab.sizing.corrections import BACKLOG, OUTAGE, Corrections, reference_experiment
from lab.sizing.measure import CpuUse

APP_NODES = 5
"""The number of app nodes in the lab's cluster (kind-config.yaml)."""
SYSTEM_LOSS_SHARE = 0.85
"""In a flood, the sidecars get about this share of the CPU that kubelet and runtime use at rest."""


def backlog_for_cap(cap_cores: float, use: CpuUse, line_cpu_s: float) -> dict[str, float]:
    """Return the backlog that `cascade` ships in `FLOOD_S` under this cap of an app node."""
    backlog_lines = FLOOD_S * _shipped_lines_per_s(cap_cores, use, line_cpu_s)

    workload = reference_experiment().workload
    written_lines_per_s = workload.requests_per_s * workload.lines_per_request
    return _values_for_backlog(backlog_lines / written_lines_per_s)


def backlog_for_final_caps(
    requested: Experiment, caps: CpuCaps, use: CpuUse, line_cpu_s: float
) -> dict[str, float]:
    """Return the backlog for the final caps of a run."""
    # If the user asked for larger or smaller caps, the backlog must not follow and cancel that.
    requested_factor = requested.shape.cap_multiple / reference_experiment().shape.cap_multiple
    return backlog_for_cap(caps.app_cap_cores / requested_factor, use, line_cpu_s)


def backlog_for_same_flood(
    earlier: Corrections, cap_factor: float, slowdown: float
) -> dict[str, float]:
    """Return the backlog whose flood lasts as long as that of an earlier run.

    Args:
        earlier: the corrections of that run. Without a backlog in them, the result is empty.
        cap_factor: this run's cap divided by that run's.
        slowdown: how many times as slow the machine is now.
    """
    if BACKLOG not in earlier.values:
        return {}
    return _values_for_backlog(earlier.values[BACKLOG] * cap_factor / slowdown)


def planned_length_s(
    experiment: Experiment, caps: CpuCaps, use: CpuUse, line_cpu_s: float
) -> float | None:
    """Return how long the flood should last, or None without a backlog or CPU to ship it."""
    lines_per_s = _shipped_lines_per_s(caps.app_cap_cores, use, line_cpu_s)
    if experiment.time_lapse is None or lines_per_s <= 0:
        return None
    return round(experiment.time_lapse.lines / lines_per_s)


def _shipped_lines_per_s(cap_cores: float, use: CpuUse, line_cpu_s: float) -> float:
    """Return how fast all sidecars together work off a backlog, on top of their steady load."""
    spare_cores = cap_cores - use.app_cores + SYSTEM_LOSS_SHARE * use.system_cores
    return APP_NODES * spare_cores / line_cpu_s


def _values_for_backlog(backlog_s: float) -> dict[str, float]:
    """Round a backlog to 10 s, make it at least two pauses long, and add a pause that fits."""
    usual_pause_s = reference_experiment().outage_s
    backlog_s = max(2 * usual_pause_s, round(backlog_s, -1))
    backlog_s = min(BACKLOG_S_MAX, backlog_s)

    pause_s = max(usual_pause_s, shortest_pause_s(backlog_s))
    return {BACKLOG: backlog_s, OUTAGE: pause_s}
