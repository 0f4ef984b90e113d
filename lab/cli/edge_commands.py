"""Defines `lab edge`, which searches how far a setting can go before it does harm.

*Harm* is a lost node or a broken limit, and the *edge* is the value at which harm begins. This file
turns the options into a `SearchSpec` and prints the answer. `lab.studies.edge` does the search.
"""

import json
import re
import shlex
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from urllib.parse import unquote

import typer

from lab.backends.dispatch import format_run_command
from lab.backends.existing.adaptation import changes_without_stand_in
from lab.backends.judging import NOT_AS_EXPECTED_EXIT_CODE, UNKNOWN_VERDICT_EXIT_CODE
from lab.cli.context_options import OptionalRemoteTarget, with_context_options
from lab.cli.help import flag, register_command
from lab.cli.options import (
    ArmOption,
    ExperimentArgument,
    FixArmOption,
    SetOption,
    StudyDryRunOption,
    WorldOption,
)
from lab.cli.output import path_option, print_notices
from lab.cli.sweep_commands import container_runner
from lab.core import screen
from lab.core.files import write_atomically
from lab.experiments.load import ExperimentSource, read_source
from lab.experiments.overrides import overridden_by
from lab.live.console import LabConsole, terminal
from lab.studies.edge import answer, exports
from lab.studies.edge.arguments import SHIPPER_SEARCH_RANGE, parse_search, shipper_settings
from lab.studies.edge.bisection import runs_max_per_arm
from lab.studies.edge.edges import LimitEdge, edges_of
from lab.studies.edge.on_containers import ContainerSearch, describe_duration
from lab.studies.edge.page import render_edge_page
from lab.studies.edge.result import Grade, SearchResult, SearchRun
from lab.studies.edge.spec import SearchSpec
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.fix import arms_with_fixes
from lab.studies.own_shipper import refuse_unrunnable
from lab.studies.study import Study
from lab.studies.sweep.plan import StudyPlan, parse_variants

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

DEFAULT_SEARCH_RANGE = "outage_s=5..300"

ShipperOption = Annotated[
    str | None,
    typer.Option(
        metavar="INPUT", help="your shipper: a stock name, a Helm chart, manifests or a config file"
    ),
]
ValuesOption = Annotated[
    list[str] | None,
    typer.Option("--values", "-f", metavar="FILE", help="the chart's values; can be repeated"),
]
VersionOption = Annotated[
    str, typer.Option(help="version of a chart in a repository", show_default=False)
]
RangeOption = Annotated[
    list[str] | None,
    typer.Option(
        "--vary",
        metavar="FIELD=FROM..TO",
        help="a numeric field, from harmless to harmful; "
        f"default: {DEFAULT_SEARCH_RANGE}, with --shipper {SHIPPER_SEARCH_RANGE}",
    ),
]
OutOption = Annotated[
    Path | None,
    path_option(
        "folder of the search; default: runs/edge-NAME, in the simulator runs/edge-NAME-sim"
    ),
]
AtLeastOption = Annotated[
    str | None,
    typer.Option(
        metavar="VALUE",
        help="for CI: exit code 1 if any run of any --arm loses nodes or breaks a limit "
        "up to this value",
    ),
]
JsonResultOption = Annotated[
    bool, flag("--json", "print only the result, as JSON; everything else goes to standard error")
]


