"""Renders a kustomization, also one with `helmCharts`.

The lab renders those charts itself, because kustomize would download them into the user's folder,
and the version in the lab's kubectl does not work with Helm 4. It then copies the kustomization and
its bases to a temporary folder, with the charts' objects as plain resources, and runs kustomize
there. The copy also has the files that `lab shipper fix` has changed in memory (`overlay`).
"""

import json
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.adapters import shell
from lab.core.errors import Command, Refused
from lab.core.trees import strings
from lab.deployments.formats.text import TextFile, listed, section, sections
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.sources import manifests, overlay
from lab.deployments.inputs.sources.manifests import read_text_file, shown_path
from lab.deployments.inputs.wrappers.kustomize_charts import (
    Tree,
    render_charts,
    with_generators_as_charts,
)
from lab.deployments.inputs.wrappers.renderer import Renderer

_BASE_FIELDS = ("resources", "bases", "components", "generators", "transformers")
_ERROR_CHARACTERS_MAX = 400
_START_OF_CONTENT = re.compile(r"map\[|[\[{`]|(?<=literal source)|(?<=utf8 bytes)")
"""From here on, an error of kustomize quotes an object, a patch or the literal of a Secret."""


def render_kustomization(folder: Path, label: str, renderer: Renderer) -> TextFile:
    """Return the objects of the kustomization in a folder."""
    folder = folder.resolve()
    trees: dict[Path, Tree] = {}
    _collect_kustomizations(folder, trees)

    has_charts = any(tree.get("helmCharts") for tree in trees.values())
    if not has_charts and not overlay.replaced_files():
        advice = "see the whole message: " + Command(f"kubectl kustomize {label}")
        return _kustomize(folder, label, advice, renderer)

    rendered = render_charts(trees, renderer) if has_charts else {}
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        root = Path(temporary).resolve()
        for file, tree in trees.items():
            _copy_kustomization(file, tree, rendered.get(file, []), root)
        advice = "see the whole message: " + Command(f"kustomize build --enable-helm {label}")
        return _kustomize(
            _path_in_copy(root, folder), label, advice, renderer, hidden_prefix=str(root)
        )


def refers_to(kustomization: Path, path: Path) -> bool:
    """Return whether a kustomization uses a file, as a resource or as a patch."""
    referenced = _referenced_paths(kustomization.parent, _read_tree(kustomization))
    return path.resolve() in map(Path.resolve, referenced)


def apply_changes(file: TextFile, changes: Tree, label: str, renderer: Renderer) -> TextFile:
    """Return rendered objects after changes of a kustomization, such as `patches` and `images`."""
    if not any(changes.values()):
        return file

    tree = {key: value for key, value in changes.items() if not key.startswith("patches")}
    tree |= {"resources": ["objects.yaml"], "patches": _all_patches(changes)}
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        Path(temporary, "objects.yaml").write_text(file.text, encoding="utf-8")
        Path(temporary, "kustomization.yaml").write_text(json.dumps(tree))
        output = _kustomize(Path(temporary), label, "correct the patches", renderer)
    return TextFile.in_memory(file.label, output.text)


def _all_patches(changes: Tree) -> list[Tree]:
    # Flux's older API versions write patches as objects, and kustomize takes them as text.
    patches = sections(changes.get("patches"))
    for patch in listed(changes.get("patchesStrategicMerge")):
        patches.append({"patch": json.dumps(patch)})
    for entry in sections(changes.get("patchesJson6902")):
        patches.append(entry | {"patch": json.dumps(entry.get("patch"))})
    return patches


