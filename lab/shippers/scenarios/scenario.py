"""Defines a scenario: a sequence of steps on one node.

A scenario is one way in which a log shipper can lose lines, such as a kill during an outage. It
runs its steps, and tells the planner how long it takes and to which shippers it applies.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal, NamedTuple

from lab.logs.deployment import Deployment
from lab.shippers.results import PlannedScenario
from lab.shippers.scenarios.context import ScenarioContext, Waiting
from lab.shippers.scenarios.steps.outages import Reconnect
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.topics import RecreateTopics

Selection = Literal["quick", "default", "thorough"]
"""Each selection includes the ones before it."""


class _Period(NamedTuple):
    """Holds the usual length of one step, and whether the destination is away during it."""

    seconds: float
    in_outage: bool


@dataclass(frozen=True, slots=True)
class Scenario:
    """Describes one way to lose a line.

    Args:
        name: its name for `--scenario` and `--accept`.
        title: says what happens, in a sentence without a full stop.
        selection: the smallest selection that has it.
        frozen: the destination answers no node throughout. Such scenarios share one outage,
            and the shorter ones start later.
        on_all_nodes: it runs on every node at once.
        copy_of: the name of the scenario that runs on all nodes, if this is one node's copy.
        decided_by: the name of the shipper whose result matters, or "" for all. Once it has
            delivered every line, the wait for the others' late lines is not extended.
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
    def original(self) -> str:
        """Return the name without a node's suffix: `outage` for the copy `outage-node1`."""
        return self.copy_of or self.name

    @property
    def duration_s(self) -> float:
        return sum(period.seconds for period in self._periods())

    @property
    def outage_s(self) -> float:
        """Return how long the destination usually takes no lines from the scenario's node."""
        return sum(period.seconds for period in self._periods() if period.in_outage)

    @property
    def affects_all_nodes(self) -> bool:
        """Return whether the scenario needs a round of its own."""
        return any(isinstance(step, RecreateTopics) for step in self.steps)

    def why_not_applicable(self, deployment: Deployment) -> str:
        """Return a clause that says why a step does not apply to this shipper, or an empty text."""
        for step in self.steps:
            if reason := step.why_not_applicable(deployment):
                return reason
        return ""

    def pod_names(self) -> list[str]:
        """Return the pods that must run from the start: `app-NAME`, `app-NAME-1` and so on."""
        extra_pods = sum(step.extra_pods for step in self.steps)
        first = f"app-{self.name}"
        return [first, *(f"{first}-{number}" for number in range(1, extra_pods + 1))]

    def copies(self, nodes: int) -> list["Scenario"]:
        """Return a copy for each node, named like `outage-node1`."""
        return [
            replace(self, name=f"{self.name}-node{number}", copy_of=self.name, on_all_nodes=False)
            for number in range(1, nodes + 1)
        ]

    def run(self, context: ScenarioContext) -> Waiting:
        """Take the steps, and end the outage that they have left."""
        for step in self.steps:
            proof = yield from step.run(context)
            if proof:
                context.observer.add_proof(proof)
        context.end_outage()

    def planned(self, round_number: int) -> PlannedScenario:
        """Return what the history stores about the scenario."""
        worst_cases = dict.fromkeys(step.worst_case for step in self.steps if step.worst_case)
        return PlannedScenario(
            name=self.name,
            title=self.title,
            round=round_number,
            steps=tuple(step.name for step in self.steps),
            worst_case=" ".join(worst_cases),
            needs_speed=any(step.needs_speed for step in self.steps),
            copy_of=self.copy_of,
        )

    def to_yaml(self) -> str:
        """Return the scenario as a file for `--scenario`."""
        nodes = "all" if self.on_all_nodes else 1
        title = json.dumps(self.title)
        lines = [f"name: {self.name}", f"title: {title}", f"nodes: {nodes}", "steps:"]

        # In a file, a frozen destination becomes a step that cuts the node off.
        if self.frozen:
            lines.append("  - {step: cut-off, seconds: 2}")
        lines += [f"  - {_as_yaml(step)}" for step in self.steps]
        return "\n".join(lines) + "\n"

    def _periods(self) -> Iterator[_Period]:
        in_outage = False
        for step in self.steps:
            in_outage = step.is_outage_after(before=in_outage) or self.frozen
            extra_s = step.longer_in_outage_s if in_outage else 0.0
            yield _Period(step.duration_s + extra_s, in_outage)


def _as_yaml(step: Step) -> str:
    """Return a step with its settings, such as `{step: cut-off, seconds: 2}`."""
    settings = [f"step: {step.name}"]
    for key, value in step:
        settings.append(f"{key}: {value:g}" if isinstance(value, float) else f"{key}: {value}")
    return "{" + ", ".join(settings) + "}"


def round_duration_s(scenarios: Sequence[Scenario]) -> float:
    """Return how long these scenarios take if they run at the same time."""
    return max(scenario.duration_s for scenario in scenarios)


def misplaced_step(steps: Sequence[Step]) -> str:
    """Return a clause that says which step cannot stand where it does, or an empty text."""
    in_outage = False
    for number, step in enumerate(steps, 1):
        if isinstance(step, Reconnect) and not in_outage:
            return f"step {number} ends an outage, but none has begun"
        if isinstance(step, RecreateTopics) and number > 1:
            return (
                f"step {number} deletes the topics with the lines of earlier steps, "
                "so it must be the first"
            )
        in_outage = step.is_outage_after(before=in_outage)
    return ""
