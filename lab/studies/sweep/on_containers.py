"""Runs a sweep on containers, one run after another.

A *round* runs each variant of the experiment once, and a run whose result is unknown gets further
*attempts*. Finished runs are kept, and the results are written after each attempt.

A node's *cap* is its CPU limit, which is a *multiple* of its use at rest. To be comparable with the
first variant, a run can *follow* it: it takes its caps, or only their multiple (`shared_caps.py`).
"""

from collections.abc import Sequence
from dataclasses import replace

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, must_be_repeated
from lab.report.sweep.conclusion import Conclusion
from lab.runner.interrupts import Interrupted
from lab.studies.attempts import read_attempts
from lab.studies.containers import ContainerRunner
from lab.studies.duration import describe_minutes
from lab.studies.fix import extend_to_outlast
from lab.studies.shared_caps import (
    FOLLOW_NO_RUN,
    RunsToFollow,
    follows_first_run,
    must_keep_caps,
    varies_backlog,
)
from lab.studies.study import Study, completed_verdict, has_conclusive_run
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, Variant, alternating_runs
from lab.studies.sweep.results import describe_early_stop, print_results, write_results


def run_sweep(
    study: Study,
    runner: ContainerRunner,
    rounds: int,
    console: LabConsole,
    *,
    stop_early: bool = False,
) -> int:
    """Execute the runs that are missing or unknown, and return the number that stay unknown.

    With `stop_early`, no further round starts once the runs have decided between the variants.

    Raises:
        Aborted: some runs failed; the others are finished.
        LabError: a run was refused, interrupted or not healed, which ends the sweep.
    """
    all_runs = list(alternating_runs(list(study.experiments), rounds, study.plan.seed))
    if study.plan.is_on_kind and _followers_of_first(study):
        _warn_of_larger_pool(study, console)

    pending = [run for run in all_runs if _needs_attempt(run, study)]
    if pending:
        _announce_duration(pending, study, console)
        runner.prepare(list(study.experiments.values()), rounds)

    clock = SystemClock()
    started_s = clock.now_s()
    attempted: list[PlannedRun] = []
    failed = 0
    for run in pending:
        opens_round = not attempted or attempted[-1].round != run.round
        if stop_early and opens_round and _is_decided(study, all_runs):
            console.text(describe_early_stop(run.round - 1, rounds))
            break

        number = len(all_runs) - len(pending) + len(attempted) + 1
        time_left = _describe_time_left(clock.now_s() - started_s, len(attempted), len(pending))
        console.text(f"run {number} of {len(all_runs)}: {run.variant.title}{time_left}")
        attempted.append(run)
        try:
            _attempt_until_known(run, study, runner, all_runs)
        except LabError as error:
            if _ends_sweep(error):
                raise
            console.error(error)
            failed += 1

    attempts = _stored_attempts(study, all_runs)
    write_results(study, attempts)
    print_results(study, attempts, console)
    if failed:
        cause = f"{failed} of {pluralize(len(attempted), 'run')} failed"
        raise Aborted("finish the sweep", cause, "run the same command again to retry them")
    return sum(_needs_attempt(run, study) for run in attempted)


def _announce_duration(runs: Sequence[PlannedRun], study: Study, console: LabConsole) -> None:
    experiments = [study.experiments[run.variant] for run in runs]
    minutes = describe_minutes(experiments, on_kind=study.plan.is_on_kind)
    console.text(f"This takes {minutes} for {pluralize(len(runs), 'run')}.")


def _describe_time_left(elapsed_s: float, done: int, total: int) -> str:
    if not done:
        return ""
    left_min = elapsed_s / done * (total - done) / 60
    return f", about {left_min:.0f} min left"


def _ends_sweep(error: LabError) -> bool:
    return isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted)


def _needs_attempt(run: PlannedRun, study: Study) -> bool:
    verdict = completed_verdict(study.folder / run.folder)
    return verdict is None or must_be_repeated(verdict)


