"""Implements `lab edge`, which searches how far a setting can go before nodes are lost or a limit breaks."""

import json
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated
from urllib.parse import unquote

import typer

from lab.backends.dispatch import refuse_unsupported, run_command
from lab.backends.judging import NOT_AS_EXPECTED_EXIT_CODE, UNKNOWN_VERDICT_EXIT_CODE
from lab.cli.context_options import OptionalRemoteTarget, with_context_options
from lab.cli.experiment_commands import ExperimentArgument, SetOption, print_notices
from lab.cli.help import register_command
from lab.cli.output import path_option
from lab.cli.run_commands import ArmOption, FixArmOption, WorldOption
from lab.cli.sweep_commands import container_runner
from lab.core import screen
from lab.core.files import write_atomically
from lab.experiments.load import read_source
from lab.live.console import LabConsole, terminal
from lab.studies.edge import answer, search
from lab.studies.edge.page import render_edge_page
from lab.studies.edge.result import SearchResult
from lab.studies.edge.shipper import SEARCH_RANGE, shipper_settings
from lab.studies.edge.spec import SearchSpec
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.fix import arms_with_fixes
from lab.studies.study import Study
from lab.studies.sweep.plan import StudyPlan, parse_variants

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

DEFAULT_SEARCH_RANGE = "outage_s=5..300"
ShipperOption = Annotated[
    str | None, typer.Option(metavar="INPUT", help="your shipper: a stock name, a Helm chart, manifests or a config file")
]
Values = Annotated[list[str] | None, typer.Option("--values", "-f", metavar="FILE", help="the chart's values; can be repeated")]
Version = Annotated[str, typer.Option(help="version of a chart in a repository", show_default=False)]
RangeOption = Annotated[
    list[str] | None,
    typer.Option(
        "--vary",
        metavar="FIELD=FROM..TO",
        help=f"a numeric field, from harmless to harmful; default: {DEFAULT_SEARCH_RANGE}, with --shipper {SEARCH_RANGE}",
    ),
]


@register_command(
    "lab edge cascade",
    "lab edge cascade --shipper filebeat",
    "lab edge cascade --shipper ./chart -f values.yaml --at-least 15m",
    "lab edge slow-consul.yaml --vary faults.0.delay_ms=50..2000",
    "lab edge cascade --world sim",
    "lab edge cascade --fix sidecar-limit --out remedies",
    "lab edge cascade --vary workload.lines_per_request=50..500 --at-least 100 --out lines",
    "lab edge cascade --vary outage_s=1m..15m --context staging --dry-run",
    exits="0 done, 1 harm was found up to --at-least, 2 usage or refused, 3 no clear result, 4 failed or interrupted, 5 not healed",
    see=("lab run", "lab sweep", "lab experiments fields"),
    verbose=True,
)
@with_context_options
def edge(  # noqa: PLR0913  # Typer reads one option from each parameter
    experiment: ExperimentArgument,
    *,
    shipper: ShipperOption = None,
    values: Values = None,
    version: Version = "",
    varied: RangeOption = None,
    arms: ArmOption = None,
    fixes: FixArmOption = None,
    changes: SetOption = None,
    world: WorldOption = "kind",
    out: Annotated[Path | None, path_option("folder of the search; default: runs/edge-NAME, in the simulator runs/edge-NAME-sim")] = None,
    at_least: Annotated[
        str | None,
        typer.Option(metavar="VALUE", help="for CI: exit code 1 if any run of any --arm loses nodes or breaks a limit up to this value"),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="check the arguments and print the plan; changes nothing")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="print only the result, as JSON; everything else goes to standard error")] = False,
    target: OptionalRemoteTarget,
) -> None:
    """Find where nodes are lost, or where a limit breaks.

    By default it finds how long Kafka may be away. With `--shipper` it says after how many minutes of outage the return of your
    shipper takes the lab's nodes down, and how many lines it had lost by then. The pods then write the logs of these minutes during a
    short pause.

    `--vary` finds the threshold of any other numeric field. The search is a bisection that tolerates noisy results, and on kind it starts
    at the simulator's estimate. It writes edge.html, edge.json and junit.xml after each run, and they show every attempt. The same
    command continues an interrupted search, unless the experiment, a component or an image has changed.

    If your file has limits, the search also names the limit that breaks first, in up to 7 more runs, and edge.html plots its figure. If the
    limits decide the verdict, it looks for nothing else. If a limit breaks as the setting falls, put the larger end first.
    """
    where = target.context.server if target else world
    suffix = re.sub(r"\W+", "-", f"-{target.context.name}") if target else "-sim" if world == "sim" else ""
    if shipper:
        suffix = re.sub(r"\W+", "-", f"-{Path(shipper).resolve().stem}") + suffix
    source, settings = read_source(experiment), (*shipper_settings(shipper, values or (), version), *(changes or ()))
    all_arms = arms_with_fixes(source, settings, arms or (), fixes or ())
    plan = StudyPlan(experiment, settings, tuple(varied or [SEARCH_RANGE if shipper else DEFAULT_SEARCH_RANGE]), 0, where, all_arms)
    folder_of_builtin = out or Path("runs") / f"edge-{experiment}{suffix}"
    loader = ExperimentLoader(source, plan.changes).continuing(plan, parse_variants((), all_arms), folder_of_builtin)
    spec = SearchSpec.parse(plan, loader, at_least)
    for at_end in (*spec.experiments_at(spec.axis.harmless), *spec.experiments_at(spec.axis.harmful)):
        refuse_unsupported(at_end, world, existing_cluster=target is not None)
    experiments = {arm: spec.experiment(arm) for arm in spec.arms}
    name = next(iter(experiments.values())).name
    study = Study("edge search", out or Path("runs") / f"edge-{name}{suffix}", spec.plan, experiments)
    console = terminal(on_stderr=as_json)

    def publish(searches: Sequence[SearchResult]) -> None:
        write_atomically(study.folder / "edge.html", render_edge_page(name, plan.changes, searches))
        write_atomically(study.folder / "edge.json", json.dumps(answer.as_json(name, where, searches), indent=1, ensure_ascii=False) + "\n")
        write_atomically(study.folder / "junit.xml", answer.as_junit(name, where, searches, spec.at_least))

    print_notices(*spec.experiments_at(spec.axis.harmful))
    runner = container_runner(study, loader, console, target)
    study.check_folder(console, dry_run=dry_run)
    if dry_run:
        _print_plan(spec, study, runner, console)
        return
    if runner:
        with runner:
            searches = search.search_on_containers(spec, study, runner, console, publish)
    else:
        searches = search.search_in_simulator(spec, study, study.folder, console, publish)
    _print_search_results(spec, searches, study.folder, console, as_json=as_json)
    results = {answer.check_result(result, spec.at_least) for result in searches}
    if results != {"passed"}:
        raise typer.Exit(NOT_AS_EXPECTED_EXIT_CODE if "failure" in results else UNKNOWN_VERDICT_EXIT_CODE)


