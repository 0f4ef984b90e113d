"""Turns the inputs and options of a shipper test into its plan. This needs no cluster, so mistakes are refused within seconds."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import permutations

from lab.backends import provenance, shipper_input
from lab.clusters.kind.config import main_config
from lab.core.errors import Refused
from lab.core.formatting import number, pluralize
from lab.core.progress import Progress
from lab.core.screen import LINES, wrap, wrap_command
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.command_log import log, without_set_values
from lab.live.console import LabConsole
from lab.logs.deployment import OWNER_LABEL, Deployment, Object
from lab.logs.destinations.servers import servers_of
from lab.logs.install import require_compatible
from lab.logs.load import load_deployment
from lab.logs.plan import LABEL_WIDTH, Row, plan_rows
from lab.logs.writer_pods import LAB_NAMESPACE, WriterPods
from lab.shippers.advice.syslog_ng import applied_fixes
from lab.shippers.late_lines import plan_wait
from lab.shippers.planning.advice import plan_advice
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import ScenarioSelection, select_scenarios
from lab.shippers.planning.screen import fitted_rows, wrapped_rows
from lab.shippers.planning.tried_pairs import untried_sentences
from lab.shippers.results import Plan, PlannedAdvice, PlannedShipper
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search
from lab.shippers.scenarios.table import arrange_rounds

FLUSH_S_MAX = 1200.0
"""A test waits for a flush up to ten times, and must end within hours."""
_STEP_LINES, _ERROR_LINES = 2, 8
"""The plan leaves this room on the screen for the downloads of helm and kubectl, and for an error."""


@dataclass(frozen=True, slots=True)
class PlannedTest:
    """Holds the checked inputs of a shipper test.

    `advice` has the fixes of some deployments by their names. `command` is set if the test is a part of another command.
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
        """Return a new search, if the request explores."""
        return Search(self.request.seed, _app_nodes(), self.selection.accepted) if self.request.explore_minutes else None

    def lines(self, console: LabConsole, height: int = LINES, further: Sequence[Row] = ()) -> list[str]:
        """Describe the deployments and the scenarios in at most `height` lines, or in full if the console is verbose."""
        rows = [*self._rows(), *further]
        if console.verbose:
            return wrapped_rows(rows, console.columns)
        log.info("%s", "\n".join(["the whole plan:", *wrapped_rows(rows, console.columns)]))
        return fitted_rows(rows, console.columns, height)

    def _rows(self) -> list[Row]:
        request, limits = self.request, self.request.limits()
        rows = [("Server", text) for text in dict.fromkeys(server.description for one in self.deployments for server in servers_of(one))]
        rows.append(("Writers", self._describe_writers()))
        if self.rounds:
            names = dict.fromkeys(one.copy_of or one.name for scenarios in self.rounds for one in scenarios)
            total_s = sum(max(one.duration_s for one in scenarios) for scenarios in self.rounds)
            rows.append(("Scenarios", f"{', '.join(names)} (about {total_s:.0f} s, without the start and the waits for late lines)"))
        rows += [(f"Round {place}", self._describe_round(scenarios)) for place, scenarios in enumerate(self.rounds, 1)]
        reasons: dict[str, list[str]] = {}
        for scenario in self.selection.not_applicable(self.deployments):
            reasons.setdefault(scenario.why_not_applicable(self.deployments[0]), []).append(scenario.name)
        rows += [("Not run", f"{', '.join(names)}, because {reason}") for reason, names in reasons.items()]
        optional = {
            "Explore": request.explore_minutes and f"random sequences for up to {request.explore_minutes:g} minutes, seed {request.seed}",
            "Duplicates": request.max_duplicates is not None and f"at most {request.max_duplicates:,} in each scenario",
            "Memory": limits.memory_bytes and f"at most {number(limits.memory_bytes, 'B')}",
            "Disk": limits.disk_bytes and f"at most {number(limits.disk_bytes, 'B')} on a node, without deleted logs that it holds open",
            "CPU burst": limits.burst and f"at most {limits.burst:g} times the use at rest",
            "Accepted": self.accepted and f"losses in {', '.join(self.accepted)}",
        }
        rows += [(label, text) for label, text in optional.items() if isinstance(text, str)]
        shippers = [
            row
            for one in self.deployments
            for row in (*plan_rows(one, coverage=True), *(Row("Untried", one.redact(text)) for text in untried_sentences(one)))
        ]
        return [*shippers, *(Row(*row) for row in rows)]

    def _describe_writers(self) -> str:
        return self.request.writers.for_outputs(output for one in self.deployments for output in one.outputs).describe()

    def _describe_round(self, scenarios: Sequence[Scenario]) -> str:
        first, duration_s = scenarios[0], max(scenario.duration_s for scenario in scenarios)
        wait_s = max(
            plan_wait(scenario, duration_s if first.frozen else scenario.outage_s, deployment, self.request.wait_s).at_most_s
            for scenario in scenarios
            for deployment in self.deployments
        )
        names = f"{first.copy_of} on {pluralize(len(scenarios), 'node')}" if first.copy_of else ", ".join(one.name for one in scenarios)
        outage = "the destination is frozen; " if first.frozen else ""
        return f"{names} ({outage}about {duration_s:.0f} s, then up to {wait_s:.0f} s for late lines)"

    def stored_plan(self) -> Plan:
        """Return the first event of the history, which has no secret."""
        command = self.command or self.request.command()
        for deployment in self.deployments:
            command = deployment.redact(command)
        placed = [(scenario, place) for place, scenarios in enumerate(self.rounds, 1) for scenario in scenarios]
        # The scorecard omits the scenarios of other destinations, unless the user has named them or expects them by default.
        skipped = self.selection.not_applicable(self.deployments)
        placed += [(scenario, 0) for scenario in skipped if scenario in self.selection.named or scenario.selection != "thorough"]
        sources = zip(self.deployments, self.request.sources(), strict=True)
        listed = [scenario for scenario, _ in placed]
        return Plan(
            shippers=tuple(_planned_shipper(one, source.path, listed, self.advice.get(one.name)) for one, source in sources),
            scenarios=tuple(scenario.planned(place) for scenario, place in placed),
            accepted=tuple(self.accepted),
            duplicates_max=self.request.max_duplicates,
            limits=self.request.limits(),
            untried=tuple(scenario.name for scenario in self.selection.untried(self.deployments)),
            writers=self._describe_writers(),
            command=command,
            git=dict(provenance.git_state()),
        )


