"""Works out when each step of a runbook is due.

A *runbook* is the list of actions that an operator takes during a run. Each step starts `wait_s`
after its *trigger*, which is one of these:

* the samples have shown a *link*, a numbered step of the cascading failure (`after_link`);
* an earlier action has started (`after_action`) or has ended (`after_end_of`);
* by default, the previous step has started, or for the first step, the steady phase has ended.

For example, a step with `after_link: 3` and `wait_s: 30` is due at 125 s if link 3 *fired*, or was
first seen, at 95 s.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from lab.faults.operator_action import OperatorAction
from lab.runner.actions import StartedAction


@dataclass(slots=True)
class RunbookProgress:
    """Tracks the steps of a runbook by their index. Times are seconds on the run clock."""

    steps: Sequence[OperatorAction]
    origin_s: float  # the end of the steady phase
    fired_at_s: dict[int, float] = field(default_factory=dict)  # by the link's number
    started: dict[int, StartedAction] = field(default_factory=dict)
    failed_at_s: dict[int, float] = field(default_factory=dict)  # when a step was given up

    @property
    def pending(self) -> list[int]:
        """Return the indexes of the steps that have neither started nor been given up."""
        taken = self.started.keys() | self.failed_at_s.keys()
        return [index for index in range(len(self.steps)) if index not in taken]

    @property
    def awaited_links(self) -> set[int]:
        """Return the links that trigger a step and have not fired yet."""
        triggers = {step.after_link for step in self.steps if step.after_link is not None}
        return triggers - self.fired_at_s.keys()

    @property
    def last_change_s(self) -> float:
        """Return when a step last started or ended, or 0 if none has started."""
        times_s = [step.ended_at_s or step.started_at_s for step in self.started.values()]
        return max(times_s, default=0.0)

    def note_fired_links(self, numbers_and_times_s: Iterable[tuple[int, float]]) -> None:
        self.fired_at_s.update(numbers_and_times_s)

    def due_at_s(self, index: int) -> float | None:
        """Return when a step is due, or None while its trigger has not happened."""
        trigger_s = self._trigger_at_s(index)
        if trigger_s is None:
            return None
        return trigger_s + self.steps[index].wait_s

    def _trigger_at_s(self, index: int) -> float | None:
        step = self.steps[index]
        if step.after_link is not None:
            return self.fired_at_s.get(step.after_link)
        if index == 0:
            return self.origin_s

        trigger_index = self._index_of_trigger(index)
        trigger = self.started.get(trigger_index)
        if trigger is None:
            # An operator would go on after a step that has failed, so the wait counts from then.
            return self.failed_at_s.get(trigger_index)
        return trigger.ended_at_s if step.after_end_of else trigger.started_at_s

    def _index_of_trigger(self, index: int) -> int:
        """Return the index of the step that this one waits for, by default the previous step."""
        step = self.steps[index]
        name = step.after_action or step.after_end_of
        if not name:
            return index - 1
        # If several earlier steps have the named action, the last one counts.
        return max(earlier for earlier in range(index) if self.steps[earlier].action == name)
