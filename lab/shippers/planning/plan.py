"""Turns the inputs and options of a shipper test into its plan.

Planning loads each input as a deployment, checks that they can run side by side, and arranges the
scenarios in *rounds*, with one scenario on each node. It needs no cluster, so mistakes are refused
within seconds.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain, permutations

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
from lab.logs.plan import LABEL_WIDTH, PlanRow, plan_rows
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
_DOWNLOAD_LINES = 2
"""The plan leaves this many lines of the screen for the downloads of helm and kubectl."""
_ERROR_LINES = 8
"""The plan leaves this many lines of the screen for an error."""
_PIPE_ARGUMENT = re.compile(r" (?:-|/dev/fd/\d+)(?: |$)")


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
        return Search(self.request.seed, _app_node_count(), self.selection.accepted)

    def lines(
        self, console: LabConsole, height: int = LINES, further: Sequence[PlanRow] = ()
    ) -> list[str]:
        """Describe the test in at most `height` lines, or in full if the console is verbose."""
        rows = [*self._shipper_rows(), *self._scenario_rows(), *self._option_rows(), *further]
        all_lines = wrapped_rows(rows, console.columns)
        if console.verbose:
            return all_lines

        log.info("%s", "\n".join(["the whole plan:", *all_lines]))
        return fitted_rows(rows, console.columns, height)

    def stored_plan(self) -> Plan:
        """Return the first event of the history, which has no secret."""
        planned = [
            (scenario, round_number)
            for round_number, scenarios in enumerate(self.rounds, 1)
            for scenario in scenarios
        ]
        # A scenario that applies to no shipper gets round 0, so that the scorecard lists it as
        # skipped. Those that only --thorough has selected are left out.
        for scenario in self.selection.not_applicable(self.deployments):
            is_named = scenario in self.selection.named
            if is_named or scenario.selection != "thorough":
                planned.append((scenario, 0))

        scenarios = [scenario for scenario, _ in planned]
        shippers = []
        for deployment, source in zip(self.deployments, self.request.sources(), strict=True):
            advice = self.advice.get(deployment.name)
            shippers.append(_planned_shipper(deployment, source.path, scenarios, advice))

        return Plan(
            shippers=tuple(shippers),
            scenarios=tuple(scenario.planned(round_number) for scenario, round_number in planned),
            accepted=tuple(self.accepted),
            duplicates_max=self.request.max_duplicates,
            limits=self.request.limits(),
            untried=tuple(scenario.name for scenario in self.selection.untried(self.deployments)),
            writers=self._describe_writers(),
            command=self.redacted_command(),
            git=dict(provenance.git_state()),
        )

    def redacted_command(self) -> str:
        """Return the command that repeats the test, without secrets."""
        command = self.command or self.request.command()
        for deployment in self.deployments:
            command = deployment.redact(command)
        return command

    def _shipper_rows(self) -> list[PlanRow]:
        rows = []
        for deployment in self.deployments:
            rows += plan_rows(deployment, coverage=True)
            for sentence in untried_sentences(deployment):
                rows.append(PlanRow("Untried", deployment.redact(sentence)))

        servers = [server for deployment in self.deployments for server in servers_of(deployment)]
        descriptions = dict.fromkeys(server.description for server in servers)
        rows += [PlanRow("Server", description) for description in descriptions]
        rows.append(PlanRow("Writers", self._describe_writers()))
        return rows

    def _scenario_rows(self) -> list[PlanRow]:
        rows = []
        if self.rounds:
            rows.append(PlanRow("Scenarios", self._describe_scenarios()))
        for round_number, scenarios in enumerate(self.rounds, 1):
            rows.append(PlanRow(f"Round {round_number}", self._describe_round(scenarios)))

        names_by_reason: dict[str, list[str]] = {}
        for scenario in self.selection.not_applicable(self.deployments):
            reason = scenario.why_not_applicable(self.deployments[0])
            names_by_reason.setdefault(reason, []).append(scenario.name)
        for reason, names in names_by_reason.items():
            rows.append(PlanRow("Not run", f"{', '.join(names)}, because {reason}"))
        return rows

    def _option_rows(self) -> list[PlanRow]:
        request = self.request
        limits = request.limits()

        rows = []
        if request.explore_minutes:
            minutes = f"{request.explore_minutes:g} minutes"
            rows.append(
                PlanRow("Explore", f"random sequences for up to {minutes}, seed {request.seed}")
            )
        if request.max_duplicates is not None:
            rows.append(
                PlanRow("Duplicates", f"at most {request.max_duplicates:,} in each scenario")
            )
        if limits.memory_bytes:
            rows.append(PlanRow("Memory", f"at most {number(limits.memory_bytes, 'B')}"))
        if limits.disk_bytes:
            size = number(limits.disk_bytes, "B")
            rows.append(
                PlanRow(
                    "Disk", f"at most {size} on a node, without deleted logs that it holds open"
                )
            )
        if limits.burst:
            rows.append(PlanRow("CPU burst", f"at most {limits.burst:g} times the use at rest"))
        if self.accepted:
            rows.append(PlanRow("Accepted", f"losses in {', '.join(self.accepted)}"))
        return rows

    def _describe_writers(self) -> str:
        outputs = [output for deployment in self.deployments for output in deployment.outputs]
        return self.request.writers.for_outputs(outputs).describe()

    def _describe_scenarios(self) -> str:
        scenarios = chain.from_iterable(self.rounds)
        names = ", ".join(
            dict.fromkeys(scenario.copy_of or scenario.name for scenario in scenarios)
        )
        total_s = sum(map(_round_duration_s, self.rounds))
        return f"{names} (about {total_s:.0f} s, without the start and the waits for late lines)"

    def _describe_round(self, scenarios: Sequence[Scenario]) -> str:
        first = scenarios[0]
        if first.copy_of:
            names = f"{first.copy_of} on {pluralize(len(scenarios), 'node')}"
        else:
            names = ", ".join(scenario.name for scenario in scenarios)

        duration_s = _round_duration_s(scenarios)
        waits_s = []
        for scenario in scenarios:
            # In a frozen round, the destination is away for the whole round.
            outage_s = duration_s if first.frozen else scenario.outage_s
            for deployment in self.deployments:
                wait = plan_wait(scenario, outage_s, deployment, self.request.wait_s)
                waits_s.append(wait.at_most_s)

        times = f"about {duration_s:.0f} s, then up to {max(waits_s):.0f} s for late lines"
        if first.frozen:
            return f"{names} (the destination is frozen; {times})"
        return f"{names} ({times})"


def plan_shipper_test(
    request: ShipperRequest, console: LabConsole, *, dry_run: bool = False
) -> PlannedTest:
    """Read the inputs, arrange the scenarios, check that the images exist, and print the plan.

    Raises:
        Refused: an option or an input has a mistake, the inputs cannot run side by side, or an
            image is not available.
    """
    test = _load_and_plan(request, console)
    try:
        deployments, image_lines = shipper_input.with_checked_images(
            test.deployments, dry_run=dry_run
        )
    except Refused:
        console.line(*test.lines(console, LINES - _ERROR_LINES))
        raise

    ending = next_command(test, console.columns) if dry_run else []
    height = LINES - _DOWNLOAD_LINES - len(ending)
    console.line(*test.lines(console, height, image_rows(image_lines)), *ending)
    return replace(test, deployments=deployments)


def image_rows(lines: Sequence[str]) -> list[PlanRow]:
    """Turn the lines of the image check, each a padded label and a text, into rows of the plan."""
    rows = []
    for line in lines:
        label = "Unchecked" if line.startswith("Unchecked") else "Image"
        rows.append(PlanRow(label, line[LABEL_WIDTH:]))
    return rows


def next_command(test: PlannedTest, columns: int) -> list[str]:
    """Return the last lines of a dry run, which say how to run the test."""
    command = test.redacted_command()
    needed = [option for deployment in test.deployments for option in deployment.needed_options]
    options = " ".join(dict.fromkeys(needed))

    # A command cannot be pasted if it has hidden values or several lines, or reads from a pipe.
    if "***" in command or "\n" in command or _PIPE_ARGUMENT.search(command):
        sentence = "Next: run the same command without --dry-run"
        if options:
            sentence += f", and with {options}"
        return ["", *wrap(sentence, columns=columns)]
    return ["", "Next:", *wrap_command(f"{command} {options}".strip(), "  ", columns)]


def _load_and_plan(request: ShipperRequest, progress: Progress) -> PlannedTest:
    selection = select_scenarios(request)
    helm = partial(ensure_helm, progress)
    kubectl = partial(ensure_kubectl, progress)
    sources = request.sources()
    deployments = [
        load_deployment(source, helm=helm, kubectl=kubectl, writers=request.writers)
        for source in sources
    ]
    test = plan_deployments(request, deployments, selection)

    advice = {}
    for deployment, source in zip(deployments, sources, strict=True):
        advice[deployment.name] = plan_advice(request, source, deployment, helm, kubectl)
    return replace(test, advice=advice)


def plan_deployments(
    request: ShipperRequest, deployments: Sequence[Deployment], selection: ScenarioSelection
) -> PlannedTest:
    """Arrange the scenarios for loaded deployments, one for each of the request's sources.

    Raises:
        Refused: they cannot run side by side, or no scenario applies.
    """
    for deployment in deployments:
        _require_timely_flush(deployment)
    require_compatible(deployments)
    _require_separate_topics(deployments)

    rounds = arrange_rounds(selection.to_run(deployments), _app_node_count())
    return PlannedTest(request, _with_namespace(deployments, request.writers), rounds, selection)


def _app_node_count() -> int:
    return list(main_config().roles.values()).count("app")


def _round_duration_s(scenarios: Sequence[Scenario]) -> float:
    return max(scenario.duration_s for scenario in scenarios)


def _with_namespace(deployments: Sequence[Deployment], writers: WriterPods) -> list[Deployment]:
    """Add the writers' namespace to the deployments, so that it is created and removed with them.

    If a deployment defines that namespace itself, its object only gets the writers' labels.
    """
    if writers.namespace == LAB_NAMESPACE:
        return list(deployments)

    def is_writers_namespace(item: Object) -> bool:
        return bool(item["kind"] == "Namespace" and item["metadata"]["name"] == writers.namespace)

    def with_labels(item: Object) -> Object:
        if not is_writers_namespace(item):
            return item
        labels = {**item["metadata"].get("labels", {}), **writers.namespace_labels}
        return item | {"metadata": item["metadata"] | {"labels": labels}}

    first, *others = deployments
    objects = [item for deployment in deployments for item in deployment.objects]
    if not any(map(is_writers_namespace, objects)):
        labels = {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: first.name}
        metadata = {"name": writers.namespace, "labels": labels}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
        first = replace(first, objects=(namespace, *first.objects))

    return [
        replace(deployment, objects=tuple(map(with_labels, deployment.objects)))
        for deployment in (first, *others)
    ]


def _require_timely_flush(deployment: Deployment) -> None:
    if deployment.flush_s > FLUSH_S_MAX:
        raise Refused(
            f"test {deployment.name}",
            f"its config holds lines back for up to {deployment.flush_s:g} s, "
            f"and the lab waits at most {FLUSH_S_MAX:g} s for a flush",
            "for the test, shorten its flush interval, or Fluentd's timekey and timekey_wait",
        )


def _require_separate_topics(deployments: Sequence[Deployment]) -> None:
    """Check that each topic has one shipper, since the topic alone tells whose line arrived."""
    for first, second in permutations(deployments, 2):
        shared = [name for name in second.topic_names if _can_write_to(first, name)]
        if not shared:
            # Computed topics have no known name, so compare their patterns.
            shared = sorted(set(first.topics) & set(second.topics))

        if shared:
            raise Refused(
                f"run {first.name} next to {second.name}",
                f"both can write to the topic {shared[0]}, so their lines cannot be told apart",
                "give them different topics, or compare two tests with lab diff",
            )


def _can_write_to(deployment: Deployment, topic: str) -> bool:
    return any(re.fullmatch(pattern, topic) for pattern in deployment.topics)


def _planned_shipper(
    deployment: Deployment, source: str, scenarios: Sequence[Scenario], advice: PlannedAdvice | None
) -> PlannedShipper:
    reasons = {scenario.name: scenario.why_not_applicable(deployment) for scenario in scenarios}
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
        not_applicable={name: reason for name, reason in reasons.items() if reason},
        advice=advice,
        applied_fixes=applied_fixes(deployment),
    )
