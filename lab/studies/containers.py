"""Executes the runs of a study on kind (the lab's own cluster) or on an existing cluster.

The study, a sweep or an edge search, decides which run comes next. `ContainerRunner` ensures that
all runs get the same files and images. A run normally *sizes* its nodes, that is, it derives
their CPU limits (*caps*) from their measured use. It can also copy the sizing of an earlier run.
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Self

from lab.backends.dispatch import format_run_command
from lab.backends.existing import remote
from lab.backends.kind.calibration import STEADY_PHASE_ONLY
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, Refused
from lab.experiments.experiment import Experiment
from lab.experiments.overrides import overridden_by
from lab.history.sizing import SizingRecord
from lab.live.console import LabConsole
from lab.sizing.caps import SizingMissed
from lab.studies.attempts import (
    RUN_ATTEMPTS_MAX,
    completed_verdict,
    has_conclusive_run,
    read_attempts,
    rename_earlier_attempt,
)
from lab.studies.clusters import OnExistingCluster, OnKind, StudyCluster
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.inputs import deployment_digests
from lab.studies.shared_caps import SizingSource, inherit_sizing
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, field_of, location_of

SIZING_FOLDER = "sizing"
"""This subfolder of a study has the run that only sizes the nodes, if one was needed."""

_SIZING_RUN_SETTINGS = (*STEADY_PHASE_ONLY, "stop_early=false", "recovery_s_min=null")
"""That run has no faults, and no recovery phase in which it could stop early."""


class ContainerRunner:
    """Executes a study's runs one after another.

    Use the runner in a `with` block, and call `prepare` before the first `run`. Nothing is built or
    installed until then. The runs use `target`, an existing cluster, or else kind.

    Raises:
        Refused: the study varies the nodes of an existing cluster.
    """

    def __init__(
        self,
        study: Study,
        loader: ExperimentLoader,
        console: LabConsole,
        target: remote.RemoteTarget | None,
    ) -> None:
        if target:
            _refuse_varied_nodes(study)

        self._study = study
        self._loader = loader
        self._console = console
        self._cleanup = ExitStack()
        self._is_prepared = False
        self._cluster: StudyCluster = OnKind(list(study.experiments.values()), console)
        if target:
            self._cluster = OnExistingCluster(target, console, self._cleanup)

    def __enter__(self) -> Self:
        self._verify_inputs()
        return self

    def __exit__(self, *exception: Any) -> None:
        self._cleanup.__exit__(*exception)

    def print_plan(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        """Print what `prepare` and the runs would do, for `--dry-run`."""
        self._cluster.print_plan(experiments, runs_max)

    def prepare(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        """Get ready for up to `runs_max` runs of each experiment. Later calls do nothing."""
        if not self._is_prepared:
            self._cluster.prepare(experiments, runs_max)
            self._is_prepared = True

    def run(
        self, planned: PlannedRun, experiment: Experiment, source: SizingSource | None
    ) -> Verdict:
        """Execute one run and return its verdict. Without a `source`, it sizes its own nodes.

        Raises:
            LabError: an input has changed, or the run was refused, aborted or left a fault behind.
        """
        sizing = None
        if source and self._cluster.has_caps:
            sizing = self._sizing_from(source, experiment)

        folder = self._study.folder / planned.folder_name
        print_attempt = partial(self._print_latest_attempt, planned, folder)
        return self._execute(experiment, planned.variant.settings, folder, sizing, print_attempt)

    def _sizing_from(self, source: SizingSource, experiment: Experiment) -> SizingRecord | None:
        conclusive_runs = filter(has_conclusive_run, source.runs)
        if sizing := inherit_sizing(conclusive_runs, experiment, source.inheritance):
            return sizing
        return inherit_sizing([self._ensure_sizing_run()], experiment, source.inheritance)

    def _ensure_sizing_run(self) -> Path:
        """Run only the first variant's steady phase, unless that is stored. Return its folder."""
        folder = self._study.folder / SIZING_FOLDER
        # Only a finished run fixes the study's settings, and thus keeps a stored sizing valid.
        is_reusable = completed_verdict(folder) and self._study.has_finished_runs()
        if is_reusable:
            return folder

        self._console.text(
            "The nodes are first sized for the unchanged load, in a run without faults."
        )
        settings = (*self._study.first_variant.settings, *_SIZING_RUN_SETTINGS)
        self._execute(self._loader.load(settings), settings, folder, sizing=None)
        return folder

    def _execute(
        self,
        experiment: Experiment,
        settings: Sequence[str],
        folder: Path,
        sizing: SizingRecord | None,
        after_attempt: Callable[[], None] = lambda: None,
    ) -> Verdict:
        """Execute a run, with up to `RUN_ATTEMPTS_MAX` attempts while its nodes cannot be sized."""
        plan = self._study.plan
        command = format_run_command(plan.experiment, overridden_by(plan.changes, settings))

        for attempt in range(1, RUN_ATTEMPTS_MAX + 1):
            self._verify_inputs()  # Each run reads the components and the images again.
            rename_earlier_attempt(folder)
            try:
                self._cluster.run(experiment, folder, command, sizing)
                break
            except SizingMissed as error:
                if attempt == RUN_ATTEMPTS_MAX:
                    raise
                self._console.text(
                    f"This run is repeated, because its nodes could not be sized: {error.cause}"
                )
            finally:
                after_attempt()
        return self._require_verdict(folder)

    def _require_verdict(self, folder: Path) -> Verdict:
        verdict = completed_verdict(folder)
        if verdict is None:
            cause = f"{folder} has no complete verdict"
            advice = "run the same command again to retry"
            raise Aborted(f"finish the {self._study.kind}", cause, advice)
        return verdict

    def _print_latest_attempt(self, planned: PlannedRun, folder: Path) -> None:
        if folder.is_dir():
            latest = read_attempts(folder, planned.title, planned.round)[-1]
            self._console.text(latest.terminal_line())

    def _verify_inputs(self) -> None:
        experiments = self._study.experiments.values()
        images = self._cluster.image_digests(experiments)
        deployments = deployment_digests(experiments, self._console)
        self._study.verify_and_record_inputs(images | deployments)


def _refuse_varied_nodes(study: Study) -> None:
    """Refuse a study that varies a field of `shape`, which describes the lab's own nodes."""
    settings = list(study.plan.varied)
    for variant in study.experiments:
        settings += variant.settings

    for setting in settings:
        if location_of(setting)[0] == "shape":
            tried = f"vary {field_of(setting)} on an existing cluster"
            raise Refused(tried, "the lab does not change its nodes", "remove --context")
