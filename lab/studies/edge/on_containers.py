"""Executes the runs of an edge search on kind, the lab's own cluster, or on an existing cluster.

Such a run takes minutes, so a search on kind first runs in the simulator, and starts at the value
found there, the *hint*. An *arm* is a variant of the experiment, and is searched on its own. Each
run has a folder such as `03-rsyslog-120` (number, arm, value), and may take several *attempts*.
"""

import json
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatch
from pathlib import Path
from typing import TYPE_CHECKING

from lab.core.errors import LabError
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.history.sizing import Inheritance
from lab.live.console import LabConsole
from lab.runner.folder import EXPERIMENT_FILE
from lab.studies.attempts import (
    completed_verdict,
    has_conclusive_run,
    read_attempts,
    report_href,
    run_name,
)
from lab.studies.control import run_in_full
from lab.studies.duration import estimate_image_minutes, estimate_run_s
from lab.studies.edge.bisection import runs_max_per_arm
from lab.studies.edge.estimate import ESTIMATE_RUNS_MAX, ESTIMATE_RUNS_MIN
from lab.studies.edge.result import SearchAttempt, SearchResult, SearchRun
from lab.studies.edge.search import HintsByArm, PublishResults, continue_search
from lab.studies.edge.spec import (
    RUN_NAME_GLOB,
    PlannedSearchRun,
    SearchSpec,
    is_run_of,
    run_number,
    value_in_experiment,
)
from lab.studies.edge.thresholds import estimate_hints
from lab.studies.shared_caps import SizingSource, inheritance_between
from lab.studies.study import Study
from lab.studies.sweep.plan import Variant

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

HINTS_FOLDER = "simulated"


