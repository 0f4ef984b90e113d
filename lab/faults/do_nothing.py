"""Defines the action `do-nothing`, which only marks the time from which a recovery is counted.

It lets a run without help be measured in the same way as a run with a real action.
"""

from typing import Literal

from pydantic import Field

from lab.core.durations import Seconds
from lab.faults.operator_action import Baseline, OperatorAction, Targets


class DoNothing(OperatorAction):
    """Only start the clock: for the control of a comparison, or before you act with your own
    kubectl.
    """

    action: Literal["do-nothing"]
    title = "Do nothing"

    for_s: Seconds | None = Field(0, description="time until the step counts as ended")

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        pass

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        pass

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return False

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        return "nothing was changed"
