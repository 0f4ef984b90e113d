"""Executes the runs of a study on kind or on an existing cluster, with the same files and images for all of them."""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from lab.backends.dispatch import run_command
from lab.backends.existing import remote
from lab.backends.existing import runner as existing_runner
from lab.backends.kind import dry_run, local_lab, prepare
from lab.backends.kind import runner as kind_runner
from lab.checkers.verdict import Verdict
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.kind import engine
from lab.core.errors import Aborted, Refused
from lab.experiments.experiment import Experiment
from lab.experiments.load import parse_location
from lab.history.sizing import SizingRecord
from lab.images import containers
from lab.images.table import IMAGES, image_of_part
from lab.live.console import LabConsole
from lab.platform import components
from lab.platform.overlays import Overlay
from lab.sizing.caps import SizingMissed
from lab.sizing.corrections import STEADY_PHASE_ONLY
from lab.studies.attempts import read_attempts, rename_earlier_attempt
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.inputs import deployment_digests
from lab.studies.shared_caps import record_to_follow
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, Variant

SIZING_FOLDER = "sizing"


class ContainerRunner:
    """Executes a study's runs one after another. Nothing is built or installed until `prepare` is called.

    Args:
        study: the study that the runs belong to.
        loader: loads its experiment with further settings.
        console: shows the progress.
        target: an existing cluster, or None for kind.

    Raises:
        Refused: the study varies the nodes of an existing cluster.
    """

    def __init__(self, study: Study, loader: ExperimentLoader, console: LabConsole, target: remote.RemoteTarget | None) -> None:
        self._study, self._loader, self._console, self._target = study, loader, console, target
        self._cleanup = ExitStack()
        self._experiments: Sequence[Experiment] = ()
        self._cluster: ExistingCluster | None = None
        settings = [*study.plan.varied, *(setting for variant in study.experiments for setting in variant.settings)]
        for field in (setting.partition("=")[0] for setting in settings):
            if target and parse_location(field)[0] == "shape":
                raise Refused(f"vary {field} on an existing cluster", "the lab does not change its nodes", "remove --context")

    def __enter__(self) -> "ContainerRunner":
        self._verify_inputs()
        return self

    def __exit__(self, *exception: Any) -> None:
        self._cleanup.__exit__(*exception)

    def print_plan(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        """Print the checks and the plan of an existing cluster, or the steps of the first experiment on kind."""
        if self._target:
            remote.print_plan(self._target, experiments, self._console, runs_max)
        else:
            dry_run.print_plan(experiments[0], self._console)

    def prepare(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        """Start the engine and build the images, or install the lab on the existing cluster, for up to `runs_max` runs of each experiment.

        This happens once.
        """
        if self._experiments:
            return
        if self._target:
            self._cluster = self._cleanup.enter_context(remote.deployed(self._target, experiments, self._console, runs_max))
        else:
            local_lab.ensure_can_build(self._console)
            prepare.prebuild_images(self._console, experiments)
        self._experiments = experiments

    def run(self, planned: PlannedRun, experiment: Experiment, caps_of: Iterable[Path] | None, *, keep_caps: bool = True) -> Verdict:
        """Execute one run and return its verdict. Each attempt is printed as it ends, and earlier ones are renamed.

        Args:
            planned: names the run and its folder.
            experiment: the experiment of this run.
            caps_of: None if the run sizes its own nodes. Otherwise it keeps the caps of the first conclusive run in these folders, or
                else those of a steady phase of the first variant.
            keep_caps: if False, the run takes only the multiple and the length of the flood from that run.

        Raises:
            LabError: an input has changed, or the run was refused, aborted or not healed.
        """
        kept = None
        if caps_of is not None and not self._target:
            kept = record_to_follow(filter(has_conclusive_run, caps_of), experiment, keep_caps=keep_caps)
            kept = kept or record_to_follow([self._sizing_run()], experiment, keep_caps=keep_caps)
        return self._execute(experiment, planned, self._study.folder / planned.folder, kept)

    def _sizing_run(self) -> Path:
        """Return the folder of a run that has only the steady phase of the first variant. It is made once."""
        folder = self._study.folder / SIZING_FOLDER
        settings = (*next(iter(self._study.experiments)).settings, *STEADY_PHASE_ONLY, "stop_early=false", "recovery_s_min=null")
        if not (completed_verdict(folder) and self._study.has_runs()):  # A study without runs may have been changed.
            self._console.text("The nodes are first sized for the unchanged load, in a run without faults.")
            self._execute(self._loader.load(settings), PlannedRun(0, Variant((), changes=settings)), folder, None)
        return folder

    def _execute(self, experiment: Experiment, planned: PlannedRun, folder: Path, kept: SizingRecord | None) -> Verdict:
        """Execute a run, and repeat it up to `RUN_ATTEMPTS_MAX` times while its nodes cannot be sized."""
        command = run_command(self._study.plan.experiment, [*self._study.plan.changes, *planned.variant.settings])
        for attempt in range(1, RUN_ATTEMPTS_MAX + 1):
            self._verify_inputs()  # Each run reads the components and the images again.
            rename_earlier_attempt(folder)
            try:
                if self._cluster:
                    existing_runner.run(self._cluster, experiment, folder, f"{command} {self._cluster.context.options}", self._console)
                else:
                    arms = list(self._study.experiments.values())
                    kind_runner.run(experiment, folder, command, self._console, first=kept, arms=arms)
                break
            except SizingMissed as error:
                if attempt == RUN_ATTEMPTS_MAX:
                    raise
                self._console.text(f"This run is repeated, because its nodes could not be sized: {error.cause}")
            finally:
                if folder.is_dir() and folder.name != SIZING_FOLDER:
                    self._console.text(read_attempts(folder, planned.title, planned.round)[-1].terminal_line())
        if (verdict := completed_verdict(folder)) is None:
            raise Aborted(f"finish the {self._study.kind}", f"{folder} has no complete verdict", "run the same command again to retry")
        return verdict

    def _verify_inputs(self) -> None:
        tags = {image.tag for image in IMAGES if image.on != "build"} | ({image_of_part("locust").tag} if self._target else set())
        if components.can_render():  # a new machine gets kubectl and its images together
            tags.update(*(prepare.images_to_load(Overlay.from_experiment(experiment)) for experiment in self._study.experiments.values()))
        local = containers.image_ids() if engine.find_running_engine() else {}
        pushed = self._cluster.installation.digests if self._cluster else {}
        sources = {"the image": local, "the pushed image": pushed}
        images = {f"{kind} {tag}": ids[tag] for kind, ids in sources.items() for tag in sorted(tags) if tag in ids}
        self._study.verify_and_record_inputs(images | deployment_digests(self._study.experiments.values(), self._console))


def has_conclusive_run(folder: Path) -> bool:
    """Return whether the folder has a completed run whose verdict is not unknown."""
    verdict = completed_verdict(folder)
    return verdict is not None and verdict.verdict != "unknown"
