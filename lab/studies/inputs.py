"""Computes digests of everything that a study's runs depend on, so that the study can notice an edit.

A YAML or Python file is first reduced to what affects a run, so that its comments and layout do not change its digest.
"""

import ast
import functools
import json
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.core import paths
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.experiments.inputs import digest, user_file_digests

PROJECT_FOLDERS = ("manifests", "loadtests")
"""Every run on containers reads these folders of the project."""
SHIPPERS_FOLDER = "manifests/shippers/"
"""A run reads only its own shippers' files from this folder."""
SIMULATOR_CODE = "the simulator's code"
BYTE_DIGESTS_FILE = Path(__file__).with_name("byte_digests.json")
"""Older studies have digests of whole files. For the lab's own files, this maps each of them to the digest without comments."""
EQUIVALENT_INPUTS = {(SIMULATOR_CODE, former) for former in ("0d7c2cc2e35129ad", "1fda437af4148b2d", "aeca13d6bc6835af")}
"""A study continues although it has one of these former digests, because that version gives the same events as today's
(tests/sim/test_released.py). Its users' requests did not fail with the balancer, so a study with a limit on them does not continue."""


def input_digests(experiments: Collection[Experiment], *, simulated: bool) -> dict[str, str]:
    """Return a digest for each input of these experiments, keyed by a name that messages can show. Comments do not count."""
    own = _simulator_digests(experiments) if simulated else _project_digests(experiments)
    return user_file_digests(experiments, read_without_comments) | own


def changed_inputs(stored: Mapping[str, str], current: Mapping[str, str], experiments: Collection[Experiment]) -> list[str]:
    """Return the names of the stored inputs that have another content today."""
    converted = json.loads(BYTE_DIGESTS_FILE.read_bytes())
    limited = {limit.definition.origin for one in experiments if one.workload.through == "balancer" for limit in one.limits}
    former = set() if "requests" in limited else EQUIVALENT_INPUTS
    equivalent = former | user_file_digests(experiments).items()  # The second set has the digests of whole files.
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


def _project_digests(experiments: Iterable[Experiment]) -> dict[str, str]:
    root = paths.project()
    files = (file for folder in PROJECT_FOLDERS for file in (root / folder).rglob("[!.]*") if file.is_file())
    names = sorted(file.relative_to(root).as_posix() for file in files if "__pycache__" not in file.parts)
    configs = {shipper.config for experiment in experiments for shipper in experiment.workload.shippers}
    return {name: digest([read_without_comments(root / name)]) for name in names if name in configs or not name.startswith(SHIPPERS_FOLDER)}


def read_without_comments(file: Path) -> bytes:
    """Return the content of a file without comments, docstrings and layout. Other formats and invalid files stay as they are."""
    return _without_comments(file.read_bytes(), file.suffix)


@functools.cache
def _without_comments(content: bytes, suffix: str) -> bytes:
    try:
        if suffix == ".py":
            return ascii(_syntax_tree(ast.parse(content))).encode()
        if suffix in {".yaml", ".yml"}:
            return ascii(_yaml_events(content)).encode()
    except (SyntaxError, ValueError, YAMLError):  # The program that runs the file reports the error.
        return content
    return content


def _yaml_events(content: bytes) -> list[object]:
    """Return what the parser finds. Unlike loading, this expands no alias and accepts every tag."""
    events = YAML(typ="safe", pure=True).parse(content)
    return [[type(event).__name__, *(getattr(event, name, None) for name in ("anchor", "tag", "implicit", "value"))] for event in events]


def _syntax_tree(node: object) -> object:
    """Return a syntax tree as lists. Empty fields are left out, because each version of Python adds some."""
    if isinstance(node, list):
        return [_syntax_tree(child) for child in node if not (isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant))]
    if isinstance(node, ast.AST):
        return [type(node).__name__, {name: _syntax_tree(value) for name, value in ast.iter_fields(node) if value not in (None, [])}]
    return node
