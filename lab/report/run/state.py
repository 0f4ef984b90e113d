"""Computes the state of a run from its events, independently of drawing, clocks and files.

Pass each event to `RunTracker.observe`; `RunTracker.snapshot` returns the state at a given moment.
"""

import math
import threading
from collections import Counter, deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from lab.checkers.consul_reads import found_no_agent
from lab.checkers.incident_clock import (
    FLOOD_START,
    KAFKA_RETURN,
    LAST_KAFKA_RETURN,
    STEADY_END,
    STEADY_START,
    IncidentClock,
    name_first_fault,
)
from lab.checkers.links.consul_slow import READ_WINDOW_S, WINDOW_READS_MIN, capped_p99
from lab.checkers.result import LinkResult
from lab.checkers.run_times import settled_at_s
from lab.checkers.series import Series, peak_value, present_values, samples_between
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.faults.effects import Effect
from lab.history.history import Event, Sample
from lab.history.older import declared_fields
from lab.report.events import describe_event

PLAN_TOLERANCE_S = 0.5
"""The clock keeps its planned zero if Kafka returns this close to it, because a new zero makes every browser rebuild its page."""
CONSUL_READS_KEPT_MAX = 4000
"""This many reads cover a steady phase of half an hour."""
STEADY_STEP_S, STEADY_GRACE_S = 60.0, 2.0
"""Sizing lengthens the steady phase. Once the phase is overdue by the second time, its plan grows by the first."""
HOLD_STEP_S = 300.0
"""A held run has no planned end, so its time axis grows by this much whenever it is full."""
TIMED_PHASES = ("steady", "outage", "flood", "recovery")
CONSUL_READ_SERIES = ("agent_read_ms", "consul_read_ms")
SPARKLINE_ROW_BY_SERIES = {
    **dict.fromkeys(CONSUL_READ_SERIES, "p99"),
    "members_alive": "members",
    "log_backlog_bytes_max": "backlog",
}
"""These series are drawn over time, each in the named row."""
ROWS_SHOWING_MINIMUM = {"members"}
"""These rows show the lowest value of each second instead of the highest."""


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
        return cls(result.link, result.title, result.status, result.fired_at_s, result.recovered_at_s)


