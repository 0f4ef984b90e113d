"""Computes digests of everything that a study's runs depend on, so that the study can notice an edit."""

import json
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from lab.core import paths
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.experiments.inputs import digest, user_file_digests
from lab.studies.comments import read_without_comments

PROJECT_FOLDERS = ("manifests", "loadtests")
"""Every run on containers reads these folders of the project."""
SIMULATOR_CODE = "the simulator's code"
BYTE_DIGESTS_FILE = Path(__file__).with_name("byte_digests.json")
"""Older studies have digests of whole files. For the lab's own files, this maps each of them to the digest without comments."""
EQUIVALENT_INPUTS = {(SIMULATOR_CODE, "0d7c2cc2e35129ad"), (SIMULATOR_CODE, "1fda437af4148b2d")}
"""A study continues although it has one of these former digests, because that version gives the same results as today's for every
experiment that it accepted. tests/sim/test_released.py checks this for the simulator."""


def input_digests(experiments: Collection[Experiment], *, simulated: bool) -> dict[str, str]:
    """Return a digest for each input of these experiments, keyed by a name that messages can show. Comments do not count."""
    return user_file_digests(experiments, read_without_comments) | (_simulator_digests(experiments) if simulated else _project_digests())


def changed_inputs(stored: Mapping[str, str], current: Mapping[str, str], experiments: Collection[Experiment]) -> list[str]:
    """Return the names of the stored inputs that have another content today."""
    converted = json.loads(BYTE_DIGESTS_FILE.read_bytes())
    equivalent = EQUIVALENT_INPUTS | user_file_digests(experiments).items()  # The second set has the digests of whole files.
    known = {name: converted.get(old, old) for name, old in stored.items() if name in current and (name, old) not in equivalent}
    return [name for name, old in known.items() if current[name] != old]


def deployment_digests(experiments: Iterable[Experiment], progress: Progress) -> dict[str, str]:
    """Return a digest for each chart or set of manifests that these experiments deploy, with its values and included files.

    Raises:
        Refused: a deployment cannot be read.
    """
    sources = {source.model_dump_json(): source for experiment in experiments if (source := experiment.workload.deployment).path}
    if not sources:
        return {}
    from lab.images.tools import ensure_helm, ensure_kubectl  # noqa: PLC0415  # A simulated study needs neither.
    from lab.logs.load import load_deployment  # noqa: PLC0415

    found: dict[str, list[bytes]] = {}
    for source in sources.values():
        deployment = load_deployment(source, helm=lambda: ensure_helm(progress), kubectl=lambda: ensure_kubectl(progress))
        found.setdefault(f"the shipper {' with '.join([source.path, *source.values])}", []).append(deployment.digest.encode())
    return {name: digests[0].decode() if len(digests) == 1 else digest(digests) for name, digests in found.items()}


def _simulator_digests(experiments: Iterable[Experiment]) -> dict[str, str]:
    from lab.sim.fit.store import current_calibration  # noqa: PLC0415  # runs on containers need none of the simulator's packages

    costs = {repr(current_calibration(paths.cache(), experiment)[0].costs()).encode() for experiment in experiments}
    sources = sorted((Path(__file__).parents[1] / "sim").rglob("*.py"))
    return {
        "the simulator's parameters": digest(sorted(costs)),
        SIMULATOR_CODE: digest(map(read_without_comments, sources)),
    }


def _project_digests() -> dict[str, str]:
    root = paths.project()
    files = sorted(file for folder in PROJECT_FOLDERS for file in (root / folder).rglob("[!.]*") if file.is_file())
    return {file.relative_to(root).as_posix(): digest([read_without_comments(file)]) for file in files if "__pycache__" not in file.parts}
