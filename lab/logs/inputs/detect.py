"""Tells a chart, a wrapper, manifests, a config file and a stock shipper's name apart, and reads each as Kubernetes objects."""

import difflib
import posixpath
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from lab.core import paths
from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import ShipperInput
from lab.logs.formats.table import FORMATS, formats_of_config
from lab.logs.formats.text import TextFile, section, yaml_tree
from lab.logs.inputs.chart import chart_content, chart_name
from lab.logs.inputs.config import wrap_config
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.manifests import (
    KUSTOMIZATION_NAMES,
    YAML_SUFFIXES,
    has_objects,
    kustomization_file,
    objects_in,
    read_standard_input,
    read_text_file,
    shown_path,
)
from lab.logs.inputs.other_languages import (
    TERRAFORM_SUFFIXES,
    refuse_other_language,
    terraform_refusal,
)
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import Release, is_local
from lab.logs.inputs.wrappers.fleet import FLEET_NAMES, refuse_fleet_bundle
from lab.logs.inputs.wrappers.helmfile import HELMFILE_NAMES, is_helmfile, render_helmfile
from lab.logs.inputs.wrappers.kustomization import GENERATOR_KIND, refers_to, render_kustomization
from lab.logs.inputs.wrappers.objects import generated_wrappers, unwrap, wrappers_in
from lab.logs.inputs.wrappers.renderer import FindProgram, Renderer, UnknownRelease
from lab.logs.inputs.wrappers.repository import Repository
from lab.logs.table import SHIPPERS

FOLDER_FILES_MAX = 500
WRAPPERS_MAX = 5
"""An app of apps has two or three levels."""
_VALUES_KEYS = {
    "image",
    "config",
    "resources",
    "envFrom",
    "extraEnvs",
    "mode",
    "presets",
    "customConfig",
    "role",
    "filebeatConfig",
    "daemonset",
}
_CONFIG_KEY = re.compile(r"pipeline|includes|receivers|exporters|sources|sinks|(?:filebeat|output)(?:\..*)?")
_CONFIG_SUFFIXES = (*YAML_SUFFIXES, ".conf", ".toml")
_CONFIGS_IN_IMAGES = {"rsyslog": "images/rsyslog/ship.conf"}


def chart_reference(name: str) -> str | None:
    """Return what helm should render, if the name is a chart."""
    path = paths.expand_user(name)
    if exists(path):
        folder = path.parent if path.name == "Chart.yaml" else path
        return str(folder.absolute()) if (folder / "Chart.yaml").is_file() or name.lower().endswith((".tgz", ".tar.gz")) else None
    in_repository = re.fullmatch(r"\w[\w.-]*/[\w-]+", name) and not exists(path.parent)
    return name if in_repository or re.match(r"(?:oci|https?)://", name) else None


def read_input(source: ShipperInput, helm: FindProgram, kubectl: FindProgram) -> Draft:
    """Return the objects of an input. If it only generates HelmReleases or Applications, return those of the shipper's."""
    unknown = None
    try:
        draft, renderer = _read_as_given(source, helm, kubectl)
    except UnknownRelease as error:
        unknown = error
    if source.release and (unknown or generated_wrappers(renderer)):
        outer = None
        with suppress(Refused):
            outer = _read_as_given(source.model_copy(update={"release": ""}), helm, kubectl)
        if outer and source.release in generated_wrappers(outer[1]):
            return _read_generated(*outer, source.release)
    if unknown:
        raise unknown
    if source.release and not renderer.wrapper and (names := generated_wrappers(renderer)):
        renderer.warnings.append(f"--release {source.release} only names the outer release, which generates {join_with_and(names)}.")
    return _read_generated(draft, renderer)


