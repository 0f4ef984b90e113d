"""Collects the events of a simulated run, and writes those that open and end its history.

A *history* is the list of all events of a run. A simulated one has the same kinds of events as one
on containers, so that the same checkers can judge it. Phases and faults are known in advance, so
they are all recorded at the start, and the events are sorted at the end.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from operator import attrgetter
from typing import Any, NamedTuple

from lab.experiments.experiment import Experiment
from lab.history.header import FORMAT
from lab.history.history import Event
from lab.sim.chain.plan import PlannedFault, RunPlan
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import NO_NODE

EFFECT_DELAY_S = 1.0
"""In the model, every fault has an effect, which is confirmed (*witnessed*) after this long."""
INITIAL_STATE_AT_S = 0.5
"""The first nodes and pods are listed between the opening event and the steady phase."""
ROUNDING_LINES_MAX = 2
"""The counts of log lines may disagree by this much, since three of them are rounded."""

PROBE_TIMEOUT_S = 10
"""Most probes give up after this long, which is then why a sample is missing."""

RANK_BY_KIND = {"run": 0, "phase": 1, "step": 2, "fault": 3}
DEFAULT_RANK = 4
"""Events of the same moment are sorted by their rank, and then stay in the order of recording."""


class _RecordedEvent(NamedTuple):
    at_s: float
    rank: int
    kind: str
    fields: dict[str, Any]


class EventCollector:
    """Collects the events of a simulated run in any order."""

    def __init__(self) -> None:
        self._events: list[_RecordedEvent] = []
        self.sample_count = 0

    def add(self, at_s: float, kind: str, **fields: Any) -> None:
        """Add an event, such as `add(1, "phase", phase="steady", state="begin")`."""
        rank = RANK_BY_KIND.get(kind, DEFAULT_RANK)
        self._events.append(_RecordedEvent(round(at_s, 4), rank, kind, fields))

    def add_sample(
        self, at_s: float, series: str, target: str, value: float | None, reason: str | None = None
    ) -> None:
        """Add a sample. The value None is missing, for `reason` or else by `PROBE_TIMEOUT_S`."""
        fields: dict[str, Any] = {
            "series": series,
            "target": target,
            "value": None if value is None else round(float(value), 4),
            "probe": "simulator",
            "took_ms": 0.0,
        }
        if value is None:
            fields["reason"] = reason or timeout_reason(PROBE_TIMEOUT_S)
        self._events.append(_RecordedEvent(round(at_s, 4), DEFAULT_RANK, "sample", fields))
        self.sample_count += 1

    def sorted_events(self) -> list[Event]:
        ordered = sorted(self._events, key=attrgetter("at_s", "rank"))
        return [
            Event(seq, event.at_s, event.kind, cause=None, fields=event.fields)
            for seq, event in enumerate(ordered)
        ]


def timeout_reason(timeout_s: int) -> str:
    """Return why a sample is missing if its probe gave up."""
    return f"timed out after {timeout_s} s"


def record_run_start(
    events: EventCollector,
    experiment: Experiment,
    plan: RunPlan,
    platform: Platform,
    header: Mapping[str, Any],
) -> None:
    """Record the opening event, all that is planned, and the first nodes and pods.

    `header` has further fields of the opening event, such as the command that made the run.
    """
    events.add(
        0.0,
        "run",
        format=FORMAT,
        experiment=experiment.model_dump(mode="json"),
        fixes=list(experiment.load_record.fixes),
        probes=_simulated_probes(experiment),
        seed=experiment.seed,
        world="simulated",
        settings=_describe_settings(plan, platform),
        **(_empty_header() | dict(header)),
    )

    for phase in plan.phases():
        events.add(phase.begin_s, "phase", phase=phase.name, state="begin")
        events.add(phase.end_s, "phase", phase=phase.name, state="end")
    _record_load_profiles(events, plan)
    for number, planned in enumerate(plan.faults):
        _record_fault(events, number, planned, platform.nodes.names)

    for node in platform.nodes.names:
        events.add(INITIAL_STATE_AT_S, "node", node=node, ready="True")
    for row in range(plan.pod_count):
        pod = f"app-{platform.pods.number[row]}"
        node = platform.nodes.names[platform.pods.node[row]]
        events.add(
            INITIAL_STATE_AT_S, "pod", pod=pod, node=node, change="running", reason="at start"
        )


def record_run_end(events: EventCollector, plan: RunPlan, platform: Platform) -> None:
    """Record where the log lines have gone, and the end of the run.

    Raises:
        ArithmeticError: the model has lost or invented log lines.
    """
    end_s = float(plan.end_s)
    # The model has no way to duplicate a line, and `_count_log_lines` checks that none is lost.
    events.add(end_s, "accounting", **_count_log_lines(platform), unaccounted=0, duplicates=0)
    events.add(end_s, "lab", cpu_cores_mean=None, samples=events.sample_count, samples_late=0)
    events.add(end_s, "end", status="completed", reason="")


def _simulated_probes(experiment: Experiment) -> list[str]:
    """Return the probes whose series the model writes."""
    probes = ["nodes", "pods", "node_cpu", "cri", "kafka", "tallies"]
    if experiment.workload.consul_and_vault:
        probes += ["gossip", "agent_read_ms", "consul_read_ms", "consul_write_ms"]
        probes += ["vault", "vault_login", "lb", "lb_answer_ms", "deploys"]
    return probes


def _describe_settings(plan: RunPlan, platform: Platform) -> dict[str, Any]:
    return {
        "caps": {"app_cap_cores": round(platform.nodes.cap_cores, 4), "app_nodes": plan.node_count},
        "costs": asdict(platform.costs),
        "timers": asdict(platform.timers),
        "workload": {
            "pods": plan.pod_count,
            "requests_per_s": plan.requests_per_s,
            "flood_asks_per_s": plan.burst_requests_per_s,
        },
    }


def _empty_header() -> dict[str, Any]:
    """Return the fields in which a run on containers says where and how it was made."""
    return {
        "host": {},
        "started_utc": None,
        "command": "",
        "git": {},
        "versions": {},
        "calibration": {},
    }


def _record_load_profiles(events: EventCollector, plan: RunPlan) -> None:
    events.add(plan.steady_begin_s, "locust", change="start", profile="steady")
    if not plan.has_log_burst:
        return

    events.add(plan.flood_begin_s, "step", step="flood", state="begin")
    events.add(plan.flood_begin_s, "locust", change="stop", profile="steady")
    events.add(plan.flood_begin_s, "locust", change="start", profile="flood")

    events.add(plan.recovery_begin_s, "step", step="flood", state="end")
    events.add(plan.recovery_begin_s, "locust", change="stop", profile="flood")
    events.add(plan.recovery_begin_s, "locust", change="start", profile="steady")


def _record_fault(
    events: EventCollector, number: int, planned: PlannedFault, app_nodes: Sequence[str]
) -> None:
    name = planned.fault.fault  # This field of a fault is its name, such as "pause-broker".
    events.add(planned.inject_s, "step", step=name, state="begin")
    events.add(planned.heal_s, "step", step="release", state="begin")

    moments_s = {
        "open": planned.inject_s,
        "injected": planned.inject_s,
        "witnessed": planned.inject_s + EFFECT_DELAY_S,
        "healed": planned.heal_s,
        "closed": planned.heal_s,
    }
    for change, at_s in moments_s.items():
        fields = planned.fault.history_fields(app_nodes) if change == "open" else {}
        fields |= {"fault": name, "target": "simulator", "change": change, "number": number}
        events.add(at_s, "fault", **fields)


def _count_log_lines(platform: Platform) -> dict[str, int]:
    """Round the model's fractional counts of log lines so that they add up exactly."""
    lines = platform.lines
    pods = platform.pods
    written = round(lines.written)
    gone = round(platform.lifecycle.lost_lines)
    backlog = round(float(pods.backlog_lines[pods.node != NO_NODE].sum()))

    # Deriving this count makes the four add up despite rounding. It must match the model's own.
    delivered = written - backlog - gone
    if abs(delivered - lines.delivered) > ROUNDING_LINES_MAX:
        problem = f"{lines.delivered:.1f} lines were delivered, {delivered} are left over"
        raise ArithmeticError(problem)
    return {"written": written, "delivered": delivered, "backlog": backlog, "gone_with_pod": gone}
