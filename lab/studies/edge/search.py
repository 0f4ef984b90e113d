"""Drives an edge search, and executes its runs in the simulator. See also `on_containers.py`.

An *arm* is a variant of the experiment, and each arm is searched on its own. Its `Bisection` names
a value, a run tries it, and the results so far are published. Every run is stored under a name such
as `03-rsyslog-120` (number, arm, value), so the same command continues an interrupted search.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from lab.backends.dispatch import refuse_unsupported
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt
from lab.studies.edge.bisection import Bisection
from lab.studies.edge.result import SearchResult, Trial
from lab.studies.edge.spec import RUN_NAME_GLOB, SearchSpec, run_number
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, Variant

HintsByArm = Mapping[Variant, Mapping[int, float]]
"""The simulator's estimates for each arm, as in `SearchResult.hints`."""

PublishResults = Callable[[Sequence[SearchResult]], None]


def continue_search(
    spec: SearchSpec,
    hints: HintsByArm,
    stored: Mapping[str, Trial],
    execute: Callable[[PlannedRun, float], Trial],
    publish: PublishResults,
) -> list[SearchResult]:
    """Search until every arm is finished, and return the result of each arm.

    Args:
        spec: what to search.
        hints: where to start. An arm without hints starts in the middle of the range.
        stored: the completed runs of earlier commands, by name.
        execute: makes one run with a value of the varied field.
        publish: gets the results so far after each run, and at the end, even after an error.
    """
    bisections = {arm: _resume(spec, arm, hints.get(arm, {}), stored) for arm in spec.arms}

    def results_so_far() -> list[SearchResult]:
        return [bisection.result for bisection in bisections.values()]

    try:
        while pending := _next_values(bisections):
            # The arms take turns, because a machine changes over the hours.
            for arm, value in pending.items():
                run = spec.planned_run(arm, bisections[arm].next_number, value)
                bisections[arm].add(execute(run, value))
                publish(results_so_far())
    finally:
        publish(results_so_far())
    return results_so_far()


def _resume(
    spec: SearchSpec, arm: Variant, hints: Mapping[int, float], stored: Mapping[str, Trial]
) -> Bisection:
    names = [name for name, run in stored.items() if spec.is_run_of(arm, name, run.value)]
    names.sort(key=run_number)
    stored_runs = [replace(stored[name], number=run_number(name)) for name in names]

    empty_result = SearchResult(
        arm.title,
        spec.field,
        spec.axis,
        runs=(),
        hints=hints,
        simulated=spec.plan.is_simulated,
        on_kind=spec.plan.is_on_kind,
        limits_only=spec.limits_only,
    )
    return Bisection(spec, empty_result, stored_runs)


def _next_values(bisections: Mapping[Variant, Bisection]) -> dict[Variant, float]:
    """Return the next value of each arm whose search is not over."""
    values = {arm: bisection.next_value() for arm, bisection in bisections.items()}
    return {arm: value for arm, value in values.items() if value is not None}


def search_in_simulator(
    spec: SearchSpec, study: Study, folder: Path, console: LabConsole, publish: PublishResults
) -> list[SearchResult]:
    """Search in the simulator, store the runs in `folder`, and return the result of each arm.

    Raises:
        Refused: the simulator does not support the experiment, or an input has changed.
    """
    # The simulator takes seconds to import.
    from lab.backends import simulator  # noqa: PLC0415
    from lab.studies.sweep import in_simulator  # noqa: PLC0415

    for experiment in spec.experiments_at(spec.axis.harmful):
        refuse_unsupported(experiment, "sim")
    simulator.ensure_compiled(console)
    folder.mkdir(parents=True, exist_ok=True)

    stored = {}
    for file in folder.glob(f"{RUN_NAME_GLOB}.json"):
        stored_run = in_simulator.read_simulated_run(file)
        if stored_run is None:
            continue
        stored_value = spec.varied_value(stored_run.settings)
        if stored_value is not None:
            stored[file.stem] = Trial(stored_value, stored_run.verdict)

    with console.step(f"Simulating {spec.plan.experiment}", in_simulator.TIMEOUT_S) as step:

        def simulate(run: PlannedRun, value: float) -> Trial:
            step.set_detail(run.variant.title)
            study.verify_and_record_inputs()
            experiment = spec.experiment(run.variant, run.round)
            verdict = in_simulator.simulate_and_store(spec.plan, folder, run, experiment)
            if study.plan.is_simulated:  # Runs that only give hints to another search stay silent.
                console.text(Attempt(run.title, verdict).terminal_line())
            return Trial(value, verdict, number=run.round)

        return continue_search(spec, hints={}, stored=stored, execute=simulate, publish=publish)