def _read_as_given(source: ShipperInput, helm: FindProgram, kubectl: FindProgram) -> tuple[Draft, Renderer]:
    chart = chart_reference(source.path) or ""
    wrappers, values, object_files = _sort_values_files(source)
    if len(wrappers) > bool(chart):
        cause = f"{wrappers[-1]} installs a chart itself, and -f takes one such file, after a chart"
        raise Refused(f"use {wrappers[-1]} as values", cause, f"give it alone, or its kustomization: lab shipper test {wrappers[-1]}")
    for file in values:
        refuse_fleet_bundle(file, source.path if chart else "")
    name = wrappers[0] if wrappers else "" if chart else source.path
    path = paths.expand_user(name or (chart if is_local(chart) else "")).absolute()
    repository = Repository(path if exists(path) and path.is_dir() else path.parent)
    repository.objects = [(file.label, item) for file in object_files for item in objects_in(file)]
    for label in (label for label, item in repository.objects if item["kind"] == "DaemonSet"):
        raise Refused(f"use {label} as values", "it has Kubernetes objects with a DaemonSet", f"give it alone: lab shipper test {label}")
    renderer = Renderer(source, helm, kubectl, name, repository, chart, values, added=object_files)
    draft = _read_path(name, path, renderer) if name or not chart else _read_chart(renderer)
    if object_files and draft.kind == "config":
        cause = f"it has Kubernetes objects, and {draft.label} is only a config"
        raise Refused(f"use {object_files[0].label}", cause, "leave it out, or give the manifests with the shipper's DaemonSet")
    return draft, renderer


def _read_generated(draft: Draft, renderer: Renderer, release: str = "") -> Draft:
    """Follow the wrappers that a draft has in place of a DaemonSet. The user's values apply only to the outermost chart."""
    if not generated_wrappers(renderer) or (not release and any(item["kind"] == "DaemonSet" for item in draft.objects)):
        return draft
    if len(renderer.unwrapped) >= WRAPPERS_MAX:
        raise Refused(f"use {draft.label}", f"more than {WRAPPERS_MAX} wrappers generate each other", "give the shipper's own wrapper")
    source = renderer.source.model_copy(update={"values": [], "set_values": [], "version": "", "release": release})
    inner = Renderer(source, renderer.helm, renderer.kubectl, draft.label, Repository(renderer.repository.folder))
    inner.notes, inner.secrets, inner.unwrapped, inner.warnings = renderer.notes, renderer.secrets, renderer.unwrapped, renderer.warnings
    generated = inner.draft(unwrap(renderer.files, inner), draft.label)
    generated.content += draft.content
    generated.kind = "chart" if draft.kind == "chart" else generated.kind
    return _read_generated(generated, inner)


def is_plain_chart(source: ShipperInput) -> bool:
    """Return whether the input is a chart that is given without a wrapper."""
    return bool(chart_reference(source.path)) and not _sort_values_files(source)[0]


def _sort_values_files(source: ShipperInput) -> tuple[list[str], list[TextFile], list[TextFile]]:
    """Return the wrappers, the values files and the files with objects that -f names. As for helm, commas separate names."""
    wrappers, values, object_files = [], [], []
    for name in (name for entry in source.values for name in ([entry] if exists(paths.expand_user(entry)) else entry.split(","))):
        path = paths.expand_user(name)
        if name and exists(path) and (path.is_dir() or path.name in KUSTOMIZATION_NAMES):
            wrappers.append(name)
            continue
        file = read_standard_input() if name == "-" else read_text_file(path, name)
        refuse_other_language(file)
        _refuse_config_part(file, path)
        if is_helmfile(file) or wrappers_in([file]):
            wrappers.append(name)
        elif has_objects(file) and all({"apiVersion", "kind", "metadata"} <= set(item) for item in objects_in(file)):
            object_files.append(file)
        else:
            values.append(file)
    return wrappers, values, object_files


def _refuse_config_part(file: TextFile, path: Path) -> None:
    """Refuse a file of -f that has another suffix than YAML's and no YAML mapping, such as a config's include or a script."""
    if path.suffix.lower() in ("", ".json", ".gotmpl", *YAML_SUFFIXES):
        return
    with suppress(Refused):
        if isinstance(yaml_tree(file), dict | None):
            return
    create = f"kubectl create configmap NAME --from-file={shlex.quote(file.label)} --dry-run=client -o yaml"
    cause = "-f takes a chart's values or Kubernetes objects, and this file has neither"
    raise Refused(f"use -f {file.label}", cause, f"if the shipper mounts it, give the manifest of its ConfigMap, as from: {create}")


