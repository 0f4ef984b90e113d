"""Defines a runbook, the list of actions that an operator takes during a run, and checks that its steps fit together."""

from collections.abc import Collection, Sequence
from functools import reduce
from typing import Annotated

from pydantic import BaseModel, Field

from lab.faults.operator_action import OperatorAction
from lab.faults.table import AnyOperatorAction

RunbookStep = Annotated[AnyOperatorAction, Field(discriminator="action")]


def check_steps(steps: Sequence[OperatorAction], links: Collection[int] | None) -> None:
    """Check that each step can start. `links` has the numbers of all links, or is None for a stored run.

    Raises:
        ValueError: a step waits for something that cannot happen.
    """
    for number, step in enumerate(steps):
        earlier = {other.action: other for other in steps[:number]}
        if links is not None and step.after_link is not None and step.after_link not in links:
            raise ValueError(f"runbook.{number}.after_link ({step.after_link}) must be one of {', '.join(map(str, links))}")
        for field, name in (("after_action", step.after_action), ("after_end_of", step.after_end_of)):
            if name and name not in earlier:
                raise ValueError(f"runbook.{number}.{field} ({name}) must be the action of an earlier step")
        if step.after_end_of and earlier[step.after_end_of].for_s is None:
            raise ValueError(f"runbook.{number}.after_end_of ({step.after_end_of}) needs for_s in that step, which otherwise never ends")
        if step.action in earlier and earlier[step.action].for_s is None:
            raise ValueError(f"runbook.{number}.action ({step.action}) is still in place from an earlier step, which has no for_s")


def is_possible(action: OperatorAction | type[OperatorAction], experiment: BaseModel) -> bool:
    """Return whether the experiment has what the action needs, such as blocking queries to shed."""
    return not action.needs or bool(reduce(getattr, action.needs.split("."), experiment))


def describe_trigger(step: OperatorAction, number: int) -> str:
    """Name the moment from which the step at this place in the runbook waits."""
    if step.after_link is not None:
        return f"link {step.after_link} fires"
    if step.after_end_of:
        return f"{step.after_end_of} has ended"
    return f"{step.after_action or 'the previous step'} starts" if number else "the steady phase"
