"""Tells for each input of a config whether the test covers it.

An input is covered if it reads the logs of the *writers*, the pods that write the test's lines.
An *input* is here a part of a config that reads files. Its path must match the writers' files, and
its filters must let them pass. Otherwise the user is told which `--writer-*` options would help.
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
from lab.logs.inputs.writer_selection import words_in
from lab.logs.writer_pods import LABELLED_NAMESPACE, WriterPods

_FIELD_REQUIREMENT = re.compile(r"metadata\.(namespace|name)\s*(!=|==?)\s*([\w.-]+)")


@dataclass(slots=True)
class InputCoverage:
    """Holds sentences for the user about the inputs, and the `options` that any line needs."""

    tested: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)


def judge_inputs(
    container: Container, paths: list[LogPath], reading: list[LogPath], writers: WriterPods
) -> InputCoverage:
    """Judge all `paths` of a config. `reading` has those whose patterns match the writers' logs."""
    coverage = InputCoverage()
    for path in paths:
        title = f"{path.pattern} ({path.pattern.where})"
        options = []
        if path not in reading:
            options.append(logs.namespace_option(container, path))
        elif warning := _symlink_warning(container, path, writers.namespace):
            coverage.warnings.append(warning)
        elif not _skip_criterion(path, writers):
            coverage.tested.append(title)
            continue

        options += _needed_options(container, path, writers)
        sentence = f"The path {title} gets no line."
        if advice := " ".join(dict.fromkeys(options)).strip():
            sentence += f" To test it, use {advice}."
        coverage.untested.append(sentence)

    skipping = [path for path in reading if _skip_criterion(path, writers)]
    if skipping and not coverage.tested:
        solvable = (path for path in skipping if _needed_options(container, path, writers))
        path = next(solvable, skipping[0])
        coverage.options = _needed_options(container, path, writers)
        if coverage.options:
            advice = f"Add {' '.join(coverage.options)}"
        else:
            advice = f"Remove that filter ({path.pattern.where}) for the test."
        cause = f"the config selects pods by {_skip_criterion(path, writers)}"
        coverage.warnings.insert(0, f"No line arrives, because {cause}. {advice}")
    return coverage


def _skip_criterion(path: LogPath, writers: WriterPods) -> str:
    """Return what makes an input skip the writers, such as "label", or "" if it reads them."""
    if criterion := _skip_criterion_ignoring_labels(path, writers.namespace):
        return criterion
    return "label" if missing_options(path, writers) else ""


def _skip_criterion_ignoring_labels(path: LogPath, namespace: str) -> str:
    for name, operator, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields):
        is_equal = name == "namespace" and value == namespace
        is_met = not is_equal if operator == "!=" else is_equal
        if not is_met:
            return str(name)

    file = logs.matched_file(path, namespace)
    return "file name" if file and _skips_file(path, file) else ""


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
    if not _skip_criterion_ignoring_labels(path, writers.namespace):
        return missing_options(path, writers)

    field_values = [value for _, _, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields)]
    words = words_in([*path.filters.included_files, *field_values])
    namespaces = [part for word in words for part in re.split(r"[_.]", word)]
    matches_now = logs.reads_writers(container, path, writers.namespace)

    for namespace in [*namespaces, LABELLED_NAMESPACE]:
        loses_match = matches_now and not logs.reads_writers(container, path, namespace)
        if not loses_match and not _skip_criterion_ignoring_labels(path, namespace):
            with suppress(Refused):  # The word may not be a valid namespace.
                moved = replace(writers, namespace=namespace)
                return [f"--writer-namespace {namespace}", *missing_options(path, moved)]
    return []


def _symlink_warning(container: Container, path: LogPath, namespace: str) -> str:
    """Return a warning if an input finds symlinks to the writers' logs but not the logs, or ""."""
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
    return ""
