"""Tells a chart, manifests, a config file and a stock shipper's name apart, and reads each as Kubernetes objects."""

import difflib
import posixpath
import re
from collections.abc import Callable
from pathlib import Path

from lab.core import paths
from lab.core.errors import Refused
from lab.shippers.deployment import ShipperInput
from lab.shippers.formats.table import FORMATS, formats_of_config
from lab.shippers.formats.text import TextFile, section, yaml_tree
from lab.shippers.inputs.config import wrap_config
from lab.shippers.inputs.draft import Draft
from lab.shippers.inputs.manifests import (
    KUSTOMIZATION_NAMES,
    YAML_SUFFIXES,
    draft_of_files,
    has_objects,
    kustomize,
    read_standard_input,
    read_text_file,
)
from lab.shippers.table import SHIPPERS

FindProgram = Callable[[], str | Path]
"""This returns the path of a program, and may download it first."""
FOLDER_FILES_MAX = 500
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
    if _exists(path):
        folder = path.parent if path.name == "Chart.yaml" else path
        return str(folder.absolute()) if (folder / "Chart.yaml").is_file() or name.lower().endswith((".tgz", ".tar.gz")) else None
    in_repository = re.fullmatch(r"\w[\w.-]*/[\w-]+", name) and not _exists(path.parent)
    return name if in_repository or re.match(r"(?:oci|https?)://", name) else None


def read_other_input(source: ShipperInput, kubectl: FindProgram) -> Draft:
    """Return the objects of an input that is not a chart."""
    path = paths.expand_user(source.path)
    if source.path != "-" and not (source.path and _exists(path)) and source.path.removesuffix("-daemonset") not in stock_configs():
        similar = difflib.get_close_matches(source.path, stock_configs(), 1)
        advice = (
            f"did you mean {similar[0]}?" if similar else f"give a chart, manifests, a config file, or one of {', '.join(stock_configs())}"
        )
        raise Refused(f"find the shipper {source.path}", "there is no such file, folder or stock shipper", advice)
    if source.values or source.version:
        cause = f"{'values files are' if source.values else 'a version is'} for a Helm chart, and {source.path} is not one"
        raise Refused(f"use {source.path}", cause, "give the chart's folder, its archive, REPO/NAME or oci://...")
    if source.path == "-":
        return _read_file(read_standard_input(), Path(), source, "stdin")
    if not _exists(path):
        name = source.path.removesuffix("-daemonset")
        config = paths.project() / stock_configs()[name]
        return wrap_config(read_text_file(config, stock_configs()[name]), config.parent, source, name)
    folder = path.parent if path.name in KUSTOMIZATION_NAMES else path
    if any((folder / name).is_file() for name in KUSTOMIZATION_NAMES):
        return draft_of_files([kustomize(folder, str(folder), str(kubectl()))], source.path)
    return _read_folder(path, source) if path.is_dir() else _read_file(read_text_file(path, source.path), path.parent, source, path.stem)


def stock_configs() -> dict[str, str]:
    """Return the config of each stock shipper, relative to the project."""
    return {name: shipper.config for name, shipper in SHIPPERS.items() if shipper.config and not shipper.per_node} | _CONFIGS_IN_IMAGES


def _exists(path: Path) -> bool:
    try:
        return path.exists()
    except (OSError, ValueError):
        return False


def _read_file(file: TextFile, folder: Path, source: ShipperInput, name: str) -> Draft:
    if has_objects(file):
        return draft_of_files([file], file.label)
    if _is_values_file(file):
        cause = "it has the values of a Helm chart, and the chart is missing"
        raise Refused(f"use {file.label}", cause, f"name the chart as for helm: lab shipper test REPO/CHART -f {source.path}")
    return wrap_config(file, folder, source, name)


def _is_values_file(file: TextFile) -> bool:
    if not re.search(r"(?m)^[\w.-]+:(?:\s|$)", file.text) or file.label.lower().endswith((".conf", ".toml")):
        return False
    keys = section(yaml_tree(file))
    named_so = "values" in posixpath.basename(file.label).lower()
    return not any(map(_CONFIG_KEY.fullmatch, keys)) and (named_so or bool(_VALUES_KEYS & set(keys)))


def _read_folder(folder: Path, source: ShipperInput) -> Draft:
    """Read the manifests in a folder, as `kubectl apply -f` does, or else its main config."""
    try:
        names = sorted(path for path in folder.iterdir() if path.suffix.lower() in _CONFIG_SUFFIXES and path.is_file())
    except OSError as error:
        raise Refused(f"read {folder}", error.strerror or str(error), "correct the path or its permissions") from None
    if len(names) > FOLDER_FILES_MAX:
        raise Refused(f"read {folder}", f"it has more than {FOLDER_FILES_MAX} files", "give the folder that has only the shipper")
    files = [read_text_file(path, str(path)) for path in names]
    if manifests := [file for file in files if has_objects(file)]:
        draft = draft_of_files(manifests, source.path)
        draft.left_out += [
            f"The file {file.label} is left out, because it has no Kubernetes objects." for file in files if file not in manifests
        ]
        return draft
    usual = {Path(each.default_config).stem for each in FORMATS.values()}
    configs = [file for file in files if formats_of_config(file.text)]
    main = [file for file in configs if Path(file.label).stem in usual] or configs
    if len(main) == 1:
        return _read_file(main[0], folder, source, Path(main[0].label).stem)
    cause = (
        f"it has {len(main)} configs"
        if main
        else "it has no Chart.yaml, kustomization, manifests or config file; subfolders are not searched"
    )
    raise Refused(
        f"use the folder {folder}", cause, f"name the main file, such as {main[0].label}" if main else "name the shipper's file or folder"
    )
