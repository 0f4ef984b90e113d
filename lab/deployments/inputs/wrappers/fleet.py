"""Recognises the fleet.yaml of Rancher Fleet, which the lab does not read.

The error for such a *bundle* has a command that tests the bundle's chart with its values instead.
"""

import posixpath
import re
import shlex
from typing import Any

from lab.core.credentials import without_login
from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile, listed, section
from lab.deployments.formats.yaml_files import yaml_documents

FLEET_NAMES = ("fleet.yaml", "fleet.yml")
_FLEET_KEY = re.compile(r"(?m)^(?:defaultNamespace|targetCustomizations):")


def refuse_if_fleet_bundle(file: TextFile, user_chart: str = "") -> None:
    """Refuse a file of Fleet that installs a chart. The advice prefers the user's chart, if any."""
    if posixpath.basename(file.label) not in FLEET_NAMES and not _FLEET_KEY.search(file.text):
        return

    documents = yaml_documents(file)
    bundle = section(documents[0]) if documents else {}
    if section(bundle, "helm"):
        cause = "it is a bundle of Rancher Fleet, which the lab does not read"
        command = Command(_equivalent_command(bundle, file.label, user_chart))
        raise Refused(f"use {file.label}", cause, "give its chart and its values: " + command)


def _equivalent_command(bundle: dict[str, Any], path: str, user_chart: str) -> str:
    """Return a command such as `lab shipper test ./chart --release logs -f values.yaml`."""
    helm = section(bundle, "helm")
    folder = posixpath.dirname(path)
    preparation, chart_words = ("", [user_chart]) if user_chart else _chart_arguments(helm, folder)

    words = ["lab", "shipper", "test", *chart_words]
    if release := helm.get("releaseName"):
        words += ["--release", str(release)]
    if namespace := bundle.get("namespace") or bundle.get("defaultNamespace"):
        words += ["--namespace", str(namespace)]

    if helm.get("values"):
        preparation += f"yq .helm.values {shlex.quote(path)} | "
        words += ["-f", "-"]
    for values_file in listed(helm.get("valuesFiles")):
        words += ["-f", posixpath.join(folder, str(values_file))]
    return preparation + shlex.join(words)


def _chart_arguments(helm: dict[str, Any], folder: str) -> tuple[str, list[str]]:
    """Return the shell code that must run first, and the arguments that name the chart."""
    chart = str(helm.get("chart", "."))
    repository = without_login(str(helm.get("repo", "")))
    version = ["--version", str(helm["version"])] if helm.get("version") else []

    if repository.startswith("oci://"):
        return "", [repository, *version]
    if repository:
        add_repository = f"helm repo add fleet-chart {shlex.quote(repository)} && "
        return add_repository, [f"fleet-chart/{chart}", *version]
    if "://" in chart:
        return "", [without_login(chart), *version]
    return "", [posixpath.normpath(posixpath.join(folder, chart))]
