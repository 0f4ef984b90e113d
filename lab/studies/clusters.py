"""Gives a study the same interface to kind (the lab's own cluster) and to an existing cluster."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from lab.backends.existing import remote
from lab.backends.existing import runner as existing_runner
from lab.backends.kind import dry_run, local_lab, prepare
from lab.backends.kind import runner as kind_runner
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.kind import engine
from lab.experiments.experiment import Experiment
from lab.history.sizing import SizingRecord
from lab.images import containers
from lab.images.table import IMAGES, image_of_part
from lab.live.console import LabConsole
from lab.platform import components
from lab.platform.overlays import Overlay
from lab.studies.own_shipper import prepare_own_shipper


@dataclass
class OnKind:
    """Runs experiments on kind, where the lab limits (*caps*) each node's CPU."""

    all_experiments: Sequence[Experiment]
    console: LabConsole
    has_caps = True

    def print_plan(self, experiments: Sequence[Experiment], _runs_max: int) -> None:
        own_shipper = prepare_own_shipper(experiments[0], self.console, dry_run=True)
        dry_run.print_plan(experiments[0], self.console, own_shipper)

    def prepare(self, experiments: Sequence[Experiment], _runs_max: int) -> None:
        local_lab.ensure_can_build(self.console)
        prepare.prebuild_images(self.console, experiments)

    def run(
        self, experiment: Experiment, folder: Path, command: str, sizing: SizingRecord | None
    ) -> None:
        kind_runner.run(
            experiment,
            folder,
            command,
            self.console,
            own_shipper=prepare_own_shipper(experiment, self.console),
            sizing_to_follow=sizing,
            arms=self.all_experiments,
        )

    def image_digests(self, experiments: Iterable[Experiment]) -> dict[str, str]:
        """Return the ID of each existing image, by a name such as "the image consul:1.2.2"."""
        return _label_ids("the image", _tags_in_use(experiments), _local_image_ids())


@dataclass
class OnExistingCluster:
    """Runs experiments on `target`. `prepare` installs the lab there, until `cleanup` is closed."""

    target: remote.RemoteTarget
    console: LabConsole
    cleanup: ExitStack
    installed: ExistingCluster | None = None
    has_caps = False

    def print_plan(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        remote.print_plan(self.target, experiments, self.console, runs_max)

    def prepare(self, experiments: Sequence[Experiment], runs_max: int) -> None:
        installation = remote.deployed(self.target, experiments, self.console, runs_max)
        self.installed = self.cleanup.enter_context(installation)

    def run(
        self, experiment: Experiment, folder: Path, command: str, _sizing: SizingRecord | None
    ) -> None:
        assert self.installed is not None, "`prepare` must be called first"
        command += f" {self.installed.context.options}"
        own_shipper = prepare_own_shipper(experiment, self.console)
        existing_runner.run(self.installed, experiment, folder, command, self.console, own_shipper)

    def image_digests(self, experiments: Iterable[Experiment]) -> dict[str, str]:
        """Return the IDs of the local images, and of their copies in the cluster's registry."""
        tags = _tags_in_use(experiments) | {image_of_part("locust").tag}
        digests = _label_ids("the image", tags, _local_image_ids())
        if self.installed:
            digests |= _label_ids("the pushed image", tags, self.installed.installation.digests)
        return digests


StudyCluster = OnKind | OnExistingCluster


def _tags_in_use(experiments: Iterable[Experiment]) -> set[str]:
    # An image that only serves to build others takes no part in a run.
    tags = {image.tag for image in IMAGES if image.on != "build"}

    # Rendering needs kubectl, and a new machine gets kubectl together with its images.
    if components.can_render():
        for experiment in experiments:
            tags.update(prepare.images_to_load(Overlay.from_experiment(experiment)))
    return tags


def _local_image_ids() -> Mapping[str, str]:
    return containers.image_ids() if engine.find_running_engine() else {}


def _label_ids(label: str, tags: set[str], id_by_tag: Mapping[str, str]) -> dict[str, str]:
    """Key each ID by a phrase, which the study stores, and shows if that image has changed."""
    return {f"{label} {tag}": id_by_tag[tag] for tag in sorted(tags) if tag in id_by_tag}
