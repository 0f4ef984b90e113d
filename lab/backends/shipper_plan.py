"""Turns the inputs and options of a shipper test into its plan. This needs no cluster, so mistakes are refused within seconds."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import permutations

from lab.backends import provenance, shipper_input
from lab.backends.shipper_request import ShipperRequest
from lab.clusters.kind.config import main_config
from lab.core.errors import Refused
from lab.core.progress import Progress
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.command_log import without_set_values
from lab.live.console import LabConsole
from lab.runner.shipper_rounds import late_lines_wait_s
from lab.shippers.advice.fixes import describe_config
from lab.shippers.deployment import OWNER_LABEL, Deployment
from lab.shippers.install import require_compatible
from lab.shippers.load import load_deployment
from lab.shippers.plan import plan_lines
from lab.shippers.results import Plan, PlannedScenario, PlannedShipper
from lab.shippers.scenarios.control import CONTROL
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.table import arrange_rounds, parse_names, select_scenarios
from lab.shippers.writer_pods import LAB_NAMESPACE

FLUSH_S_MAX = 1200.0
"""A test waits for a flush up to ten times, and must end within four hours."""
_KAFKA_STATES = {"up": "Kafka is up", "away": "Kafka is away", "changed": "Kafka is up"}


@dataclass(frozen=True, slots=True)
class PlannedTest:
    """Holds the checked inputs of a shipper test."""

    request: ShipperRequest
    deployments: Sequence[Deployment]
    rounds: Sequence[Sequence[Scenario]]
    accepted: Sequence[str]

    def lines(self) -> list[str]:
        """Describe the deployments and the rounds."""
        lines = [line for deployment in self.deployments for line in (*plan_lines(deployment, coverage=True), "")]
        lines.append(f"{'Writers':<13}{self.request.writers.describe()}")
        for number, scenarios in enumerate(self.rounds, 1):
            duration_s = max(scenario.duration_s for scenario in scenarios)
            wait_s = self.request.wait_s or late_lines_wait_s(scenarios, self.deployments)
            wait_s += max(deployment.flush_s for deployment in self.deployments)
            times = f"{_KAFKA_STATES[scenarios[0].kafka]}; about {duration_s:g} s, then up to {wait_s:.0f} s for late lines"
            lines.append(f"{f'Round {number}':<13}{', '.join(scenario.name for scenario in scenarios)} ({times})")
        if self.request.max_duplicates is not None:
            lines.append(f"{'Duplicates':<13}at most {self.request.max_duplicates:,} in each scenario")
        return [*lines, *([f"{'Accepted':<13}losses in {', '.join(self.accepted)}"] if self.accepted else [])]

    def stored_plan(self) -> Plan:
        """Return the first event of the history, which has no secret."""
        command = self.request.command()
        for deployment in self.deployments:
            command = deployment.redact(command)
        scenarios = [
            PlannedScenario(name=scenario.name, title=scenario.title, round=number)
            for number, scenarios in enumerate(self.rounds, 1)
            for scenario in scenarios
        ]
        return Plan(
            shippers=tuple(map(_planned_shipper, self.deployments, (one.path for one in self.request.sources()))),
            scenarios=tuple(scenarios),
            accepted=tuple(self.accepted),
            duplicates_max=self.request.max_duplicates,
            writers=self.request.writers.describe(),
            command=command,
            git=dict(provenance.git_state()),
        )


def plan_shipper_test(request: ShipperRequest, console: LabConsole, *, dry_run: bool = False) -> PlannedTest:
    """Read the inputs, arrange the scenarios, print the plan, and check that each image can be had.

    Raises:
        Refused: an option or an input has a mistake, the inputs cannot run side by side, or an image cannot be had.
    """
    test = _plan(request, console)
    console.line(*test.lines())
    deployments, lines = shipper_input.with_checked_images(test.deployments, dry_run=dry_run)
    for line in lines:
        console.line(line)
    return replace(test, deployments=deployments)


def _plan(request: ShipperRequest, progress: Progress) -> PlannedTest:
    names, accepted = parse_names(request.scenarios), parse_names(request.accept)
    helm, kubectl = partial(ensure_helm, progress), partial(ensure_kubectl, progress)
    deployments = [load_deployment(one, helm=helm, kubectl=kubectl, writers=request.writers) for one in request.sources()]
    for slow in (deployment for deployment in deployments if deployment.flush_s > FLUSH_S_MAX):
        cause = f"its config holds lines back for up to {slow.flush_s:g} s, and the lab waits at most {FLUSH_S_MAX:g} s for a flush"
        raise Refused(f"test {slow.name}", cause, "for the test, shorten its flush interval, or Fluentd's timekey and timekey_wait")
    require_compatible(deployments)
    _require_separate_topics(deployments)
    scenarios = select_scenarios(names, quick=request.quick)
    if CONTROL not in scenarios and any(deployment.filters for deployment in deployments):
        scenarios = [CONTROL, *scenarios]  # Only the control shows what a filter drops without a fault.
    rounds = arrange_rounds(scenarios, list(main_config().roles.values()).count("app"))
    return PlannedTest(request, _with_namespace(deployments, request.writers.namespace), rounds, accepted)


def _with_namespace(deployments: Sequence[Deployment], name: str) -> list[Deployment]:
    """Add the writers' namespace to the first deployment, so that it is created and removed with the installation."""
    first, *others = deployments
    defined = {item["metadata"]["name"] for one in deployments for item in one.objects if item["kind"] == "Namespace"}
    if name in {LAB_NAMESPACE, *defined}:
        return list(deployments)
    labels = {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: first.name}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}
    return [replace(first, objects=(namespace, *first.objects)), *others]


def _require_separate_topics(deployments: Sequence[Deployment]) -> None:
    """Check that each topic has one shipper, since the topic alone tells whose line arrived."""
    for one, other in permutations(deployments, 2):
        names = [name for name in other.topic_names if any(re.fullmatch(pattern, name) for pattern in one.topics)]
        if shared := names or sorted(set(one.topics) & set(other.topics)):
            cause = f"both can write to the topic {shared[0]}, so their lines cannot be told apart"
            raise Refused(f"run {one.name} next to {other.name}", cause, "give them different topics, or compare two tests with lab diff")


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
        untested=deployment.untested,
        **describe_config(deployment),
    )
