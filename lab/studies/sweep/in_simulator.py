"""Simulates the runs of a sweep on all cores or on a Dask cluster, and writes its tables and page.

Each run is stored as a small file with its verdict and the digest of its history. `lab run --world sim` with the same settings and seed
creates the complete run.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

from lab.adapters import dask_cluster
from lab.backends import parallel
from lab.backends.simulator import compile_first, jobs, make_elsewhere
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError
from lab.core.files import write_whole
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.page import Shown, render_page
from lab.report.sweep.tables import Simulated, simulated, simulated_csv
from lab.studies.sweep.plan import CSV_FILE, PAGE_FILE, TABLE_FILE, Planned, Sweep, Variant, results

ALLOWED_S = 86_400.0
"""Chosen: one day. Finished runs are kept, and the same command continues."""


def sweep(out: Path, plan: Sweep, chosen: Mapping[Variant, Experiment], repeat: int, console: LabConsole, scheduler: str | None) -> None:
    """Simulate the missing runs and write the tables, also after an interrupt.

    Args:
        out: folder of the sweep.
        plan: plan of the sweep.
        chosen: the experiment of each combination.
        repeat: number of rounds, each with its own seed.
        console: shows the progress and the table.
        scheduler: address of a Dask scheduler; None for the cores of this machine.

    Raises:
        Aborted: some runs failed, or the time is up; the others are kept.
        LabError: the Dask cluster cannot be used.
    """
    planned = [Planned(number, cell) for number in range(1, repeat + 1) for cell in chosen]
    waiting = {run: chosen[run.cell].model_copy(update={"seed": plan.seed + run.round - 1}) for run in planned if not _kept(out, run)}
    if waiting and scheduler is None:
        compile_first(console)
    failed: list[str] = []
    try:
        with console.step(f"Simulating {len(waiting)} of {len(planned)} runs", ALLOWED_S) as step:
            for done, (run, result) in enumerate(_as_finished(waiting, scheduler) if waiting else (), 1):
                if isinstance(result, LabError):
                    failed.append(f"{', '.join((*run.cell.settings, f'seed={waiting[run].seed}'))}: {result}")
                else:
                    _keep(out, run, result)
                step.say(f"{done} of {len(waiting)}")
    finally:
        _write_tables(out, plan, planned)
    for line in (results(out), *failed):
        console.line(line)
    if failed:
        raise Aborted("finish the sweep", f"{len(failed)} of {len(waiting)} runs failed", "remove their settings")


def simulate(out: Path, run: Planned, experiment: Experiment) -> Verdict:
    """The verdict of one run, which is simulated only if it is missing.

    Raises:
        LabError: it cannot be simulated.
    """
    result = _kept(out, run) or make_elsewhere(jobs({run: experiment})[run], run.cell.settings)
    if isinstance(result, LabError):
        raise result
    _keep(out, run, result)
    return result.verdict


def _as_finished(experiments: Mapping[Planned, Experiment], scheduler: str | None) -> Iterator[tuple[Planned, Simulated | LabError]]:
    calls = {run: partial(make_elsewhere, job, run.cell.settings) for run, job in jobs(experiments).items()}
    if scheduler is None:
        return parallel.as_finished(calls, ALLOWED_S, "run the same command again to continue")
    return dask_cluster.as_finished(calls, scheduler, ALLOWED_S)


def _kept(out: Path, run: Planned) -> Simulated | None:
    """A stored run; None if it is missing or damaged, so that it is simulated again."""
    try:
        return Simulated.model_validate_json((out / f"{run.folder}.json").read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return None


def _keep(out: Path, run: Planned, result: Simulated) -> None:
    """Write the file atomically, because its existence means that the run is finished."""
    write_whole(out / f"{run.folder}.json", result.model_dump_json(indent=1) + "\n")


def _write_tables(out: Path, plan: Sweep, planned: Sequence[Planned]) -> None:
    finished: dict[tuple[str, ...], list[Simulated]] = {run.cell.values: [] for run in planned}
    for run in planned:
        if result := _kept(out, run):
            finished[run.cell.values].append(result)
    shown = {values: [Shown(f"seed {run.seed}", run.verdict) for run in runs] for values, runs in finished.items()}
    write_whole(out / TABLE_FILE, simulated(plan.columns, finished))
    write_whole(out / CSV_FILE, simulated_csv(plan.columns, finished))
    write_whole(out / PAGE_FILE, render_page(plan.experiment, plan.changes, plan.columns, shown, simulated=True))
