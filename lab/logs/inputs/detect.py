"""Tells what kind of input the user has given, and reads it as Kubernetes objects.

The input is a chart, manifests, a config file, the name of a *stock* shipper that comes with the
lab, or a *wrapper*: a file of Flux, Argo CD, helmfile or kustomize that names a chart and values.
`read_input` first reads the input as it is given. If that only generates further wrappers, as Argo
CD's app of apps does, it follows them until it has the shipper's own objects.
"""

import difflib
import posixpath
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from lab.core import paths
from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import ShipperInput
from lab.logs.formats.table import FORMATS, formats_of_config
from lab.logs.formats.text import TextFile, section
from lab.logs.formats.yaml_files import yaml_tree
from lab.logs.inputs import other_languages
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
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import ARCHIVE_SUFFIXES, Release, is_local
from lab.logs.inputs.wrappers.fleet import FLEET_NAMES, refuse_fleet_bundle
from lab.logs.inputs.wrappers.helmfile import HELMFILE_NAMES, is_helmfile, render_helmfile
from lab.logs.inputs.wrappers.kustomization import GENERATOR_KIND, refers_to, render_kustomization
from lab.logs.inputs.wrappers.objects import generated_wrappers, unwrap, wrappers_in
from lab.logs.inputs.wrappers.renderer import FindProgram, Renderer, UnknownRelease
from lab.logs.inputs.wrappers.repository import Repository
from lab.logs.table import SHIPPERS

FOLDER_FILES_MAX = 500
WRAPPERS_MAX = 5
"""This limits how deep wrappers may be nested. An app of apps has two or three levels."""
_KEY_OF_CHART_VALUES = re.compile(
    r"image|config|resources|envFrom|extraEnvs|mode|presets|customConfig|role|filebeatConfig"
    r"|daemonset"
)
_KEY_OF_CONFIG = re.compile(
    r"pipeline|includes|receivers|exporters|sources|sinks|(?:filebeat|output)(?:\..*)?"
)


@dataclass(slots=True, repr=False)
class _ExtraFiles:
    """Holds what the user names with -f. Besides values, that may be wrappers or objects."""

    wrappers: list[str] = field(default_factory=list)
    values: list[TextFile] = field(default_factory=list)
    manifests: list[TextFile] = field(default_factory=list)


def read_input(source: ShipperInput, helm: FindProgram, kubectl: FindProgram) -> Draft:
    """Return the objects of an input, or those of the shipper's wrapper that it generates."""
    try:
        draft, renderer = _read_as_given(source, helm, kubectl)
    except UnknownRelease:
        if generated := _read_generated_release(source, helm, kubectl):
            return generated
        raise

    if source.release and (names := generated_wrappers(renderer)):
        if generated := _read_generated_release(source, helm, kubectl):
            return generated
        if not renderer.wrapper:
            renderer.warnings.append(
                f"--release {source.release} only names the outer release, "
                f"which generates {join_with_and(names)}."
            )
    return _follow_wrappers(draft, renderer)


def chart_reference(name: str) -> str | None:
    """Return what Helm should render if the name is a chart: a path, REPO/NAME or a URL."""
    path = paths.expand_user(name)
    if exists(path):
        chart = path.parent if path.name == "Chart.yaml" else path
        is_chart = (chart / "Chart.yaml").is_file() or name.lower().endswith(ARCHIVE_SUFFIXES)
        return str(chart.absolute()) if is_chart else None

    is_in_repository = re.fullmatch(r"\w[\w.-]*/[\w-]+", name) and not exists(path.parent)
    is_url = name.startswith(("oci://", "http://", "https://"))
    return name if is_in_repository or is_url else None


def is_plain_chart(source: ShipperInput) -> bool:
    """Return whether the input is a chart that is given without a wrapper."""
    return bool(chart_reference(source.path)) and not _read_extra_files(source).wrappers


def stock_configs() -> dict[str, str]:
    """Return the config of each of the lab's own shippers, relative to the project."""
    configs = {}
    for name, shipper in SHIPPERS.items():
        if shipper.config and not shipper.per_node:
            configs[name] = shipper.config
    return configs | {"rsyslog": "images/rsyslog/ship.conf"}


