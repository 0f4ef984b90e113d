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
from typing import Any, Literal

from lab.adapters import shell
from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, listed, section, sections, strings
from lab.logs.formats.yaml_files import yaml_documents
from lab.logs.inputs import chart as charts
from lab.logs.inputs import manifests, overlay
from lab.logs.inputs.manifests import read_text_file, shown_path
from lab.logs.inputs.release import Origin, Release, is_local
from lab.logs.inputs.wrappers.fields import Fields
from lab.logs.inputs.wrappers.renderer import GENERATED_NAME, Candidate, Renderer, UnknownRelease

GENERATOR_KIND = "HelmChartInflationGenerator"
_BASE_FIELDS = ("resources", "bases", "components", "generators", "transformers")
_WRAPPER_KIND = re.compile(r"\bkind\W+(?:Application|HelmRelease)\b")
_START_OF_QUOTE = re.compile(r"map\[|[\[{`]|(?<=literal source)|(?<=utf8 bytes)")
"""From here on, an error of kustomize quotes an object, a patch or the literal of a Secret."""
_Tree = dict[str, Any]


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
    trees: dict[Path, _Tree] = {}
    _collect_kustomizations(folder, trees)

    has_charts = any(tree.get("helmCharts") for tree in trees.values())
    if not has_charts and not overlay.replaced_files():
        advice = f"see the whole message: kubectl kustomize {label}"
        return _kustomize(folder, label, advice, renderer)

    rendered = _render_charts(trees, renderer) if has_charts else {}
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        root = Path(temporary).resolve()
        for file, tree in trees.items():
            _copy_kustomization(file, tree, rendered.get(file, []), root)
        advice = f"see the whole message: kustomize build --enable-helm {label}"
        return _kustomize(_below(root, folder), label, advice, renderer, hidden_prefix=str(root))


def refers_to(kustomization: Path, path: Path) -> bool:
    """Return whether a kustomization uses a file, as a resource or as a patch."""
    referenced = _referenced_paths(kustomization.parent, _read_tree(kustomization))
    return path.resolve() in map(Path.resolve, referenced)


def patched(file: TextFile, changes: _Tree, label: str, renderer: Renderer) -> TextFile:
    """Return rendered objects after changes of a kustomization, such as `patches` and `images`."""
    if not any(changes.values()):
        return file

    # Flux's older API versions write these patches as objects, and kustomize takes them as text.
    patches = sections(changes.get("patches"))
    for patch in listed(changes.get("patchesStrategicMerge")):
        patches.append({"patch": json.dumps(patch)})
    for entry in sections(changes.get("patchesJson6902")):
        patches.append(entry | {"patch": json.dumps(entry.get("patch"))})

    tree = {key: value for key, value in changes.items() if not key.startswith("patches")}
    tree |= {"resources": ["objects.yaml"], "patches": patches}
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as temporary:
        Path(temporary, "objects.yaml").write_text(file.text, encoding="utf-8")
        Path(temporary, "kustomization.yaml").write_text(json.dumps(tree))
        output = _kustomize(Path(temporary), label, "correct the patches", renderer)
    return TextFile("", file.label, output.text)


def _kustomize(
    folder: Path, label: str, advice: str, renderer: Renderer, hidden_prefix: str = ""
) -> TextFile:
    # Flux allows files outside the kustomization's folder, so repositories rely on it.
    unrestricted = "--load-restrictor=LoadRestrictionsNone"
    argv = [str(renderer.kubectl()), "kustomize", unrestricted, str(folder)]
    result = shell.run_unchecked(argv, timeout_s=manifests.RENDER_TIMEOUT_S)
    if not result.code:
        return TextFile("", label, result.out)

    errors = (line for line in result.err.splitlines() if line.lower().startswith("error"))
    message = next(errors, "it failed").replace(hidden_prefix, "")
    message = _START_OF_QUOTE.split(message)[0].removeprefix("error: ")
    raise Refused(f"render {label}", f"kustomize: {message[-400:].strip()}", advice)


def _read(path: Path) -> TextFile:
    return read_text_file(path, shown_path(path))


def _read_tree(file: Path) -> _Tree:
    documents = yaml_documents(_read(file))
    return section(documents[0]) if documents else {}


def _collect_kustomizations(folder: Path, trees: dict[Path, _Tree]) -> None:
    """Add the kustomization in a folder to `trees`, and those of its local bases and components."""
    file = manifests.kustomization_file(folder)
    if file is None or file in trees:
        return

    tree = _with_generators_as_charts(folder, _read_tree(file))
    trees[file] = tree
    for path in _referenced_paths(folder, tree):
        overlay.record(path)
    for path in _referenced_paths(folder, {key: tree.get(key) for key in _BASE_FIELDS}):
        _collect_kustomizations(path.resolve(), trees)


def _with_generators_as_charts(folder: Path, tree: _Tree) -> _Tree:
    """Move each HelmChartInflationGenerator into `helmCharts`, which is its short form."""
    helm_charts = []
    other_generators = []
    for entry in listed(tree.get("generators")):
        # An entry is the path of a file, or the generator's own text.
        path = folder / str(entry)
        is_file = overlay.exists(path) and not path.is_dir()
        file = _read(path) if is_file else TextFile("", "a generator", str(entry))

        documents = yaml_documents(file) if GENERATOR_KIND in file.text else []
        if not documents:
            other_generators.append(entry)
        for item in map(section, documents):
            if item.get("kind") == GENERATOR_KIND:
                helm_charts.append(item | {"generator": section(item, "metadata").get("name")})
            else:
                other_generators.append(json.dumps(item))

    if not helm_charts:
        return tree
    helm_charts = [*listed(tree.get("helmCharts")), *helm_charts]
    return tree | {"generators": other_generators, "helmCharts": helm_charts}


