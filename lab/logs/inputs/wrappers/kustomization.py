"""Renders a kustomization, also one with `helmCharts`.

The lab renders those charts itself, in a temporary copy of the kustomization. Kustomize would download them into the user's folder, and
the version in the lab's kubectl does not work with Helm 4.
"""

import json
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Literal

from lab.adapters import shell
from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, listed, section, sections, strings, yaml_documents
from lab.logs.inputs import chart as charts
from lab.logs.inputs import overlay
from lab.logs.inputs.chart import inline_values
from lab.logs.inputs.manifests import RENDER_TIMEOUT_S, kustomization_file, read_text_file, shown_path
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import Origin, Release, is_local
from lab.logs.inputs.wrappers.fields import Fields
from lab.logs.inputs.wrappers.renderer import GENERATED_NAME, Candidate, Renderer, UnknownRelease

GENERATOR_KIND = "HelmChartInflationGenerator"
_HELM_FIELDS = ("helmCharts", "helmGlobals")
_WRAPPER = re.compile(r"\bkind\W+(?:Application|HelmRelease)\b")
"""If a chart generates one of these, --release may name it."""


class _HelmChart(Fields):
    name: str
    version: str = ""
    repo: str = ""
    release_name: str = ""
    namespace: str = ""
    values_file: str = ""
    additional_values_files: list[str] = []
    values_inline: dict[str, Any] = {}
    values_merge: Literal["override", "merge", "replace"] = "override"
    chart_home: str = ""
    generator: str = ""
    """This is the name of the generator that has this entry, if it is in a file of its own."""


class _HelmGlobals(Fields):
    chart_home: str = "charts"


class _Kustomization(Fields):
    namespace: str = ""
    helm_charts: list[_HelmChart] = []
    helm_globals: _HelmGlobals = _HelmGlobals()


def render_kustomization(folder: Path, label: str, renderer: Renderer) -> TextFile:
    """Return the objects of the kustomization in a folder."""
    folder = folder.resolve()
    trees: dict[Path, dict[str, Any]] = {}
    _collect(folder, trees)
    has_charts = any(tree.get("helmCharts") for tree in trees.values())
    if not (has_charts or overlay.replaced_files()):
        return _kustomize(folder, label, f"see the whole message: kubectl kustomize {label}", renderer)
    rendered = _render_charts(trees, renderer) if has_charts else {}
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        root = Path(temporary).resolve()
        for file, tree in trees.items():
            _copy(file, tree, rendered.get(file, []), root)
        advice = f"see the whole message: kustomize build --enable-helm {label}"
        return _kustomize(_below(root, folder), label, advice, renderer, hidden_prefix=str(root))


def refers_to(kustomization: Path, path: Path) -> bool:
    """Return whether a kustomization uses a file, as a resource or as a patch."""
    return path.resolve() in (each.resolve() for each in _referenced_paths(kustomization.parent, _read_tree(kustomization)))


def patched(file: TextFile, changes: dict[str, Any], label: str, renderer: Renderer) -> TextFile:
    """Return rendered objects after the changes of a kustomization, such as `patches` and `images`."""
    if not any(changes.values()):
        return file
    # Flux's older API versions write these patches as objects, and kustomize takes them as text.
    patches = [*sections(changes.get("patches")), *({"patch": json.dumps(each)} for each in listed(changes.get("patchesStrategicMerge")))]
    patches += [each | {"patch": json.dumps(each.get("patch"))} for each in sections(changes.get("patchesJson6902"))]
    tree = {key: value for key, value in changes.items() if not key.startswith("patches")}
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        Path(temporary, "objects.yaml").write_text(file.text, encoding="utf-8")
        Path(temporary, "kustomization.yaml").write_text(json.dumps(tree | {"resources": ["objects.yaml"], "patches": patches}))
        return TextFile("", file.label, _kustomize(Path(temporary), label, "correct the patches", renderer).text)


def _kustomize(folder: Path, label: str, advice: str, renderer: Renderer, hidden_prefix: str = "") -> TextFile:
    # Flux allows files outside the kustomization's folder, so repositories rely on it.
    argv = [str(renderer.kubectl()), "kustomize", "--load-restrictor=LoadRestrictionsNone", str(folder)]
    result = shell.run_unchecked(argv, timeout_s=RENDER_TIMEOUT_S)
    if result.code:
        message = next((line for line in result.err.splitlines() if line.lower().startswith("error")), "it failed")
        # The rest of such a message quotes an object, a patch or the literal of a Secret.
        start = re.split(r"map\[|[\[{`]|(?<=literal source)|(?<=utf8 bytes)", message.replace(hidden_prefix, ""))[0]
        raise Refused(f"render {label}", f"kustomize: {start.removeprefix('error: ')[-400:].strip()}", advice)
    return TextFile("", label, result.out)


def _read_tree(file: Path) -> dict[str, Any]:
    return section(next(iter(yaml_documents(read_text_file(file, shown_path(file)))), None))


def _collect(folder: Path, trees: dict[Path, dict[str, Any]]) -> None:
    """Add the kustomization in a folder, and those of its local bases and components, by their files."""
    file = kustomization_file(folder)
    if file and file not in trees:
        trees[file] = _with_generators_as_charts(folder, _read_tree(file))
        for path in _referenced_paths(folder, trees[file]):
            overlay.record(path)
        bases = {key: trees[file].get(key) for key in ("resources", "bases", "components", "generators", "transformers")}
        for path in _referenced_paths(folder, bases):
            _collect(path.resolve(), trees)


