"""Executes the runs of a study on kind (the lab's own cluster) or on an existing cluster.

The study, a sweep or an edge search, decides which run comes next. `ContainerRunner` ensures that
all runs get the same files and images. A run normally *sizes* its nodes, that is, it derives
their CPU limits (*caps*) from their measured use. It can also copy the sizing of an earlier run.
"""

from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Self

from lab.backends.dispatch import format_run_command
from lab.backends.existing import remote
from lab.backends.existing import runner as existing_runner
from lab.backends.kind import dry_run, local_lab, prepare
from lab.backends.kind import runner as kind_runner
from lab.checkers.verdict import Verdict
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.kind import engine
from lab.core.errors import Aborted, Refused
from lab.experiments.experiment import Experiment
from lab.history.sizing import SizingRecord
from lab.images import containers
from lab.images.table import IMAGES, image_of_part
from lab.live.console import LabConsole
from lab.platform import components
from lab.platform.overlays import Overlay
from lab.sizing.caps import SizingMissed
from lab.sizing.corrections import STEADY_PHASE_ONLY
from lab.studies.attempts import (
    completed_verdict,
    has_conclusive_run,
    read_attempts,
    rename_earlier_attempt,
)
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.inputs import deployment_digests
from lab.studies.shared_caps import record_to_follow
from lab.studies.study import Study
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, Variant, field_of, location_of

SIZING_FOLDER = "sizing"
"""This subfolder of a study has the run that only sizes the nodes, if one was needed."""


