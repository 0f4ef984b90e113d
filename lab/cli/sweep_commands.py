"""Defines `lab sweep`, which compares variants of an experiment over several runs.

An *arm* is a named set of changes (`--arm`, `--fix`, `--runbook`). A *variant* combines one arm
with one value of each varied field (`--vary`), and a *round* runs every variant once. This file
turns the options into a `Study`, and `lab.studies.sweep` runs it.
"""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.backends.existing.adaptation import changes_for_existing_cluster
from lab.backends.judging import UNKNOWN_VERDICT_EXIT_CODE
from lab.cli.context_options import CONTEXT_OPTION_GROUP, OptionalRemoteTarget, with_context_options
from lab.cli.help import SWEEP_EXIT_CODES, flag, register_command, repeatable
from lab.cli.options import (
    ArmOption,
    ExperimentArgument,
    FixArmOption,
    SetOption,
    StudyDryRunOption,
    WorldOption,
)
from lab.cli.output import path_option, print_notices
from lab.core.errors import Command, Refused
from lab.core.formatting import join_with_and, pluralize
from lab.experiments.load import read_source
from lab.experiments.runbook_files import runbook_names
from lab.live.console import LabConsole, terminal
from lab.studies.attempts import RUN_ATTEMPTS_MAX
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.fix import arms_with_fixes
from lab.studies.own_shipper import refuse_unrunnable
from lab.studies.runbooks import arms_and_stored_runs
from lab.studies.study import Study
from lab.studies.sweep import results
from lab.studies.sweep.plan import StudyPlan, location_of, parse_variants

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

DEFAULT_SEED = 20190115

OutOption = Annotated[
    Path,
    path_option(
        "folder of the sweep; the same command with the same folder continues an interrupted sweep"
    ),
]
VaryOption = Annotated[
    list[str] | None, repeatable("--vary", "FIELD=VALUE,VALUE", "a field and its values")
]
RunbooksOption = Annotated[
    list[str] | None,
    repeatable(
        "--runbook",
        "NAME",
        "a variant with this runbook or action, or a stored run; compared with doing nothing "
        "by the time until the platform recovers",
        runbook_names,
    ),
]
RepeatOption = Annotated[
    int,
    typer.Option(
        min=1, max=1000, help="runs of each combination; use at least five for a reliable result"
    ),
]
StopEarlyOption = Annotated[
    bool,
    flag(
        "--stop-early",
        "stop before --repeat once one variant wins, or all differ from the first in how "
        "often they hold; to end each run early, as lab run --stop-early does, "
        "use --set stop_early=true",
    ),
]
SeedOption = Annotated[
    int,
    typer.Option(
        min=0,
        help="kind: random seed for the order of the runs; "
        "sim: seed of the first round, increased by one in each round",
    ),
]
SchedulerOption = Annotated[
    str | None,
    typer.Option(
        metavar="ADDRESS",
        help="sim: address of your Dask scheduler, such as tcp://10.0.0.5:8786, "
        "to use instead of this machine's cores",
    ),
]


@register_command(
    "lab sweep cascade --fix sidecar-limit --fix rsyslog --repeat 10 --stop-early --out fixes",
    "lab sweep gossip-poison --vary consul.version=1.2.2,1.2.3 --vary consul.encryption=off,on "
    "--out versions",
    "lab sweep gossip-cure --arm 'nothing: runbook=[]' --arm 'no key: runbook.0.key=unchanged' "
    "--arm 'new key' --out cure",
    "lab sweep rehearsal --runbook add-app-cpu --runbook ./mine.yaml --repeat 3 --out ways-out",
    "lab sweep cascade --world sim --vary workload.pods=30,50 --repeat 100 --out seeds",
    "lab sweep cascade --vary outage_s=60,300 --context staging --out outages",
    exits=SWEEP_EXIT_CODES,
    see=("lab run", "lab experiments fields", "lab diff"),
    verbose=True,
    option_groups={
        "What to compare": "--vary --arm --fix --runbook --set",
        "How to run": "--world --repeat --stop-early --seed --scheduler --dry-run",
        **CONTEXT_OPTION_GROUP,
    },
)
@with_context_options
def sweep(  # noqa: PLR0913  # Typer needs one parameter per option.
    experiment: ExperimentArgument,
    out: OutOption,
    varied: VaryOption = None,
    *,
    arms: ArmOption = None,
    fixes: FixArmOption = None,
    runbooks: RunbooksOption = None,
    changes: SetOption = None,
    world: WorldOption = "kind",
    repeat: RepeatOption = 5,
    stop_early: StopEarlyOption = False,
    seed: SeedOption = DEFAULT_SEED,
    scheduler: SchedulerOption = None,
    dry_run: StudyDryRunOption = False,
    target: OptionalRemoteTarget,
) -> None:
    """Run an experiment with several settings and compare them.

    Writes sweep.html, table.md, runs.csv and junit.xml, which show every attempt, and names a
    winner only if the runs support it. On containers the runs follow each other in alternating
    order, with equal caps or an equal multiple in each round. A run whose verdict is unknown, or
    whose nodes could not be sized, does not count and is repeated. A failed run is reported; run
    the command again to retry. Ctrl-C heals all faults, then stops. `--world sim` uses all cores,
    or a Dask cluster.
    """
    runbook_arms, stored_runs = arms_and_stored_runs(runbooks or ())
    source = read_source(experiment)
    settings = tuple(changes or ())
    plan = StudyPlan(
        experiment,
        changes=settings,
        varied=tuple(varied or ()),
        seed=seed,
        world=target.context.server if target else world,
        arms=(*arms_with_fixes(source, settings, arms or (), fixes or ()), *runbook_arms),
    )
    has_only_stored_runs = stored_runs and not plan.variant_columns
    variants = [] if has_only_stored_runs else parse_variants(plan.varied, plan.arms)

    common_changes = changes_for_existing_cluster(source, settings) if target else settings
    loader = ExperimentLoader(source, common_changes).with_stored_experiments(plan, variants, out)
    experiments = {variant: loader.load(variant.settings) for variant in variants}
    study = Study("sweep", out, plan, experiments, stored_runs)
    _refuse_unsupported_sweep(study, world, scheduler, existing_cluster=target is not None)
    if runbooks and any(loaded.hold for loaded in experiments.values()):
        cause = "each run would wait for you to end it"
        raise Refused(f"compare runbooks in {experiment}", cause, "add --set hold=false")
    print_notices(*experiments.values())

    console = terminal()
    runner = container_runner(study, loader, console, target) if experiments else None
    study.claim_folder(console, dry_run=dry_run)
    if dry_run:
        _print_plan(study, runner, repeat, console)
    elif has_only_stored_runs:
        attempts = results.attempts_by_variant(study, runs=(), read=lambda _: [])
        results.write_results(study, attempts, rounds=0)
        results.print_results(study, attempts, console)
    else:
        with study.advising_to_continue():
            _run_sweep(study, runner, repeat, console, scheduler, stop_early=stop_early)


