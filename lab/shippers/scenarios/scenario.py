"""Defines a scenario: a sequence of steps on one node."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from lab.logs.deployment import Deployment
from lab.shippers.results import PlannedScenario
from lab.shippers.scenarios.context import ScenarioContext, Waiting
from lab.shippers.scenarios.steps.outages import Reconnect
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.topics import RecreateTopics

Selection = Literal["quick", "default", "thorough"]
"""Each selection includes the ones before it."""


@dataclass(frozen=True, slots=True)
class Scenario:
    """Describes one way to lose a line.

    Args:
        name: its name for `--scenario` and `--accept`.
        title: says what happens, in a sentence without a full stop.
        steps: happen one after another.
        selection: the smallest selection that has it.
        frozen: the destination is frozen for its whole length. Such scenarios share one outage, and the shorter ones start later.
        on_all_nodes: it runs on every node at once.
        copy_of: the name of the scenario that runs on all nodes, if this is one node's copy.
        decided_by: the name of a shipper. Once that has delivered all lines, the others get only the usual wait after an outage.
    """

    name: str
    title: str
    steps: Sequence[Step]
    selection: Selection = "thorough"
    frozen: bool = False
    on_all_nodes: bool = False
    copy_of: str = ""
    decided_by: str = ""

    @property
    def duration_s(self) -> float:
        """Return its usual length."""
        return sum(seconds for seconds, _ in self._durations())

    @property
    def outage_s(self) -> float:
        """Return how long the destination usually takes no lines from its node."""
        return sum(seconds for seconds, in_outage in self._durations() if in_outage)

    @property
    def affects_all_nodes(self) -> bool:
        """Return whether it needs a round of its own."""
        return any(isinstance(step, RecreateTopics) for step in self.steps)

    def why_not_applicable(self, deployment: Deployment) -> str:
        """Return a clause that says why it does not apply to this shipper, or an empty text."""
        return next(filter(None, (step.why_not_applicable(deployment) for step in self.steps)), "")

    def copies(self, nodes: int) -> list["Scenario"]:
        """Return a copy for each node."""
        return [replace(self, name=f"{self.name}-node{number + 1}", copy_of=self.name, on_all_nodes=False) for number in range(nodes)]

    def run(self, context: ScenarioContext) -> Waiting:
        """Take the steps, and end the outage that they have left."""
        for step in self.steps:
            if proof := (yield from step.run(context)):
                context.observer.add_proof(proof)
        context.end_outage()

    def planned(self, round_number: int) -> PlannedScenario:
        """Return what the history stores about it."""
        return PlannedScenario(
            name=self.name,
            title=self.title,
            round=round_number,
            steps=tuple(step.name for step in self.steps),
            worst_case=" ".join(dict.fromkeys(step.worst_case for step in self.steps if step.worst_case)),
            needs_speed=any(step.needs_speed for step in self.steps),
            copy_of=self.copy_of,
        )

    def to_yaml(self) -> str:
        """Return it as a file for `--scenario`. A frozen destination becomes a step that cuts the node off."""
        lines = [f"name: {self.name}", f"title: {json.dumps(self.title)}", f"nodes: {'all' if self.on_all_nodes else 1}", "steps:"]
        lines += ["  - {step: cut-off, seconds: 2}"] if self.frozen else []
        for step in self.steps:
            settings = (f", {key}: {value:g}" if isinstance(value, float) else f", {key}: {value}" for key, value in step)
            lines.append(f"  - {{step: {step.name}{''.join(settings)}}}")
        return "\n".join(lines) + "\n"

    def _durations(self) -> Iterator[tuple[float, bool]]:
        """Yield the length of each step, and whether it is in an outage."""
        in_outage = False
        for step in self.steps:
            in_outage = step.is_outage_after(before=in_outage) or self.frozen
            yield step.duration_s + in_outage * step.longer_in_outage_s, in_outage


def misplaced_step(steps: Sequence[Step]) -> str:
    """Return a clause that says which step cannot stand where it does, or an empty text."""
    in_outage = False
    for number, step in enumerate(steps, 1):
        if isinstance(step, Reconnect) and not in_outage:
            return f"step {number} ends an outage, but none has begun"
        if isinstance(step, RecreateTopics) and number > 1:
            return f"step {number} deletes the topics with the lines of earlier steps, so it must be the first"
        in_outage = step.is_outage_after(before=in_outage)
    return ""
