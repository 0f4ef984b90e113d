"""Formats the latest figures of a run, for both the picture (`frame`) and the plain lines.

A figure that no probe has measured is shown as a question mark, and never as 0.
"""

from collections.abc import Mapping, Sequence

from lab.core.formatting import NBSP, number
from lab.report.run.state import TIMED_PHASES, RunState

UNKNOWN = "?"


def is_past_steady_phase(state: RunState) -> bool:
    """Return whether the steady phase is over, so that times can be shown on the report's clock.

    That clock counts from a later moment, usually Kafka's return, which is open until then.
    """
    _steady, *later_phases = TIMED_PHASES
    return any(phase in state.begun for phase in later_phases)


def not_ready_nodes(state: RunState) -> list[str]:
    """Return the nodes whose latest Ready condition is False or Unknown."""
    not_ready = []
    for name, changes in state.nodes.items():
        _changed_at_s, condition = changes[-1]
        if condition != "True":
            not_ready.append(name)
    return not_ready


def format_consul_p99(state: RunState) -> str:
    """Return the latency of Consul's reads, such as "4.5 ms" or ">10 s"."""
    if state.p99_ms is None:
        return UNKNOWN
    return _format_number(state.p99_ms, "answer ms")


def format_consul_p99_and_steady(state: RunState) -> str:
    """Return a text such as ">10 s (steady 4.5 ms)"."""
    if state.p99_ms is None or state.p99_steady_ms is None:
        return format_consul_p99(state)
    return f"{format_consul_p99(state)} (steady {_format_number(state.p99_steady_ms, 'ms')})"


def format_member_counts(state: RunState) -> str:
    """Return the members of Consul's gossip pool, such as "44 alive, 9 failed"."""
    series_by_label = {"alive": "members_alive", "failed": "members_failed", "left": "members_left"}
    return _format_counts(state, "pool", series_by_label)


def format_pod_counts(
    state: RunState, pod_states: Sequence[str] = ("running", "pending", "terminating")
) -> str:
    """Return the pods in each of `pod_states` and the evictions: "41 running, 9 evicted"."""
    series_by_label = {pod_state: f"pods_{pod_state}" for pod_state in pod_states}
    series_by_label["evicted"] = "evictions_total"
    return _format_counts(state, "lab", series_by_label)


def format_log_backlog(state: RunState) -> str:
    """Return the size of the logs that wait to be shipped, such as "12.3 kB in fullest pod"."""
    backlog_bytes = state.values.get(("log_backlog_bytes_max", "pod-max"))
    if backlog_bytes is None:
        return UNKNOWN
    return f"{_format_number(backlog_bytes, 'B')} in fullest pod"


def _format_counts(state: RunState, target: str, series_by_label: Mapping[str, str]) -> str:
    """Join the latest count of each series with its label. A 0 is left out, except for the first.

    `target` is what the series were measured on, such as "pool" for Consul's gossip pool.
    """
    counts = []
    for position, (label, series) in enumerate(series_by_label.items()):
        count = state.values.get((series, target))
        if count is not None and (count != 0 or position == 0):
            counts.append(f"{count:.0f} {label}")
    return ", ".join(counts) or UNKNOWN


def _format_number(value: float, unit: str) -> str:
    return number(value, unit).replace(NBSP, " ")
