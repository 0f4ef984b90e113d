"""Runs a sweep on containers: every missing run, one after another, with new tables and a new page after each."""

from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

from lab.adapters.clock import SystemClock
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.formatting import pluralize
from lab.history.history import HISTORY_FILE
from lab.history.sizing import read_sizing
from lab.live.console import LabConsole
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import shift_link_times
from lab.report.sweep.page import PlottedRun
from lab.report.sweep.sizing_table import RunSizing
from lab.report.sweep.tables import container_runs_csv, container_runs_markdown
from lab.runner.interrupts import Interrupted
from lab.studies.containers import ContainerRunner, has_conclusive_run
from lab.studies.duration import describe_minutes
from lab.studies.shared_caps import follows_first_run, keeps_caps, varies_backlog
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, Variant, alternating_runs
from lab.studies.sweep.results import describe_early_stop, print_results, write_results


def run_sweep(study: Study, runner: ContainerRunner, rounds: int, console: LabConsole, *, stop_early: bool = False) -> int:
    """Execute the runs that are missing or unknown, and return the number of runs whose verdict stays unknown.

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
    pending = [run for run in runs if not has_conclusive_run(study.folder / run.folder)]
    if pending:
        minutes = describe_minutes(study.experiments[run.variant] for run in pending)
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
        caps_of = _runs_with_caps_for(run, study, with_first_caps)
        try:
            for _ in range(RUN_ATTEMPTS_MAX):
                if runner.run(run, study.experiments[run.variant], caps_of, keep_caps=_keeps_caps(run.variant, study)).verdict != "unknown":
                    break
        except LabError as error:
            if isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted):
                raise
            console.error(error)
            failed += 1
        _write_results(study, runs)
    _write_results(study, runs)
    print_results(study, {values: list(row.values()) for values, row in _stored_verdicts(study, runs).items()}, console)
    if failed:
        raise Aborted(
            "finish the sweep", f"{failed} of {pluralize(len(pending), 'run')} failed", "run the same command again to retry them"
        )
    return sum(not has_conclusive_run(study.folder / run.folder) for run in pending)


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


def _stored_verdicts(study: Study, runs: Sequence[PlannedRun]) -> dict[tuple[str, ...], dict[PlannedRun, Verdict]]:
    """Return the completed runs of each variant, in the order of the rounds."""
    stored: dict[tuple[str, ...], dict[PlannedRun, Verdict]] = {variant.values: {} for variant in study.experiments}
    for run in runs:
        if verdict := completed_verdict(study.folder / run.folder):
            stored[run.variant.values][run] = verdict
    return stored


def _is_decided(study: Study, runs: Sequence[PlannedRun]) -> bool:
    return Conclusion.from_runs({values: list(row.values()) for values, row in _stored_verdicts(study, runs).items()}).is_decided


def _write_results(study: Study, runs: Sequence[PlannedRun]) -> None:
    stored, columns = _stored_verdicts(study, runs), study.plan.variant_columns
    plotted = {values: [_plotted_run(study, run, verdict) for run, verdict in row.items()] for values, row in stored.items()}
    sizings = {values: [run.sizing for run in row] for values, row in plotted.items()}
    table = container_runs_markdown(columns, {values: [run.verdict for run in row] for values, row in plotted.items()}, sizings)
    write_results(
        study, table, container_runs_csv(columns, {values: list(row.values()) for values, row in stored.items()}, sizings), plotted
    )


def _plotted_run(study: Study, run: PlannedRun, verdict: Verdict) -> PlottedRun:
    sizing = _read_sizing(study.folder / run.folder)
    return PlottedRun(f"round {run.round}", shift_link_times(verdict, sizing["steady_end_s"]), f"{quote(run.folder)}/report.html", sizing)


def _read_sizing(folder: Path) -> RunSizing:
    record, steady_end_s = read_sizing(folder / HISTORY_FILE)
    stored = record.to_settings()
    return {**stored.get("sizing", stored.get("caps", {})), "steady_end_s": steady_end_s}