def _read_chart(renderer: Renderer) -> Draft:
    source, chart = renderer.source, renderer.chart
    label = f"the chart {source.path}"
    if not source.values and any(exists(Path(chart, name)) for name in FLEET_NAMES):
        renderer.warnings.append("The lab does not read the fleet.yaml of Rancher Fleet in this chart. If it has values, add it with -f.")
    namespaces = {str(section(item, "metadata").get("namespace") or "") for _, item in renderer.repository.objects} - {""}
    release = Release(label, chart, source.release or chart_name(chart), namespaces.pop() if len(namespaces) == 1 else "")
    release.is_name_guessed = not source.release
    draft = renderer.draft([renderer.render_tested(release)], label)
    if is_local(chart):  # A chart may render random values, so its files make a better digest.
        configs = [text for item in draft.objects if item["kind"] == "ConfigMap" for text in item.get("data", {}).values()]
        draft.content = [*chart_content(Path(chart)), *(text.encode() for text in [*configs, *(file.text for file in renderer.values)])]
    return draft


def _read_path(name: str, path: Path, renderer: Renderer) -> Draft:
    if name == "-":
        return _read_file(read_standard_input(), path, renderer, "stdin")
    if not (name and exists(path)):
        return _read_stock_shipper(name, renderer)
    folder = path.parent if path.name in KUSTOMIZATION_NAMES else path
    if kustomization_file(folder):
        return _read_manifests([render_kustomization(folder, shown_path(folder), renderer)], name, renderer)
    if not path.is_dir():
        return _read_file(read_text_file(path, name), path, renderer, path.stem)
    for helmfile in (each for each in (path, *(path / usual for usual in HELMFILE_NAMES)) if each.name in HELMFILE_NAMES and exists(each)):
        file = None if helmfile.is_dir() else read_text_file(helmfile, shown_path(helmfile))
        return renderer.draft([render_helmfile(helmfile, file, renderer)], name)
    _refuse_fleet_folder(paths.expand_user(name))
    return _read_folder(paths.expand_user(name), renderer)


def _refuse_fleet_folder(folder: Path) -> None:
    for path in filter(exists, (folder / name for name in FLEET_NAMES)):
        refuse_fleet_bundle(read_text_file(path, str(path)))


def _read_stock_shipper(name: str, renderer: Renderer) -> Draft:
    stock = name.removesuffix("-daemonset")
    if stock not in stock_configs():
        similar = difflib.get_close_matches(name, stock_configs(), 1)
        advice = (
            f"did you mean {similar[0]}?" if similar else f"give a chart, manifests, a config file, or one of {', '.join(stock_configs())}"
        )
        raise Refused(f"find the shipper {name}", "there is no such file, folder or stock shipper", advice)
    _refuse_chart_options(renderer)
    config = paths.project() / stock_configs()[stock]
    return wrap_config(read_text_file(config, stock_configs()[stock]), config.parent, renderer.source, stock)


def _refuse_chart_options(renderer: Renderer) -> None:
    source, name = renderer.source, renderer.wrapper
    if renderer.chart:
        raise Refused(f"use {name} as values", "it installs no Helm chart", f"give it alone: lab shipper test {shlex.quote(name)}")
    if renderer.values or source.version:
        cause = f"{'values files are' if renderer.values else 'a version is'} for a Helm chart, and {name} is not one"
        raise Refused(f"use {name}", cause, "give the chart's folder, its archive, REPO/NAME or oci://...")
    if source.release and not renderer.repository.objects:
        raise Refused(f"use {name}", "it has no Helm release", "leave out --release")


def stock_configs() -> dict[str, str]:
    """Return the config of each stock shipper, relative to the project."""
    return {name: shipper.config for name, shipper in SHIPPERS.items() if shipper.config and not shipper.per_node} | _CONFIGS_IN_IMAGES


