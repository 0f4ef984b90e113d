"""Defines the base class of steps.

The fields of a step are its settings in a scenario file, and its docstring describes it in
`lab shipper scenarios --steps`. Its class variables tell the planner what the step needs.

    class Wait(Step):
        name = "wait"

        def run(self, context):
            yield from context.sleep(self.seconds)
            return Proof(happened=True, evidence="The time has passed.")
"""

from abc import ABC, abstractmethod
from collections.abc import Generator
from typing import Annotated, ClassVar

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field

from lab.core.units import parse_duration_s
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.servers import Feature, servers_of
from lab.shippers.scenarios.context import Proofs, ScenarioContext

Running = Generator[None, None, Proofs | None]
"""A running step yields while it waits. It returns its proof, or None if it begins or ends an
outage, whose proof is recorded when the outage ends."""
STEP_S_MAX = 1800.0


def _parse_duration(value: object) -> object:
    """Turn a text such as `2m` into seconds, and leave any other value to pydantic."""
    seconds = parse_duration_s(value) if isinstance(value, str) else None
    return value if seconds is None else seconds


Seconds = Annotated[float, BeforeValidator(_parse_duration), Field(ge=0, le=STEP_S_MAX)]


class Step(BaseModel, ABC):
    """Does one thing on a scenario's node, and then lets `seconds` pass."""

    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)

    name: ClassVar[str]
    """Scenario files use this name."""
    action_s: ClassVar[float] = 0.0
    """The action usually takes this long, before `seconds` begin."""
    longer_in_outage_s: ClassVar[float] = 0.0
    """The action takes this much longer during an outage."""
    extra_pods: ClassVar[int] = 0
    """This many further pods must be running, and known to the shippers, from the beginning."""
    opens_log: ClassVar[bool] = False
    """Set this if the first pod gets a new log file, which a shipper may find only later."""
    needs_speed: ClassVar[bool] = False
    """Set this if a lack of CPU can cause a loss, because a file is removed before it is read."""
    worst_case: ClassVar[str] = ""
    """This sentence says how the lab makes the step harder than it usually is."""

    seconds: Seconds = 5.0

    @property
    def needs(self) -> Feature | None:
        """Return the feature that a destination must have for this step, or None if any will do."""
        return None

    @property
    def duration_s(self) -> float:
        return self.action_s + self.seconds

    def why_not_applicable(self, deployment: Deployment) -> str:
        """Return a clause that says why the step does not apply to this shipper, or ""."""
        if not self.needs:
            return ""
        if any(self.needs in server.features for server in servers_of(deployment)):
            return ""
        return f"it needs a server with {self.needs}"

    def is_outage_after(self, *, before: bool) -> bool:
        """Return whether the node has an outage after this step, given the state `before` it."""
        return before

    @abstractmethod
    def run(self, context: ScenarioContext) -> Running:
        """Take the step, yield whenever it waits, and return the proof that it has happened."""
