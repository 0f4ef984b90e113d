"""Compares an input's Kubernetes label selectors with the pods that write the test's lines."""

import re
import shlex
from collections.abc import Iterator, Mapping

from lab.logs.formats.settings import LogPath
from lab.logs.writer_pods import LAB_NAMESPACE, LABELLED_NAMESPACE, NAME_LABEL, WriterPods

_NAMESPACE_NAME = "kubernetes.io/metadata.name"
_REQUIREMENT = re.compile(r"(?:^|,)\s*(?P<key>[\w./-]+)\s*(?:==?\s*(?P<value>[\w.-]*)|\sin\s*\((?P<values>[^)]*)\))?\s*(?=,|$)")
"""This matches a requirement that a label exists or has a value. The writers meet the negative ones unless the user labels them."""


def missing_options(path: LogPath, writers: WriterPods) -> list[str]:
    """Return the options without which this input skips the writers."""
    options = [f"--writer-label {shlex.quote(f'{key}={value}')}" for key, value in _unmet(path.filters.pod_labels, writers.all_labels)]
    for key, value in _unmet(path.filters.namespace_labels, writers.all_namespace_labels):
        options.append(f"--writer-namespace {value}" if key == _NAMESPACE_NAME else f"--writer-namespace-label {key}={value}")
    sets_name = any(option.startswith(f"--writer-label {NAME_LABEL}=") for option in options)
    if sets_name and writers.namespace == LAB_NAMESPACE and not any(option.startswith("--writer-namespace") for option in options):
        options.append(f"--writer-namespace {LABELLED_NAMESPACE}")
    return options


def _unmet(selector: str, labels: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield a label for each requirement that the labels do not meet."""
    without_exclusions = re.sub(r"\snotin\s*\([^)]*\)", "!=", selector)
    for match in _REQUIREMENT.finditer(without_exclusions):
        allowed = [match["value"]] if match["value"] is not None else re.findall(r"[\w.-]+", match["values"] or "")
        if match["key"] not in labels or (allowed and labels[match["key"]] not in allowed):
            yield match["key"], allowed[0] if allowed else "true"
