"""Tells for each file input of a config whether a test covers it.

An input is covered if it reads the logs of the *writers*, the pods that write the test's lines. Its
path must match the writers' files, and its filters must let them pass. Otherwise the user is told
which options would help:

    The path /var/log/pods/shop_*/*/*.log (a.conf, line 3) gets no line.
    To test it, use --writer-namespace shop.
"""

import re
from dataclasses import dataclass, field, replace

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.pod_rules import PodRule, compiled
from lab.deployments.formats.settings import LogPath
from lab.deployments.inputs.coverage import writer_logs
from lab.deployments.inputs.coverage.label_selectors import missing_options
from lab.deployments.inputs.coverage.writer_options import find_options, words_in
from lab.deployments.inputs.objects.container import Container
from lab.deployments.writer_pods import LABELLED_NAMESPACE, OPTIONS, WriterPods

_FIELD_REQUIREMENT = re.compile(r"metadata\.(namespace|name)\s*(!=|==?)\s*([\w.-]+)")
"""This matches a part of a field selector, such as `metadata.namespace!=kube-system`."""


@dataclass(slots=True)
class Coverage:
    """Holds sentences for the user about what a test covers."""

    tested: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)  # Without these flags, no line arrives.


def judge_inputs(
    container: Container, paths: list[LogPath], matching: list[LogPath], writers: WriterPods
) -> Coverage:
    """Judge all `paths` of a config. Those in `matching` have a pattern for the writers' logs."""
    coverage = Coverage()
    doubts = []
    for path in paths:
        title = f"{path.pattern} ({path.pattern.where})"
        is_matching = path in matching
        link_warning = _symlink_warning(container, path, writers.namespace) if is_matching else None
        if link_warning:
            coverage.warnings.append(link_warning)

        if not is_matching or link_warning or _failed_filter(path, writers):
            advice = _advice_for_path(container, path, writers, is_matching=is_matching)
            coverage.untested.append(f"The path {title} gets no line.{advice}")
        elif path.filters.condition.holds(writers) is None:
            doubts.append(
                f"The path {title} has a condition, and the lab cannot tell whether it selects "
                f"the writers. If it gets no line, use {OPTIONS}."
            )
        else:
            coverage.tested.append(title)

    filtered = [path for path in matching if _failed_filter(path, writers)]
    if coverage.tested:
        coverage.untested += doubts
    elif doubts:
        coverage.warnings += doubts
    elif filtered:
        warning, coverage.options = _explain_no_lines(container, filtered, writers)
        coverage.warnings.insert(0, warning)
    return coverage


def _advice_for_path(
    container: Container, path: LogPath, writers: WriterPods, *, is_matching: bool
) -> str:
    options = _needed_options(container, path, writers)
    if not is_matching and (option := writer_logs.namespace_option(container, path)):
        options = [option, *options]
    return f" To test it, use {' '.join(dict.fromkeys(options))}." if options else ""


def _explain_no_lines(
    container: Container, filtered: list[LogPath], writers: WriterPods
) -> tuple[str, list[str]]:
    """Return a warning that all paths filter the writers out, and flags that fix one of them."""
    start = "No line arrives, because the config selects pods by"
    for path in filtered:
        if options := _needed_options(container, path, writers):
            return f"{start} {_failed_filter(path, writers)}. Add {' '.join(options)}", options

    path = filtered[0]
    advice = f"Remove that filter ({path.pattern.where}) for the test."
    return f"{start} {_failed_filter(path, writers)}. {advice}", []


def _failed_filter(path: LogPath, writers: WriterPods) -> str | None:
    """Return by what an input skips the writers, such as "namespace", "file name" or "label"."""
    if failed := _failed_name_filter(path, writers.namespace):
        return failed
    condition = path.filters.condition
    if condition.holds(writers) is False:
        return join_with_and(list(map(str, condition.fields))) or "a template"
    return "label" if missing_options(path, writers) else None


def _failed_name_filter(path: LogPath, namespace: str) -> str | None:
    """Check only the filters for the names of the namespace, the pod and the log file."""
    for field_name, operator, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields):
        excludes_value = operator == "!="
        if field_name == "name" and not excludes_value:  # It asks for one pod, which is no writer.
            return "name"
        if field_name == "namespace":
            is_selected = namespace != value if excludes_value else namespace == value
            if not is_selected:
                return "namespace"

    file = writer_logs.matched_file(path, namespace)
    return "file name" if file and _skips_file(path, file) else None


def _skips_file(path: LogPath, file: str) -> bool:
    """Apply the input's regular expressions. One that the lab cannot evaluate skips nothing."""
    excluded = map(compiled, path.filters.excluded_files)
    if any(pattern is not None and pattern.search(file) for pattern in excluded):
        return True

    included = map(compiled, path.filters.included_files)
    may_be_included = any(pattern is None or pattern.search(file) for pattern in included)
    return bool(path.filters.included_files) and not may_be_included


def _needed_options(container: Container, path: LogPath, writers: WriterPods) -> list[str]:
    """Return the options with which the writers pass an input's filters, or [] if none help."""
    if not _failed_name_filter(path, writers.namespace):
        for_condition = find_options([PodRule(path.pattern, path.filters.condition)], writers)
        return [*(for_condition or []), *missing_options(path, writers)]

    candidates = _candidate_namespaces(path)
    if writer_logs.reads_writers(container, path, writers.namespace):
        # The path itself must still match after the move.
        candidates = [
            name for name in candidates if writer_logs.reads_writers(container, path, name)
        ]

    for namespace in candidates:
        if _failed_name_filter(path, namespace):
            continue
        try:
            moved = replace(writers, namespace=namespace)
        except Refused:  # The word is not a valid namespace.
            continue
        return [f"--writer-namespace {namespace}", *missing_options(path, moved)]
    return []


def _candidate_namespaces(path: LogPath) -> list[str]:
    """Return the words in an input's filters, such as "shop" and "log" for `_shop_.*log`."""
    field_values = [value for _, _, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields)]
    words = words_in([*path.filters.included_files, *field_values])
    namespaces = [part for word in words for part in re.split(r"[_.]", word)]
    return [*namespaces, LABELLED_NAMESPACE]  # Any other name passes a filter that only excludes.


def _symlink_warning(container: Container, path: LogPath, namespace: str) -> str | None:
    """Return a warning if an input finds the symlinks to the writers' logs, but not the logs."""
    start = (
        f"The files in {writer_logs.LINKS_FOLDER} are links, and the input ({path.pattern.where})"
    )
    if writer_logs.skips_links(container, path, namespace):
        return f"{start} skips links. Turn on `symlinks`."

    target, link = writer_logs.writer_files(namespace)
    finds_link = writer_logs.matched_file(path, namespace) == link
    accepts_only_link = not _skips_file(path, link) and _skips_file(path, target)
    if path.filters.included_files and finds_link and accepts_only_link:
        return (
            f"{start} skips their targets. "
            "Let `include_files` also match the files in "
            f"{writer_logs.PODS_FOLDER}/{namespace}_*/."
        )
    return None
