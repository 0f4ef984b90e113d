"""Defines a runbook, the list of actions that an operator takes during a run.

Each *step* of a runbook is an action with a *trigger*: a link that fires, or an earlier step that
starts or ends. The action stays in place for `for_s` seconds, or to the end of the run if the step
has no `for_s`. The actions themselves are in `lab.faults`.
"""

from collections.abc import Collection, Mapping, Sequence
from operator import attrgetter
from typing import Annotated

from pydantic import BaseModel, Field

from lab.faults.operator_action import OperatorAction
from lab.faults.table import AnyOperatorAction

RunbookStep = Annotated[AnyOperatorAction, Field(discriminator="action")]


def check_steps(steps: Sequence[OperatorAction], links: Collection[int] | None) -> None:
    """Check that each step of a runbook can start.

    Args:
        steps: the runbook.
        links: the numbers of all links, or None for a stored run, whose links are not checked.

    Raises:
        ValueError: a step waits for something that cannot happen.
    """
    earlier_steps: dict[str, OperatorAction] = {}
    for index, step in enumerate(steps):
        path = f"runbook.{index}"
        if links is not None:
            _check_awaited_link(step, path, links)
        _check_awaited_steps(step, path, earlier_steps)

        if step.action in earlier_steps and earlier_steps[step.action].for_s is None:
            raise ValueError(
                f"{path}.action ({step.action}) is still in place from an earlier step, "
                "which has no for_s"
            )
        earlier_steps[step.action] = step


def _check_awaited_link(step: OperatorAction, path: str, links: Collection[int]) -> None:
    if step.after_link is not None and step.after_link not in links:
        numbers = ", ".join(map(str, links))
        raise ValueError(f"{path}.after_link ({step.after_link}) must be one of {numbers}")


def _check_awaited_steps(
    step: OperatorAction, path: str, earlier_steps: Mapping[str, OperatorAction]
) -> None:
    for field, action in (("after_action", step.after_action), ("after_end_of", step.after_end_of)):
        if action and action not in earlier_steps:
            raise ValueError(f"{path}.{field} ({action}) must be the action of an earlier step")

    if step.after_end_of and earlier_steps[step.after_end_of].for_s is None:
        raise ValueError(
            f"{path}.after_end_of ({step.after_end_of}) needs for_s in that step, "
            "which otherwise never ends"
        )


def is_possible(action: OperatorAction | type[OperatorAction], experiment: BaseModel) -> bool:
    """Return whether the experiment has what the action needs, such as blocking queries to shed."""
    if not action.needs:
        return True

    read_needed_field = attrgetter(action.needs)  # `needs` is a path such as `workload.watches`.
    return bool(read_needed_field(experiment))


def describe_trigger(step: OperatorAction, number: int) -> str:
    """Return the event from which a step waits, such as `link 4 fires`.

    `number` is the step's index in its runbook.
    """
    if step.after_link is not None:
        return f"link {step.after_link} fires"
    if step.after_end_of:
        return f"{step.after_end_of} has ended"
    if number == 0:
        return "the steady phase"
    if step.after_action:
        return f"{step.after_action} starts"
    return "the previous step starts"
