"""Reads an input that is not a plain chart: a file, a folder, standard input or a stock shipper.

A *stock* shipper is a config that comes with the lab, such as `fluent-bit`. A *wrapper* is a file
of Flux, Argo CD, helmfile or kustomize that names a chart and its values.

The `Renderer` runs Helm or kustomize where an input needs them, and holds the user's options. Its
`wrapper_path` is the input's name as the user wrote it, whatever kind of file that is.
"""

import difflib
import posixpath
import re
import shlex
from collections.abc import Sequence
from pathlib import Path

from lab.core import paths
from lab.core.errors import Command, Refused
from lab.deployments.formats.table import FORMATS, formats_of_config
from lab.deployments.formats.text import TextFile, section
from lab.deployments.formats.yaml_files import yaml_tree
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources import other_languages
from lab.deployments.inputs.sources.config import wrap_config
from lab.deployments.inputs.sources.manifests import (
    KUSTOMIZATION_NAMES,
    YAML_SUFFIXES,
    has_objects,
    kustomization_file,
    read_standard_input,
    read_text_file,
    shown_path,
)
from lab.deployments.inputs.sources.overlay import exists
from lab.deployments.inputs.wrappers.fleet import FLEET_NAMES, refuse_if_fleet_bundle
from lab.deployments.inputs.wrappers.helmfile import HELMFILE_NAMES, is_helmfile, render_helmfile
from lab.deployments.inputs.wrappers.kustomization import refers_to, render_kustomization
from lab.deployments.inputs.wrappers.kustomize_charts import GENERATOR_KIND
from lab.deployments.inputs.wrappers.objects import unwrap, wrappers_in
from lab.deployments.inputs.wrappers.renderer import Renderer
from lab.logs.table import SHIPPERS

FOLDER_FILES_MAX = 500

# These top-level keys tell a chart's values from a shipper's config, since both are YAML.
_KEY_OF_CHART_VALUES = re.compile(
    r"image|config|resources|envFrom|extraEnvs|mode|presets|customConfig|role|filebeatConfig"
    r"|daemonset"
)
_KEY_OF_CONFIG = re.compile(
    r"pipeline|includes|receivers|exporters|sources|sinks|(?:filebeat|output)(?:\..*)?"
)


def read_path(name: str, path: Path, renderer: Renderer) -> Draft:
    """Return the objects of an input. `name` is as the user wrote it, and `path` is absolute."""
    if name == "-":
        return _read_file(read_standard_input(), path, renderer, deployment_name="stdin")
    if not (name and exists(path)):
        return _read_stock_shipper(name, renderer)

    folder = path.parent if path.name in KUSTOMIZATION_NAMES else path
    if kustomization_file(folder):
        rendered = render_kustomization(folder, shown_path(folder), renderer)
        return _read_manifests([rendered], name, renderer)
    if not path.is_dir():
        return _read_file(read_text_file(path, name), path, renderer, deployment_name=path.stem)

    if helmfile := _find_helmfile(path):
        file = None if helmfile.is_dir() else read_text_file(helmfile, shown_path(helmfile))
        return renderer.build_draft([render_helmfile(helmfile, file, renderer)], name)

    # The folder stays relative, so that messages name its files as the user would.
    return _read_folder(paths.expand_user(name), renderer)


def _find_helmfile(folder: Path) -> Path | None:
    if folder.name in HELMFILE_NAMES:
        return folder
    return next((folder / name for name in HELMFILE_NAMES if exists(folder / name)), None)


def stock_configs() -> dict[str, str]:
    """Return the config of each of the lab's own shippers, relative to the project."""
    configs = {}
    for name, shipper in SHIPPERS.items():
        if shipper.config and not shipper.per_node:
            configs[name] = shipper.config

    # rsyslog's entry names no config, because its image contains it.
    return configs | {"rsyslog": "images/rsyslog/ship.conf"}


def _read_stock_shipper(name: str, renderer: Renderer) -> Draft:
    configs = stock_configs()
    stock = name.removesuffix("-daemonset")  # A config always runs as a DaemonSet here.
    if stock not in configs:
        advice = f"give a chart, manifests, a config file, or one of {', '.join(configs)}"
        if similar := difflib.get_close_matches(name, configs, 1):
            advice = f"did you mean {similar[0]}?"
        cause = "there is no such file, folder or stock shipper"
        raise Refused(f"find the shipper {name}", cause, advice)

    _refuse_chart_options(renderer)
    path = paths.project() / configs[stock]
    return wrap_config(
        read_text_file(path, configs[stock]), path.parent, renderer.user_input, stock
    )