def _with_generators_as_charts(folder: Path, tree: dict[str, Any]) -> dict[str, Any]:
    """Move each HelmChartInflationGenerator into `helmCharts`, which kustomize implements with it. The others stay."""
    entries, others = [], []
    for text in listed(tree.get("generators")):
        path = folder / str(text)
        file = read_text_file(path, shown_path(path)) if exists(path) and not path.is_dir() else TextFile("", "a generator", str(text))
        items = [section(item) for item in yaml_documents(file)] if GENERATOR_KIND in file.text else []
        entries += [item | {"generator": section(item, "metadata").get("name")} for item in items if item.get("kind") == GENERATOR_KIND]
        others += [json.dumps(item) for item in items if item.get("kind") != GENERATOR_KIND] if items else [text]
    return tree | {"generators": others, "helmCharts": [*listed(tree.get("helmCharts")), *entries]} if entries else tree


def _referenced_paths(folder: Path, tree: dict[str, Any]) -> Iterator[Path]:
    """Yield each text of a kustomization that is the relative path of an existing file or folder."""
    for text in strings({key: value for key, value in tree.items() if key not in _HELM_FIELDS}):
        name = text.rpartition("=")[2]
        if name and not name.startswith("/") and exists(folder / name):
            yield folder / name


def _render_charts(trees: dict[Path, dict[str, Any]], renderer: Renderer) -> dict[Path, list[TextFile]]:
    """Render all charts, because patches may refer to any of them. The user's options apply to the shipper's."""
    written = {file: _Kustomization.read(tree, shown_path(file)) for file, tree in trees.items()}
    candidates = [
        Candidate(entry.release_name or entry.name, entry.name, (file, entry)) for file in written for entry in written[file].helm_charts
    ]
    has_options = renderer.has_chart_options or bool(renderer.source.set_values)
    tested, unknown = None, None
    try:
        tested = None if renderer.tested else renderer.choose(candidates)
    except UnknownRelease as error:
        unknown = error
    except Refused:
        if has_options:
            raise
    rendered: dict[Path, list[TextFile]] = {}
    for each in candidates:
        file, entry = each.content
        release = _release(file, written[file], entry, renderer, is_replaced=each is tested and bool(renderer.chart))
        objects = renderer.render_tested(release) if each is tested else renderer.render(release)
        rendered.setdefault(file, []).append(objects)
        if each is tested and not has_options and "DaemonSet" not in objects.text:  # The shipper may be among the plain resources.
            renderer.tested, renderer.namespace = None, ""
    if unknown and not any(_WRAPPER.search(objects.text) for files in rendered.values() for objects in files):
        raise unknown
    return rendered


def _release(file: Path, written: _Kustomization, entry: _HelmChart, renderer: Renderer, *, is_replaced: bool) -> Release:
    label, name = f"{entry.name} in {shown_path(file)}", entry.release_name or GENERATED_NAME
    release = Release(label, "", name, entry.namespace or written.namespace or "default", advice=renderer.chart_advice)
    home = file.parent / (entry.chart_home or written.helm_globals.chart_home)
    local = home / (f"{entry.name}-{entry.version}" if entry.repo and entry.version else "") / entry.name
    if is_local(str(local)):
        release.chart = str(local)
    elif entry.repo:
        release.set_repository(entry.repo, entry.name)
        release.version = entry.version
    elif not is_replaced:
        raise renderer.missing_chart(label, f"it names no repo, and {shown_path(local)} is not a chart")

    def read(values_file: str) -> TextFile:
        if "://" in values_file:
            advice = f"let kustomize render it: kustomize build --enable-helm {renderer.wrapper} | lab shipper test -"
            raise Refused(f"use the chart {label}", "one of its values files is a URL, which the lab does not read", advice)
        return read_text_file(file.parent / values_file, shown_path(file.parent / values_file))

    holder = (GENERATOR_KIND, entry.generator) if entry.generator else ("kustomization", entry.release_name or entry.name)
    inline = inline_values(entry.values_inline, label, Origin(*holder, ("valuesInline",)))
    files = [read(entry.values_file)] if entry.values_file else []
    if entry.values_inline and entry.values_merge == "merge":  # The file wins, and by default it is the chart's own.
        chart = renderer.with_chosen_chart(release) if is_replaced else release
        release.values = [inline, *(files or listed(charts.read_from_chart(chart, "values.yaml", str(renderer.helm()))))]
    else:
        release.values = [inline] if entry.values_inline and entry.values_merge == "replace" else [*files, inline]
    release.values += map(read, entry.additional_values_files)
    return release


def _copy(file: Path, tree: dict[str, Any], rendered: list[TextFile], root: Path) -> None:
    """Copy a kustomization and its files to the same paths below `root`, with rendered objects in place of its charts."""
    folder = _below(root, file.parent)
    folder.mkdir(parents=True, exist_ok=True)
    for path in _referenced_paths(file.parent, tree):
        copy = (folder / path.relative_to(file.parent)).resolve()
        if copy.is_relative_to(root) and not copy.exists():
            copy.parent.mkdir(parents=True, exist_ok=True)
            if path.is_file() or overlay.is_replaced(path):
                copy.write_bytes(overlay.read_bytes(path))
            elif path.is_symlink():
                copy.symlink_to(_below(root, path.resolve()))
    names = [f"cascade-lab-chart-{number}.yaml" for number in range(len(rendered))]
    for name, objects in zip(names, rendered, strict=True):
        (folder / name).write_text(objects.text, encoding="utf-8")
    own = {key: value for key, value in tree.items() if key not in _HELM_FIELDS} | {"resources": [*listed(tree.get("resources")), *names]}
    (folder / file.name).write_text(json.dumps(own, ensure_ascii=False), encoding="utf-8")


def _below(root: Path, path: Path) -> Path:
    return root / path.relative_to(path.anchor)
