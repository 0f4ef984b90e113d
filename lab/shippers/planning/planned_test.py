"""Defines a planned shipper test, and what its history stores about the plan.

A test runs its scenarios in *rounds*, with one scenario on each node. A *deployment* is a log
shipper as the lab installs it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from lab.backends import provenance
from lab.clusters.kind.config import main_config
from lab.live.masking import mask_secrets
from lab.logs.deployment import Deployment
from lab.logs.destinations.servers import servers_of
from lab.shippers.advice.syslog_ng import applied_fixes
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import ScenarioSelection
from lab.shippers.results import Plan, PlannedAdvice, PlannedShipper
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search


@dataclass(frozen=True, slots=True)
class PlannedTest:
    """Holds the checked inputs of a shipper test.

    `advice` is keyed by deployment name. `command` is empty, except in `lab shipper fix`.
    """

    request: ShipperRequest
    deployments: Sequence[Deployment]
    rounds: Sequence[Sequence[Scenario]]
    selection: ScenarioSelection
    advice: Mapping[str, PlannedAdvice | None] = field(default_factory=dict)
    command: str = ""

    @property
    def accepted(self) -> list[str]:
        """Return the names of the scenarios whose losses do not fail the test."""
        return [scenario.name for scenario in self.selection.accepted]

    def search(self) -> Search | None:
        """Return a new search for `--explore`, or None without that option."""
        if not self.request.explore_minutes:
            return None
        return Search(self.request.seed, app_node_count(), self.selection.accepted)

    def stored_plan(self) -> Plan:
        """Return the first event of the history, which has no secret."""
        # Round 0 has the scenarios that are not run.
        rounds = [*enumerate(self.rounds, 1), (0, self._skipped_scenarios())]
        scenarios = [scenario.planned(number) for number, group in rounds for scenario in group]

        sources = zip(self.deployments, self.request.sources(), strict=True)
        shippers = [self._stored_shipper(deployment, source.path) for deployment, source in sources]
        return Plan(
            shippers=tuple(shippers),
            scenarios=tuple(scenarios),
            accepted=tuple(self.accepted),
            duplicates_max=self.request.max_duplicates,
            limits=self.request.limits(),
            untried=tuple(scenario.name for scenario in self.selection.untried(self.deployments)),
            writers=self.describe_writers(),
            command=self.redacted_command(),
            git=dict(provenance.git_state()),
        )

    def redacted_command(self) -> str:
        """Return the command that repeats the test, without secrets."""
        command = self.command or self.request.command()
        for deployment in self.deployments:
            command = deployment.redact(command)
        return command

    def describe_writers(self) -> str:
        """Describe the pods that write the test's lines."""
        outputs = [output for deployment in self.deployments for output in deployment.outputs]
        return self.request.writers.for_outputs(outputs).describe()

    def _skipped_scenarios(self) -> list[Scenario]:
        """Return those that apply to no shipper, unless only `--thorough` has selected them."""
        skipped = []
        for scenario in self.selection.not_applicable(self.deployments):
            is_named = scenario in self.selection.named
            if is_named or scenario.selection != "thorough":
                skipped.append(scenario)
        return skipped

    def _stored_shipper(self, deployment: Deployment, source: str) -> PlannedShipper:
        scenarios = chain(*self.rounds, self._skipped_scenarios())
        reasons = {scenario.name: scenario.why_not_applicable(deployment) for scenario in scenarios}
        return PlannedShipper(
            name=deployment.name,
            source=deployment.redact(mask_secrets([source])[0]),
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
            servers=tuple(server.description for server in servers_of(deployment)),
            not_applicable={name: reason for name, reason in reasons.items() if reason},
            advice=self.advice.get(deployment.name),
            applied_fixes=applied_fixes(deployment),
        )


def app_node_count() -> int:
    """Return the number of nodes that can run a scenario."""
    return list(main_config().roles.values()).count("app")