@dataclass(frozen=True, slots=True)
class OpenFault:
    """An open fault is one that has not been closed yet.

    Args:
        name: of the fault.
        change: its latest state: open, injected, witnessed, healed.
        heal_at_s: when the run heals it; None if the experiment does not say.
    """

    name: str
    change: str
    heal_at_s: float | None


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
        p99_ms: the higher of the reads through agents and at the servers, in the last window of link 6.
        p99_steady_ms: of the reads through agents in the steady phase.
        kafka_returns_s: when the faults of the broker were healed.
        faults: those that are not closed, by name and target.
        links: the links as judged so far; None before the first judgement.
    """

    experiment: Mapping[str, Any] = field(default_factory=dict)
    simulated: bool = False
    at_s: float = 0.0
    phase: str = "start"
    begun: dict[str, float] = field(default_factory=dict)
    ended: str = ""
    nodes: dict[str, Sequence[tuple[float, str]]] = field(default_factory=dict)
    rows: dict[str, dict[int, float]] = field(default_factory=lambda: {row: {} for row in SPARKLINE_ROW_BY_SERIES.values()})
    values: dict[tuple[str, str], float | None] = field(default_factory=dict)
    p99_ms: float | None = None
    p99_steady_ms: float | None = None
    kafka_returns_s: tuple[float, ...] = ()
    faults: dict[tuple[str, str], OpenFault] = field(default_factory=dict)
    links: Sequence[LinkStatus] | None = None

    @property
    def origin_s(self) -> float:
        """Return the start of the steady phase, or 0 before it. The elapsed time counts from here."""
        return self.begun.get("steady", 0.0)

    @property
    def clock(self) -> IncidentClock:
        """Return the clock of the report. Its zero may still lie ahead, so it is taken from the plan."""
        phases, end_s = self.phase_schedule()
        if not phases:
            return IncidentClock(self.origin_s, STEADY_START)
        steady_end_s, faults = phases[1][1] if len(phases) > 1 else end_s, self.experiment.get("faults", ())
        if heals_s := _numbers(fault.get("heal_at_s") for fault in faults if Effect.KAFKA_AWAY in _effects(fault)):
            zero_s = steady_end_s + max(heals_s)
            if len(self.kafka_returns_s) >= len(heals_s) and abs(self.kafka_returns_s[-1] - zero_s) > PLAN_TOLERANCE_S:
                zero_s = self.kafka_returns_s[-1]
            return IncidentClock(zero_s, KAFKA_RETURN if len(heals_s) == 1 else LAST_KAFKA_RETURN)
        if injections_s := _numbers(fault.get("inject_at_s") for fault in faults):
            first = next(fault for fault in faults if fault.get("inject_at_s") == min(injections_s))
            return IncidentClock(steady_end_s + min(injections_s), name_first_fault(_effects(first)))
        if self.planned_s("flood"):
            return IncidentClock(steady_end_s + (self.planned_s("outage") or 0.0), FLOOD_START)
        return IncidentClock(steady_end_s, STEADY_END)

    @property
    def phase_elapsed_s(self) -> float:
        """Return the seconds since the phase began."""
        return self.at_s - self.begun.get(self.phase, 0.0)

    def planned_s(self, phase: str) -> float | None:
        """Return the planned length of a phase, or None if it has none. A phase whose end is open is extended in steps."""
        if phase == self.phase == "steady" and (steady_s := self.experiment.get("steady_s")):
            return float(steady_s + STEADY_STEP_S * max(0, math.ceil((self.phase_elapsed_s - steady_s - STEADY_GRACE_S) / STEADY_STEP_S)))
        if phase == "recovery" and self.experiment.get("hold"):
            return HOLD_STEP_S * (1 + (self.at_s - self.begun.get(phase, self.at_s)) // HOLD_STEP_S)
        return self.experiment.get(f"{phase}_s") if phase in TIMED_PHASES else None

    def phase_schedule(self) -> tuple[list[tuple[str, float]], float]:
        """Return the timed phases with their real or planned start, and the planned end. The list is empty before the steady phase."""
        phases = [(phase, begin_s) for phase, begin_s in self.begun.items() if phase in TIMED_PHASES]
        if not phases:
            return [], self.at_s
        current, begin_s = phases[-1]
        end_s = begin_s + (self.planned_s(current) or 0.0)
        for phase in TIMED_PHASES[TIMED_PHASES.index(current) + 1 :]:
            if length_s := self.planned_s(phase):
                phases.append((phase, end_s))
                end_s += length_s
        return phases, end_s

    @property
    def left_s(self) -> float | None:
        """Return the seconds until the planned end, or None before the steady phase and after the run."""
        phases, end_s = self.phase_schedule()
        return None if self.ended or not phases else max(0.0, end_s - self.at_s)


def _effects(fault: Mapping[str, Any]) -> list[str]:
    """Return the effects of a planned fault, which the history records only when it is injected."""
    return list(declared_fields(fault.get("fault"), fault)["effects"])


def _numbers(values: Iterable[object]) -> list[float]:
    return [value for value in values if isinstance(value, int | float)]


def _p99(reads: Series) -> float | None:
    """Return the p99 as link 6 computes it. If there are too few reads for that, return the slowest."""
    return capped_p99(present_values(reads)) if len(reads) >= WINDOW_READS_MIN else peak_value(reads)


class RunTracker:
    """Collects the events of a run, and is thread-safe. Each event changes `state`, so drawing must use `snapshot`."""

    def __init__(self) -> None:
        self.state = RunState()
        self._reads = {series: deque[Sample](maxlen=CONSUL_READS_KEPT_MAX) for series in CONSUL_READ_SERIES}
        self._sized_at_s = 0.0
        self._opened: Counter[str] = Counter()
        self._lock = threading.Lock()

    def observe(self, event: Event) -> str | None:  # noqa: C901  # Each kind of event has a case.
        """Process an event, and return a sentence if the event is worth a line of output."""
        with self._lock:
            state = self.state
            state.at_s = max(state.at_s, event.at_s)
            match event.kind:
                case "run":
                    state.experiment, state.simulated = event.get("experiment", {}), event.get("world") == "simulated"
                case "correction":
                    state.experiment = event["experiment"]
                case "sample":
                    self._observe_sample(event)
                case "node":
                    before, ready = state.nodes.get(event["node"], ()), event["ready"]
                    state.nodes[event["node"]] = [*before, (event.at_s, ready)]
                    if before and before[-1][1] != ready:
                        return f"node {event['node']}: {'Ready' if ready == 'True' else f'not Ready ({ready})'}"
                case "phase" if event["state"] == "begin":
                    state.phase, state.begun[event["phase"]] = event["phase"], event.at_s
                    return f"phase {state.phase}" + ("" if (length_s := state.planned_s(state.phase)) is None else f" of {length_s:.0f} s")
                case "phase" if event["phase"] == "steady":
                    sized_s = min(self._sized_at_s, event.at_s - state.experiment.get("steady_s", 0.0))
                    settled_s = max(settled_at_s(state.begun.get("steady", 0.0), event.at_s), sized_s)
                    state.p99_steady_ms = _p99(samples_between(self._reads["agent_read_ms"], settled_s, event.at_s))
                case "sizing":
                    self._sized_at_s = event.at_s
                case "fault":
                    return self._observe_fault(event["fault"], event["target"], event["change"])
                case "action" | "recovery":
                    return describe_event(event)
                case "end":
                    state.phase, state.begun[event["status"]] = event["status"], event.at_s
                    state.ended = f"{state.phase}: {event['reason']}" if event.get("reason") else state.phase
                    return f"run {state.ended}"
            return None

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        """Store the status of the links."""
        with self._lock:
            self.state.links = links

    def snapshot(self, now_s: float) -> RunState:
        """Return a copy of the state at `now_s` on the run clock, or at the newest event, if that is later."""
        with self._lock:
            state = self.state
            at_s = state.at_s if state.ended else max(state.at_s, now_s)
            copies = {name: getattr(state, name).copy() for name in ("begun", "nodes", "values", "faults")}
            p99s_ms = (_p99(samples_between(reads, at_s - READ_WINDOW_S, math.inf)) for reads in self._reads.values())
            p99_ms = max((one for one in p99s_ms if one is not None), default=None)
            return replace(state, at_s=at_s, p99_ms=p99_ms, rows={name: dict(row) for name, row in state.rows.items()}, **copies)

    def _observe_sample(self, event: Event) -> None:
        series, value = event["series"], event["value"]
        self.state.values[series, event["target"]] = value
        if value is None and self._was_asked(event):
            value = TIMED_OUT_MS.get(series)  # No answer counts as the slowest answer.
        if value is None or series not in SPARKLINE_ROW_BY_SERIES:
            return
        if series in self._reads:
            self._reads[series].append(Sample(event.at_s, value))
        row, second = self.state.rows[SPARKLINE_ROW_BY_SERIES[series]], int(event.at_s)
        worst = min if SPARKLINE_ROW_BY_SERIES[series] in ROWS_SHOWING_MINIMUM else max
        row[second] = worst(row.get(second, value), value)

    def _was_asked(self, failed: Event) -> bool:
        """Return whether a failed probe asked its subject. Without an agent or a running pod, a read fails however fast Consul is."""
        if failed.reason_code == ReasonCode.NOT_ASKED:
            return False
        if failed["series"] != "agent_read_ms":
            return True
        has_no_pods = self.state.values.get(("pods_running", "lab")) == 0
        return not (has_no_pods or found_no_agent(failed))

    def _observe_fault(self, name: str, target: str, change: str) -> str:
        faults = self.state.faults
        if change == "healed" and (target == "broker" or Effect.KAFKA_AWAY in _effects({"fault": name})):
            self.state.kafka_returns_s += (self.state.at_s,)
        if change == "open":
            faults[name, target] = OpenFault(name, change, self._heal_at_s(name))
            self._opened[name] += 1
        elif change == "closed":
            faults.pop((name, target), None)
        elif (name, target) in faults:
            faults[name, target] = replace(faults[name, target], change=change)
        return f"fault {name} on {target}: {change}"

    def _heal_at_s(self, name: str) -> float | None:
        """Return when the next fault or remedy of this name is due to be healed. Faults of one name open in order of injection."""
        acts = (*self.state.experiment.get("faults", ()), *self.state.experiment.get("remedies", ()))
        times = [(act.get("inject_at_s"), act.get("heal_at_s")) for act in acts if name in (act.get("fault"), act.get("remedy"))]
        named = sorted((pair for pair in times if all(isinstance(at_s, int | float) for at_s in pair)), key=lambda pair: pair[0])
        phases, _ = self.state.phase_schedule()
        if len(phases) < 2 or self._opened[name] >= len(named):
            return None
        return phases[1][1] + float(named[self._opened[name]][1])  # A fault's times count from the end of the steady phase.