@register_command(
    "lab edge cascade",
    "lab edge cascade --shipper filebeat",
    "lab edge cascade --shipper ./chart -f values.yaml --at-least 15m",
    "lab edge slow-consul.yaml --vary faults.0.delay_ms=50..2000",
    "lab edge cascade --world sim",
    "lab edge cascade --fix sidecar-limit --out fixes",
    "lab edge cascade --vary workload.lines_per_request=50..500 --at-least 100 --out lines",
    "lab edge cascade --vary outage_s=1m..15m --context staging --dry-run",
    exits="0 done, 1 harm was found up to --at-least, 2 usage or refused, 3 no clear result, "
    "4 failed or interrupted, 5 not healed",
    see=("lab run", "lab sweep", "lab experiments fields"),
    verbose=True,
)
@with_context_options
def edge(  # noqa: PLR0913  # Typer needs one parameter per option.
    experiment: ExperimentArgument,
    *,
    shipper: ShipperOption = None,
    values: ValuesOption = None,
    version: VersionOption = "",
    varied: RangeOption = None,
    arms: ArmOption = None,
    fixes: FixArmOption = None,
    changes: SetOption = None,
    world: WorldOption = "kind",
    out: OutOption = None,
    at_least: AtLeastOption = None,
    dry_run: StudyDryRunOption = False,
    as_json: JsonResultOption = False,
    target: OptionalRemoteTarget,
) -> None:
    """Find where nodes are lost, or where a limit breaks.

    By default it finds how long Kafka may be away. With `--shipper` it says after how many minutes
    of outage the return of your shipper takes the lab's nodes down, and how many lines it had lost
    by then. The pods then write the logs of these minutes during a short pause.

    `--vary` finds the threshold of any other numeric field. The search is a bisection that
    tolerates noisy results, and on kind it starts at the simulator's estimate. It writes edge.html,
    edge.json and junit.xml after each run, and they show every attempt. The same command continues
    an interrupted search, unless the experiment, a component or an image has changed.

    If your file has limits, the search also names the limit that breaks first, in up to 7 more
    runs, and edge.html plots its figure. If the limits decide the verdict, it looks for nothing
    else. If a limit breaks as the setting falls, put the larger end first.
    """
    source = read_source(experiment)
    settings = (*shipper_settings(shipper, values or (), version), *(changes or ()))
    default_range = SHIPPER_SEARCH_RANGE if shipper else DEFAULT_SEARCH_RANGE
    plan = StudyPlan(
        experiment,
        changes=settings,
        varied=tuple(varied or [default_range]),
        seed=0,
        world=target.context.server if target else world,
        arms=arms_with_fixes(source, settings, arms or (), fixes or ()),
    )

    # The loader needs the folder only for a built-in experiment, whose name is known already.
    builtin_folder = out or _default_folder(experiment, shipper, world, target)
    loader = _experiment_loader(source, plan, builtin_folder, existing_cluster=target is not None)
    spec = parse_search(plan, loader, at_least)
    _refuse_unsupported_range(spec, world, existing_cluster=target is not None)

    experiments = {arm: spec.load_experiment(arm) for arm in spec.arms}
    name = experiments[spec.arms[0]].name
    folder = out or _default_folder(name, shipper, world, target)
    study = Study("edge search", folder, spec.plan, experiments)
    print_notices(*spec.experiments_at(spec.axis.harmful))

    console = terminal(on_stderr=as_json)
    runner = container_runner(study, loader, console, target)
    study.claim_folder(console, dry_run=dry_run)
    if dry_run:
        _print_plan(spec, study, runner, console)
        return

    with study.advising_to_continue():
        results = _run_search(name, spec, study, runner, console)
    _print_results(spec, results, folder, console)
    if as_json:
        typer.echo((folder / "edge.json").read_text(encoding="utf-8"), nl=False)
    _exit_unless_passed(spec, results)


def _experiment_loader(
    source: ExperimentSource, plan: StudyPlan, folder: Path, *, existing_cluster: bool
) -> ExperimentLoader:
    changes = changes_without_stand_in(source, plan.changes) if existing_cluster else plan.changes
    loader = ExperimentLoader(source, changes)
    return loader.with_stored_experiments(plan, parse_variants((), plan.arms), folder)


def _run_search(
    name: str, spec: SearchSpec, study: Study, runner: "ContainerRunner | None", console: LabConsole
) -> Sequence[SearchResult]:
    """Search on containers, or in the simulator if there is no runner."""
    publish = partial(_write_result_files, name, spec, study.folder)
    if not runner:
        from lab.studies.edge.in_simulator import search_in_simulator  # noqa: PLC0415

        return search_in_simulator(spec, study, study.folder, console, publish)
    with runner:
        return ContainerSearch(spec, study, runner, console, publish).run()


def _default_folder(
    name: str, shipper: str | None, world: str, target: OptionalRemoteTarget
) -> Path:
    """Return a folder such as `runs/edge-cascade-filebeat-sim`."""
    suffixes = []
    if shipper:
        suffixes.append(Path(shipper).resolve().stem)
    if target:
        suffixes.append(target.context.name)
    elif world == "sim":
        suffixes.append("sim")

    ending = "".join(re.sub(r"\W+", "-", f"-{suffix}") for suffix in suffixes)
    return Path("runs") / f"edge-{name}{ending}"