def _kustomize(
    folder: Path, label: str, advice: str, renderer: Renderer, hidden_prefix: str = ""
) -> TextFile:
    """Run kustomize. Its error is shown without `hidden_prefix`, the path of a temporary copy."""
    # Flux allows files outside the kustomization's folder, so repositories rely on it.
    unrestricted = "--load-restrictor=LoadRestrictionsNone"
    argv = [str(renderer.find_kubectl()), "kustomize", unrestricted, str(folder)]
    result = shell.run_unchecked(argv, timeout_s=manifests.RENDER_TIMEOUT_S)
    if result.code:
        excerpt = _safe_error_excerpt(result.err, hidden_prefix)
        raise Refused(f"render {label}", f"kustomize: {excerpt}", advice)
    return TextFile.in_memory(label, result.out)


def _safe_error_excerpt(stderr: str, hidden_prefix: str) -> str:
    """Return "bad patch" for "error: bad patch map[password:x]", whose rest may have a secret."""
    errors = (line for line in stderr.splitlines() if line.lower().startswith("error"))
    message = next(errors, "it failed").replace(hidden_prefix, "")
    without_content = _START_OF_CONTENT.split(message)[0].removeprefix("error: ")
    return without_content[-_ERROR_CHARACTERS_MAX:].strip()


def _read_tree(file: Path) -> Tree:
    documents = yaml_documents(read_text_file(file, shown_path(file)))
    return section(documents[0]) if documents else {}


def _collect_kustomizations(folder: Path, trees: dict[Path, Tree]) -> None:
    """Add the kustomization in a folder to `trees`, and those of its local bases and components."""
    file = manifests.kustomization_file(folder)
    if file is None or file in trees:
        return

    tree = with_generators_as_charts(folder, _read_tree(file))
    trees[file] = tree
    for path in _referenced_paths(folder, tree):
        overlay.record(path)  # kustomize reads the file, so the lab would not notice that.

    bases = {key: tree.get(key) for key in _BASE_FIELDS}
    for path in _referenced_paths(folder, bases):
        _collect_kustomizations(path.resolve(), trees)


def _without_charts(tree: Tree) -> Tree:
    return {key: value for key, value in tree.items() if key not in ("helmCharts", "helmGlobals")}


def _referenced_paths(folder: Path, tree: Tree) -> Iterator[Path]:
    """Yield each text of a kustomization that is the relative path of a file or a folder."""
    for text in strings(_without_charts(tree)):
        name = text.rpartition("=")[2]  # A generator writes a file as KEY=PATH.
        if name and not name.startswith("/") and overlay.exists(folder / name):
            yield folder / name


def _copy_kustomization(file: Path, tree: Tree, rendered: list[TextFile], root: Path) -> None:
    """Copy a kustomization and its files below `root`, with objects in place of its charts."""
    folder = _path_in_copy(root, file.parent)
    folder.mkdir(parents=True, exist_ok=True)
    for path in _referenced_paths(file.parent, tree):
        copy = (folder / path.relative_to(file.parent)).resolve()
        if copy.is_relative_to(root) and not copy.exists():  # Too many ../ would leave the root.
            _copy_path(path, copy, root)

    resources = list(listed(tree.get("resources")))
    for number, objects in enumerate(rendered):
        name = f"cascade-lab-chart-{number}.yaml"
        (folder / name).write_text(objects.text, encoding="utf-8")
        resources.append(name)

    copied = _without_charts(tree) | {"resources": resources}
    (folder / file.name).write_text(json.dumps(copied, ensure_ascii=False), encoding="utf-8")


def _copy_path(path: Path, copy: Path, root: Path) -> None:
    """Copy a file, or a link to a folder. A base's folder is copied with its own kustomization."""
    copy.parent.mkdir(parents=True, exist_ok=True)
    if path.is_file() or overlay.is_replaced(path):
        copy.write_bytes(overlay.read_bytes(path))
    elif path.is_symlink():
        copy.symlink_to(_path_in_copy(root, path.resolve()))


def _path_in_copy(root: Path, path: Path) -> Path:
    """Return ROOT/home/a for /home/a. With whole paths, references such as ../base still work."""
    return root / path.relative_to(path.anchor)