def _read_manifests(files: Sequence[TextFile], label: str, renderer: Renderer, names: Sequence[str] = ()) -> Draft:
    files = unwrap(files, renderer, names)
    if not renderer.tested:
        _refuse_chart_options(renderer)
    return renderer.draft(files, label)


def _read_file(file: TextFile, path: Path, renderer: Renderer, name: str) -> Draft:
    refuse_other_language(file)
    if is_helmfile(file):
        return renderer.draft([render_helmfile(path, file, renderer)], file.label)
    if has_objects(file):
        names = [candidate.name for candidate in wrappers_in([file])]
        kustomization = kustomization_file(path.parent) if (names or GENERATOR_KIND in file.text) and exists(path) else None
        if kustomization and refers_to(kustomization, path):  # It may generate the wrapper's values, or patch the wrapper.
            return _read_manifests([_render_with_kustomization(file, kustomization, renderer)], file.label, renderer, names)
        return _read_manifests([file], file.label, renderer)
    refuse_fleet_bundle(file)
    _refuse_chart_options(renderer)
    if _is_values_file(file):
        cause = "it has the values of a Helm chart, and the chart is missing"
        raise Refused(f"use {file.label}", cause, f"name the chart as for helm: lab shipper test REPO/CHART -f {renderer.wrapper}")
    return wrap_config(file, paths.expand_user(file.label).parent, renderer.source, name)


def _render_with_kustomization(file: TextFile, kustomization: Path, renderer: Renderer) -> TextFile:
    renderer.notes.append(f"The file {file.label} is read through {shown_path(kustomization)}, which refers to it.")
    try:
        return render_kustomization(kustomization.parent, shown_path(kustomization.parent), renderer)
    except Refused as error:
        advice = f"{error.next_step}; or test the file without its kustomization: lab shipper test - < {shlex.quote(file.label)}"
        raise Refused(error.tried, error.cause, advice) from None


def _is_values_file(file: TextFile) -> bool:
    if not re.search(r"(?m)^[\w.-]+:(?:\s|$)", file.text) or file.label.lower().endswith((".conf", ".toml")):
        return False
    keys = section(yaml_tree(file))
    named_so = "values" in posixpath.basename(file.label).lower()
    return not any(map(_CONFIG_KEY.fullmatch, keys)) and (named_so or bool(_VALUES_KEYS & set(keys)))


def _read_folder(folder: Path, renderer: Renderer) -> Draft:
    """Read the manifests in a folder, as `kubectl apply -f` does, or else its main config."""
    try:
        names = sorted(path for path in folder.iterdir() if path.suffix.lower() in _CONFIG_SUFFIXES and path.is_file())
    except OSError as error:
        raise Refused(f"read {folder}", error.strerror or str(error), "correct the path or its permissions") from None
    if len(names) > FOLDER_FILES_MAX:
        raise Refused(f"read {folder}", f"it has more than {FOLDER_FILES_MAX} files", "give the folder that has only the shipper")
    files = [read_text_file(path, str(path)) for path in names]
    if manifests := [file for file in files if has_objects(file)]:
        draft = _read_manifests(manifests, renderer.wrapper, renderer)
        draft.left_out += [
            f"The file {file.label} is left out, because it has no Kubernetes objects." for file in files if file not in manifests
        ]
        return draft
    usual = {Path(each.default_config).stem for each in FORMATS.values()}
    configs = [file for file in files if formats_of_config(file.text)]
    main = [file for file in configs if Path(file.label).stem in usual] or configs
    if len(main) == 1:
        return _read_file(main[0], Path(main[0].label), renderer, Path(main[0].label).stem)
    if not main and any(path.name.endswith(TERRAFORM_SUFFIXES) for path in folder.iterdir()):
        raise terraform_refusal(f"the folder {folder}")
    cause = (
        f"it has {len(main)} configs"
        if main
        else "it has no Chart.yaml, kustomization, manifests or config file; subfolders are not searched"
    )
    raise Refused(
        f"use the folder {folder}", cause, f"name the main file, such as {main[0].label}" if main else "name the shipper's file or folder"
    )
