"""Reads and formats the latest measurements of a run, for the live view and for plain output.

`RunState.values` has the latest value of each series and target, such as `("pods_running", "lab")`.
The target "lab" is the whole cluster, "pool" is Consul's gossip pool, and "pod-max" is the pod with
the highest value. An unknown value is shown as "?" or left out of a list, and is never shown as 0.
"""

from collections.abc import Mapping, Sequence

from lab.core.formatting import NBSP, number
from lab.report.run.state import RunState

UNKNOWN = "?"

_MEMBER_SERIES = {
    "alive": "members_alive",
    "of them gone": "gossip_phantoms",
    "failed": "members_failed",
    "left": "members_left",
}
_FULLEST_POD_BACKLOG = ("log_backlog_bytes_max", "pod-max")
_RESPONSE_TIME_UNIT = "answer ms"  # Like "ms", but `number` shows a time-out as ">10 s".


def is_past_steady_phase(state: RunState) -> bool:
    """Return whether the run has left its first phase, which measures the steady state."""
    return any(phase in state.begun for phase in ("outage", "flood", "recovery"))


def not_ready_nodes(state: RunState) -> list[str]:
    """Return the nodes whose latest Ready condition is False or Unknown."""
    not_ready = []
    for name, changes in state.nodes.items():
        _changed_at_s, condition = changes[-1]
        if condition != "True":
            not_ready.append(name)
    return not_ready


def format_consul_p99(state: RunState) -> str:
    """Return the latency of Consul's reads, such as "4.5 ms", or ">10 s" if they time out."""
    if state.p99_ms is None:
        return UNKNOWN
    return _format_number(state.p99_ms, _RESPONSE_TIME_UNIT)


def format_short_consul_p99(state: RunState) -> str:
    """Return a text such as "4.5ms"."""
    return format_consul_p99(state).replace(" ", "")


def format_consul_p99_and_steady(state: RunState) -> str:
    """Return a text such as ">10 s (steady 4.5 ms)"."""
    if state.p99_ms is None or state.p99_steady_ms is None:
        return format_consul_p99(state)
    return f"{format_consul_p99(state)} (steady {_format_number(state.p99_steady_ms, 'ms')})"


def format_member_counts(state: RunState) -> str:
    """Return the members of Consul's gossip pool, such as "44 alive, 9 failed"."""
    counts = {label: state.values.get((series, "pool")) for label, series in _MEMBER_SERIES.items()}
    return _format_counts(counts, shown_if_zero="alive")


def format_short_member_count(state: RunState) -> str:
    """Return only the number of members that are alive, such as "44"."""
    alive = state.values.get(("members_alive", "pool"))
    return UNKNOWN if alive is None else f"{alive:.0f}"


def format_pod_counts(
    state: RunState, labels: Sequence[str] = ("running", "pending", "terminating")
) -> str:
    """Return the pods in each of these states, and the evictions: "41 running, 9 evicted"."""
    counts = {label: state.values.get((f"pods_{label}", "lab")) for label in labels}
    counts["evicted"] = state.values.get(("evictions_total", "lab"))

    # Kubernetes does not count the pods of a NotReady node as running, although they still serve.
    running = counts.get("running")
    serving = state.values.get(("lb_backends_live", "balancer"))
    if running is not None and (serving or 0) > running:
        others = {label: count for label, count in counts.items() if label != "running"}
        counts = {"serving": serving, **others}
    return _format_counts(counts, shown_if_zero="running")


def format_log_backlog(state: RunState) -> str:
    """Return the size of the logs that wait to be shipped, such as "12.3 kB in fullest pod"."""
    backlog_bytes = state.values.get(_FULLEST_POD_BACKLOG)
    if backlog_bytes is None:
        return UNKNOWN
    return f"{_format_number(backlog_bytes, 'B')} in fullest pod"


def format_short_log_backlog(state: RunState) -> str:
    """Return a text such as "12.3kB"."""
    backlog_bytes = state.values.get(_FULLEST_POD_BACKLOG)
    if backlog_bytes is None:
        return UNKNOWN
    return _format_number(backlog_bytes, "B").replace(" ", "")


def _format_counts(counts: Mapping[str, float | None], shown_if_zero: str) -> str:
    """List the known counts. A count of zero is listed only for the label `shown_if_zero`.

    For example, `{"alive": 44, "failed": 0, "left": None}` becomes "44 alive".
    """
    parts = []
    for label, count in counts.items():
        if count is not None and (count != 0 or label == shown_if_zero):
            parts.append(f"{count:.0f} {label}")
    return ", ".join(parts) or UNKNOWN


def _format_number(value: float, unit: str) -> str:
    return number(value, unit).replace(NBSP, " ")