def _is_decided(study: Study, runs: Sequence[PlannedRun]) -> bool:
    return Conclusion.from_attempts(_stored_attempts(study, runs)).is_decided


def _stored_attempts(study: Study, runs: Sequence[PlannedRun]) -> AttemptsByVariant:
    attempts: dict[tuple[str, ...], list[Attempt]] = {
        variant.values: [] for variant in study.experiments
    }
    for run in runs:
        folder = study.folder / run.folder
        attempts[run.variant.values] += read_attempts(folder, f"round {run.round}", run.round)
    return attempts


def _attempt_until_known(
    run: PlannedRun, study: Study, runner: ContainerRunner, all_runs: Sequence[PlannedRun]
) -> None:
    """Execute a run, and repeat it while its result is unknown, up to `RUN_ATTEMPTS_MAX` times."""
    caps_of = _runs_to_take_caps_from(run, study)
    keep_caps = _has_caps_of_first(run.variant, study)

    for _ in range(RUN_ATTEMPTS_MAX):
        try:
            verdict = runner.run(run, _experiment_of(run, study), caps_of, keep_caps=keep_caps)
        finally:
            write_results(study, _stored_attempts(study, all_runs))
        if not must_be_repeated(verdict):
            return


def _experiment_of(run: PlannedRun, study: Study) -> Experiment:
    """Return the run's experiment, such that it does not stop earlier than its controls did."""
    experiment = study.experiments[run.variant]

    # A run's *control* has the settings of the first variant, but the run's values of `--vary`.
    control = replace(study.first_variant, varied=run.variant.varied)
    if run.variant == control:
        return experiment
    control_runs = [study.folder_of(control, number) for number in range(1, run.round + 1)]
    return extend_to_outlast(experiment, filter(has_conclusive_run, control_runs))


def _runs_to_take_caps_from(run: PlannedRun, study: Study) -> RunsToFollow:
    """Return the runs that this run can follow, best first.

    The first variant runs first in an odd round, and last in an even round. So it sizes the nodes
    in each odd round, and the other runs of that round and of the next one follow it.
    """
    first = study.first_variant
    followers = _followers_of_first(study)
    if not followers or run.variant not in (first, *followers):
        return FOLLOW_NO_RUN

    with_equal_caps = [variant for variant in followers if _has_caps_of_first(variant, study)]
    same_round = [study.folder_of(variant, run.round) for variant in (first, *with_equal_caps)]
    if run.variant == first and not any(map(has_conclusive_run, same_round)):
        return FOLLOW_NO_RUN

    earlier_rounds = [study.folder_of(first, number) for number in range(run.round - 1, 0, -1)]
    return same_round + earlier_rounds


def _followers_of_first(study: Study) -> list[Variant]:
    """Return the variants that are sized from a run of the first variant."""
    first, *others = study.experiments
    experiments = study.experiments
    return [other for other in others if follows_first_run(experiments[first], experiments[other])]


def _has_caps_of_first(variant: Variant, study: Study) -> bool:
    """Return whether the variant shares the first one's caps, and not only their multiple.

    For the first variant itself, that is true if any other variant shares its caps.
    """
    experiments = study.experiments
    if varies_backlog(experiments.values()):
        return True

    first, *others = experiments
    sharing = [other for other in others if must_keep_caps(experiments[first], experiments[other])]
    return bool(sharing) if variant == first else variant in sharing


def _warn_of_larger_pool(study: Study, console: LabConsole) -> None:
    """Warn if a variant has more Consul agents than the one for which the caps are sized."""

    def agent_count(variant: Variant) -> int:
        workload = study.experiments[variant].workload
        return workload.pods * workload.agents_per_pod

    first = study.first_variant
    largest = max(study.experiments, key=agent_count)
    if largest != first:
        console.text(
            f"warning: {largest.title} has more pods or agents than {first.title}, "
            "whose caps it keeps; if it cannot start, put it first"
        )
