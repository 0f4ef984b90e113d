"""Recognises the fleet.yaml of Rancher Fleet, which the lab does not read.

The error for such a *bundle* has a command that tests the bundle's chart with its values instead.
"""

import posixpath
import re
import shlex
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, listed, section
from lab.logs.formats.yaml_files import yaml_documents
from lab.logs.inputs.credentials import without_login

FLEET_NAMES = ("fleet.yaml", "fleet.yml")
_FLEET_KEY = re.compile(r"(?m)^(?:defaultNamespace|targetCustomizations):")


def refuse_if_fleet_bundle(file: TextFile, chart: str = "") -> None:
    """Refuse a file of Fleet that installs a chart. The user may have given a `chart` beside it."""
    if posixpath.basename(file.label) not in FLEET_NAMES and not _FLEET_KEY.search(file.text):
        return

    documents = yaml_documents(file)
    bundle = section(documents[0]) if documents else {}
    if section(bundle, "helm"):
        cause = "it is a bundle of Rancher Fleet, which the lab does not read"
        advice = f"give its chart and its values: {_equivalent_command(bundle, file.label, chart)}"
        raise Refused(f"use {file.label}", cause, advice)


def _equivalent_command(bundle: dict[str, Any], path: str, given_chart: str) -> str:
    """Return a command such as `lab shipper test ./chart --release logs -f values.yaml`."""
    helm = section(bundle, "helm")
    folder = posixpath.dirname(path)
    name = str(helm.get("chart", "."))
    repository = without_login(str(helm.get("repo", "")))
    version = ["--version", str(helm["version"])] if helm.get("version") else []

    preparation = ""
    words = ["lab", "shipper", "test"]
    if given_chart:
        words.append(given_chart)
    elif repository.startswith("oci://"):
        words += [repository, *version]
    elif repository:
        preparation = f"helm repo add fleet-chart {shlex.quote(repository)} && "
        words += [f"fleet-chart/{name}", *version]
    elif "://" in name:
        words += [without_login(name), *version]
    else:
        words.append(posixpath.normpath(posixpath.join(folder, name)))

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
