"""Tells for each file input of a config whether a test covers it.

An input is covered if it reads the logs of the *writers*, the pods that write the test's lines. Its
path must match the writers' files, and its filters must let them pass. Otherwise the user is told
which options would help:

    The path /var/log/pods/shop_*/*/*.log (a.conf, line 3) gets no line.
    To test it, use --writer-namespace shop.
"""

import re
from contextlib import suppress
from dataclasses import dataclass, field, replace

from lab.core.errors import Refused
from lab.logs.formats.pod_rules import compiled
from lab.logs.formats.settings import LogPath
from lab.logs.inputs import logs
from lab.logs.inputs.container import Container
from lab.logs.inputs.label_selectors import missing_options
from lab.logs.inputs.writer_options import words_in
from lab.logs.writer_pods import LABELLED_NAMESPACE, WriterPods

_FIELD_REQUIREMENT = re.compile(r"metadata\.(namespace|name)\s*(!=|==?)\s*([\w.-]+)")
"""This matches a part of a field selector, such as `metadata.namespace!=kube-system`."""


@dataclass(slots=True)
class Coverage:
    """Holds sentences about what a test covers, and the `options` without which no line arrives."""

    tested: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)


def judge_inputs(
    container: Container, paths: list[LogPath], matching: list[LogPath], writers: WriterPods
) -> Coverage:
    """Judge all `paths` of a config. Those in `matching` have a pattern for the writers' logs."""
    coverage = Coverage()
    for path in paths:
        title = f"{path.pattern} ({path.pattern.where})"
        if path in matching:
            if warning := _symlink_warning(container, path, writers.namespace):
                coverage.warnings.append(warning)
            elif _failed_filter(path, writers) is None:
                coverage.tested.append(title)
                continue

        options = _needed_options(container, path, writers)
        if path not in matching and (option := logs.namespace_option(container, path)):
            options = [option, *options]
        advice = f" To test it, use {' '.join(dict.fromkeys(options))}." if options else ""
        coverage.untested.append(f"The path {title} gets no line.{advice}")

    filtered = [path for path in matching if _failed_filter(path, writers)]
    if filtered and not coverage.tested:
        warning, coverage.options = _explain_no_lines(container, filtered, writers)
        coverage.warnings.insert(0, warning)
    return coverage


def _explain_no_lines(
    container: Container, filtered: list[LogPath], writers: WriterPods
) -> tuple[str, list[str]]:
    """Return a warning, and the options that open the first path for which any help."""
    start = "No line arrives, because the config selects pods by"
    for path in filtered:
        if options := _needed_options(container, path, writers):
            return f"{start} {_failed_filter(path, writers)}. Add {' '.join(options)}", options

    path = filtered[0]
    advice = f"Remove that filter ({path.pattern.where}) for the test."
    return f"{start} {_failed_filter(path, writers)}. {advice}", []


def _failed_filter(path: LogPath, writers: WriterPods) -> str | None:
    """Return by what an input skips the writers: "namespace", "name", "file name" or "label"."""
    if failed := _failed_name_filter(path, writers.namespace):
        return failed
    return "label" if missing_options(path, writers) else None


def _failed_name_filter(path: LogPath, namespace: str) -> str | None:
    """Check only the filters for the names of the namespace, the pod and the log file."""
    for field_name, operator, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields):
        # A pod's name in a selector is taken not to be a writer's.
        is_equal = field_name == "namespace" and value == namespace
        must_be_equal = operator != "!="
        if is_equal != must_be_equal:
            return str(field_name)

    file = logs.matched_file(path, namespace)
    return "file name" if file and _skips_file(path, file) else None


def _skips_file(path: LogPath, file: str) -> bool:
    """Apply the input's regular expressions. One that the lab cannot evaluate skips nothing."""
    excluded = map(compiled, path.filters.excluded_files)
    if any(pattern and pattern.search(file) for pattern in excluded):
        return True

    included = list(map(compiled, path.filters.included_files))
    if not included:
        return False
    return all(pattern and not pattern.search(file) for pattern in included)


def _needed_options(container: Container, path: LogPath, writers: WriterPods) -> list[str]:
    """Return the options with which the writers pass an input's filters, if any help.

    If their namespace is the obstacle, each word of the filters is tried as a namespace.
    """
    if not _failed_name_filter(path, writers.namespace):
        return missing_options(path, writers)

    field_values = [value for _, _, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields)]
    words = words_in([*path.filters.included_files, *field_values])
    namespaces = [part for word in words for part in re.split(r"[_.]", word)]
    matches_now = logs.reads_writers(container, path, writers.namespace)

    for namespace in [*namespaces, LABELLED_NAMESPACE]:
        loses_match = matches_now and not logs.reads_writers(container, path, namespace)
        if not loses_match and not _failed_name_filter(path, namespace):
            with suppress(Refused):  # The word may not be a valid namespace.
                moved = replace(writers, namespace=namespace)
                return [f"--writer-namespace {namespace}", *missing_options(path, moved)]
    return []


def _symlink_warning(container: Container, path: LogPath, namespace: str) -> str | None:
    """Return a warning if an input finds the symlinks to the writers' logs, but not the logs."""
    start = f"The files in {logs.LINKS_FOLDER} are links, and the input ({path.pattern.where})"
    if logs.skips_links(container, path, namespace):
        return f"{start} skips links. Turn on `symlinks`."

    target, link = logs.writer_files(namespace)
    finds_link = path.filters.included_files and logs.matched_file(path, namespace) == link
    if finds_link and not _skips_file(path, link) and _skips_file(path, target):
        return (
            f"{start} skips their targets. "
            f"Let `include_files` also match the files in {logs.PODS_FOLDER}/{namespace}_*/."
        )
    return None