def _read_as_given(
    source: ShipperInput, helm: FindProgram, kubectl: FindProgram
) -> tuple[Draft, Renderer]:
    chart = chart_reference(source.path) or ""
    extra = _read_extra_files(source)
    if len(extra.wrappers) > (1 if chart else 0):  # Only a chart can have a wrapper, and only one.
        name = extra.wrappers[-1]
        cause = f"{name} installs a chart itself, and -f takes one such file, after a chart"
        advice = f"give it alone, or its kustomization: lab shipper test {name}"
        raise Refused(f"use {name} as values", cause, advice)
    for file in extra.values:
        refuse_fleet_bundle(file, source.path if chart else "")

    # With `CHART -f WRAPPER`, the wrapper is read, and the chart replaces the one that it names.
    name = next(iter(extra.wrappers), "") if chart else source.path
    local_chart = chart if is_local(chart) else ""
    path = paths.expand_user(name or local_chart).absolute()
    repository = _repository_around(path, extra.manifests)
    renderer = Renderer(
        source, helm, kubectl, name, repository, chart, extra.values, added=extra.manifests
    )

    draft = _read_chart(renderer) if chart and not name else _read_path(name, path, renderer)
    if extra.manifests and draft.kind == "config":
        cause = f"it has Kubernetes objects, and {draft.label} is only a config"
        advice = "leave it out, or give the manifests with the shipper's DaemonSet"
        raise Refused(f"use {extra.manifests[0].label}", cause, advice)
    return draft, renderer


def _repository_around(path: Path, manifests: Sequence[TextFile]) -> Repository:
    """Return the working copy of an input, which also knows the objects from -f."""
    objects = [(file.label, item) for file in manifests for item in objects_in(file)]
    for label, item in objects:
        if item["kind"] == "DaemonSet":
            cause = "it has Kubernetes objects with a DaemonSet"
            advice = f"give it alone: lab shipper test {label}"
            raise Refused(f"use {label} as values", cause, advice)
    return Repository(path if exists(path) and path.is_dir() else path.parent, objects)


def _read_generated_release(
    source: ShipperInput, helm: FindProgram, kubectl: FindProgram
) -> Draft | None:
    """Return the objects for --release, if it names a wrapper that the input generates."""
    try:
        draft, renderer = _read_as_given(source.model_copy(update={"release": ""}), helm, kubectl)
    except Refused:
        return None
    if source.release not in generated_wrappers(renderer):
        return None
    return _follow_wrappers(draft, renderer, source.release)


def _follow_wrappers(draft: Draft, renderer: Renderer, release: str = "") -> Draft:
    """Render the wrappers that a draft has in place of a DaemonSet, level by level."""
    if not generated_wrappers(renderer) or (not release and draft.of_kind("DaemonSet")):
        return draft
    if len(renderer.unwrapped) >= WRAPPERS_MAX:
        cause = f"more than {WRAPPERS_MAX} wrappers generate each other"
        raise Refused(f"use {draft.label}", cause, "give the shipper's own wrapper")

    inner = renderer.for_generated_wrapper(draft.label, release)
    generated = inner.draft(unwrap(renderer.files, inner), draft.label)
    generated.content += draft.content
    if draft.kind == "chart":
        generated.kind = "chart"
    return _follow_wrappers(generated, inner)


def _read_extra_files(source: ShipperInput) -> _ExtraFiles:
    names = []
    for entry in source.values:
        if exists(paths.expand_user(entry)):
            names.append(entry)
        else:
            names += entry.split(",")  # As for Helm, commas separate names.

    extra = _ExtraFiles()
    for name in names:
        path = paths.expand_user(name)
        if name and exists(path) and (path.is_dir() or path.name in KUSTOMIZATION_NAMES):
            extra.wrappers.append(name)
            continue

        file = read_standard_input() if name == "-" else read_text_file(path, name)
        other_languages.refuse_other_language(file)
        _refuse_config_part(file, path)
        if is_helmfile(file) or wrappers_in([file]):
            extra.wrappers.append(name)
        elif _has_only_objects(file):
            extra.manifests.append(file)
        else:
            extra.values.append(file)
    return extra


def _has_only_objects(file: TextFile) -> bool:
    required = {"apiVersion", "kind", "metadata"}
    return has_objects(file) and all(required <= set(item) for item in objects_in(file))


def _refuse_config_part(file: TextFile, path: Path) -> None:
    """Refuse a file of -f that is no YAML, such as a config's include or a script."""
    if path.suffix.lower() in ("", ".gotmpl", *YAML_SUFFIXES):
        return
    with suppress(Refused):
        if isinstance(yaml_tree(file), dict | None):
            return

    raise Refused(
        f"use -f {file.label}",
        "-f takes a chart's values or Kubernetes objects, and this file has neither",
        "if the shipper mounts it, give the manifest of its ConfigMap, as from: kubectl create "
        f"configmap NAME --from-file={shlex.quote(file.label)} --dry-run=client -o yaml",
    )


