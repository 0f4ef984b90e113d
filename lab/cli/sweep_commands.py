"""Implements `lab sweep`, which compares every combination of arms and values over several runs."""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.backends.dispatch import refuse_unsupported
from lab.backends.existing.expectation import changes_for_existing_cluster
from lab.backends.judging import UNKNOWN_VERDICT_EXIT_CODE
from lab.cli.context_options import CONTEXT_OPTION_GROUP, OptionalRemoteTarget, with_context_options
from lab.cli.experiment_commands import ExperimentArgument, SetOption, print_notices
from lab.cli.help import register_command
from lab.cli.output import path_option
from lab.cli.run_commands import ArmOption, FixArmOption, WorldOption
from lab.core.errors import Refused
from lab.core.formatting import pluralize
from lab.experiments.load import parse_location, read_source
from lab.experiments.runbook_files import runbook_names
from lab.live.console import LabConsole, terminal
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.fix import arms_with_fixes
from lab.studies.study import Study
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, StudyPlan, parse_variants

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

DEFAULT_SEED = 20190115
StopEarlyOption = Annotated[
    bool,
    typer.Option(
        "--stop-early",
        help="stop before --repeat once one variant wins, or all differ from the first in how often they hold; "
        "to end each run early, as lab run --stop-early does, use --set stop_early=true",
    ),
]
RunbooksOption = Annotated[
    list[str] | None,
    typer.Option(
        "--runbook",
        metavar="NAME",
        help="a variant with this runbook or action, or a stored run; compared with doing nothing by the time until the platform recovers, "
        "in recovery.html; can be repeated",
        autocompletion=runbook_names,
    ),
]
SeedOption = Annotated[
    int,
    typer.Option(min=0, help="kind: random seed for the order of the runs; sim: seed of the first round, increased by one in each round"),
]
SchedulerOption = Annotated[
    str | None,
    typer.Option(
        metavar="ADDRESS",
        help="sim: address of your Dask scheduler, such as tcp://10.0.0.5:8786, to use instead of this machine's cores",
    ),
]


