"""Writes the history of a simulated run. It has the same kinds of events as a real one, so that the same checkers can judge it."""

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

from lab.experiments.experiment import Experiment
from lab.faults.fault import Fault
from lab.history.history import Event
from lab.sim.chain.plan import Scenario
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import NO_NODE

FIDELITY_NOTES = (
    "SIMULATED: no container ran. Every figure is a model's.",
    (
        "Gossip follows the rules of memberlist, message by message. "
        "Nodes, kubelets and logs are small models in steps of one second. Latencies are random (log-normal)."
    ),
)
UNFITTED_NOTE = "Costs, shares and latencies are chosen, not fitted to real runs."
NOT_MODELLED_NOTE = (
    "Not modelled: network, disks, memory, the load of the API server, and a lack of CPU at Kafka, Vault and the load balancer."
)
EFFECT_DELAY_S = 1.0
"""A fault has a visible effect this long after its injection. In the model every fault has one."""


EVENT_SORT_RANKS = {"run": 0, "phase": 1, "step": 2, "fault": 3}
DEFAULT_EVENT_RANK = 4
"""Events of the same moment have this order: the opening event, phases, steps, faults, then all others as they were added."""


class EventCollector:
    """Collects the events of a simulated run in any order; `sorted_events` sorts them by time."""

    def __init__(self) -> None:
        self._events: list[tuple[float, int, int, str, dict[str, Any]]] = []
        self.samples = 0

    def add(self, at_s: float, kind: str, **fields: Any) -> None:
        """Add an event."""
        self._events.append((round(at_s, 4), EVENT_SORT_RANKS.get(kind, DEFAULT_EVENT_RANK), len(self._events), kind, fields))

    def add_sample(self, at_s: float, series: str, target: str, value: float | None, reason: str = "timed out after 10 s") -> None:
        """Add a sample. None means that the value is missing, because of `reason`."""
        number, why = (None, {"reason": reason}) if value is None else (round(float(value), 4), {})
        self.add(at_s, "sample", series=series, target=target, value=number, probe="simulator", took_ms=0.0, **why)
        self.samples += 1

    def sorted_events(self) -> list[Event]:
        """Return all events in order of time, with their numbers."""
        ordered = sorted(self._events, key=lambda event: event[:3])
        return [Event(seq, at_s, kind, None, fields) for seq, (at_s, _, _, kind, fields) in enumerate(ordered)]


def record_run_start(record: EventCollector, experiment: Experiment, plan: Scenario, platform: Platform, header: Mapping[str, Any]) -> None:
    """Record the opening event and everything that is planned. `header` has the command and version that made the run."""
    settings = {
        "caps": {"app_cap_cores": round(platform.nodes.cap_cores, 4), "app_nodes": plan.nodes},
        "costs": asdict(platform.costs),
        "timers": asdict(platform.timers),
        "workload": {"pods": plan.pods, "requests_per_s": plan.requests_per_s, "flood_asks_per_s": plan.burst_requests_per_s},
    }
    run = {"experiment": experiment.model_dump(mode="json"), "seed": experiment.seed, "world": "simulated", "settings": settings}
    origin = {"host": {}, "started_utc": None, "command": "", "git": {}, "versions": {}, "calibration": {}, **header}
    record.add(0.0, "run", **run, **origin)
    for phase, begin_s, end_s in plan.phases():
        record.add(begin_s, "phase", phase=phase, state="begin")
        record.add(end_s, "phase", phase=phase, state="end")
    _record_load_events(record, plan)
    for fault, inject_s, heal_s in plan.faults:
        _record_fault_events(record, fault, inject_s, heal_s)
    for node in platform.nodes.names:
        record.add(0.5, "node", node=node, ready="True")
    for row in range(plan.pods):
        name, node = f"app-{platform.pods.number[row]}", platform.nodes.names[platform.pods.node[row]]
        record.add(0.5, "pod", pod=name, node=node, change="running", reason="at start")


def record_run_end(record: EventCollector, plan: Scenario, platform: Platform) -> None:
    """Record the accounting of log lines, and the end of the run."""
    end_s = float(plan.end)
    record.add(end_s, "accounting", **_count_log_lines(platform), unaccounted=0, duplicates=0)
    record.add(end_s, "lab", cpu_cores_mean=None, samples=record.samples, samples_late=0)
    record.add(end_s, "end", status="completed", reason="")


def _count_log_lines(platform: Platform) -> dict[str, int]:
    """Return the rounded numbers of log lines. The backlog is counted at the pods."""
    lines = platform.lines
    written, gone = round(lines.written), round(lines.gone)
    backlog = round(float(platform.pods.backlog[platform.pods.node != NO_NODE].sum()))
    delivered = written - backlog - gone
    if abs(delivered - lines.delivered) > 2:
        raise ArithmeticError(f"{lines.delivered:.1f} lines were delivered, {delivered} are left over")
    return {"written": written, "delivered": delivered, "backlog": backlog, "gone_with_pod": gone}


def _record_load_events(record: EventCollector, plan: Scenario) -> None:
    record.add(plan.steady, "locust", change="start", profile="steady")
    if plan.is_flooding(plan.flood):
        for at_s, state, before, after in ((plan.flood, "begin", "steady", "flood"), (plan.recovery, "end", "flood", "steady")):
            record.add(at_s, "step", step="flood", state=state)
            record.add(at_s, "locust", change="stop", profile=before)
            record.add(at_s, "locust", change="start", profile=after)


def _record_fault_events(record: EventCollector, fault: Fault, inject_s: float, heal_s: float) -> None:
    record.add(inject_s, "step", step=fault.fault, state="begin")
    record.add(heal_s, "step", step="release", state="begin")
    moments = ((inject_s, "open"), (inject_s, "injected"), (inject_s + EFFECT_DELAY_S, "witnessed"), (heal_s, "healed"), (heal_s, "closed"))
    for at_s, change in moments:
        record.add(at_s, "fault", fault=fault.fault, target="simulator", change=change)
