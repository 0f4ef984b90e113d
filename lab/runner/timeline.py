"""Computes the steps of a run and their times before it starts."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.experiments.experiment import Experiment
from lab.experiments.time_lapse import only_outage

Action = Literal["begin-phase", "heal", "inject", "flood", "steady-load", "backlog"]
HOLD_S_MAX = 3600.0
"""A held run ends after the longest recovery phase that any experiment can have, so that a forgotten one does not fill the disk."""


@dataclass(frozen=True, slots=True)
class TimelineStep:
    """Describes one scheduled action of a run.

    Args:
        at_s: seconds after the steady phase.
        action: what to do.
        name: the phase, the step's name in the history, or the state of the backlog.
        fault: index of the fault or remedy in `Experiment.actions`, for heal and inject.
        waits_for: indexes of the faults whose injections and heals must have finished, if they have begun.
    """

    at_s: float
    action: Action
    name: str
    fault: int | None = None
    waits_for: tuple[int, ...] = ()


_ACTION_ORDER: dict[Action, int] = {"heal": 0, "begin-phase": 1, "inject": 2, "flood": 3, "steady-load": 4}
"""This sorts simultaneous steps, so that Kafka is back before the flood phase begins, and a phase begins before its faults."""
_BACKLOG_ORDER = {"end": -1, "pause": 1.5, "write": 2.5, "rest": 2.5}
"""The lines are counted just before Kafka's pause and just before its return, and the writing begins once Kafka is paused."""


def timeline(experiment: Experiment) -> list[TimelineStep]:
    """Return all steps sorted by time, priority and position in the file. Empty phases are skipped, except recovery."""
    flood_s = experiment.outage_s
    recovery_at_s = flood_s + experiment.flood_s
    all_faults = tuple(range(len(experiment.faults)))
    steps: list[TimelineStep] = []
    if experiment.outage_s:
        steps.append(TimelineStep(0, "begin-phase", "outage"))
    if experiment.flood_s:
        steps.append(TimelineStep(flood_s, "begin-phase", "flood", waits_for=all_faults))
    if experiment.flood_s and experiment.workload.flood_lines_per_s:
        steps += [TimelineStep(flood_s, "flood", "flood"), TimelineStep(recovery_at_s, "steady-load", "flood")]
    steps.append(TimelineStep(recovery_at_s, "begin-phase", "recovery", waits_for=all_faults))
    for number, act in enumerate(experiment.actions):
        over = "release" if number < len(experiment.faults) else "remedy-over"
        steps.append(TimelineStep(act.inject_at_s, "inject", act.name, number))
        steps.append(TimelineStep(act.heal_at_s, "heal", over, number))
    if lapse := experiment.time_lapse:
        times_s = {"pause": lapse.begin_s, "write": lapse.begin_s, "rest": lapse.rest_at_s, "end": lapse.return_s}
        outage = only_outage(experiment.faults)
        kafka_fault = tuple(number for number, fault in enumerate(experiment.faults) if fault is outage)
        steps += [TimelineStep(at_s, "backlog", state, waits_for=kafka_fault) for state, at_s in times_s.items()]
    return sorted(
        steps, key=lambda step: (step.at_s, _BACKLOG_ORDER[step.name] if step.action == "backlog" else _ACTION_ORDER[step.action])
    )


def next_step(steps: Sequence[TimelineStep], is_changing: Callable[[int], bool]) -> TimelineStep | None:
    """Return which of the remaining steps to take next, or None if all must wait for now.

    While the first step waits for its faults, later injections and heals of other faults go ahead of it. All else keeps its order.
    """
    first = steps[0]
    if not any(is_changing(number) for number in first.waits_for):
        return first
    for step in steps:
        if step.fault is not None and step.fault not in first.waits_for:
            return step if step.at_s > first.at_s else None
    return None


def timeline_end_s(experiment: Experiment) -> float:
    """Return the end of the recovery phase in seconds after the steady phase. The user may end a held run sooner."""
    return experiment.outage_s + experiment.flood_s + (HOLD_S_MAX if experiment.hold else experiment.recovery_s)
