"""Shows Kubernetes' events: as rows of a log, and as marks on the nodes' strips."""

from dataclasses import dataclass

from lab.core.formatting import short_node
from lab.history.history import History
from lab.report.run.chain import TimeAxis

ROWS_MAX = 1000
"""This many rows add a quarter of a megabyte to the page. The page says if rows are missing."""
MESSAGE_CHARACTERS_MAX = 160
"""A message is cut at this many characters, which fill two lines on a screen."""


@dataclass(frozen=True, slots=True)
class LogRow:
    """A row shows one event, with its time from the axis' origin. `node` is the short name of its node, or empty if that is unknown."""

    at_s: float
    reason: str
    about: str
    node: str
    message: str


def event_rows(history: History, time: TimeAxis) -> list[LogRow]:
    """Return the Kubernetes events of the run in order of time. A pod's event is assigned to the pod's last known node."""
    node_of: dict[str, str] = {}
    log = []
    for event in history.events:
        if event.kind == "pod" and event.get("node"):
            node_of[event["pod"]] = event["node"]
        elif event.kind == "kube_event" and time.begin_s <= event.at_s <= time.end_s:
            kind, _, name = event["object"].partition("/")
            node = name if kind == "Node" else node_of.get(name, "")
            message = event["message"].replace("\n", " ")
            short = message if len(message) <= MESSAGE_CHARACTERS_MAX else message[: MESSAGE_CHARACTERS_MAX - 4].rstrip() + " ..."
            log.append(LogRow(round(event.at_s - time.origin_s, 4), event["reason"], f"{kind} {short_node(name)}", short_node(node), short))
    return log


def event_marks_by_node(log: list[LogRow], time: TimeAxis) -> dict[str, list[tuple[float, str]]]:
    """Return the position and text of the marks of each node. Events within a quarter of a percent share a mark."""
    by_node: dict[str, dict[float, list[str]]] = {}
    for row in log:
        if row.node:
            by_node.setdefault(row.node, {}).setdefault(round(4 * time.percent_at(time.origin_s + row.at_s)) / 4, []).append(
                f"{row.reason} {row.about}"
            )
    return {node: [(x, _mark_tooltip(texts)) for x, texts in sorted(places.items())] for node, places in by_node.items()}


def _mark_tooltip(texts: list[str]) -> str:
    return texts[0] if len(texts) == 1 else f"{texts[0]} and {len(texts) - 1} more"
