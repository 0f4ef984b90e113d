"""Computes when each step of a runbook is due."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.faults.operator_action import OperatorAction
from lab.runner.actions import StartedAction


@dataclass(slots=True)
class RunbookProgress:
    """Tracks the steps of a runbook and their triggers. Times are seconds on the run clock.

    Args:
        steps: the runbook.
        origin_s: the end of the steady phase.
        fired_at_s: the time of each link that has fired.
        started: the started steps, by their place in the runbook.
        failed_at_s: the time at which a step was given up, by its place. Later steps count from then, as an operator would go on.
    """

    steps: Sequence[OperatorAction]
    origin_s: float
    fired_at_s: dict[int, float] = field(default_factory=dict)
    started: dict[int, StartedAction] = field(default_factory=dict)
    failed_at_s: dict[int, float] = field(default_factory=dict)

    @property
    def pending(self) -> list[int]:
        """Return the places of the steps that have not been taken."""
        return [number for number in range(len(self.steps)) if number not in self.started and number not in self.failed_at_s]

    @property
    def awaited_links(self) -> set[int]:
        """Return the links that a step waits for."""
        return {step.after_link for step in self.steps if step.after_link is not None} - self.fired_at_s.keys()

    def due_at_s(self, number: int) -> float | None:
        """Return the time at which a step is due, or None while its trigger has not happened."""
        trigger_s = self._trigger_at_s(number)
        return None if trigger_s is None else trigger_s + self.steps[number].wait_s

    def _trigger_at_s(self, number: int) -> float | None:
        step = self.steps[number]
        if step.after_link is not None:
            return self.fired_at_s.get(step.after_link)
        if number == 0:
            return self.origin_s
        name = step.after_action or step.after_end_of
        earlier = max(place for place in range(number) if name in ("", self.steps[place].action))
        if (started := self.started.get(earlier)) is None:
            return self.failed_at_s.get(earlier)
        return started.ended_at_s if step.after_end_of else started.started_at_s
