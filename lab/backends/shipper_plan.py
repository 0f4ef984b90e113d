"""Turns the inputs and options of a shipper test into its plan. This needs no cluster, so mistakes are refused within seconds."""

import re
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import permutations

from lab.backends import provenance, shipper_input
from lab.clusters.kind.config import main_config
from lab.core.errors import Refused
from lab.core.progress import Progress
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.command_log import without_set_values
from lab.runner.shipper_rounds import late_lines_wait_s
from lab.shippers.advice.fixes import describe_config
from lab.shippers.deployment import Deployment, ShipperInput
from lab.shippers.install import require_compatible
from lab.shippers.load import load_deployment
from lab.shippers.plan import plan_lines
from lab.shippers.results import Plan, PlannedScenario, PlannedShipper
from lab.shippers.scenarios.control import CONTROL
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.table import arrange_rounds, parse_names, select_scenarios

WAIT_S_MAX = 2400.0
"""Fluent Bit's pause between retries grows to 2,000 s."""
_KAFKA_STATES = {"up": "Kafka is up", "away": "Kafka is away", "changed": "Kafka is up"}


@dataclass(frozen=True, slots=True)
class ShipperTestOptions:
    """Holds the options of `lab shipper test` that choose scenarios and judge them. `wait_s` is None for each round's default."""

    scenarios: Sequence[str] = ()
    quick: bool = False
    accept: Sequence[str] = ()
    wait_s: float | None = None


@dataclass(frozen=True, slots=True)
class PlannedTest:
    """Holds the checked inputs of a shipper test. `sources` has the input of each deployment, as the user named it."""

    deployments: Sequence[Deployment]
    sources: Sequence[str]
    rounds: Sequence[Sequence[Scenario]]
    accepted: Sequence[str]
    wait_s: float | None

    def lines(self) -> list[str]:
        """Describe the deployments and the rounds."""
        lines = [line for deployment in self.deployments for line in (*plan_lines(deployment), "")]
        for number, scenarios in enumerate(self.rounds, 1):
            duration_s = max(scenario.duration_s for scenario in scenarios)
            wait_s = late_lines_wait_s(scenarios) if self.wait_s is None else self.wait_s
            wait_s += max(deployment.flush_s for deployment in self.deployments)
            times = f"{_KAFKA_STATES[scenarios[0].kafka]}; about {duration_s:g} s, then up to {wait_s:.0f} s for late lines"
            lines.append(f"{f'Round {number}':<13}{', '.join(scenario.name for scenario in scenarios)} ({times})")
        return [*lines, *([f"{'Accepted':<13}losses in {', '.join(self.accepted)}"] if self.accepted else [])]

    def with_checked_images(self, show: Callable[[str], None], *, dry_run: bool = False) -> "PlannedTest":
        """Check that each image can be had. For each one that the lab replaces, show a sentence and add it to the substitutions.

        Raises:
            Refused: an image cannot be had.
        """
        deployments, lines = shipper_input.with_checked_images(self.deployments, dry_run=dry_run)
        for line in lines:
            show(line)
        return replace(self, deployments=deployments)

    def stored_plan(self, command: str) -> Plan:
        """Return the first event of the history, which has no secret."""
        command = shlex.join(without_set_values(shlex.split(command)))
        for deployment in self.deployments:
            command = deployment.redact(command)
        scenarios = [
            PlannedScenario(name=scenario.name, title=scenario.title, round=number)
            for number, scenarios in enumerate(self.rounds, 1)
            for scenario in scenarios
        ]
        return Plan(
            shippers=tuple(map(_planned_shipper, self.deployments, self.sources)),
            scenarios=tuple(scenarios),
            accepted=tuple(self.accepted),
            command=command,
            git=dict(provenance.git_state()),
        )


def plan_shipper_test(inputs: Sequence[ShipperInput], options: ShipperTestOptions, progress: Progress) -> PlannedTest:
    """Read the inputs, and arrange the scenarios.

    Raises:
        Refused: an option or an input has a mistake, or the inputs cannot run side by side.
    """
    names, accepted = parse_names(options.scenarios), parse_names(options.accept)
    if not inputs:
        raise Refused("test a shipper", "no input is given", "name a chart, manifests or a config file")
    if options.wait_s is not None and not 10 <= options.wait_s <= WAIT_S_MAX:
        raise Refused(f"wait {options.wait_s:g} s for late lines", f"the wait must be from 10 to {WAIT_S_MAX:g} s", "--wait 120")
    deployments = [load_deployment(one, helm=lambda: ensure_helm(progress), kubectl=lambda: ensure_kubectl(progress)) for one in inputs]
    require_compatible(deployments)
    _require_separate_topics(deployments)
    scenarios = select_scenarios(names, quick=options.quick)
    if CONTROL not in scenarios and any(deployment.filters for deployment in deployments):
        scenarios = [CONTROL, *scenarios]  # Only the control shows what a filter drops on purpose.
    rounds = arrange_rounds(scenarios, list(main_config().roles.values()).count("app"))
    return PlannedTest(deployments, [one.path for one in inputs], rounds, accepted, options.wait_s)


def _require_separate_topics(deployments: Sequence[Deployment]) -> None:
    """Check that each topic has one shipper, since the topic alone tells whose line arrived."""
    for one, other in permutations(deployments, 2):
        names = [name for name in other.topic_names if any(re.fullmatch(pattern, name) for pattern in one.topics)]
        if shared := names or sorted(set(one.topics) & set(other.topics)):
            cause = f"both can write to the topic {shared[0]}, so their lines cannot be told apart"
            raise Refused(f"run {one.name} next to {other.name}", cause, "test one of them at a time, or give them different topics")


def _planned_shipper(deployment: Deployment, source: str) -> PlannedShipper:
    return PlannedShipper(
        name=deployment.name,
        source=deployment.redact(without_set_values([source])[0]),
        kind=deployment.kind,
        program=deployment.program,
        digest=deployment.digest,
        images=deployment.images,
        topics=deployment.topics,
        has_metrics=deployment.metrics_port is not None,
        flush_s=deployment.flush_s,
        filters=deployment.filters,
        substitutions=deployment.substitutions,
        left_out=deployment.left_out,
        warnings=deployment.warnings,
        **describe_config(deployment),
    )
