"""Executes the runs of an edge search in the simulator, one after another in this process.

Each run is stored as a small file with its verdict, such as `03-rsyslog-120.json`. Importing the
simulator takes seconds, so import this module only when it is needed.
"""

from pathlib import Path

from lab.backends import simulator
from lab.backends.dispatch import refuse_unsupported
from lab.backends.simulator import simulate_for_sweep
from lab.checkers.verdict import Verdict
from lab.core.errors import LabError
from lab.experiments.locations import parse_location
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt
from lab.studies.edge.result import SearchResult, SearchRun
from lab.studies.edge.search import PublishResults, continue_search
from lab.studies.edge.spec import RUN_NAME_GLOB, PlannedSearchRun, SearchSpec
from lab.studies.study import Study
from lab.studies.sweep.in_simulator import TIMEOUT_S, create_study_jobs
from lab.studies.sweep.plan import location_of, value_of
from lab.studies.sweep.simulated_attempts import read_simulated_run, write_simulated_run


def search_in_simulator(
    spec: SearchSpec,
    study: Study,
    folder: Path,
    console: LabConsole,
    publish: PublishResults | None = None,
) -> list[SearchResult]:
    """Search in the simulator, store the runs in `folder`, and return the result of each arm.

    With `publish`, each run is also printed. A search that only prepares another one has none.

    Raises:
        Refused: the simulator does not support the experiment, or an input has changed.
    """
    for experiment in spec.experiments_at(spec.axis.harmful):
        refuse_unsupported(experiment, "sim")
    simulator.ensure_compiled(console)
    folder.mkdir(parents=True, exist_ok=True)
    stored = read_stored_runs(folder, spec.field)

    with console.step(f"Simulating {spec.plan.experiment}", TIMEOUT_S) as step:

        def execute(run: PlannedSearchRun) -> SearchRun:
            step.set_detail(run.variant.title)
            study.verify_and_record_inputs()
            verdict = _simulate_and_store(spec, run, folder)
            if publish:
                console.text(Attempt(run.title, verdict).terminal_line())
            return SearchRun(run.value, verdict, number=run.number)

        return continue_search(spec, hints={}, stored=stored, execute=execute, publish=publish)


def read_stored_runs(folder: Path, field: str) -> dict[str, SearchRun]:
    """Return the simulated runs in a folder, by name."""
    runs = {}
    for file in folder.glob(f"{RUN_NAME_GLOB}.json"):
        run = read_simulated_run(file)
        if run is None:
            continue
        settings = [text for text in run.settings if location_of(text) == parse_location(field)]
        if settings:  # The last setting of a field applies.
            runs[file.stem] = SearchRun(float(value_of(settings[-1])), run.verdict)
    return runs


def _simulate_and_store(spec: SearchSpec, run: PlannedSearchRun, folder: Path) -> Verdict:
    experiment = spec.load_experiment(run.variant, run.number)
    job = create_study_jobs(spec.plan, {run: experiment})[run]
    result = simulate_for_sweep(job, run.variant.settings)
    if isinstance(result, LabError):
        raise result

    write_simulated_run(folder / f"{run.folder_name}.json", result)
    return result.verdict