def plan_shipper_test(request: ShipperRequest, console: LabConsole, *, dry_run: bool = False) -> PlannedTest:
    """Read the inputs, arrange the scenarios, print the plan, and check that each image can be had.

    Raises:
        Refused: an option or an input has a mistake, the inputs cannot run side by side, or an image cannot be had.
    """
    test = _plan(request, console)
    try:
        deployments, lines = shipper_input.with_checked_images(test.deployments, dry_run=dry_run)
    except Refused:
        console.line(*test.lines(console, LINES - _ERROR_LINES))
        raise
    ending = next_command(test, console.columns) if dry_run else []
    console.line(*test.lines(console, LINES - _STEP_LINES - len(ending), image_rows(lines)), *ending)
    return replace(test, deployments=deployments)


def image_rows(lines: Sequence[str]) -> list[Row]:
    """Return what the check of the images has found as rows of the plan."""
    return [Row("Unchecked" if line.startswith("Unchecked") else "Image", line[LABEL_WIDTH:]) for line in lines]


def next_command(test: PlannedTest, columns: int) -> list[str]:
    """Return the lines with the command that runs the test. It is not repeated if it has hidden values or reads standard input."""
    command = test.command or test.request.command()
    for deployment in test.deployments:
        command = deployment.redact(command)
    options = " ".join(dict.fromkeys(option for one in test.deployments for option in one.needed_options))
    if "***" in command or "\n" in command or re.search(r" (?:-|/dev/fd/\d+)(?: |$)", command):
        return ["", *wrap(f"Next: run the same command without --dry-run{options and f', and with {options}'}", columns=columns)]
    return ["", "Next:", *wrap_command(f"{command} {options}".strip(), "  ", columns)]


