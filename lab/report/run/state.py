"""Computes the state of a run in progress, for the terminal's live view and the live page.

Pass each event to `RunTracker.observe`; `RunTracker.snapshot` then returns the `RunState` at a
given moment. Nothing here draws, or reads a clock or a file.
"""

import math
import threading
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from lab.checkers.consul_latency import WINDOW_READS_MIN, capped_p99
from lab.checkers.consul_reads import READ_WINDOW_S, found_no_agent
from lab.checkers.incident_clock import (
    FLOOD_START,
    KAFKA_RETURN,
    LAST_KAFKA_RETURN,
    STEADY_END,
    STEADY_START,
    IncidentClock,
    name_first_fault,
)
from lab.checkers.result import LinkResult
from lab.checkers.run_times import settled_at_s
from lab.checkers.series import Series, peak_value, present_values, samples_between
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.faults.effects import Effect
from lab.history.faults import declared_fields
from lab.history.history import Event, Sample
from lab.report.events import describe_event

PLAN_TOLERANCE_S = 0.5
"""The clock keeps its planned zero if Kafka returns this close to it, because a new zero makes
every browser rebuild its page."""
CONSUL_READS_KEPT_MAX = 4000
"""This many reads cover a steady phase of half an hour."""
STEADY_GRACE_S = 2.0
STEADY_STEP_S = 60.0
"""Sizing lengthens the steady phase. Its plan grows by a step when it is `STEADY_GRACE_S` late."""
HOLD_STEP_S = 300.0
"""A held run has no planned end, so its time axis grows by this much whenever it is full."""

TIMED_PHASES = ("steady", "outage", "flood", "recovery")
CONSUL_READ_SERIES = ("agent_read_ms", "consul_read_ms")
SPARKLINE_ROW_BY_SERIES = {
    **dict.fromkeys(CONSUL_READ_SERIES, "p99"),
    "members_alive": "members",
    "log_backlog_bytes_max": "backlog",
}
ROWS_SHOWING_MINIMUM = {"members"}
"""These sparklines show the lowest value of each second instead of the highest."""


@dataclass(frozen=True, slots=True)
class LinkStatus:
    """Holds the status of one link so far: fired, quiet, unknown or unmeasured."""

    link: int
    title: str
    status: str
    fired_at_s: float | None
    recovered_at_s: float | None

    @classmethod
    def of(cls, result: LinkResult) -> "LinkStatus":
        """Reduce a checker's result to what the terminal shows."""
        return cls(
            result.link, result.title, result.status, result.fired_at_s, result.recovered_at_s
        )


@dataclass(frozen=True, slots=True)
class OpenFault:
    """Describes a fault that the run has not closed yet.

    Args:
        name: of the fault.
        change: its latest state: open, injected, witnessed, healed.
        heal_at_s: when the run heals it; None if the experiment does not say.
    """

    name: str
    change: str
    heal_at_s: float | None


def _empty_sparklines() -> dict[str, dict[int, float]]:
    return {row: {} for row in SPARKLINE_ROW_BY_SERIES.values()}


