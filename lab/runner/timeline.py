"""Computes the *timeline* of a run: the steps that follow its steady phase, and their times.

The timeline depends only on the experiment. `lab.runner.phases` follows it, and `--dry-run` prints
it. For example, `log-burst` has these steps:

     0 s  begin-phase outage, inject pause-broker
    40 s  heal, begin-phase flood, start-burst
    60 s  begin-phase recovery, end-burst

The *flood* is the phase after an outage of Kafka. It may have a synthetic *burst* of log lines.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.experiments.experiment import Experiment
from lab.experiments.time_lapse import find_kafka_outage

BacklogStep = Literal["count-lines-before", "start-backlog", "stop-backlog", "count-lines-after"]
StepKind = Literal["begin-phase", "inject", "heal", "start-burst", "end-burst"] | BacklogStep

HOLD_S_MAX = 3600.0
"""A run with `--hold` ends after the longest recovery phase that any experiment can have, so that a
forgotten run does not fill the disk."""

_ORDER_AT_SAME_TIME: tuple[StepKind, ...] = (
    "count-lines-after",  # The pods' log lines are counted just before Kafka returns.
    "heal",  # Kafka is back before the flood phase begins.
    "begin-phase",  # A phase begins before its faults.
    "count-lines-before",  # The lines are also counted just before Kafka's outage.
    "inject",
    "start-backlog",  # The pods begin to write extra lines once Kafka is away.
    "stop-backlog",
    "start-burst",
    "end-burst",
)


@dataclass(frozen=True, slots=True)
class TimelineStep:
    """Describes one scheduled step of a run."""

    at_s: float  # seconds after the steady phase
    kind: StepKind
    name: str  # what the history calls the step, such as "outage" or "pause-broker"
    fault_index: int | None = None  # what to inject or heal, in `Experiment.faults`
    waits_for: tuple[int, ...] = ()  # the faults whose running injections and heals must end first


def timeline(experiment: Experiment) -> list[TimelineStep]:
    """Return all steps by time, then by `_ORDER_AT_SAME_TIME`, then by their place in the file."""
    steps = [*_phase_steps(experiment), *_fault_steps(experiment), *_backlog_steps(experiment)]
    return sorted(steps, key=lambda step: (step.at_s, _ORDER_AT_SAME_TIME.index(step.kind)))


def _phase_steps(experiment: Experiment) -> list[TimelineStep]:
    """Return the steps of the phases and of the log burst. An empty outage or flood is left out."""
    flood_at_s = experiment.outage_s
    recovery_at_s = flood_at_s + experiment.flood_s
    all_faults = tuple(range(len(experiment.faults)))

    steps = []
    if experiment.outage_s:
        steps.append(TimelineStep(0, "begin-phase", "outage"))
    if experiment.flood_s:
        steps.append(TimelineStep(flood_at_s, "begin-phase", "flood", waits_for=all_faults))
        if experiment.workload.flood_lines_per_s:
            steps.append(TimelineStep(flood_at_s, "start-burst", name="flood"))
            steps.append(TimelineStep(recovery_at_s, "end-burst", name="flood"))
    steps.append(TimelineStep(recovery_at_s, "begin-phase", "recovery", waits_for=all_faults))
    return steps


def _fault_steps(experiment: Experiment) -> list[TimelineStep]:
    steps = []
    for index, fault in enumerate(experiment.faults):
        steps.append(TimelineStep(fault.inject_at_s, "inject", fault.name, fault_index=index))
        steps.append(TimelineStep(fault.heal_at_s, "heal", "release", fault_index=index))
    return steps


def _backlog_steps(experiment: Experiment) -> list[TimelineStep]:
    """Return the steps that make the pods write the logs of a long outage during a short one."""
    time_lapse = experiment.time_lapse
    if not time_lapse:
        return []

    outage = find_kafka_outage(experiment.faults)
    kafka_fault = tuple(number for number, fault in enumerate(experiment.faults) if fault is outage)
    return [
        TimelineStep(time_lapse.begin_s, "count-lines-before", "pause", waits_for=kafka_fault),
        TimelineStep(time_lapse.begin_s, "start-backlog", "write", waits_for=kafka_fault),
        TimelineStep(time_lapse.rest_at_s, "stop-backlog", "rest", waits_for=kafka_fault),
        TimelineStep(time_lapse.return_s, "count-lines-after", "end", waits_for=kafka_fault),
    ]


def next_step(
    steps: Sequence[TimelineStep], is_changing: Callable[[int], bool]
) -> TimelineStep | None:
    """Return which of the remaining steps to take next, or None if all must wait for now.

    This is the first step, unless that waits for a fault that is just being injected or healed, as
    `is_changing` tells. Then only a later injection or heal of another fault may overtake it. For
    example, a slow pause of Kafka holds up the writing of the backlog, but not a `kill-pod`.
    """
    first = steps[0]
    if not any(is_changing(number) for number in first.waits_for):
        return first

    injections_and_heals = [step for step in steps if step.fault_index is not None]
    unblocked = [step for step in injections_and_heals if step.fault_index not in first.waits_for]
    # Steps that are due at the same time keep their order.
    if unblocked and unblocked[0].at_s > first.at_s:
        return unblocked[0]
    return None


def timeline_end_s(experiment: Experiment) -> float:
    """Return the latest end of the recovery phase, in seconds after the steady phase."""
    recovery_s = HOLD_S_MAX if experiment.hold else experiment.recovery_s
    return experiment.outage_s + experiment.flood_s + recovery_s