def _refuse_unsupported_range(spec: SearchSpec, world: str, *, existing_cluster: bool) -> None:
    for end in spec.axis.ends:
        for experiment in spec.experiments_at(end):
            refuse_unrunnable(experiment, world, existing_cluster=existing_cluster)


def _print_plan(
    spec: SearchSpec, study: Study, runner: "ContainerRunner | None", console: LabConsole
) -> None:
    verb = "continue" if study.has_finished_runs() else "start"
    span = f"from {spec.axis.harmless:g} to {spec.axis.harmful:g}"
    console.text(f"This would {verb} a search of {spec.field} {span} in {study.folder}.")
    if runner:
        console.text(f"{describe_duration(spec)} The plan for the harmful end of the range:")
        runner.print_plan(spec.experiments_at(spec.axis.harmful), runs_max_per_arm(spec))


def _write_result_files(
    name: str, spec: SearchSpec, folder: Path, results: Sequence[SearchResult]
) -> None:
    world = spec.plan.world
    write_atomically(folder / "edge.html", render_edge_page(name, spec.plan.changes, results))
    json_text = json.dumps(exports.as_json(name, world, results), indent=1, ensure_ascii=False)
    write_atomically(folder / "edge.json", json_text + "\n")
    write_atomically(folder / "junit.xml", exports.as_junit(name, world, results, spec.at_least))


def _print_results(
    spec: SearchSpec, results: Sequence[SearchResult], folder: Path, console: LabConsole
) -> None:
    for result in results:
        sentences = answer.describe_result(result)
        console.text(f"{result.arm}: {sentences}" if result.arm else sentences)
        console.line(*screen.table(_attempt_rows(result), "  ", console.columns))
        if hint := answer.describe_hint(result):
            console.details(f"  {hint}")

    console.line(f"page: {folder / 'edge.html'}")
    console.next_steps(*_next_steps(spec, results[0], folder))


def _attempt_rows(search: SearchResult) -> list[list[str]]:
    """Return the tried values by outcome, in table rows such as `["lost nodes", "125, 170"]`."""
    rows = []
    for edge in edges_of(search):
        for grade in Grade:
            values = [entry.value for entry in edge.attempts_with(grade)]
            if values:
                listed = ", ".join(f"{value:g}" for value in search.axis.sort(values))
                rows.append([edge.describe_grade(grade), listed])
    return rows


def _next_steps(spec: SearchSpec, result: SearchResult, folder: Path) -> list[tuple[str, str]]:
    """Suggest a closer look at the run that tells most about the edge."""
    run, description = _most_telling_run(result)
    if run.href:
        run_folder = (folder / unquote(run.href)).parent
        return [(shlex.join(["lab", "report", str(run_folder), "--open"]), f"see {description}")]

    # A simulated search stores no reports, so the run must be repeated. That is not possible for
    # an experiment that came from standard input.
    if spec.plan.experiment == "-":
        return []
    variant = spec.planned_run(spec.arms[0], 1, run.value).variant
    settings = overridden_by(spec.plan.changes, variant.settings)
    command = format_run_command(spec.plan.experiment, settings)
    return [(command, f"try the settings of {description} on containers")]


def _most_telling_run(result: SearchResult) -> tuple[SearchRun, str]:
    """Return the mildest harmful run, or else the last run, and words that name it."""
    for edge in edges_of(result):
        failed = "broke a limit" if isinstance(edge, LimitEdge) else "lost nodes"
        for run in result.runs:
            if run.value == edge.first_bad and edge.grade(run) is Grade.BAD:
                return run, f"the mildest run that {failed}"
    return result.runs[-1], "the last run"


def _exit_unless_passed(spec: SearchSpec, results: Sequence[SearchResult]) -> None:
    outcomes = {exports.check_result(result, spec.at_least) for result in results}
    if "failure" in outcomes:
        raise typer.Exit(NOT_AS_EXPECTED_EXIT_CODE)
    if outcomes != {"passed"}:
        raise typer.Exit(UNKNOWN_VERDICT_EXIT_CODE)