@dataclass(slots=True)
class RunState:
    """Holds the state of a run at one moment. Times are seconds on the run clock.

    Args:
        experiment: as in the history; empty before the first event.
        simulated: whether the run is simulated.
        at_s: the moment.
        phase: name of the phase, or how the run ended.
        begun: start of each phase so far.
        ended: how and why the run ended; empty while it is in progress.
        nodes: for each node, the times and values of its Ready condition.
        rows: for each sparkline, one value per second; seconds without a sample are missing.
        values: newest value of each `(series, target)`.
        p99_ms: of Consul's latest reads, through agents or at the servers, whichever is higher.
        p99_steady_ms: of the reads through agents in the steady phase.
        kafka_returns_s: when the faults of the broker were healed.
        faults: the open faults, by name and target.
        links: the links as judged so far; None before the first judgement.
    """

    experiment: Mapping[str, Any] = field(default_factory=dict)
    simulated: bool = False
    at_s: float = 0.0
    phase: str = "start"
    begun: dict[str, float] = field(default_factory=dict)
    ended: str = ""
    nodes: dict[str, Sequence[tuple[float, str]]] = field(default_factory=dict)
    rows: dict[str, dict[int, float]] = field(default_factory=_empty_sparklines)
    values: dict[tuple[str, str], float | None] = field(default_factory=dict)
    p99_ms: float | None = None
    p99_steady_ms: float | None = None
    kafka_returns_s: tuple[float, ...] = ()
    faults: dict[tuple[str, str], OpenFault] = field(default_factory=dict)
    links: Sequence[LinkStatus] | None = None

    @property
    def origin_s(self) -> float:
        """Return the start of the steady phase, or 0 before it. Elapsed time counts from here."""
        return self.begun.get("steady", 0.0)

    @property
    def phase_elapsed_s(self) -> float:
        return self.at_s - self.begun.get(self.phase, 0.0)

    @property
    def has_open_end(self) -> bool:
        """Return whether the phase is a steady one that sizing has lengthened, or is held."""
        if self.phase == "steady":
            return self.planned_s("steady") != self.experiment.get("steady_s")
        return self.phase == "recovery" and bool(self.experiment.get("hold"))

    @property
    def left_s(self) -> float | None:
        """Return the time to the planned end; None before the steady phase and after the run."""
        phases, end_s = self.phase_schedule()
        if self.ended or not phases:
            return None
        return max(0.0, end_s - self.at_s)

    @property
    def clock(self) -> IncidentClock:
        """Return the report's clock. Its zero may still lie ahead, so it is taken from the plan."""
        spans = self.phase_spans()
        if not spans:
            return IncidentClock(self.origin_s, STEADY_START)
        _, _, steady_end_s = spans[0]

        faults = self.experiment.get("faults", ())
        outages = [fault for fault in faults if Effect.KAFKA_AWAY in _effects(fault)]
        heals_s = [fault["heal_at_s"] for fault in outages if _has_time(fault, "heal_at_s")]
        if heals_s:
            return self._clock_of_kafkas_return(steady_end_s + max(heals_s), len(heals_s))

        timed_faults = [fault for fault in faults if _has_time(fault, "inject_at_s")]
        if timed_faults:
            first = min(timed_faults, key=lambda fault: fault["inject_at_s"])
            zero_s = steady_end_s + first["inject_at_s"]
            return IncidentClock(zero_s, name_first_fault(_effects(first)))

        if self.planned_s("flood"):
            return IncidentClock(steady_end_s + (self.planned_s("outage") or 0.0), FLOOD_START)
        return IncidentClock(steady_end_s, STEADY_END)

    def _clock_of_kafkas_return(self, planned_s: float, outages: int) -> IncidentClock:
        event = KAFKA_RETURN if outages == 1 else LAST_KAFKA_RETURN
        has_returned = len(self.kafka_returns_s) >= outages
        if has_returned and abs(self.kafka_returns_s[-1] - planned_s) > PLAN_TOLERANCE_S:
            return IncidentClock(self.kafka_returns_s[-1], event)
        return IncidentClock(planned_s, event)

    def planned_s(self, phase: str) -> float | None:
        """Return the planned length of a phase, if any. A phase with an open end grows in steps."""
        if phase == self.phase == "steady" and (steady_s := self.experiment.get("steady_s")):
            overdue_s = self.phase_elapsed_s - steady_s - STEADY_GRACE_S
            steps = max(0, math.ceil(overdue_s / STEADY_STEP_S))
            return float(steady_s + STEADY_STEP_S * steps)

        if phase == "recovery" and self.experiment.get("hold"):
            held_s = self.at_s - self.begun.get(phase, self.at_s)
            return HOLD_STEP_S * (1 + held_s // HOLD_STEP_S)

        return self.experiment.get(f"{phase}_s") if phase in TIMED_PHASES else None

    def phase_schedule(self) -> tuple[list[tuple[str, float]], float]:
        """Return the timed phases with their real or planned start, and the run's planned end.

        For example: `([("steady", 0), ("outage", 30)], 90)`. The list is empty until the steady
        phase begins.
        """
        phases = [(phase, at_s) for phase, at_s in self.begun.items() if phase in TIMED_PHASES]
        if not phases:
            return [], self.at_s

        current, begin_s = phases[-1]
        end_s = begin_s + (self.planned_s(current) or 0.0)
        for phase in TIMED_PHASES[TIMED_PHASES.index(current) + 1 :]:
            if length_s := self.planned_s(phase):
                phases.append((phase, end_s))
                end_s += length_s
        return phases, end_s

    def phase_spans(self) -> list[tuple[str, float, float]]:
        """Return the name, start and end of each phase of the schedule."""
        phases, run_end_s = self.phase_schedule()
        ends_s = [begin_s for _, begin_s in phases[1:]] + [run_end_s]
        return [(*phase, end_s) for phase, end_s in zip(phases, ends_s, strict=False)]


def _effects(fault: Mapping[str, Any]) -> list[str]:
    """Return the effects of a planned fault, which the history records only at its injection."""
    return list(declared_fields(fault.get("fault"), fault)["effects"])


def _has_time(fault: Mapping[str, Any], name: str) -> bool:
    return isinstance(fault.get(name), int | float)


def _p99(reads: Series) -> float | None:
    """Return the p99 as link 6 computes it, or the slowest read if there are too few for that."""
    if len(reads) < WINDOW_READS_MIN:
        return peak_value(reads)
    return capped_p99(present_values(reads))


class RunTracker:
    """Collects a run's events, thread-safely. Each changes `state`, so draw from `snapshot`."""

    def __init__(self) -> None:
        self.state = RunState()
        self._reads = {
            series: deque[Sample](maxlen=CONSUL_READS_KEPT_MAX) for series in CONSUL_READ_SERIES
        }
        self._sized_at_s = 0.0
        self._node_stops = 0  # This many faults have stopped nodes, and are not healed yet.
        self._nodes_started_s = -math.inf
        self._times_opened: Counter[str] = Counter()
        self._lock = threading.Lock()

    def observe(self, event: Event) -> str | None:  # noqa: C901  # Each kind of event has a case.
        """Process an event, and return a sentence if the event is worth a line of output."""
        with self._lock:
            self.state.at_s = max(self.state.at_s, event.at_s)
            match event.kind:
                case "run":
                    self.state.experiment = event.get("experiment", {})
                    self.state.simulated = event.get("world") == "simulated"
                case "correction":
                    self.state.experiment = event["experiment"]
                case "sample":
                    self._observe_sample(event)
                case "node":
                    return self._observe_node(event["node"], event["ready"], event.at_s)
                case "phase" if event["state"] == "begin":
                    return self._begin_phase(event["phase"], event.at_s)
                case "phase" if event["phase"] == "steady":
                    self._end_steady_phase(event.at_s)
                case "sizing":
                    self._sized_at_s = event.at_s
                case "fault":
                    self._count_node_stops(event)
                    return self._observe_fault(event["fault"], event["target"], event["change"])
                case "action" | "recovery":
                    return describe_event(event)
                case "end":
                    return self._end_run(event["status"], event.get("reason"), event.at_s)
            return None

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        with self._lock:
            self.state.links = links

    def snapshot(self, now_s: float) -> RunState:
        """Return a copy of the state at `now_s`, or at the newest event if that is later."""
        with self._lock:
            state = self.state
            at_s = state.at_s if state.ended else max(state.at_s, now_s)
            return replace(
                state,
                at_s=at_s,
                p99_ms=self._latest_p99_ms(at_s),
                begun=state.begun.copy(),
                nodes=state.nodes.copy(),
                rows={name: row.copy() for name, row in state.rows.items()},
                values=state.values.copy(),
                faults=state.faults.copy(),
            )

    def _latest_p99_ms(self, at_s: float) -> float | None:
        since_s = at_s - READ_WINDOW_S
        p99s = [_p99(samples_between(reads, since_s, math.inf)) for reads in self._reads.values()]
        return max((p99 for p99 in p99s if p99 is not None), default=None)

    def _observe_node(self, node: str, ready: str, at_s: float) -> str | None:
        earlier = self.state.nodes.get(node, ())
        self.state.nodes[node] = [*earlier, (at_s, ready)]  # Snapshots share the old list.

        if not earlier or earlier[-1][1] == ready:
            return None
        return f"node {node}: Ready" if ready == "True" else f"node {node}: not Ready ({ready})"

    def _begin_phase(self, phase: str, at_s: float) -> str:
        self.state.phase = phase
        self.state.begun[phase] = at_s

        length_s = self.state.planned_s(phase)
        return f"phase {phase}" if length_s is None else f"phase {phase} of {length_s:.0f} s"

    def _end_steady_phase(self, end_s: float) -> None:
        """Compute the steady p99 from the reads after the nodes were sized and had settled."""
        sized_s = min(self._sized_at_s, end_s - self.state.experiment.get("steady_s", 0.0))
        begin_s = max(settled_at_s(self.state.origin_s, end_s), sized_s)
        reads = samples_between(self._reads["agent_read_ms"], begin_s, end_s)
        self.state.p99_steady_ms = _p99(reads)

    def _end_run(self, status: str, reason: str | None, at_s: float) -> str:
        self.state.phase = status
        self.state.begun[status] = at_s
        self.state.ended = f"{status}: {reason}" if reason else status
        return f"run {self.state.ended}"

    def _observe_sample(self, event: Event) -> None:
        series = event["series"]
        value = event["value"]
        self.state.values[series, event["target"]] = value

        if value is None and self._was_asked(event):
            value = TIMED_OUT_MS.get(series)  # No answer counts as the slowest answer.
        if value is None or series not in SPARKLINE_ROW_BY_SERIES:
            return
        if series in self._reads:
            self._reads[series].append(Sample(event.at_s, value))

        row_name = SPARKLINE_ROW_BY_SERIES[series]
        row = self.state.rows[row_name]
        worst = min if row_name in ROWS_SHOWING_MINIMUM else max
        second = int(event.at_s)
        row[second] = worst(row.get(second, value), value)

    def _was_asked(self, failed: Event) -> bool:
        """Return whether a failed probe got as far as asking its subject."""
        if failed.reason_code == ReasonCode.NOT_ASKED:
            return False
        if failed["series"] != "agent_read_ms":
            return True

        # Without an agent, a running pod or its node, a read fails however fast Consul is.
        has_no_pods = self.state.values.get(("pods_running", "lab")) == 0
        sent_s = failed.get("started_s") or failed.at_s
        may_be_on_stopped_node = self._node_stops > 0 or sent_s <= self._nodes_started_s
        return not (has_no_pods or may_be_on_stopped_node or found_no_agent(failed))

    def _count_node_stops(self, fault: Event) -> None:
        if Effect.NODES_STOPPED not in _effects({"fault": fault["fault"]}):
            return
        if fault["change"] == "injected":
            self._node_stops += 1
        elif fault["change"] == "healed":
            self._node_stops = max(0, self._node_stops - 1)
            self._nodes_started_s = fault.at_s

    def _observe_fault(self, name: str, target: str, change: str) -> str:
        if change == "healed" and _takes_kafka_away(name, target):
            self.state.kafka_returns_s += (self.state.at_s,)

        faults = self.state.faults
        if change == "open":
            faults[name, target] = OpenFault(name, change, self._next_heal_at_s(name))
            self._times_opened[name] += 1
        elif change == "closed":
            faults.pop((name, target), None)
        elif (name, target) in faults:
            faults[name, target] = replace(faults[name, target], change=change)
        return f"fault {name} on {target}: {change}"

    def _next_heal_at_s(self, name: str) -> float | None:
        """Return when the next fault of this name is due to be healed."""
        planned = []
        for fault in self.state.experiment.get("faults", ()):
            is_timed = _has_time(fault, "inject_at_s") and _has_time(fault, "heal_at_s")
            if is_timed and fault.get("fault") == name:
                planned.append(fault)
        # Faults of one name open in order of injection.
        planned.sort(key=lambda fault: fault["inject_at_s"])
        upcoming = planned[self._times_opened[name] :]

        phases, _ = self.state.phase_schedule()
        if len(phases) < 2 or not upcoming:
            return None
        _, steady_end_s = phases[1]  # A fault's times count from the end of the steady phase.
        return steady_end_s + float(upcoming[0]["heal_at_s"])


def _takes_kafka_away(fault: str, target: str) -> bool:
    return target == "broker" or Effect.KAFKA_AWAY in _effects({"fault": fault})
