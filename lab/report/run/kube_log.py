"""Prepares Kubernetes' events for the report: as rows of a log, and marks on the nodes' strips."""

from dataclasses import dataclass
from typing import NamedTuple

from lab.core.formatting import short_node
from lab.history.history import Event, History
from lab.report.run.chain import TimeAxis

ROWS_MAX = 1000
"""This many rows add a quarter of a megabyte to the page. The page says if rows are missing."""
MESSAGE_CHARACTERS_MAX = 160
"""A message is cut at this many characters, which fill two lines on a screen."""
_MARKS_PER_PERCENT = 4
"""Events within a quarter of a percent of the axis share a mark."""
_ELLIPSIS = " ..."


@dataclass(frozen=True, slots=True)
class LogRow:
    """Holds one Kubernetes event as the log shows it.

    Args:
        at_s: the time from the origin of the axis.
        reason: Kubernetes' word for the event, such as "Unhealthy".
        about: the object, such as "Pod app-00".
        node: the short name of the object's node, or "" if that is unknown.
        message: Kubernetes' text, shortened to one line.
    """

    at_s: float
    reason: str
    about: str
    node: str
    message: str


class EventMark(NamedTuple):
    """Marks one or more events on a node's strip. `x` is in percent."""

    x: float
    tooltip: str


def event_rows(history: History, time: TimeAxis) -> list[LogRow]:
    """Return the events on the axis, in order. A pod's event belongs to its last known node."""
    node_by_pod: dict[str, str] = {}
    rows = []
    for event in history.events:
        if event.kind == "pod" and event.get("node"):
            node_by_pod[event["pod"]] = event["node"]
        elif event.kind == "kube_event" and time.begin_s <= event.at_s <= time.end_s:
            rows.append(_log_row(event, node_by_pod, time.origin_s))
    return rows


def _log_row(event: Event, node_by_pod: dict[str, str], origin_s: float) -> LogRow:
    kind, _, name = event["object"].partition("/")
    node = name if kind == "Node" else node_by_pod.get(name, "")

    message = event["message"].replace("\n", " ")
    if len(message) > MESSAGE_CHARACTERS_MAX:
        message = message[: MESSAGE_CHARACTERS_MAX - len(_ELLIPSIS)].rstrip() + _ELLIPSIS

    at_s = round(event.at_s - origin_s, 4)
    return LogRow(at_s, event["reason"], f"{kind} {short_node(name)}", short_node(node), message)


def event_marks_by_node(log: list[LogRow], time: TimeAxis) -> dict[str, list[EventMark]]:
    """Return the marks of each node that has events, from left to right."""
    rows_by_node_and_x: dict[str, dict[float, list[LogRow]]] = {}
    for row in log:
        if row.node:
            exact_x = time.percent_at(time.origin_s + row.at_s)
            x = round(_MARKS_PER_PERCENT * exact_x) / _MARKS_PER_PERCENT
            rows_by_x = rows_by_node_and_x.setdefault(row.node, {})
            rows_by_x.setdefault(x, []).append(row)

    marks = {}
    for node, rows_by_x in rows_by_node_and_x.items():
        marks[node] = [EventMark(x, _tooltip(rows_by_x[x])) for x in sorted(rows_by_x)]
    return marks


def _tooltip(rows: list[LogRow]) -> str:
    first = f"{rows[0].reason} {rows[0].about}"
    return first if len(rows) == 1 else f"{first} and {len(rows) - 1} more"
