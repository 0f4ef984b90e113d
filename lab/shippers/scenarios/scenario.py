"""Defines a scenario: a sequence of steps on one node.

A scenario is one way in which a log shipper can lose lines, such as a kill during an outage. It
runs its steps, and tells the planner how long it takes and to which shippers it applies.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal, NamedTuple

from lab.deployments.deployment import Deployment
from lab.shippers.results import PlannedScenario
from lab.shippers.scenarios.context import ScenarioContext, Waiting
from lab.shippers.scenarios.steps.outages import Reconnect
from lab.shippers.scenarios.steps.step import Step
from lab.shippers.scenarios.steps.topics import RecreateTopics

Tier = Literal["quick", "default", "thorough"]
"""`--quick` runs the first tier, a usual test the first two, and `--thorough` all."""


class _Period(NamedTuple):
    """Holds the usual length of one step, and whether the destination is away during it."""

    seconds: float
    in_outage: bool


@dataclass(frozen=True, slots=True)
class Scenario:
    """Describes one way to lose a line.

    Args:
        title: says what happens, in a sentence without a full stop.
        destination_frozen: the destination is paused for all nodes from start to end. Such
            scenarios share one outage, and the shorter ones start later.
        on_all_nodes: a copy of it runs on every node at once.
        copy_of: the name of the scenario that runs on all nodes, if this is one node's copy.
        decided_by: the only shipper whose result matters, or "" for all. `lab shipper fix` names
            its patched shipper, so that the test need not wait long for the original's lines.
    """

    name: str
    title: str
    steps: Sequence[Step]
    tier: Tier = "thorough"
    destination_frozen: bool = False
    on_all_nodes: bool = False
    copy_of: str = ""
    decided_by: str = ""

    @property
    def base_name(self) -> str:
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
    def needs_own_round(self) -> bool:
        """Return whether it deletes the topics, which disturbs the shippers on all nodes."""
        return any(isinstance(step, RecreateTopics) for step in self.steps)

    def applies_to(self, deployment: Deployment) -> bool:
        return not self.why_not_applicable(deployment)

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
        """Take the steps, and end the outage that they have left. This yields during each wait."""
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
        nodes = "all" if self.on_all_nodes else 1
        title = json.dumps(self.title)
        lines = [f"name: {self.name}", f"title: {title}", f"nodes: {nodes}", "steps:"]

        # In a file, a frozen destination becomes a step that cuts the node off.
        if self.destination_frozen:
            lines.append("  - {step: cut-off, seconds: 2}")
        lines += [f"  - {_as_yaml(step)}" for step in self.steps]
        return "\n".join(lines) + "\n"

    def _periods(self) -> Iterator[_Period]:
        """Yield a period for each step. One that begins an outage counts wholly as a part of it."""
        in_outage = False
        for step in self.steps:
            in_outage = step.is_outage_after(before=in_outage) or self.destination_frozen
            extra_s = step.longer_in_outage_s if in_outage else 0.0
            yield _Period(step.duration_s + extra_s, in_outage)


def _as_yaml(step: Step) -> str:
    """Return a step with its settings, such as `{step: cut-off, seconds: 2}`."""
    settings = [f"step: {step.name}"]
    for key, value in step.model_dump().items():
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
