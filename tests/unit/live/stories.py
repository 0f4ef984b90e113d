"""Provides short event sequences for the tests of the live view."""

from typing import Any

from lab.experiments.load import load_experiment
from lab.history.history import Event
from lab.report.run.state import LinkStatus, RunState, RunTracker

CASCADE = load_experiment("log-burst", ["name=cascade", "flood_s=45", "recovery_s=90"]).model_dump(
    mode="json"
)


def event(at_s: float, kind: str, **fields: Any) -> Event:
    return Event(0, at_s, kind, None, fields)


def sample(at_s: float, series: str, target: str, value: float | None) -> Event:
    return event(at_s, "sample", series=series, target=target, value=value)


def phase(at_s: float, name: str, state: str = "begin") -> Event:
    return event(at_s, "phase", phase=name, state=state)


def fault(at_s: float, change: str, name: str = "pause-broker") -> Event:
    return event(at_s, "fault", fault=name, target="broker", change=change)


RUN = event(0, "run", experiment=CASCADE)
STORY = [
    RUN,
    phase(1, "prepare"),
    phase(21, "steady"),
    event(21, "node", node="w2", ready="True"),
    event(21, "node", node="w3", ready="True"),
    sample(22, "pods_running", "lab", 50),
    sample(22, "pods_pending", "lab", 0),
    sample(22, "agent_read_ms", "agents", 700.0),
    sample(50, "agent_read_ms", "agents", 2.0),
    sample(50, "agent_read_ms", "agents", 4.5),
    sample(50, "members_alive", "pool", 53),
    sample(50, "members_failed", "pool", 0),
    phase(61, "steady", "end"),
    phase(62, "outage"),
    fault(62, "open"),
    fault(63, "injected"),
    event(76, "node", node="w3", ready="Unknown"),
    sample(77, "agent_read_ms", "agents", 812.5),
    sample(77, "agent_read_ms", "agents", None),
    sample(77, "log_backlog_bytes_max", "pod-max", 12_345),
    sample(77, "pods_running", "lab", 41),
    sample(77, "evictions_total", "lab", 9),
    sample(77, "members_alive", "pool", 44),
    sample(77, "members_failed", "pool", 9),
]
"""20 s of preparing, the steady phase a second too long, a node lost 14 s into the outage."""

LINK_STATUSES = [
    LinkStatus(0, "Kafka away", "fired", 64.2, None),
    LinkStatus(1, "Logs pile up, then flood", "fired", 70.0, 75.0),
    LinkStatus(3, "Nodes NotReady", "quiet", None, None),
    LinkStatus(10, "Does not calm down", "unknown", None, None),
]


def model_of(story: list[Event], links: list[LinkStatus] | None = None) -> RunTracker:
    model = RunTracker()
    for each in story:
        model.observe(each)
    if links is not None:
        model.update_links(links)
    return model


def snapshot_of(
    story: list[Event], now_s: float, links: list[LinkStatus] | None = None
) -> RunState:
    return model_of(story, links).snapshot(now_s)
