"""Computes digests of everything that a study's runs depend on, so that the study notices an edit.

An *input* is a manifest, a load test, a file of the user, a deployed shipper, or the simulator. Its
name is written for messages, such as "the simulator's code". Comments and layout do not count.
"""

from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from lab.core import paths
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.experiments.inputs import digest, user_file_digests
from lab.studies.comments import read_without_comments

PROJECT_FOLDERS = ("manifests", "loadtests")
"""Every run on containers reads these folders of the project."""

SHIPPERS_FOLDER = "manifests/shippers/"
"""A run reads only its own shippers' files from this folder."""


def input_digests(experiments: Collection[Experiment], *, simulated: bool) -> dict[str, str]:
    """Return the digests of the user's files, and of the lab's manifests or its simulator."""
    lab_digests = _simulator_digests(experiments) if simulated else _project_digests(experiments)
    return user_file_digests(experiments, read_without_comments) | lab_digests


def deployment_digests(experiments: Iterable[Experiment], progress: Progress) -> dict[str, str]:
    """Return a digest of each deployed chart or set of manifests, with its values and includes.

    Raises:
        Refused: a deployment cannot be read.
    """
    all_sources = [experiment.workload.deployment for experiment in experiments]
    distinct_sources = {source.model_dump_json(): source for source in all_sources if source.path}
    if not distinct_sources:
        return {}

    # Only a study with the user's deployment needs these modules.
    from lab.deployments.load import load_deployment  # noqa: PLC0415
    from lab.images.tools import ensure_helm, ensure_kubectl  # noqa: PLC0415

    # Variants that differ only in another field, such as the chart's version, share a name.
    digests_by_name: dict[str, list[str]] = {}
    for source in distinct_sources.values():
        deployment = load_deployment(
            source, helm=lambda: ensure_helm(progress), kubectl=lambda: ensure_kubectl(progress)
        )
        name = f"the shipper {' with '.join([source.path, *source.values])}"
        digests_by_name.setdefault(name, []).append(deployment.digest)
    return {name: _combine_digests(digests) for name, digests in digests_by_name.items()}


def _combine_digests(digests: list[str]) -> str:
    if len(digests) == 1:  # Stored studies have the plain digest of a single deployment.
        return digests[0]
    return digest([text.encode() for text in digests])


def _simulator_digests(experiments: Iterable[Experiment]) -> dict[str, str]:
    # Runs on containers need none of the simulator's packages.
    from lab.sim.fit.store import current_calibration  # noqa: PLC0415

    parameters = set()
    for experiment in experiments:
        calibration, _ = current_calibration(paths.cache(), experiment)
        parameters.add(repr(calibration.costs()).encode())

    source_files = sorted((Path(__file__).parents[1] / "sim").rglob("*.py"))
    return {
        "the simulator's parameters": digest(sorted(parameters)),
        "the simulator's code": digest(map(read_without_comments, source_files)),
    }


def _project_digests(experiments: Iterable[Experiment]) -> dict[str, str]:
    used_configs = set()
    for experiment in experiments:
        used_configs |= {shipper.config for shipper in experiment.workload.shippers}

    digests = {}
    for name in sorted(_project_file_names()):
        is_unused_shipper_config = name.startswith(SHIPPERS_FOLDER) and name not in used_configs
        if not is_unused_shipper_config:
            digests[name] = digest([read_without_comments(paths.project() / name)])
    return digests


def _project_file_names() -> Iterator[str]:
    """Yield names such as `manifests/kafka.yaml`, without hidden files and Python's caches."""
    root = paths.project()
    for folder in PROJECT_FOLDERS:
        for entry in (root / folder).rglob("[!.]*"):
            if entry.is_file() and "__pycache__" not in entry.parts:
                yield entry.relative_to(root).as_posix()
