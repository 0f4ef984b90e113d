"""Computes digests of everything that a study's runs depend on, so that the study can notice an edit."""

from collections.abc import Iterable
from pathlib import Path

from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.experiments.inputs import digest, user_file_digests

PROJECT_FOLDERS = ("manifests", "loadtests")
"""Every run on containers reads these folders of the project."""


def input_digests(experiments: Iterable[Experiment], *, simulated: bool) -> dict[str, str]:
    """Return a digest for each input of these experiments, keyed by a name that messages can show."""
    return user_file_digests(experiments) | (_simulator_digests() if simulated else _project_digests())


def _simulator_digests() -> dict[str, str]:
    from lab.sim.fit.store import current_calibration  # noqa: PLC0415  # runs on containers need none of the simulator's packages

    sources = sorted((Path(__file__).parents[1] / "sim").rglob("*.py"))
    return {
        "the simulator's parameters": digest([repr(current_calibration(paths.cache())[0].costs()).encode()]),
        "the simulator's code": digest(file.read_bytes() for file in sources),
    }


def _project_digests() -> dict[str, str]:
    root = paths.project()
    files = sorted(file for folder in PROJECT_FOLDERS for file in (root / folder).rglob("[!.]*") if file.is_file())
    return {file.relative_to(root).as_posix(): digest([file.read_bytes()]) for file in files if "__pycache__" not in file.parts}
