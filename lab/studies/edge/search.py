"""Executes the runs of an edge search, in the simulator or on containers.

An *arm* is a named list of settings, held in a `Variant`, and each arm is searched on its own. A
*run* tries one value of the varied field. It may take several *attempts*, and once it is completed,
a `Trial` holds its value and its verdict.

Both worlds share `_continue_search`: each arm's `Bisection` names a value, a run tries it, and the
results so far are published. Every run is stored under a name such as `03-rsyslog-120` (number,
arm, value), so the same command continues an interrupted search, also with another range.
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
from lab.studies.shared_caps import (
    FOLLOW_NO_RUN,
    FOLLOW_SIZING_RUN,
    RunsToFollow,
    follows_first_run,
    must_keep_caps,
)
from lab.studies.study import Study, completed_verdict, has_conclusive_run
from lab.studies.sweep.plan import PlannedRun, Variant

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

RUN_NAME_GLOB = "[0-9]*-*"

HINTS_FOLDER = "simulated"
"""A search on kind starts at a *hint*: the result of a simulated search, which is stored here."""

HintsByArm = Mapping[Variant, Mapping[int, float]]
"""Each arm's hints, by the number of the step of the cascade (the *link*) that they predict."""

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
    for file in folder.glob(f"{RUN_NAME_GLOB}.json"):
        stored_run = in_simulator.read_simulated_run(file)
        if stored_run is None:
            continue
        stored_value = spec.varied_value(stored_run.settings)
        if stored_value is not None:
            stored[file.stem] = Trial(stored_value, stored_run.verdict)

    with console.step(f"Simulating {spec.plan.experiment}", in_simulator.TIMEOUT_S) as step:

        def execute(run: PlannedRun, value: float) -> Trial:
            step.set_detail(run.variant.title)
            study.verify_and_record_inputs()
            experiment = spec.experiment(run.variant, run.round)
            verdict = in_simulator.simulate_and_store(spec.plan, folder, run, experiment)
            if study.plan.is_simulated:  # The hints of a search on kind are not its attempts.
                console.text(Attempt(run.title, verdict).terminal_line())
            return Trial(value, verdict, number=run.round)

        return _continue_search(spec, hints={}, stored=stored, execute=execute, publish=publish)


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
        runner.prepare(most_harmful, spec.runs_max)  # Only the first call does anything.
        console.line(f"run {run.round}: {' '.join(run.variant.settings)}")

        # No other run has this value to be compared with, so a run with a fix lasts in full.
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
    # Only the simulator also searches for the value from which the platform does not recover.
    links = [NODES_LOST_LINK, NO_RECOVERY_LINK] if spec.plan.is_simulated else [NODES_LOST_LINK]
    bisection = Bisection(spec, links, result)

    names = [name for name, trial in stored.items() if _is_run_of(spec, arm, name, trial.value)]
    names.sort(key=_run_number)
    bisection.add_stored(replace(stored[name], number=_run_number(name)) for name in names)
    return bisection


def _simulate_hints(spec: SearchSpec, study: Study, console: LabConsole) -> HintsByArm:
    """Search each arm in the simulator, and return the hints of the arms that it supports."""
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


def _runs_to_take_caps_from(spec: SearchSpec, study: Study, experiment: Experiment) -> RunsToFollow:
    """Choose where a run gets its *caps*, the CPU limits of its nodes.

    Caps are sized from the nodes' load at rest. Caps that were sized for a changed load would
    cancel that change, so a run with such a load must take them from a run with the usual load.
    """
    first_arm_harmless = spec.experiments_at(spec.axis.harmless)[0]
    first_arm_harmful = spec.experiments_at(spec.axis.harmful)[0]

    search_varies_load = must_keep_caps(first_arm_harmless, first_arm_harmful)
    if search_varies_load:
        return FOLLOW_SIZING_RUN  # No run of the search has the usual load.

    earlier_runs = _conclusive_runs_of_first_arm(spec, study)
    arm_changes_load = must_keep_caps(first_arm_harmful, experiment)
    if arm_changes_load:
        return earlier_runs or FOLLOW_SIZING_RUN

    # Equal nodes are sized only once, because a new sizing can also change the number of pods.
    search_keeps_nodes = follows_first_run(first_arm_harmless, first_arm_harmful)
    arm_keeps_nodes = follows_first_run(first_arm_harmful, experiment)
    if earlier_runs and search_keeps_nodes and arm_keeps_nodes:
        return earlier_runs
    return FOLLOW_NO_RUN


def _conclusive_runs_of_first_arm(spec: SearchSpec, study: Study) -> list[Path]:
    """Return the folders of the first arm's conclusive runs, newest first."""
    folders = [
        folder
        for folder in filter(has_conclusive_run, study.folder.glob(RUN_NAME_GLOB))
        if _is_run_of(spec, spec.arms[0], folder.name, _stored_value(folder, spec.field))
    ]
    return sorted(folders, key=lambda folder: _run_number(folder.name), reverse=True)


def _read_completed_runs(spec: SearchSpec, study: Study) -> dict[str, Trial]:
    trials = {}
    for folder in sorted(study.folder.glob(RUN_NAME_GLOB)):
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
        is_run_of_search = name[0].isdigit()  # The run that only sizes the nodes has no number.
        # The file is empty if the run was killed as it began.
        if is_run_of_search and file.stat().st_size > 0:
            value_by_run[name] = _stored_value(file.parent, spec.field)

    unfinished = []
    for name, value in value_by_run.items():
        if _is_run_of(spec, arm, name, value):
            number = _run_number(name)
            attempts = read_attempts(study.folder / name, f"run {number}", number)
            aborted = [attempt for attempt in attempts if not attempt.completed_verdict]
            unfinished += [SearchAttempt(value, attempt) for attempt in aborted]
    return unfinished


def _run_number(name: str) -> int:
    """Return 3 for `03-rsyslog-120`."""
    return int(name.partition("-")[0])


def _is_run_of(spec: SearchSpec, arm: Variant, name: str, value: float) -> bool:
    """Return whether a stored run is the arm's, by building the name that the arm would give it."""
    return spec.planned_run(arm, _run_number(name), value).folder == name


def _stored_value(folder: Path, field: str) -> float:
    experiment = json.loads((folder / EXPERIMENT_FILE).read_text(encoding="utf-8"))
    return field_value(experiment, field)
