"""Executes the runs of an edge search, in the simulator or on containers.

Both worlds share one loop: each arm's `Bisection` names a value, a run tries it, and the results so
far are published. Every run is stored under a name such as `03-rsyslog-120` (number, arm, value),
so the same command continues an interrupted search, also with another range.
A search on kind starts at the estimate of a simulated search, which is called the *hint*.
"""

import json
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from lab.backends.dispatch import refuse_unsupported
from lab.core.errors import LabError
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.experiments.locations import parse_location
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt
from lab.runner.folder import EXPERIMENT_FILE
from lab.studies.attempts import read_attempts, report_href, run_name
from lab.studies.duration import estimate_images_min, estimate_run_s
from lab.studies.edge.bisection import Bisection
from lab.studies.edge.estimate import RUNS_MAX, RUNS_MIN
from lab.studies.edge.result import (
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    SearchAttempt,
    SearchResult,
    Trial,
)
from lab.studies.edge.spec import SearchSpec, field_value
from lab.studies.fix import extend_to_outlast
from lab.studies.shared_caps import follows_first_run, must_keep_caps
from lab.studies.study import Study, completed_verdict, has_conclusive_run
from lab.studies.sweep.plan import PlannedRun, Variant, location_of

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

HINTS_FOLDER = "simulated"
"""This subfolder has the simulated runs that tell a search on kind where to start."""

HintsByArm = Mapping[Variant, Mapping[int, float]]
PublishResults = Callable[[Sequence[SearchResult]], None]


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
    for file in folder.glob("[0-9]*-*.json"):
        if stored_run := in_simulator.read_simulated_run(file):
            for setting in stored_run.settings:
                if location_of(setting) == parse_location(spec.field):
                    stored[file.stem] = Trial(float(setting.partition("=")[2]), stored_run.verdict)

    with console.step(f"Simulating {spec.plan.experiment}", in_simulator.TIMEOUT_S) as step:

        def execute(run: PlannedRun, value: float) -> Trial:
            step.set_detail(run.variant.title)
            study.verify_and_record_inputs()
            experiment = spec.experiment(run.variant, run.round)
            verdict = in_simulator.simulate_and_store(spec.plan, folder, run, experiment)
            if study.plan.is_simulated:  # The hints of a search on kind are not its attempts.
                console.text(Attempt(run.title, verdict).terminal_line())
            return Trial(value, verdict, number=run.round)

        return _continue_search(spec, {}, stored, execute, publish)


def search_on_containers(
    spec: SearchSpec,
    study: Study,
    runner: "ContainerRunner",
    console: LabConsole,
    publish: PublishResults,
) -> list[SearchResult]:
    """Search on kind or on an existing cluster, and return the result of each arm.

    Raises:
        LabError: a run was refused, aborted or not healed; the same command continues.
    """
    console.line(describe_duration(spec))
    most_harmful = spec.experiments_at(spec.axis.harmful)
    images_min = estimate_images_min(most_harmful) if study.plan.is_on_kind else 0
    if images_min:
        console.line(f"Before that, pulling or building images takes up to {images_min} min.")

    stored = _read_completed_runs(spec, study)
    if not stored:
        # Without a finished run the study may have been changed, which outdates its hints.
        shutil.rmtree(study.folder / HINTS_FOLDER, ignore_errors=True)
        runner.prepare(most_harmful, spec.runs_max)  # Fail before the minutes of simulation.

    # The simulator does not know the nodes of an existing cluster. Without a hint, the search
    # starts in the middle of the range, as a search for a broken limit always does.
    wants_hints = spec.plan.is_on_kind and not spec.by_limits
    hints = _simulate_hints(spec, study, console) if wants_hints else {}

    def execute(run: PlannedRun, value: float) -> Trial:
        runner.prepare(most_harmful, spec.runs_max)
        console.line(f"run {run.round}: {' '.join(run.variant.settings)}")
        # No other run has this value, so a run with a fix has no control and runs in full.
        experiment = extend_to_outlast(spec.experiment(run.variant, run.round), other_runs=[])
        verdict = runner.run(run, experiment, _runs_to_take_caps_from(spec, study, experiment))
        return Trial(value, verdict, report_href(run.folder), run.round)

    def publish_all_attempts(results: Sequence[SearchResult]) -> None:
        publish(_with_unfinished_attempts(spec, study, results))

    results = _continue_search(spec, hints, stored, execute, publish_all_attempts)
    return _with_unfinished_attempts(spec, study, results)


def describe_duration(spec: SearchSpec) -> str:
    """Say how many runs and minutes a search on containers takes."""

    def all_arms_s(value: float) -> float:
        return sum(map(estimate_run_s, spec.experiments_at(value)))

    typical_s = all_arms_s(spec.rounded(spec.axis.middle))
    per_arm = f" for each of {pluralize(len(spec.arms), 'variant')}" if len(spec.arms) > 1 else ""

    if spec.has_limits:
        longest_min = max(map(all_arms_s, spec.axis.ends)) * spec.runs_max / 60
        return (
            f"At most {spec.runs_max} runs{per_arm}, together up to {longest_min:.0f} min. "
            "A run with an unknown verdict is repeated, and stored runs are not."
        )
    minutes = f"{typical_s * RUNS_MIN / 60:.0f} to {typical_s * RUNS_MAX / 60:.0f} min"
    return (
        f"{RUNS_MIN} to {RUNS_MAX} runs{per_arm}, together {minutes}. Stored runs are not repeated."
    )


