"""Executes the runs of an edge search on kind, the lab's own cluster, or on an existing cluster.

Such a run takes minutes, so a search on kind first runs in the simulator, and starts at the value
found there, the *hint*. An *arm* is a variant of the experiment, and is searched on its own. Each
run has a folder such as `03-rsyslog-120` (number, arm, value), and may take several *attempts*.
"""

import json
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from lab.core.errors import LabError
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.runner.folder import EXPERIMENT_FILE
from lab.studies.attempts import (
    completed_verdict,
    has_conclusive_run,
    read_attempts,
    report_href,
    run_name,
)
from lab.studies.duration import estimate_images_min, estimate_run_s
from lab.studies.edge.estimate import RUNS_MAX, RUNS_MIN
from lab.studies.edge.result import (
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    SearchAttempt,
    SearchResult,
    Trial,
)
from lab.studies.edge.search import HintsByArm, PublishResults, continue_search, search_in_simulator
from lab.studies.edge.spec import RUN_NAME_GLOB, SearchSpec, field_value, run_number
from lab.studies.edge.thresholds import estimate_link
from lab.studies.fix import extend_to_outlast
from lab.studies.shared_caps import must_keep_caps, shares_sizing
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, Variant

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
            LabError: a run was refused, aborted or not healed; the same command continues.
        """
        spec = self.spec
        self.console.line(describe_duration(spec))
        harshest = spec.experiments_at(spec.axis.harmful)
        if spec.plan.is_on_kind and (minutes := estimate_images_min(harshest)):
            self.console.line(f"Before that, pulling or building images takes up to {minutes} min.")

        stored = self._read_completed_runs()
        if not stored:
            # Without a finished run the study may have been changed, which outdates its hints.
            shutil.rmtree(self.study.folder / HINTS_FOLDER, ignore_errors=True)
            self.runner.prepare(harshest, spec.runs_max)  # Fail before the minutes of simulation.

        # The simulator does not know the nodes of an existing cluster. Without a hint, the search
        # starts in the middle of the range, as a search for a broken limit always does.
        hints = self._simulate_hints() if spec.plan.is_on_kind and not spec.limits_only else {}

        def execute(run: PlannedRun, value: float) -> Trial:
            self.runner.prepare(harshest, spec.runs_max)  # Only the first call does anything.
            return self._execute(run, value)

        results = continue_search(spec, hints, stored, execute, self._publish_all_attempts)
        return self._with_unfinished_attempts(results)

    def _read_completed_runs(self) -> dict[str, Trial]:
        runs = {}
        for folder in sorted(self.study.folder.glob(RUN_NAME_GLOB)):
            if verdict := completed_verdict(folder):
                runs[folder.name] = Trial(
                    self._read_value(folder), verdict, report_href(folder.name)
                )
        return runs

    def _read_value(self, folder: Path) -> float:
        """Return the value that the varied field had in a stored run."""
        experiment = json.loads((folder / EXPERIMENT_FILE).read_text(encoding="utf-8"))
        return field_value(experiment, self.spec.field)

    def _simulate_hints(self) -> HintsByArm:
        """Search each arm in the simulator, and return the hints of the arms that it supports."""
        folder = self.study.folder / HINTS_FOLDER
        hints = {}
        for index, arm in enumerate(self.spec.arms):
            plan = replace(self.spec.plan, world="sim", arms=self.spec.plan.arms[index : index + 1])
            spec = replace(self.spec, plan=plan, at_least=None)
            try:
                (result,) = search_in_simulator(
                    spec, self.study, folder, self.console, lambda _: None
                )
            except LabError as error:
                self.console.line(
                    f"{error.failure}, so this search starts in the middle of the range"
                )
                continue

            links = [link for link in (NODES_LOST_LINK, NO_RECOVERY_LINK) if result.outcomes(link)]
            hints[arm] = {link: estimate_link(result, link).middle for link in links}
        return hints

    def _execute(self, run: PlannedRun, value: float) -> Trial:
        self.console.line(f"run {run.round}: {' '.join(run.variant.settings)}")

        # No other run has this value to be compared with, so a run with a fix lasts in full.
        experiment = extend_to_outlast(self.spec.experiment(run.variant, run.round), other_runs=[])
        verdict = self.runner.run(run, experiment, self._reference_runs(experiment))
        return Trial(value, verdict, report_href(run.folder), run.round)

    def _reference_runs(self, experiment: Experiment) -> list[Path] | None:
        """Return the runs to copy the nodes' CPU caps from, or None if the run sizes its own.

        Caps are sized from the nodes' load at rest. Caps that were sized for a changed load would
        cancel that change, so a run with such a load needs the caps of a run with the usual load.
        If the list is empty, the runner makes an extra run for that purpose.
        """
        first_arm_mildest = self.spec.experiments_at(self.spec.axis.harmless)[0]
        first_arm_harshest = self.spec.experiments_at(self.spec.axis.harmful)[0]

        search_varies_load = must_keep_caps(first_arm_mildest, first_arm_harshest)
        if search_varies_load:
            return []  # No run of the search has the usual load.

        earlier_runs = self._conclusive_runs_of(self.spec.arms[0])
        arm_changes_load = must_keep_caps(first_arm_harshest, experiment)
        if arm_changes_load:
            return earlier_runs

        # Equal nodes are sized only once, because a new sizing can also change the number of pods.
        search_keeps_nodes = shares_sizing(first_arm_mildest, first_arm_harshest)
        arm_keeps_nodes = shares_sizing(first_arm_harshest, experiment)
        if earlier_runs and search_keeps_nodes and arm_keeps_nodes:
            return earlier_runs
        return None

    def _conclusive_runs_of(self, arm: Variant) -> list[Path]:
        """Return the folders of the arm's conclusive runs, newest first."""
        folders = [
            folder
            for folder in filter(has_conclusive_run, self.study.folder.glob(RUN_NAME_GLOB))
            if self.spec.is_run_of(arm, folder.name, self._read_value(folder))
        ]
        return sorted(folders, key=lambda folder: run_number(folder.name), reverse=True)

    def _publish_all_attempts(self, results: Sequence[SearchResult]) -> None:
        self.publish(self._with_unfinished_attempts(results))

    def _with_unfinished_attempts(self, results: Sequence[SearchResult]) -> list[SearchResult]:
        return [
            replace(result, unfinished=self._read_unfinished_attempts(arm))
            for arm, result in zip(self.spec.arms, results, strict=True)
        ]

    def _read_unfinished_attempts(self, arm: Variant) -> list[SearchAttempt]:
        """Return the arm's attempts that were aborted or interrupted."""
        value_by_run = {}
        for file in sorted(self.study.folder.glob(f"*/{EXPERIMENT_FILE}")):
            name = run_name(file.parent)
            is_run_of_search = name[0].isdigit()  # The run that only sizes the nodes has no number.
            # The file is empty if the run was killed as it began.
            if is_run_of_search and file.stat().st_size > 0:
                value_by_run[name] = self._read_value(file.parent)

        unfinished = []
        for name, value in value_by_run.items():
            if self.spec.is_run_of(arm, name, value):
                number = run_number(name)
                attempts = read_attempts(self.study.folder / name, f"run {number}", number)
                aborted = [attempt for attempt in attempts if attempt.completed_verdict is None]
                unfinished += [SearchAttempt(value, attempt) for attempt in aborted]
        return unfinished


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
