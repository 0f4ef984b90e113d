"""Runs a sweep on containers: every missing run, one after another, with new tables and a new page after each attempt."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, must_be_repeated
from lab.report.sweep.conclusion import Conclusion
from lab.runner.interrupts import Interrupted
from lab.studies.attempts import read_attempts
from lab.studies.containers import ContainerRunner, has_conclusive_run
from lab.studies.duration import describe_minutes
from lab.studies.fix import outlasting
from lab.studies.shared_caps import follows_first_run, keeps_caps, varies_backlog
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, Variant, alternating_runs
from lab.studies.sweep.results import describe_early_stop, print_results, write_results


def run_sweep(study: Study, runner: ContainerRunner, rounds: int, console: LabConsole, *, stop_early: bool = False) -> int:
    """Execute the runs that are missing or unknown, and return the number that stay unknown.

    With `stop_early`, no further round starts once the runs have decided between the variants.

    Raises:
        Aborted: some runs failed; the others are finished.
        LabError: a run was refused, interrupted or not healed, which ends the sweep.
    """
    runs = list(alternating_runs(list(study.experiments), rounds, study.plan.seed))
    first, *others = study.experiments
    with_first_caps = [variant for variant in others if follows_first_run(study.experiments[first], study.experiments[variant])]
    if with_first_caps and study.plan.world == "kind":
        _warn_of_larger_pools(study, console)
    pending = [run for run in runs if _needs_attempt(run, study)]
    if pending:
        experiments = [study.experiments[run.variant] for run in pending]
        minutes = describe_minutes(experiments, on_kind=study.plan.world == "kind")
        console.text(f"This takes {minutes} for {pluralize(len(pending), 'run')}.")
        runner.prepare(list(study.experiments.values()), rounds)
    clock = SystemClock()
    started_s, failed = clock.now_s(), 0
    for done, run in enumerate(pending):
        if stop_early and not (done and pending[done - 1].round == run.round) and _is_decided(study, runs):
            console.text(describe_early_stop(run.round - 1, rounds))
            pending = pending[:done]
            break
        remaining = f", about {(clock.now_s() - started_s) / done * (len(pending) - done) / 60:.0f} min left" if done else ""
        console.text(f"run {len(runs) - len(pending) + done + 1} of {len(runs)}: {run.variant.title}{remaining}")
        try:
            _attempt_until_known(run, study, runner, _runs_with_caps_for(run, study, with_first_caps), runs)
        except LabError as error:
            if isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted):
                raise
            console.error(error)
            failed += 1
    attempts = _stored_attempts(study, runs)
    write_results(study, attempts)
    print_results(study, attempts, console)
    if failed:
        raise Aborted(
            "finish the sweep", f"{failed} of {pluralize(len(pending), 'run')} failed", "run the same command again to retry them"
        )
    return sum(_needs_attempt(run, study) for run in pending)


def _needs_attempt(run: PlannedRun, study: Study) -> bool:
    verdict = completed_verdict(study.folder / run.folder)
    return verdict is None or must_be_repeated(verdict)


def _attempt_until_known(
    run: PlannedRun, study: Study, runner: ContainerRunner, caps_of: list[Path] | None, runs: Sequence[PlannedRun]
) -> None:
    """Execute a run, and repeat it while `must_be_repeated` asks for that."""
    for _ in range(RUN_ATTEMPTS_MAX):
        try:
            verdict = runner.run(run, _experiment_of(run, study), caps_of, keep_caps=_keeps_caps(run.variant, study))
        finally:
            write_results(study, _stored_attempts(study, runs))
        if not must_be_repeated(verdict):
            return


def _experiment_of(run: PlannedRun, study: Study) -> Experiment:
    """Return the run's experiment. If it may stop once it is calm, it must outlast the runs of the first arm with the same values."""
    control = replace(next(iter(study.experiments)), varied=run.variant.varied)
    if run.variant == control:
        return study.experiments[control]
    folders = (study.folder / PlannedRun(number, control).folder for number in range(1, run.round + 1))
    return outlasting(study.experiments[run.variant], filter(has_conclusive_run, folders))


def _runs_with_caps_for(run: PlannedRun, study: Study, with_first_caps: Sequence[Variant]) -> list[Path] | None:
    """Return the folders of the runs whose caps this run can keep, best first, or None if it sizes its own nodes.

    The runs of a round have equal caps or an equal multiple. The first variant sets them when it opens a round, for the next one too.
    """
    first = next(iter(study.experiments))
    if not with_first_caps or run.variant not in (first, *with_first_caps):
        return None
    sharing = [first, *(variant for variant in with_first_caps if _keeps_caps(variant, study))]
    same_round = [study.folder / PlannedRun(run.round, variant).folder for variant in sharing]
    if run.variant == first and not any(map(has_conclusive_run, same_round)):
        return None
    return [*same_round, *(study.folder / PlannedRun(number, first).folder for number in range(run.round - 1, 0, -1))]


def _keeps_caps(variant: Variant, study: Study) -> bool:
    """Return whether the variant gets the same caps as the first one. Otherwise it sizes its own nodes, at the same multiple."""
    first, *others = study.experiments
    if varies_backlog(study.experiments.values()):
        return True
    with_other_load = [other for other in others if keeps_caps(study.experiments[first], study.experiments[other])]
    return bool(with_other_load) if variant == first else variant in with_other_load


def _warn_of_larger_pools(study: Study, console: LabConsole) -> None:
    agents = {variant: experiment.workload.pods * experiment.workload.agents_per_pod for variant, experiment in study.experiments.items()}
    first, largest = next(iter(agents)), max(agents, key=agents.__getitem__)
    if largest != first:
        console.text(
            f"warning: {largest.title} has more pods or agents than {first.title}, whose caps it keeps; if it cannot start, put it first"
        )


def _stored_attempts(study: Study, runs: Sequence[PlannedRun]) -> AttemptsByVariant:
    attempts: dict[tuple[str, ...], list[Attempt]] = {variant.values: [] for variant in study.experiments}
    for run in runs:
        attempts[run.variant.values] += read_attempts(study.folder / run.folder, f"round {run.round}", run.round)
    return attempts


def _is_decided(study: Study, runs: Sequence[PlannedRun]) -> bool:
    return Conclusion.from_attempts(_stored_attempts(study, runs)).is_decided
