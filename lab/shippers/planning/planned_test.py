"""Defines a planned shipper test, and what its history stores about the plan.

A test runs its scenarios in *rounds*, with one scenario on each node.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from lab.backends import provenance
from lab.clusters.kind.config import main_config
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.servers import servers_of
from lab.live.masking import mask_secrets
from lab.shippers.advice.syslog_ng import applied_fixes
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import ScenarioSelection
from lab.shippers.results import NOT_RUN_ROUND, Plan, PlannedAdvice, PlannedShipper
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search


@dataclass(frozen=True, slots=True)
class PlannedTest:
    """Holds the checked inputs of a shipper test.

    Args:
        advice: the fixes by deployment name, or None for a program that the lab cannot patch.
        command_override: the command to store in place of the request's, as `lab shipper fix` does.
    """

    request: ShipperRequest
    deployments: Sequence[Deployment]
    rounds: Sequence[Sequence[Scenario]]
    selection: ScenarioSelection
    advice: Mapping[str, PlannedAdvice | None] = field(default_factory=dict)
    command_override: str = ""

    @property
    def accepted_names(self) -> list[str]:
        """Return the names of the scenarios whose losses do not fail the test."""
        return [scenario.name for scenario in self.selection.accepted]

    def new_search(self) -> Search | None:
        """Return a new search for `--explore`, or None without that option."""
        if not self.request.explore_minutes:
            return None
        return self.selection.new_search(app_node_count())

    def stored_plan(self) -> Plan:
        """Return the first event of the history, which has no secret."""
        scenarios = []
        for number, scenarios_of_round in enumerate(self.rounds, 1):
            scenarios += [scenario.planned(number) for scenario in scenarios_of_round]
        scenarios += [scenario.planned(NOT_RUN_ROUND) for scenario in self._skipped_scenarios()]

        sources = zip(self.deployments, self.request.sources(), strict=True)
        shippers = [self._stored_shipper(deployment, source.path) for deployment, source in sources]
        return Plan(
            shippers=tuple(shippers),
            scenarios=tuple(scenarios),
            accepted=tuple(self.accepted_names),
            duplicates_max=self.request.max_duplicates,
            limits=self.request.limits(),
            untried=tuple(scenario.name for scenario in self.selection.untried(self.deployments)),
            writers=self.describe_writers(),
            command=self.redacted_command(),
            git=dict(provenance.git_state()),
        )

    def redacted_command(self) -> str:
        command = self.command_override or self.request.command()
        for deployment in self.deployments:
            command = deployment.redact(command)
        return command

    def describe_writers(self) -> str:
        outputs = [output for deployment in self.deployments for output in deployment.outputs]
        return self.request.writers.for_outputs(outputs).describe()

    def _skipped_scenarios(self) -> list[Scenario]:
        """Return the scenarios that the scorecard lists as not applicable to any shipper.

        Those that only `--thorough` adds are left out, since many need a certain kind of server.
        """
        skipped = []
        for scenario in self.selection.not_applicable(self.deployments):
            is_named = scenario in self.selection.named
            if is_named or scenario.tier != "thorough":
                skipped.append(scenario)
        return skipped

    def _stored_shipper(self, deployment: Deployment, source: str) -> PlannedShipper:
        scenarios = chain(*self.rounds, self._skipped_scenarios())
        reasons = {scenario.name: scenario.why_not_applicable(deployment) for scenario in scenarios}
        (without_password,) = mask_secrets([source])  # A chart's URL can have one.
        return PlannedShipper(
            name=deployment.name,
            source=deployment.redact(without_password),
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
