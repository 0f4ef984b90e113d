"""Compares an input's label selectors with the *writers*, the pods that write the test's lines.

Only positive requirements count, such as `team`, `team=shop` and `team in (a, b)`. The writers
meet the negative ones unless the user labels them.
"""

import re
import shlex
from collections.abc import Mapping

from lab.deployments.formats.settings import LogPath
from lab.deployments.writer_pods import LAB_NAMESPACE, LABELLED_NAMESPACE, NAME_LABEL, WriterPods

_NAMESPACE_NAME_LABEL = "kubernetes.io/metadata.name"
_POSITIVE_REQUIREMENT = re.compile(
    r"(?:^|,)\s*(?P<key>[\w./-]+)\s*"  # team
    r"(?:==?\s*(?P<value>[\w.-]*)"  # team=shop
    r"|\sin\s*\((?P<values>[^)]*)\))?"  # team in (a, b)
    r"\s*(?=,|$)"
)


def missing_options(path: LogPath, writers: WriterPods) -> list[str]:
    """Return the options with which the writers pass the selectors of a config's file input.

    For the pod selector `team=shop`, that is `["--writer-label team=shop"]`.
    """
    selectors = path.filters
    for_pods = _missing_labels(selectors.pod_labels, writers.all_labels)
    for_namespace = _missing_labels(selectors.namespace_labels, writers.all_namespace_labels)

    options = ["--writer-label " + shlex.quote(f"{key}={value}") for key, value in for_pods]
    for key, value in for_namespace:
        if key == _NAMESPACE_NAME_LABEL:
            options.append(f"--writer-namespace {value}")
        else:
            options.append(f"--writer-namespace-label {key}={value}")

    # In its own namespace, the lab finds its pods by the name label, so the writers must move.
    # Either option for the namespace already moves them.
    stays_in_lab = writers.namespace == LAB_NAMESPACE and not for_namespace
    if stays_in_lab and any(key == NAME_LABEL for key, _ in for_pods):
        options.append(f"--writer-namespace {LABELLED_NAMESPACE}")
    return options


def _missing_labels(selector: str, labels: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the labels to add so that a selector matches: `[("team", "a")]` for `team in (a)`."""
    # In `team notin (a, b, c)`, b would look like a required key. `team!=` matches nothing below.
    selector = re.sub(r"\snotin\s*\([^)]*\)", "!=", selector)

    missing = []
    for requirement in _POSITIVE_REQUIREMENT.finditer(selector):
        key = requirement["key"]
        if requirement["value"] is not None:
            allowed = [requirement["value"]]
        else:
            allowed = re.findall(r"[\w.-]+", requirement["values"] or "")

        if allowed and labels.get(key) not in allowed:
            missing.append((key, allowed[0]))
        elif key not in labels:
            missing.append((key, "true"))  # Only the key is required, so any value will do.
    return missing
