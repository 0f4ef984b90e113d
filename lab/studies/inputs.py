"""Computes digests of everything that a study's runs depend on, so that the study notices an edit.

An *input* is a manifest, a load test, a file of the user, a deployed shipper, or the simulator. Its
name is written for messages, such as "the simulator's code". Comments and layout do not count.
"""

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

SHIPPERS_FOLDER = "manifests/shippers/"
"""A run reads only its own shippers' files from this folder."""

SIMULATOR_CODE = "the simulator's code"

BYTE_DIGESTS_FILE = Path(__file__).with_name("byte_digests.json")
"""Older studies have digests of whole files. For the lab's own files, this file maps each such
digest to the digest without comments. It also maps the digests of load tests that were only
restructured since to those of today's files."""

EQUAL_SIMULATOR_DIGESTS = ("1b88ee0eff808eff", "61f12f4a493edc99", "21e55d03190bb637")
"""The simulators of the commits 04209df7, 3a307327 and 8f63a130 give the same events as today's
(tests/sim/test_released.py), so a study that began with one of them continues."""

FORMER_SIMULATOR_DIGESTS = ("0d7c2cc2e35129ad", "1fda437af4148b2d", "aeca13d6bc6835af")
"""These older simulators differ in one point: the users' requests do not fail with the balancer."""


def input_digests(experiments: Collection[Experiment], *, simulated: bool) -> dict[str, str]:
    """Return the digests of the user's files, and of the lab's manifests or its simulator."""
    lab_digests = _simulator_digests(experiments) if simulated else _project_digests(experiments)
    return user_file_digests(experiments, read_without_comments) | lab_digests


def changed_inputs(
    stored: Mapping[str, str], current: Mapping[str, str], experiments: Collection[Experiment]
) -> list[str]:
    """Return the names of the stored inputs that have another content today."""
    digest_without_comments = json.loads(BYTE_DIGESTS_FILE.read_bytes())
    equivalent = _equivalent_digests(experiments)

    changed = []
    for name, old_digest in stored.items():
        if name not in current or (name, old_digest) in equivalent:
            continue
        if current[name] != digest_without_comments.get(old_digest, old_digest):
            changed.append(name)
    return changed


def _equivalent_digests(experiments: Collection[Experiment]) -> set[tuple[str, str]]:
    """Return each `(name, digest)` that an older study may have stored for an unchanged input."""
    # For the user's files, an older study has the digests of the whole files, with their comments.
    equivalent = set(user_file_digests(experiments).items())
    equivalent |= {(SIMULATOR_CODE, equal) for equal in EQUAL_SIMULATOR_DIGESTS}
    if not any(map(_has_slo_on_requests_through_balancer, experiments)):
        equivalent |= {(SIMULATOR_CODE, former) for former in FORMER_SIMULATOR_DIGESTS}
    return equivalent


def deployment_digests(experiments: Iterable[Experiment], progress: Progress) -> dict[str, str]:
    """Return a digest of each deployed chart or set of manifests, with its values and includes.

    Raises:
        Refused: a deployment cannot be read.
    """
    all_sources = [experiment.workload.deployment for experiment in experiments]
    distinct_sources = {source.model_dump_json(): source for source in all_sources if source.path}
    if not distinct_sources:
        return {}

    # A simulated study needs neither of these modules.
    from lab.images.tools import ensure_helm, ensure_kubectl  # noqa: PLC0415
    from lab.logs.load import load_deployment  # noqa: PLC0415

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
    if len(digests) == 1:
        return digests[0]
    return digest([text.encode() for text in digests])


def _has_slo_on_requests_through_balancer(experiment: Experiment) -> bool:
    if experiment.workload.through != "balancer":
        return False
    return any(limit.definition.origin == "requests" for limit in experiment.limits)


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
        SIMULATOR_CODE: digest(map(read_without_comments, source_files)),
    }


def _project_digests(experiments: Iterable[Experiment]) -> dict[str, str]:
    root = paths.project()
    entries: list[Path] = []
    for folder in PROJECT_FOLDERS:
        entries += (root / folder).rglob("[!.]*")  # Hidden files do not count.
    files = [entry for entry in entries if entry.is_file()]
    names = [file.relative_to(root).as_posix() for file in files if "__pycache__" not in file.parts]

    used_configs = set()
    for experiment in experiments:
        used_configs |= {shipper.config for shipper in experiment.workload.shippers}

    digests = {}
    for name in sorted(names):
        if name in used_configs or not name.startswith(SHIPPERS_FOLDER):
            digests[name] = digest([read_without_comments(root / name)])
    return digests