def _plan(request: ShipperRequest, progress: Progress) -> PlannedTest:
    selection = select_scenarios(request)
    helm, kubectl = partial(ensure_helm, progress), partial(ensure_kubectl, progress)
    deployments = [load_deployment(one, helm=helm, kubectl=kubectl, writers=request.writers) for one in request.sources()]
    test = plan_deployments(request, deployments, selection)
    sources = zip(deployments, request.sources(), strict=True)
    return replace(test, advice={one.name: plan_advice(request, source, one, helm, kubectl) for one, source in sources})


def plan_deployments(request: ShipperRequest, deployments: Sequence[Deployment], selection: ScenarioSelection) -> PlannedTest:
    """Arrange the scenarios for loaded deployments, one for each of the request's sources.

    Raises:
        Refused: they cannot run side by side, or no scenario applies.
    """
    for slow in (deployment for deployment in deployments if deployment.flush_s > FLUSH_S_MAX):
        cause = f"its config holds lines back for up to {slow.flush_s:g} s, and the lab waits at most {FLUSH_S_MAX:g} s for a flush"
        raise Refused(f"test {slow.name}", cause, "for the test, shorten its flush interval, or Fluentd's timekey and timekey_wait")
    require_compatible(deployments)
    _require_separate_topics(deployments)
    rounds = arrange_rounds(selection.to_run(deployments), _app_nodes())
    return PlannedTest(request, _with_namespace(deployments, request.writers), rounds, selection)


def _app_nodes() -> int:
    return list(main_config().roles.values()).count("app")


def _with_namespace(deployments: Sequence[Deployment], writers: WriterPods) -> list[Deployment]:
    """Add the writers' namespace with its labels to the deployments, so that it is created and removed with the installation."""
    if writers.namespace == LAB_NAMESPACE:
        return list(deployments)

    def is_theirs(item: Object) -> bool:
        return bool(item["kind"] == "Namespace" and item["metadata"]["name"] == writers.namespace)

    def labelled(item: Object) -> Object:
        return item | {"metadata": item["metadata"] | {"labels": {**item["metadata"].get("labels", {}), **writers.namespace_labels}}}

    first, *others = deployments
    if not any(is_theirs(item) for one in deployments for item in one.objects):
        labels = {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: first.name}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": writers.namespace, "labels": labels}}
        first = replace(first, objects=(namespace, *first.objects))
    return [replace(one, objects=tuple(labelled(item) if is_theirs(item) else item for item in one.objects)) for one in (first, *others)]


def _require_separate_topics(deployments: Sequence[Deployment]) -> None:
    """Check that each topic has one shipper, since the topic alone tells whose line arrived."""
    for one, other in permutations(deployments, 2):
        names = [name for name in other.topic_names if any(re.fullmatch(pattern, name) for pattern in one.topics)]
        if shared := names or sorted(set(one.topics) & set(other.topics)):
            cause = f"both can write to the topic {shared[0]}, so their lines cannot be told apart"
            raise Refused(f"run {one.name} next to {other.name}", cause, "give them different topics, or compare two tests with lab diff")


def _planned_shipper(deployment: Deployment, source: str, scenarios: Sequence[Scenario], advice: PlannedAdvice | None) -> PlannedShipper:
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
        servers=tuple(server.description for server in servers_of(deployment)),
        not_applicable={one.name: reason for one in scenarios if (reason := one.why_not_applicable(deployment))},
        advice=advice,
        applied_fixes=applied_fixes(deployment),
    )