def _continue_search(
    spec: SearchSpec,
    hints: HintsByArm,
    stored: Mapping[str, Trial],
    execute: Callable[[PlannedRun, float], Trial],
    publish: PublishResults,
) -> list[SearchResult]:
    """Continue the search of every arm from the stored runs, until all arms are finished.

    `stored` has the finished runs of all arms by their names. `execute` makes one run with a value.
    `publish` gets the results so far after each run, and at the end, also after an error.
    """
    bisections = {
        arm: _resume_bisection(spec, arm, hints.get(arm, {}), stored) for arm in spec.arms
    }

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


def _next_values(bisections: Mapping[Variant, Bisection]) -> dict[Variant, float]:
    """Return the next value of each arm whose search is not over."""
    values = {arm: bisection.next_value() for arm, bisection in bisections.items()}
    return {arm: value for arm, value in values.items() if value}


def _resume_bisection(
    spec: SearchSpec, arm: Variant, hints: Mapping[int, float], stored: Mapping[str, Trial]
) -> Bisection:
    result = SearchResult(
        arm.title,
        spec.field,
        spec.axis,
        runs=(),
        hints=hints,
        simulated=spec.plan.is_simulated,
        on_kind=spec.plan.is_on_kind,
        by_limits=spec.by_limits,
    )
    links = [NODES_LOST_LINK, NO_RECOVERY_LINK] if spec.plan.is_simulated else [NODES_LOST_LINK]
    bisection = Bisection(spec, links, result)

    names = [name for name, trial in stored.items() if _is_run_of(spec, arm, name, trial.value)]
    names.sort(key=_run_number)
    bisection.add_stored(replace(stored[name], number=_run_number(name)) for name in names)
    return bisection


def _simulate_hints(spec: SearchSpec, study: Study, console: LabConsole) -> HintsByArm:
    """Return the simulator's estimate of each threshold, for the arms that it supports."""
    folder = study.folder / HINTS_FOLDER
    hints = {}
    for index, arm in enumerate(spec.arms):
        arm_plan = replace(spec.plan, world="sim", arms=spec.plan.arms[index : index + 1])
        arm_spec = replace(spec, plan=arm_plan, at_least=None)
        try:
            (result,) = search_in_simulator(arm_spec, study, folder, console, lambda _: None)
        except LabError as error:
            console.line(f"{error.failure}, so this search starts in the middle of the range")
        else:
            links = [link for link in (NODES_LOST_LINK, NO_RECOVERY_LINK) if result.outcomes(link)]
            hints[arm] = {link: result.estimate(link).middle for link in links}
    return hints


def _runs_to_take_caps_from(
    spec: SearchSpec, study: Study, experiment: Experiment
) -> list[Path] | None:
    """Return the runs whose CPU caps this experiment keeps, or None if it sizes its own nodes."""
    harmless = spec.experiments_at(spec.axis.harmless)[0]
    harmful = spec.experiments_at(spec.axis.harmful)[0]

    # If the search varies the load, none of its runs has the unchanged load. The empty list makes
    # the runner size the nodes in a separate run.
    if must_keep_caps(harmless, harmful):
        return []

    earlier_runs = _conclusive_runs_of_first_arm(spec, study)
    if must_keep_caps(harmful, experiment):
        return earlier_runs

    # Unless the search varies the nodes' shape, only its first run sizes them, because a new sizing
    # can also change the number of pods.
    has_same_nodes = follows_first_run(harmless, harmful) and follows_first_run(harmful, experiment)
    return earlier_runs if earlier_runs and has_same_nodes else None


def _conclusive_runs_of_first_arm(spec: SearchSpec, study: Study) -> list[Path]:
    """Return the folders of the first arm's conclusive runs, newest first."""
    folders = [
        folder
        for folder in filter(has_conclusive_run, study.folder.glob("[0-9]*-*"))
        if _is_run_of(spec, spec.arms[0], folder.name, _stored_value(folder, spec.field))
    ]
    return sorted(folders, key=lambda folder: _run_number(folder.name), reverse=True)


def _read_completed_runs(spec: SearchSpec, study: Study) -> dict[str, Trial]:
    trials = {}
    for folder in sorted(study.folder.glob("[0-9]*-*")):
        if verdict := completed_verdict(folder):
            value = _stored_value(folder, spec.field)
            trials[folder.name] = Trial(value, verdict, report_href(folder.name))
    return trials


def _with_unfinished_attempts(
    spec: SearchSpec, study: Study, results: Sequence[SearchResult]
) -> list[SearchResult]:
    return [
        replace(result, unfinished=_read_unfinished_attempts(spec, study, arm))
        for arm, result in zip(spec.arms, results, strict=True)
    ]


def _read_unfinished_attempts(spec: SearchSpec, study: Study, arm: Variant) -> list[SearchAttempt]:
    """Return the arm's attempts that were aborted or interrupted."""
    value_by_run = {}
    for file in sorted(study.folder.glob(f"*/{EXPERIMENT_FILE}")):
        name = run_name(file.parent)
        # The file is empty if the run was killed as it began.
        if name[0].isdigit() and file.stat().st_size > 0:
            value_by_run[name] = _stored_value(file.parent, spec.field)

    unfinished = []
    for name, value in value_by_run.items():
        if _is_run_of(spec, arm, name, value):
            number = _run_number(name)
            attempts = read_attempts(study.folder / name, f"run {number}", number)
            aborted = [attempt for attempt in attempts if not attempt.completed]
            unfinished += [SearchAttempt(value, attempt) for attempt in aborted]
    return unfinished


def _run_number(name: str) -> int:
    return int(name.partition("-")[0])


def _is_run_of(spec: SearchSpec, arm: Variant, name: str, value: float) -> bool:
    """Return whether the arm would have stored a run with this value under this name."""
    return spec.planned_run(arm, _run_number(name), value).folder == name


def _stored_value(folder: Path, field: str) -> float:
    experiment = json.loads((folder / EXPERIMENT_FILE).read_text(encoding="utf-8"))
    return field_value(experiment, field)