class ContainerRunner:
    """Executes a study's runs one after another.

    Nothing is built or installed until `prepare` is called. Use the runner in a `with` block, whose
    end undoes what `prepare` has installed on `target`, an existing cluster. Without a `target`,
    the runs use kind.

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
        self._target = target
        self._cleanup = ExitStack()
        self._is_prepared = False
        self._existing_cluster: ExistingCluster | None = None

    def __enter__(self) -> Self:
        self._verify_inputs()
        return self

    def __exit__(self, *exception: Any) -> None:
        self._cleanup.__exit__(*exception)

    def print_plan(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        """Print the plan for an existing cluster, or the steps of the first experiment on kind."""
        if self._target:
            remote.print_plan(self._target, experiments, self._console, runs_max)
        else:
            dry_run.print_plan(experiments[0], self._console)

    def prepare(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        """Get ready for up to `runs_max` runs of each experiment. Later calls do nothing.

        On kind, this starts the engine and builds the images. An existing cluster gets the lab.
        """
        if self._is_prepared:
            return

        if self._target:
            installation = remote.deployed(self._target, experiments, self._console, runs_max)
            self._existing_cluster = self._cleanup.enter_context(installation)
        else:
            local_lab.ensure_can_build(self._console)
            prepare.prebuild_images(self._console, experiments)
        self._is_prepared = True

    def run(
        self,
        planned: PlannedRun,
        experiment: Experiment,
        references: Sequence[Path] | None,
        *,
        keep_caps: bool = True,
    ) -> Verdict:
        """Execute one run and return its verdict. Each attempt is printed as it ends.

        Args:
            planned: names the run and its folder.
            experiment: what to run.
            references: the runs to copy the sizing from, or None if the run sizes its own nodes.
                The first conclusive one is used. If there is none, an extra run sizes the nodes.
                An existing cluster has no caps, so it ignores this argument.
            keep_caps: whether to copy the caps themselves, or only their ratio to the use.

        Raises:
            LabError: an input has changed, or the run was refused, aborted or not healed.
        """
        sizing = None
        if references is not None and not self._target:
            conclusive_runs = filter(has_conclusive_run, references)
            sizing = record_to_follow(conclusive_runs, experiment, keep_caps=keep_caps)
            if sizing is None:
                sizing_run = self._ensure_sizing_run()
                sizing = record_to_follow([sizing_run], experiment, keep_caps=keep_caps)

        return self._execute(experiment, planned, self._study.folder / planned.folder, sizing)

    def _ensure_sizing_run(self) -> Path:
        """Run only the first variant's steady phase, unless that is stored. Return its folder."""
        folder = self._study.folder / SIZING_FOLDER
        # A study without runs may have been changed since its nodes were sized.
        if completed_verdict(folder) and self._study.has_runs():
            return folder

        self._console.text(
            "The nodes are first sized for the unchanged load, in a run without faults."
        )
        steady_only = (*STEADY_PHASE_ONLY, "stop_early=false", "recovery_s_min=null")
        settings = (*self._study.first_variant.settings, *steady_only)
        planned = PlannedRun(round=0, variant=Variant(varied=(), changes=settings))
        self._execute(self._loader.load(settings), planned, folder, sizing=None)
        return folder

    def _execute(
        self, experiment: Experiment, planned: PlannedRun, folder: Path, sizing: SizingRecord | None
    ) -> Verdict:
        """Execute a run, with up to `RUN_ATTEMPTS_MAX` attempts while its nodes cannot be sized."""
        for attempt in range(1, RUN_ATTEMPTS_MAX + 1):
            self._verify_inputs()  # Each run reads the components and the images again.
            rename_earlier_attempt(folder)
            try:
                self._run_on_backend(experiment, planned.variant, folder, sizing)
                break
            except SizingMissed as error:
                if attempt == RUN_ATTEMPTS_MAX:
                    raise
                self._console.text(
                    f"This run is repeated, because its nodes could not be sized: {error.cause}"
                )
            finally:
                self._print_latest_attempt(planned, folder)

        verdict = completed_verdict(folder)
        if verdict is None:
            cause = f"{folder} has no complete verdict"
            advice = "run the same command again to retry"
            raise Aborted(f"finish the {self._study.kind}", cause, advice)
        return verdict

    def _run_on_backend(
        self, experiment: Experiment, variant: Variant, folder: Path, sizing: SizingRecord | None
    ) -> None:
        plan = self._study.plan
        command = format_run_command(plan.experiment, [*plan.changes, *variant.settings])

        if cluster := self._existing_cluster:
            command += f" {cluster.context.options}"
            existing_runner.run(cluster, experiment, folder, command, self._console)
        else:
            arms = list(self._study.experiments.values())
            kind_runner.run(experiment, folder, command, self._console, first=sizing, arms=arms)

    def _print_latest_attempt(self, planned: PlannedRun, folder: Path) -> None:
        if folder.is_dir() and folder.name != SIZING_FOLDER:
            latest = read_attempts(folder, planned.title, planned.round)[-1]
            self._console.text(latest.terminal_line())

    def _verify_inputs(self) -> None:
        """Refuse to continue if an image or a file has changed since the study began."""
        images = self._image_digests()
        deployments = deployment_digests(self._study.experiments.values(), self._console)
        self._study.verify_and_record_inputs(images | deployments)

    def _image_digests(self) -> dict[str, str]:
        """Return the ID of each image that the runs use and that exists, by a name for messages."""
        tags = {image.tag for image in IMAGES if image.on != "build"}
        if self._target:
            tags.add(image_of_part("locust").tag)
        # Rendering needs kubectl, and a new machine gets kubectl together with its images.
        if components.can_render():
            for experiment in self._study.experiments.values():
                tags.update(prepare.images_to_load(Overlay.from_experiment(experiment)))

        local_ids = containers.image_ids() if engine.find_running_engine() else {}
        pushed_ids = self._existing_cluster.installation.digests if self._existing_cluster else {}

        digests: dict[str, str] = {}
        for label, ids in (("the image", local_ids), ("the pushed image", pushed_ids)):
            digests |= {f"{label} {tag}": ids[tag] for tag in sorted(tags) if tag in ids}
        return digests


def _refuse_varied_nodes(study: Study) -> None:
    """Refuse a study that varies a field of `shape`, which describes the lab's own nodes."""
    settings = list(study.plan.varied)
    for variant in study.experiments:
        settings += variant.settings

    for setting in settings:
        if location_of(setting)[0] == "shape":
            tried = f"vary {field_of(setting)} on an existing cluster"
            raise Refused(tried, "the lab does not change its nodes", "remove --context")