@register_command(
    "lab sweep cascade --fix sidecar-limit --fix rsyslog --repeat 10 --stop-early --out fixes",
    "lab sweep gossip-poison --vary consul.version=1.2.2,1.2.3 --vary consul.encryption=off,on --out versions",
    "lab sweep gossip-cure --arm 'nothing: remedies=[]' --arm 'no key: remedies.0.key=unchanged' --arm 'new key' --out cure",
    "lab sweep rehearsal --runbook add-app-cpu --runbook ./mine.yaml --repeat 3 --out ways-out",
    "lab sweep cascade --world sim --vary workload.pods=30,50 --repeat 100 --out seeds",
    "lab sweep cascade --vary outage_s=60,300 --context staging --out outages",
    exits="0 all runs are finished, 2 usage or refused, 3 some verdicts stay unknown, 4 some runs failed or interrupted, 5 not healed",
    see=("lab run", "lab experiments fields", "lab diff"),
    verbose=True,
    option_groups={
        "What to compare": "--vary --arm --fix --runbook --set",
        "How to run": "--world --repeat --stop-early --seed --scheduler --dry-run",
        **CONTEXT_OPTION_GROUP,
    },
)
@with_context_options
def sweep(  # noqa: PLR0913  # Typer reads one option from each parameter
    experiment: ExperimentArgument,
    out: Annotated[Path, path_option("folder of the sweep; the same command with the same folder continues an interrupted sweep")],
    varied: Annotated[
        list[str] | None, typer.Option("--vary", metavar="FIELD=VALUE,VALUE", help="a field and its values; can be repeated")
    ] = None,
    *,
    arms: ArmOption = None,
    fixes: FixArmOption = None,
    runbooks: RunbooksOption = None,
    changes: SetOption = None,
    world: WorldOption = "kind",
    repeat: Annotated[int, typer.Option(min=1, max=1000, help="runs of each combination; use at least five for a reliable result")] = 5,
    stop_early: StopEarlyOption = False,
    seed: SeedOption = DEFAULT_SEED,
    scheduler: SchedulerOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="check the arguments and print the plan; changes nothing")] = False,
    target: OptionalRemoteTarget,
) -> None:
    """Run an experiment with several settings and compare them.

    Writes sweep.html, table.md, runs.csv and junit.xml, which show every attempt, and names a winner only if the runs support it. On
    containers the runs follow each other in alternating order, with equal caps or an equal multiple in each round. A run whose verdict is
    unknown, or whose nodes could not be sized, does not count and is repeated. A failed run is reported; run the command again to retry.
    Ctrl-C heals all faults, then stops. `--world sim` uses all cores, or a Dask cluster.
    """
    if runbooks:
        if varied or arms or fixes or stop_early or scheduler or target or world == "sim" or seed != DEFAULT_SEED:
            raise Refused("compare runbooks", "--runbook only works with --set, --repeat, --out and --dry-run", "remove the other options")
        from lab.cli.runbook_commands import compare_runbooks  # noqa: PLC0415  # Other sweeps start faster without it.

        compare_runbooks(runbooks, out, experiment=experiment, changes=changes, repeat=repeat, dry_run=dry_run)
        return
    source = read_source(experiment)
    all_arms = arms_with_fixes(source, changes or (), arms or (), fixes or ())
    plan = StudyPlan(experiment, tuple(changes or ()), tuple(varied or ()), seed, target.context.server if target else world, all_arms)
    variants = parse_variants(plan.varied, plan.arms)
    common = changes_for_existing_cluster(source, plan.changes) if target else plan.changes
    loader = ExperimentLoader(source, common).continuing(plan, variants, out)
    study = Study("sweep", out, plan, {variant: loader.load(variant.settings) for variant in variants})
    _refuse_unsupported_sweep(study, world, scheduler, existing_cluster=target is not None)
    print_notices(*study.experiments.values())
    console = terminal()
    runner = container_runner(study, loader, console, target)
    study.check_folder(console, dry_run=dry_run)
    if dry_run:
        console.text(f"This would run {pluralize(repeat, 'round')} of {pluralize(len(variants), 'variant')} in {out}.")
        if runner:
            runner.print_plan(list(study.experiments.values()), repeat)
        return
    # These imports are local, because each world needs packages that the other must not depend on.
    if runner:
        from lab.studies.sweep import on_containers  # noqa: PLC0415

        with runner:
            unknown = on_containers.run_sweep(study, runner, repeat, console, stop_early=stop_early)
    else:
        from lab.studies.sweep import in_simulator  # noqa: PLC0415

        unknown = in_simulator.run_sweep(study, repeat, console, scheduler, stop_early=stop_early)
    if unknown:
        console.text(
            f"In {pluralize(unknown, 'run')}, the verdict or a limit is still unknown after "
            f"{RUN_ATTEMPTS_MAX} attempts. Unknown results are not counted."
        )
        raise typer.Exit(UNKNOWN_VERDICT_EXIT_CODE)


def _refuse_unsupported_sweep(study: Study, world: str, scheduler: str | None, *, existing_cluster: bool) -> None:
    if world == "kind" and scheduler is not None:
        instead = "add --world sim, or remove --scheduler"
        raise Refused(f"run on containers at {scheduler}", "--scheduler only works with --world sim", instead)
    settings = (setting for variant in study.experiments for setting in (*study.plan.changes, *variant.settings))
    if world == "sim" and ("seed",) in {parse_location(setting.partition("=")[0]) for setting in settings}:
        instead = f"lab sweep {shlex.quote(study.plan.experiment)} --world sim --seed 1"
        raise Refused("set the seed of simulated runs with --set or --vary", "each round has its own", instead)
    for experiment in study.experiments.values():
        refuse_unsupported(experiment, world, existing_cluster=existing_cluster)


def container_runner(study: Study, loader: ExperimentLoader, console: LabConsole, target: OptionalRemoteTarget) -> "ContainerRunner | None":
    """Return the runner for a study on containers, or None for a simulated study."""
    if study.plan.world == "sim":
        return None
    from lab.studies.containers import ContainerRunner  # noqa: PLC0415  # a simulated study needs no clients for containers

    return ContainerRunner(study, loader, console, target)