def _read_chart(renderer: Renderer) -> Draft:
    source = renderer.source
    chart = renderer.chart
    if not source.values and any(exists(Path(chart, name)) for name in FLEET_NAMES):
        renderer.warnings.append(
            "The lab does not read the fleet.yaml of Rancher Fleet in this chart. "
            "If it has values, add it with -f."
        )

    release = Release(f"the chart {source.path}", chart, source.release or chart_name(chart))
    release.is_name_guessed = not source.release

    # If the objects from -f agree on a namespace, the chart goes there too.
    named = [section(item, "metadata").get("namespace") for _, item in renderer.repository.objects]
    namespaces = {str(namespace) for namespace in named if namespace}
    if len(namespaces) == 1:
        release.namespace = namespaces.pop()
    draft = renderer.draft([renderer.render_tested(release)], release.label)

    # A chart may render random values, so its files make a better digest than its output.
    if is_local(chart):
        draft.content = list(chart_content(Path(chart)))
        for config_map in draft.of_kind("ConfigMap"):
            draft.content += [text.encode() for text in config_map.get("data", {}).values()]
        draft.content += [file.text.encode() for file in renderer.values]
    return draft


def _read_path(name: str, path: Path, renderer: Renderer) -> Draft:
    """Read any input but a plain chart. `name` is the path as the user wrote it."""
    if name == "-":
        return _read_file(read_standard_input(), path, renderer, "stdin")
    if not (name and exists(path)):
        return _read_stock_shipper(name, renderer)

    folder = path.parent if path.name in KUSTOMIZATION_NAMES else path
    if kustomization_file(folder):
        rendered = render_kustomization(folder, shown_path(folder), renderer)
        return _read_manifests([rendered], name, renderer)
    if not path.is_dir():
        return _read_file(read_text_file(path, name), path, renderer, path.stem)

    # The folder may be a helmfile.d, or hold a helmfile.
    for helmfile in (path, *(path / usual for usual in HELMFILE_NAMES)):
        if helmfile.name in HELMFILE_NAMES and exists(helmfile):
            file = None if helmfile.is_dir() else read_text_file(helmfile, shown_path(helmfile))
            return renderer.draft([render_helmfile(helmfile, file, renderer)], name)
    return _read_folder(paths.expand_user(name), renderer)


def _read_stock_shipper(name: str, renderer: Renderer) -> Draft:
    configs = stock_configs()
    stock = name.removesuffix("-daemonset")
    if stock not in configs:
        advice = f"give a chart, manifests, a config file, or one of {', '.join(configs)}"
        if similar := difflib.get_close_matches(name, configs, 1):
            advice = f"did you mean {similar[0]}?"
        cause = "there is no such file, folder or stock shipper"
        raise Refused(f"find the shipper {name}", cause, advice)

    _refuse_chart_options(renderer)
    path = paths.project() / configs[stock]
    return wrap_config(read_text_file(path, configs[stock]), path.parent, renderer.source, stock)


def _refuse_chart_options(renderer: Renderer) -> None:
    """Refuse the options that apply only to a chart, for an input that has none."""
    name = renderer.wrapper
    if renderer.chart:
        advice = f"give it alone: lab shipper test {shlex.quote(name)}"
        raise Refused(f"use {name} as values", "it installs no Helm chart", advice)
    if renderer.values or renderer.source.version:
        subject = "values files are" if renderer.values else "a version is"
        advice = "give the chart's folder, its archive, REPO/NAME or oci://..."
        raise Refused(f"use {name}", f"{subject} for a Helm chart, and {name} is not one", advice)
    if renderer.source.release and not renderer.repository.objects:
        raise Refused(f"use {name}", "it has no Helm release", "leave out --release")


def _read_manifests(
    files: Sequence[TextFile], label: str, renderer: Renderer, wrapper_names: Sequence[str] = ()
) -> Draft:
    files = unwrap(files, renderer, wrapper_names)
    if not renderer.tested:
        _refuse_chart_options(renderer)
    return renderer.draft(files, label)


