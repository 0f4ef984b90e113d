"""Runs a sweep on containers: every missing run, one after another, with new tables and a new page after each."""

import json
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.stored import open_stored
from lab.history.history import HISTORY_FILE
from lab.live.console import LabConsole
from lab.report.sweep.page import PlottedRun
from lab.report.sweep.tables import as_csv, markdown
from lab.runner.interrupts import Interrupted
from lab.studies.containers import ContainerRunner, is_conclusive
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import ATTEMPTS_MAX, PlannedRun, shuffled_runs
from lab.studies.sweep.results import summary, write_results


def sweep(study: Study, runner: ContainerRunner, rounds: int, console: LabConsole) -> int:
    """Execute the runs that are missing or unknown, and return the number of runs whose verdict stays unknown.

    Raises:
        Aborted: some runs failed; the others are finished.
        LabError: a run was refused, interrupted or not healed, which ends the sweep.
    """
    runs = list(shuffled_runs(list(study.experiments), rounds, study.plan.seed))
    pending = [run for run in runs if not is_conclusive(study.folder / run.folder)]
    if pending:
        runner.prepare(list(study.experiments.values()), rounds)
    clock = SystemClock()
    started_s, failed = clock.now_s(), 0
    for done, run in enumerate(pending):
        remaining = f", about {(clock.now_s() - started_s) / done * (len(pending) - done) / 60:.0f} min left" if done else ""
        console.line(f"run {len(runs) - len(pending) + done + 1} of {len(runs)}: {run.variant.title}{remaining}")
        same_round = [study.folder / other.folder for other in runs if other.round == run.round]
        try:
            for _ in range(ATTEMPTS_MAX):
                if runner.run(run, study.experiments[run.variant], run.round, same_round).verdict != "unknown":
                    break
        except LabError as error:
            if isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted):
                raise
            console.error(error)
            failed += 1
        _write_results(study, runs)
    _write_results(study, runs)
    console.line(summary(study.folder))
    if failed:
        raise Aborted("finish the sweep", f"{failed} of {len(pending)} runs failed", "run the same command again to retry them")
    return sum(not is_conclusive(study.folder / run.folder) for run in pending)


def _write_results(study: Study, runs: Sequence[PlannedRun]) -> None:
    finished = {run: verdict for run in runs if (verdict := completed_verdict(study.folder / run.folder))}
    plotted: dict[tuple[str, ...], list[PlottedRun]] = {variant.values: [] for variant in study.experiments}
    for run, verdict in finished.items():
        plotted[run.variant.values].append(PlottedRun(f"round {run.round}", verdict, f"{quote(run.folder)}/report.html"))
    verdicts = {values: [run.verdict for run in row] for values, row in plotted.items()}
    caps = _describe_caps([study.folder / run.folder for run, verdict in finished.items() if verdict.verdict != "unknown"])
    write_results(study, markdown(study.plan.columns, verdicts) + caps, as_csv(study.plan.columns, verdicts), plotted)


def _describe_caps(folders: Sequence[Path]) -> str:
    """Return a sentence on the CPU caps of the app nodes, which can change between rounds. An existing cluster has none."""
    caps = sorted({cores for cores in map(_app_cap_cores, folders) if cores is not None})
    if not caps:
        return ""
    if len(caps) == 1:
        return f"\nEach app node had {caps[0]:g} cores in all runs.\n"
    return f"\nApp nodes had {caps[0]:g} to {caps[-1]:g} cores, depending on the run.\n"


def _app_cap_cores(folder: Path) -> float | None:
    """Read the CPU cap of the app nodes from a run's preparation phase, without reading the complete history."""
    with open_stored(folder / HISTORY_FILE) as lines:
        for event in map(json.loads, lines):
            if event["kind"] == "sample":
                break
            if event.get("phase") == "prepare" and (caps := event.get("settings", {}).get("caps")):
                return float(caps["app_cap_cores"])
    return None