@dataclass(frozen=True, slots=True)
class ContainerSearch:
    """Runs one search in the folder of `study`, and passes the results so far to `publish`."""

    spec: SearchSpec
    study: Study
    runner: "ContainerRunner"
    console: LabConsole
    publish: PublishResults

    def run(self) -> list[SearchResult]:
        """Start or continue the search, and return the result of each arm.

        Raises:
            LabError: a run was refused, aborted or left a fault behind.
        """
        self._announce_duration()
        stored = self._read_completed_runs()
        if not stored:
            self._start_afresh()

        # The simulator does not know the nodes of an existing cluster. Without a hint, the search
        # starts in the middle of the range, as a search for a broken limit always does.
        can_get_hints = self.spec.plan.is_on_kind and not self.spec.limits_only
        hints = self._simulate_hints() if can_get_hints else {}

        results = continue_search(self.spec, hints, stored, self._execute, self._publish)
        return self._with_unfinished_attempts(results)

    def _announce_duration(self) -> None:
        self.console.line(describe_duration(self.spec))
        if self.spec.plan.is_on_kind and (minutes := estimate_image_minutes(self._harshest())):
            self.console.line(f"Before that, pulling or building images takes up to {minutes} min.")

    def _start_afresh(self) -> None:
        # Without a finished run the study may have been changed, which outdates its hints.
        shutil.rmtree(self.study.folder / HINTS_FOLDER, ignore_errors=True)
        self._prepare_cluster()  # If this fails, it does so before the minutes of simulation.

    def _prepare_cluster(self) -> None:
        self.runner.prepare(self._harshest(), runs_max_per_arm(self.spec))

    def _harshest(self) -> list[Experiment]:
        """Return each arm's experiment at the harmful end of the range."""
        return self.spec.experiments_at(self.spec.axis.harmful)

    def _simulate_hints(self) -> HintsByArm:
        from lab.studies.edge.in_simulator import search_in_simulator  # noqa: PLC0415

        folder = self.study.folder / HINTS_FOLDER
        hints = {}
        for arm in self.spec.arms:
            spec = self.spec.simulated_for(arm)
            try:
                results = search_in_simulator(spec, self.study, folder, self.console)
            except LabError as error:
                notice = f"{error.failure}, so this search starts in the middle of the range"
                self.console.line(notice)
            else:
                hints[arm] = estimate_hints(results[0])
        return hints

    def _execute(self, run: PlannedSearchRun) -> SearchRun:
        self._prepare_cluster()  # A continued search needs the cluster only now.
        self.console.line(f"run {run.number}: {' '.join(run.variant.settings)}")

        # No other run has this value, so none can tell how early it is safe to stop.
        experiment = run_in_full(self.spec.load_experiment(run.variant, run.number))
        verdict = self.runner.run(run, experiment, self._sizing_source(experiment))
        return SearchRun(run.value, verdict, report_href(run.folder_name), run.number)

    def _sizing_source(self, experiment: Experiment) -> SizingSource | None:
        """Return the runs to copy the nodes' CPU limits from, or None if the run sets its own.

        The limits follow the nodes' load at rest. Limits that followed a changed load would cancel
        that change, so such a run needs those of the usual load, which the first arm has.
        """
        mildest = self.spec.experiments_at(self.spec.axis.harmless)[0]
        harshest = self._harshest()[0]
        across_range = inheritance_between(mildest, harshest)
        if across_range is Inheritance.CAPS:
            return SizingSource(runs=[])  # No run has the usual load, so the runner makes one.

        earlier_runs = self._conclusive_runs_of(self.spec.arms[0])
        across_arms = inheritance_between(harshest, experiment)
        arm_changes_load = across_arms is Inheritance.CAPS
        # Equal nodes are sized only once, because a new sizing can also change the number of pods.
        has_equal_nodes = (
            across_range is Inheritance.MULTIPLE and across_arms is Inheritance.MULTIPLE
        )
        if arm_changes_load or (has_equal_nodes and earlier_runs):
            return SizingSource(earlier_runs)
        return None

    def _publish(self, results: Sequence[SearchResult]) -> None:
        self.publish(self._with_unfinished_attempts(results))

    def _with_unfinished_attempts(self, results: Sequence[SearchResult]) -> list[SearchResult]:
        return [
            replace(result, unfinished=self._read_unfinished_attempts(arm))
            for arm, result in zip(self.spec.arms, results, strict=True)
        ]

    def _read_completed_runs(self) -> dict[str, SearchRun]:
        runs = {}
        for folder in sorted(self.study.folder.glob(RUN_NAME_GLOB)):
            if verdict := completed_verdict(folder):
                href = report_href(folder.name)
                runs[folder.name] = SearchRun(self._read_value(folder), verdict, href)
        return runs

    def _conclusive_runs_of(self, arm: Variant) -> list[Path]:
        """Return the folders of the arm's conclusive runs, newest first."""
        conclusive = filter(has_conclusive_run, self.study.folder.glob(RUN_NAME_GLOB))
        folders = sorted(conclusive, key=lambda folder: run_number(folder.name), reverse=True)
        return [
            folder for folder in folders if is_run_of(arm, folder.name, self._read_value(folder))
        ]

    def _read_unfinished_attempts(self, arm: Variant) -> list[SearchAttempt]:
        unfinished = []
        for name, value in self._started_runs_of(arm).items():
            number = run_number(name)
            attempts = read_attempts(self.study.folder / name, f"run {number}", number)
            aborted = [attempt for attempt in attempts if attempt.completed_verdict is None]
            unfinished += [SearchAttempt(value, attempt) for attempt in aborted]
        return unfinished

    def _started_runs_of(self, arm: Variant) -> dict[str, float]:
        """Return the value of each of the arm's runs that has any attempt, by the run's name."""
        value_by_name = {}
        for file in sorted(self.study.folder.glob(f"*/{EXPERIMENT_FILE}")):
            name = run_name(file.parent)
            was_killed_at_start = file.stat().st_size == 0
            if fnmatch(name, RUN_NAME_GLOB) and not was_killed_at_start:
                value_by_name[name] = self._read_value(file.parent)
        return {name: value for name, value in value_by_name.items() if is_run_of(arm, name, value)}

    def _read_value(self, folder: Path) -> float:
        experiment = json.loads((folder / EXPERIMENT_FILE).read_text(encoding="utf-8"))
        return value_in_experiment(experiment, self.spec.field)


def describe_duration(spec: SearchSpec) -> str:
    """Say how many runs and minutes a search on containers takes."""

    def all_arms_s(value: float) -> float:
        return sum(map(estimate_run_s, spec.experiments_at(value)))

    typical_s = all_arms_s(spec.round_value(spec.axis.middle))
    per_arm = f" for each of {pluralize(len(spec.arms), 'variant')}" if len(spec.arms) > 1 else ""

    if spec.has_limits:
        runs = runs_max_per_arm(spec)
        minutes_max = max(map(all_arms_s, spec.axis.ends)) * runs / 60
        return (
            f"At most {runs} runs{per_arm}, together up to {minutes_max:.0f} min. "
            "A run with an unknown verdict is repeated, and stored runs are not."
        )

    fewest = ESTIMATE_RUNS_MIN
    most = ESTIMATE_RUNS_MAX
    minutes = f"{typical_s * fewest / 60:.0f} to {typical_s * most / 60:.0f} min"
    return f"{fewest} to {most} runs{per_arm}, together {minutes}. Stored runs are not repeated."