def _print_plan(spec: SearchSpec, study: Study, runner: "ContainerRunner | None", console: LabConsole) -> None:
    action = "continue" if study.has_runs() else "start"
    console.text(f"This would {action} a search of {spec.field} from {spec.axis.harmless:g} to {spec.axis.harmful:g} in {study.folder}.")
    if runner:
        console.text(f"{search.describe_duration(spec)} The plan for the harmful end of the range:")
        runner.print_plan(spec.experiments_at(spec.axis.harmful), spec.runs_max)


def _print_search_results(spec: SearchSpec, searches: Sequence[SearchResult], folder: Path, console: LabConsole, *, as_json: bool) -> None:
    for result in searches:
        console.text(f"{result.arm}: {answer.describe_result(result)}" if result.arm else answer.describe_result(result))
        console.line(*screen.table(answer.attempt_rows(result), "  ", console.columns))
        if hint := answer.describe_hint(result):
            console.details(f"  {hint}")
    console.line(f"page: {folder / 'edge.html'}")
    console.next_steps(*_next_steps(spec, searches[0], folder))
    if as_json:
        typer.echo((folder / "edge.json").read_text(encoding="utf-8"), nl=False)


def _next_steps(spec: SearchSpec, result: SearchResult, folder: Path) -> list[tuple[str, str]]:
    """Suggest a closer look at the mildest harmful run, or else at the last run. A simulated search stores no reports."""
    result = next((view for view in result.views if view.first_harm), result)
    harmful = [run for run in result.runs if run.value == result.first_harm and result.is_harmful(run)]
    harm = "broke a limit" if result.by_limits else "lost nodes"
    run, which = (harmful[0], f"the mildest run that {harm}") if harmful else (result.runs[-1], "the last run")
    if run.href:
        return [(shlex.join(["lab", "report", str((folder / unquote(run.href)).parent), "--open"]), f"see {which}")]
    if spec.plan.experiment == "-":
        return []
    settings = [*spec.plan.changes, *spec.planned_run(spec.arms[0], 1, run.value).variant.settings]
    return [(run_command(spec.plan.experiment, settings), f"try the settings of {which} on containers")]