def _read_file(file: TextFile, path: Path, renderer: Renderer, name: str) -> Draft:
    """Read a helmfile, manifests or a config. A config's deployment gets the `name`."""
    other_languages.refuse_other_language(file)
    if is_helmfile(file):
        return renderer.draft([render_helmfile(path, file, renderer)], file.label)
    if has_objects(file):
        return _read_manifest_file(file, path, renderer)

    refuse_fleet_bundle(file)
    _refuse_chart_options(renderer)
    if _is_values_file(file):
        cause = "it has the values of a Helm chart, and the chart is missing"
        advice = f"name the chart as for helm: lab shipper test REPO/CHART -f {renderer.wrapper}"
        raise Refused(f"use {file.label}", cause, advice)
    return wrap_config(file, paths.expand_user(file.label).parent, renderer.source, name)


def _read_manifest_file(file: TextFile, path: Path, renderer: Renderer) -> Draft:
    wrapper_names = [wrapper.name for wrapper in wrappers_in([file])]
    is_wrapper = wrapper_names or GENERATOR_KIND in file.text
    kustomization = kustomization_file(path.parent) if is_wrapper and exists(path) else None
    if not kustomization or not refers_to(kustomization, path):
        return _read_manifests([file], file.label, renderer)

    # The kustomization beside a wrapper may generate its values, or patch it.
    renderer.notes.append(
        f"The file {file.label} is read through {shown_path(kustomization)}, which refers to it."
    )
    try:
        rendered = render_kustomization(path.parent, shown_path(path.parent), renderer)
    except Refused as error:
        command = f"lab shipper test - < {shlex.quote(file.label)}"
        advice = f"{error.next_step}; or test the file without its kustomization: {command}"
        raise Refused(error.tried, error.cause, advice) from None
    return _read_manifests([rendered], file.label, renderer, wrapper_names)


def _is_values_file(file: TextFile) -> bool:
    """Return whether a file's name or top-level keys show a chart's values rather than a config."""
    name = posixpath.basename(file.label).lower()
    if name.endswith((".conf", ".toml")) or not re.search(r"(?m)^[\w.-]+:(?:\s|$)", file.text):
        return False

    keys = section(yaml_tree(file))
    if any(map(_KEY_OF_CONFIG.fullmatch, keys)):
        return False
    return "values" in name or any(map(_KEY_OF_CHART_VALUES.fullmatch, keys))


def _read_folder(folder: Path, renderer: Renderer) -> Draft:
    """Read the manifests in a folder, as `kubectl apply -f` does, or else its main config."""
    for name in FLEET_NAMES:
        if exists(folder / name):
            refuse_fleet_bundle(read_text_file(folder / name, str(folder / name)))

    files = _files_in(folder)
    manifests = [file for file in files if has_objects(file)]
    if not manifests:
        config = _main_config(folder, files)
        return _read_file(config, Path(config.label), renderer, Path(config.label).stem)

    draft = _read_manifests(manifests, renderer.wrapper, renderer)
    for file in files:
        if file not in manifests:
            draft.left_out.append(
                f"The file {file.label} is left out, because it has no Kubernetes objects."
            )
    return draft


def _files_in(folder: Path) -> list[TextFile]:
    suffixes = (*YAML_SUFFIXES, ".conf", ".toml")
    try:
        entries = [path for path in folder.iterdir() if path.suffix.lower() in suffixes]
        files = sorted(path for path in entries if path.is_file())
    except OSError as error:
        advice = "correct the path or its permissions"
        raise Refused(f"read {folder}", error.strerror or str(error), advice) from None

    if len(files) > FOLDER_FILES_MAX:
        cause = f"it has more than {FOLDER_FILES_MAX} files"
        raise Refused(f"read {folder}", cause, "give the folder that has only the shipper")
    return [read_text_file(path, str(path)) for path in files]


def _main_config(folder: Path, files: Sequence[TextFile]) -> TextFile:
    """Return the only config that has a program's default name, or else the only config."""
    default_stems = {Path(known.default_config).stem for known in FORMATS.values()}
    configs = [file for file in files if formats_of_config(file.text)]
    with_default_name = [file for file in configs if Path(file.label).stem in default_stems]
    configs = with_default_name or configs
    if len(configs) == 1:
        return configs[0]

    label = f"the folder {folder}"
    if configs:
        advice = f"name the main file, such as {configs[0].label}"
        raise Refused(f"use {label}", f"it has {len(configs)} configs", advice)
    if any(path.name.endswith(other_languages.TERRAFORM_SUFFIXES) for path in folder.iterdir()):
        raise other_languages.terraform_refusal(label)
    raise Refused(
        f"use {label}",
        "it has no Chart.yaml, kustomization, manifests or config file; "
        "subfolders are not searched",
        "name the shipper's file or folder",
    )
