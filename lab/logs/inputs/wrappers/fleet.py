"""Recognises the fleet.yaml of Rancher Fleet, which the lab does not read, and names the command that tests its chart."""

import posixpath
import re
import shlex

from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, listed, section, yaml_documents
from lab.logs.inputs.chart import without_login

FLEET_NAMES = ("fleet.yaml", "fleet.yml")


def refuse_fleet_bundle(file: TextFile, chart: str = "") -> None:
    """Refuse a file of Fleet that installs a chart. `chart` is the chart that the user has given beside it."""
    is_fleet = posixpath.basename(file.label) in FLEET_NAMES or re.search(r"(?m)^(?:defaultNamespace|targetCustomizations):", file.text)
    tree = section(next(iter(yaml_documents(file)), None)) if is_fleet else {}
    if not (helm := section(tree, "helm")):
        return
    folder, name, repository = posixpath.dirname(file.label), str(helm.get("chart", ".")), without_login(str(helm.get("repo", "")))
    steps, words = "", [chart]
    if not chart and repository and not repository.startswith("oci://"):
        steps, words = f"helm repo add fleet-chart {shlex.quote(repository)} && ", [f"fleet-chart/{name}"]
    elif not chart:
        words = [repository or (without_login(name) if "://" in name else posixpath.normpath(posixpath.join(folder, name)))]
    options = {
        "--version": None if chart or not (repository or "://" in name) else helm.get("version"),
        "--release": helm.get("releaseName"),
        "--namespace": tree.get("namespace") or tree.get("defaultNamespace"),
    }
    words += [word for option, value in options.items() if value for word in (option, str(value))]
    if helm.get("values"):
        steps += f"yq .helm.values {shlex.quote(file.label)} | "
        words += ["-f", "-"]
    words += [word for values in listed(helm.get("valuesFiles")) for word in ("-f", posixpath.join(folder, str(values)))]
    cause = "it is a bundle of Rancher Fleet, which the lab does not read"
    raise Refused(f"use {file.label}", cause, f"give its chart and its values: {steps}{shlex.join(['lab', 'shipper', 'test', *words])}")