def _read_file(file: TextFile, path: Path, renderer: Renderer, *, deployment_name: str) -> Draft:
    """Read a helmfile, manifests or a config. Only a config needs the `deployment_name`."""
    other_languages.refuse_other_language(file)
    if is_helmfile(file):
        return renderer.build_draft([render_helmfile(path, file, renderer)], file.label)
    if has_objects(file):
        return _read_manifest_file(file, path, renderer)

    refuse_if_fleet_bundle(file)
    _refuse_chart_options(renderer)
    if _is_values_file(file):
        cause = "it has the values of a Helm chart, and the chart is missing"
        advice = "name the chart as for helm: " + Command(
            f"lab shipper test REPO/CHART -f {renderer.wrapper_path}"
        )
        raise Refused(f"use {file.label}", cause, advice)
    return wrap_config(
        file, paths.expand_user(file.label).parent, renderer.user_input, deployment_name
    )


def _read_folder(folder: Path, renderer: Renderer) -> Draft:
    """Read the manifests in a folder, as `kubectl apply -f` does, or else its main config."""
    for fleet_name in FLEET_NAMES:
        fleet_file = folder / fleet_name
        if exists(fleet_file):
            refuse_if_fleet_bundle(read_text_file(fleet_file, str(fleet_file)))

    files = _read_files_in(folder)
    manifests = [file for file in files if has_objects(file)]
    if not manifests:
        config = _main_config(folder, files)
        path = Path(config.label)  # `_read_files_in` labels each file with its path.
        return _read_file(config, path, renderer, deployment_name=path.stem)

    draft = _read_manifests(manifests, renderer.wrapper_path, renderer)
    for file in files:
        if file not in manifests:
            draft.left_out.append(
                f"The file {file.label} is left out, because it has no Kubernetes objects."
            )
    return draft


def _read_files_in(folder: Path) -> list[TextFile]:
    """Read the files that may be manifests or configs, without those in subfolders."""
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


def _read_manifest_file(file: TextFile, path: Path, renderer: Renderer) -> Draft:
    wrapper_names = [wrapper.name for wrapper in wrappers_in([file])]
    is_wrapper = bool(wrapper_names) or GENERATOR_KIND in file.text
    kustomization = _kustomization_that_refers_to(path) if is_wrapper else None
    if kustomization is None:
        return _read_manifests([file], file.label, renderer)

    # The kustomization beside a wrapper may generate its values, or patch it.
    renderer.notes.append(
        f"The file {file.label} is read through {shown_path(kustomization)}, which refers to it."
    )
    try:
        rendered = render_kustomization(path.parent, shown_path(path.parent), renderer)
    except Refused as error:
        command = Command(f"lab shipper test - < {shlex.quote(file.label)}")
        advice = error.next_step + "; or test the file without its kustomization: " + command
        raise Refused(error.tried, error.cause, advice) from None
    return _read_manifests([rendered], file.label, renderer, wrapper_names)


def _kustomization_that_refers_to(path: Path) -> Path | None:
    kustomization = kustomization_file(path.parent) if exists(path) else None
    return kustomization if kustomization and refers_to(kustomization, path) else None


def _read_manifests(
    files: Sequence[TextFile], label: str, renderer: Renderer, wrapper_names: Sequence[str] = ()
) -> Draft:
    files = unwrap(files, renderer, wrapper_names)
    if not renderer.shipper_release:  # No chart has been rendered.
        _refuse_chart_options(renderer)
    return renderer.build_draft(files, label)


def _is_values_file(file: TextFile) -> bool:
    """Return whether a file's name or top-level keys show a chart's values rather than a config."""
    name = posixpath.basename(file.label).lower()
    has_yaml_key = re.search(r"(?m)^[\w.-]+:(?:\s|$)", file.text)
    if name.endswith((".conf", ".toml")) or not has_yaml_key:
        return False

    keys = section(yaml_tree(file))
    if any(map(_KEY_OF_CONFIG.fullmatch, keys)):
        return False
    return "values" in name or any(map(_KEY_OF_CHART_VALUES.fullmatch, keys))


def _refuse_chart_options(renderer: Renderer) -> None:
    """Refuse the options that apply only to a chart, for an input that has none."""
    name = renderer.wrapper_path
    if renderer.user_chart:  # The user has written `CHART -f NAME`, as if NAME were a wrapper.
        alone = "give it alone: " + Command(f"lab shipper test {shlex.quote(name)}")
        raise Refused(f"use {name} as values", "it installs no Helm chart", alone)
    if renderer.user_values or renderer.user_input.version:
        subject = "values files are" if renderer.user_values else "a version is"
        advice = "give the chart's folder, its archive, REPO/NAME or oci://..."
        raise Refused(f"use {name}", f"{subject} for a Helm chart, and {name} is not one", advice)

    # Objects that are added with -f may still have a wrapper with that release.
    has_added_objects = bool(renderer.repository.objects)
    if renderer.user_input.release and not has_added_objects:
        raise Refused(f"use {name}", "it has no Helm release", "leave out --release")