def _without_charts(tree: _Tree) -> _Tree:
    return {key: value for key, value in tree.items() if key not in ("helmCharts", "helmGlobals")}


def _referenced_paths(folder: Path, tree: _Tree) -> Iterator[Path]:
    """Yield each text of a kustomization that is the relative path of a file or a folder."""
    for text in strings(_without_charts(tree)):
        name = text.rpartition("=")[2]  # A generator writes a file as KEY=PATH.
        if name and not name.startswith("/") and overlay.exists(folder / name):
            yield folder / name


def _render_charts(trees: dict[Path, _Tree], renderer: Renderer) -> dict[Path, list[TextFile]]:
    """Render all charts, since patches may refer to any. The user's options go to the shipper's."""
    written = {file: _Kustomization.read(tree, shown_path(file)) for file, tree in trees.items()}
    candidates = []
    for file, kustomization in written.items():
        for entry in kustomization.helm_charts:
            name = entry.release_name or entry.name
            candidates.append(Candidate(name, entry.name, (file, entry)))

    has_options = renderer.has_chart_options or bool(renderer.source.set_values)
    tested = None
    unknown_release = None
    try:
        if not renderer.tested:
            tested = renderer.choose(candidates)
    except UnknownRelease as error:
        unknown_release = error
    except Refused:
        if has_options:  # Otherwise it does not matter which chart is the shipper's.
            raise

    rendered: dict[Path, list[TextFile]] = {}
    for candidate in candidates:
        file, entry = candidate.content
        is_replaced = candidate is tested and bool(renderer.chart)
        release = _release(file, written[file], entry, renderer, is_replaced=is_replaced)
        render = renderer.render_tested if candidate is tested else renderer.render
        objects = render(release)
        rendered.setdefault(file, []).append(objects)

        if candidate is tested and not has_options and "DaemonSet" not in objects.text:
            # The shipper may be among the plain resources.
            renderer.tested = None
            renderer.namespace = ""

    # --release may also name a wrapper that one of the charts generates.
    texts = [objects.text for files in rendered.values() for objects in files]
    if unknown_release and not any(map(_WRAPPER_KIND.search, texts)):
        raise unknown_release
    return rendered


def _release(
    file: Path, written: _Kustomization, entry: _HelmChart, renderer: Renderer, *, is_replaced: bool
) -> Release:
    """Return the release of an entry of `helmCharts`. The user's chart may replace its own."""
    label = f"{entry.name} in {shown_path(file)}"
    name = entry.release_name or GENERATED_NAME
    namespace = entry.namespace or written.namespace or "default"
    release = Release(label, "", name, namespace, advice=renderer.chart_advice)

    # Like kustomize, the lab prefers a chart that is already in the charts' folder.
    home = file.parent / (entry.chart_home or written.helm_globals.chart_home)
    if entry.repo and entry.version:
        home /= f"{entry.name}-{entry.version}"
    local = home / entry.name
    if is_local(str(local)):
        release.chart = str(local)
    elif entry.repo:
        release.set_repository(entry.repo, entry.name)
        release.version = entry.version
    elif not is_replaced:
        cause = f"it names no repo, and {shown_path(local)} is not a chart"
        raise renderer.missing_chart(label, cause)

    chart = renderer.with_chosen_chart(release) if is_replaced else release
    release.values = _values(chart, entry, file.parent, renderer)
    return release


def _values(
    release: Release, entry: _HelmChart, folder: Path, renderer: Renderer
) -> list[TextFile]:
    """Return an entry's values files in the order that its `values_merge` asks for."""

    def read(name: str) -> TextFile:
        if "://" in name:
            cause = "one of its values files is a URL, which the lab does not read"
            command = f"kustomize build --enable-helm {renderer.wrapper} | lab shipper test -"
            advice = f"let kustomize render it: {command}"
            raise Refused(f"use the chart {release.label}", cause, advice)
        return _read(folder / name)

    if entry.generator:
        origin = Origin(GENERATOR_KIND, entry.generator, ("valuesInline",))
    else:
        origin = Origin("kustomization", entry.release_name or entry.name, ("valuesInline",))
    inline = charts.inline_values(entry.values_inline, release.label, origin)
    files = [read(entry.values_file)] if entry.values_file else []

    if not entry.values_inline or entry.values_merge == "override":
        values = [*files, inline]
    elif entry.values_merge == "replace":
        values = [inline]
    else:
        # With `merge` the file wins, and by default it is the chart's own.
        if not files:
            files = listed(charts.read_from_chart(release, "values.yaml", str(renderer.helm())))
        values = [inline, *files]
    return [*values, *map(read, entry.additional_values_files)]


def _copy_kustomization(file: Path, tree: _Tree, rendered: list[TextFile], root: Path) -> None:
    """Copy a kustomization and its files below `root`, with objects in place of its charts."""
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

    resources = list(listed(tree.get("resources")))
    for number, objects in enumerate(rendered):
        name = f"cascade-lab-chart-{number}.yaml"
        (folder / name).write_text(objects.text, encoding="utf-8")
        resources.append(name)

    copied = _without_charts(tree) | {"resources": resources}
    (folder / file.name).write_text(json.dumps(copied, ensure_ascii=False), encoding="utf-8")


def _below(root: Path, path: Path) -> Path:
    """Return the place of an absolute path in the copy: ROOT/home/a for /home/a."""
    return root / path.relative_to(path.anchor)
