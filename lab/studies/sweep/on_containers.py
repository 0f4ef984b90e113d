"""Runs a sweep on containers: every missing run, one after another, with new tables and a new page after each."""

import json
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

from lab.adapters.clock import SystemClock
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.stored import open_stored
from lab.history.history import HISTORY_FILE
from lab.live.console import LabConsole
from lab.report.sweep.page import PlottedRun
from lab.report.sweep.tables import container_runs_csv, container_runs_markdown
from lab.runner.interrupts import Interrupted
from lab.studies.containers import ContainerRunner, has_conclusive_run
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, shuffled_runs
from lab.studies.sweep.results import format_table_and_paths, write_results


def run_sweep(study: Study, runner: ContainerRunner, rounds: int, console: LabConsole) -> int:
    """Execute the runs that are missing or unknown, and return the number of runs whose verdict stays unknown.

    Raises:
        Aborted: some runs failed; the others are finished.
        LabError: a run was refused, interrupted or not healed, which ends the sweep.
    """
    runs = list(shuffled_runs(list(study.experiments), rounds, study.plan.seed))
    pending = [run for run in runs if not has_conclusive_run(study.folder / run.folder)]
    if pending:
        runner.prepare(list(study.experiments.values()), rounds)
    clock = SystemClock()
    started_s, failed = clock.now_s(), 0
    for done, run in enumerate(pending):
        remaining = f", about {(clock.now_s() - started_s) / done * (len(pending) - done) / 60:.0f} min left" if done else ""
        console.line(f"run {len(runs) - len(pending) + done + 1} of {len(runs)}: {run.variant.title}{remaining}")
        same_round = [study.folder / other.folder for other in runs if other.round == run.round]
        try:
            for _ in range(RUN_ATTEMPTS_MAX):
                if runner.run(run, study.experiments[run.variant], run.round, same_round).verdict != "unknown":
                    break
        except LabError as error:
            if isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted):
                raise
            console.error(error)
            failed += 1
        _write_results(study, runs)
    _write_results(study, runs)
    console.line(format_table_and_paths(study.folder))
    if failed:
        raise Aborted("finish the sweep", f"{failed} of {len(pending)} runs failed", "run the same command again to retry them")
    return sum(not has_conclusive_run(study.folder / run.folder) for run in pending)


def _write_results(study: Study, runs: Sequence[PlannedRun]) -> None:
    plotted: dict[tuple[str, ...], list[PlottedRun]] = {variant.values: [] for variant in study.experiments}
    stored: dict[tuple[str, ...], list[Verdict]] = {values: [] for values in plotted}
    caps = set()
    for run in runs:
        if verdict := completed_verdict(study.folder / run.folder):
            cap_cores, steady_start_s = _read_cpu_cap_and_steady_start(study.folder / run.folder)
            stored[run.variant.values].append(verdict)
            href = f"{quote(run.folder)}/report.html"
            plotted[run.variant.values].append(PlottedRun(f"round {run.round}", _shift_link_times(verdict, steady_start_s), href))
            if cap_cores is not None and verdict.verdict != "unknown":
                caps.add(cap_cores)
    table = container_runs_markdown(study.plan.variant_columns, {values: [run.verdict for run in row] for values, row in plotted.items()})
    write_results(study, table + _describe_cpu_caps(sorted(caps)), container_runs_csv(study.plan.variant_columns, stored), plotted)


def _shift_link_times(verdict: Verdict, origin_s: float) -> Verdict:
    """Count the times of the links from `origin_s`. The run clock includes the preparation, whose length differs from run to run."""
    links = []
    for link in verdict.links:
        times = {"fired_at_s": link.fired_at_s, "recovered_at_s": link.recovered_at_s}
        links.append(link.model_copy(update={name: at_s - origin_s for name, at_s in times.items() if at_s is not None}))
    return verdict.model_copy(update={"links": links})


def _describe_cpu_caps(caps: Sequence[float]) -> str:
    """Return a sentence on the sorted CPU caps of the app nodes, which can change between rounds. An existing cluster has none."""
    if not caps:
        return ""
    if len(caps) == 1:
        return f"\nEach app node had {caps[0]:g} cores in all runs.\n"
    return f"\nApp nodes had {caps[0]:g} to {caps[-1]:g} cores, depending on the run.\n"


def _read_cpu_cap_and_steady_start(folder: Path) -> tuple[float | None, float]:
    """Return the CPU cap of a run's app nodes and the start of its steady phase, without reading the complete history."""
    cap_cores = None
    with open_stored(folder / HISTORY_FILE) as lines:
        for event in map(json.loads, lines):
            if event.get("phase") == "prepare" and (caps := event.get("settings", {}).get("caps")):
                cap_cores = caps["app_cap_cores"]
            if event["kind"] == "phase" and event["phase"] == "steady":
                return cap_cores, event["at_s"]
    return cap_cores, 0.0