def container_runner(
    study: Study, loader: ExperimentLoader, console: LabConsole, target: OptionalRemoteTarget
) -> "ContainerRunner | None":
    """Return the runner for a study on containers, or None for a simulated study."""
    if study.plan.is_simulated:
        return None

    # A simulated study must work without the clients for containers.
    from lab.studies.containers import ContainerRunner  # noqa: PLC0415

    return ContainerRunner(study, loader, console, target)


def _refuse_unsupported_sweep(
    study: Study, world: str, scheduler: str | None, *, existing_cluster: bool
) -> None:
    if world == "kind" and scheduler is not None:
        cause = "--scheduler only works with --world sim"
        advice = "add --world sim, or remove --scheduler"
        raise Refused(f"run on containers at {scheduler}", cause, advice)

    if world == "sim" and study.stored_runs:
        cause = "the page would call them simulated"
        raise Refused("compare stored runs in the simulator", cause, "remove --world sim")

    if world == "sim" and _sets_seed(study):
        tried = "set the seed of simulated runs with --set or --vary"
        advice = Command(f"lab sweep {shlex.quote(study.plan.experiment)} --world sim --seed 1")
        raise Refused(tried, "each round has its own", advice)

    for experiment in study.experiments.values():
        refuse_unrunnable(experiment, world, existing_cluster=existing_cluster)


def _sets_seed(study: Study) -> bool:
    settings = list(study.plan.changes)
    for variant in study.experiments:
        settings += variant.settings
    return ("seed",) in {location_of(setting) for setting in settings}


def _print_plan(
    study: Study, runner: "ContainerRunner | None", rounds: int, console: LabConsole
) -> None:
    variants = pluralize(len(study.experiments), "variant")
    console.text(f"This would run {pluralize(rounds, 'round')} of {variants} in {study.folder}.")
    for variant, experiment in study.experiments.items():
        if variant.title and experiment.runbook:
            actions = join_with_and([step.action for step in experiment.runbook])
            console.line(f"{variant.title}: {pluralize(rounds, 'run')} with {actions}")
    for name in study.stored_runs:
        console.line(f"{name}: a stored run")
    if runner:
        runner.print_plan(list(study.experiments.values()), rounds)


def _run_sweep(
    study: Study,
    runner: "ContainerRunner | None",
    rounds: int,
    console: LabConsole,
    scheduler: str | None,
    *,
    stop_early: bool,
) -> None:
    """Execute the missing runs, and exit with an error code if some of them stay unknown."""
    # These imports are local, because each world needs packages that the other must not depend on.
    if runner:
        from lab.studies.sweep.on_containers import ContainerSweep  # noqa: PLC0415

        with runner:
            unknown = ContainerSweep(study, runner, rounds, console).run(
                stop_when_decided=stop_early
            )
    else:
        from lab.studies.sweep.in_simulator import SimulatedSweep  # noqa: PLC0415

        unknown = SimulatedSweep(study, rounds, console, scheduler).run(
            stop_when_decided=stop_early
        )

    if unknown:
        console.text(
            f"In {pluralize(unknown, 'run')}, the verdict or a limit is still unknown after "
            f"{RUN_ATTEMPTS_MAX} attempts. Unknown results are not counted."
        )
        raise typer.Exit(UNKNOWN_VERDICT_EXIT_CODE)
