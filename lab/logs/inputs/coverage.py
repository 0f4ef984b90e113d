"""Judges each input by its own filters: whether it reads the writers' logs, and with which options it would."""

import re
from contextlib import suppress
from dataclasses import dataclass, field, replace

from lab.core.errors import Refused
from lab.logs.formats.pod_rules import compiled
from lab.logs.formats.settings import LogPath
from lab.logs.inputs.container import Container
from lab.logs.inputs.label_selectors import missing_options
from lab.logs.inputs.logs import LINKS_FOLDER, PODS_FOLDER, matched_file, namespace_option, reads_writers, skips_links, writer_files
from lab.logs.inputs.writer_selection import words_in
from lab.logs.writer_pods import LABELLED_NAMESPACE, WriterPods

_FIELD_REQUIREMENT = re.compile(r"metadata\.(namespace|name)\s*(!=|==?)\s*([\w.-]+)")


@dataclass(slots=True)
class InputCoverage:
    """Holds the plan's sentences about the inputs, and the options without which none reads the writers' logs."""

    tested: list[str] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    options: list[str] = field(default_factory=list)


def judge_inputs(container: Container, paths: list[LogPath], reading: list[LogPath], writers: WriterPods) -> InputCoverage:
    """Judge all paths of a config. The glob patterns of those in `reading` match the writers' logs."""
    coverage = InputCoverage()
    for path in paths:
        title = f"{path.pattern} ({path.pattern.where})"
        warning = _link_warning(container, path, writers) if path in reading else ""
        coverage.warnings += [warning] if warning else []
        if path in reading and not warning and not _skips_by(path, writers):
            coverage.tested.append(title)
            continue
        options = [*([] if path in reading else [namespace_option(container, path)]), *_options(container, path, writers)]
        advice = " ".join(dict.fromkeys(options)).strip()
        coverage.untested.append(f"The path {title} gets no line." + (f" To test it, use {advice}." if advice else ""))
    if not coverage.tested and (skipping := [path for path in reading if _skips_by(path, writers)]):
        path = next((path for path in skipping if _options(container, path, writers)), skipping[0])
        coverage.options = _options(container, path, writers)
        advice = f"Add {' '.join(coverage.options)}" if coverage.options else f"Remove that filter ({path.pattern.where}) for the test."
        coverage.warnings.insert(0, f"No line arrives, because the config selects pods by {_skips_by(path, writers)}. {advice}")
    return coverage


def _skips_by(path: LogPath, writers: WriterPods) -> str:
    """Return the criterion by which this input skips the writers, or an empty text."""
    return _skips_namespace_by(path, writers.namespace) or ("label" if missing_options(path, writers) else "")


def _skips_namespace_by(path: LogPath, namespace: str) -> str:
    for name, operator, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields):
        if ((name, value) == ("namespace", namespace)) == (operator == "!="):
            return str(name)
    file = matched_file(path, namespace)
    return "file name" if file and _skips_file(path, file) else ""


def _skips_file(path: LogPath, file: str) -> bool:
    """Apply the input's regular expressions. One that the lab cannot evaluate skips nothing."""
    if any(pattern and pattern.search(file) for pattern in map(compiled, path.filters.excluded_files)):
        return True
    included = list(map(compiled, path.filters.included_files))
    return bool(included) and all(pattern and not pattern.search(file) for pattern in included)


def _options(container: Container, path: LogPath, writers: WriterPods) -> list[str]:
    """Return the options with which the writers pass this input's filters. The list is empty if none is needed, or none helps."""
    if not _skips_namespace_by(path, writers.namespace):
        return missing_options(path, writers)
    words = words_in([*path.filters.included_files, *(value for *_, value in _FIELD_REQUIREMENT.findall(path.filters.pod_fields))])
    for namespace in [*(part for word in words for part in re.split(r"[_.]", word)), LABELLED_NAMESPACE]:
        still_matches = reads_writers(container, path, namespace) or not reads_writers(container, path, writers.namespace)
        if still_matches and not _skips_namespace_by(path, namespace):
            with suppress(Refused):
                return [f"--writer-namespace {namespace}", *missing_options(path, replace(writers, namespace=namespace))]
    return []


def _link_warning(container: Container, path: LogPath, writers: WriterPods) -> str:
    """Warn if this input finds links to the writers' logs, but does not read their targets."""
    start = f"The files in {LINKS_FOLDER} are links, and the input ({path.pattern.where})"
    if skips_links(container, path, writers.namespace):
        return f"{start} skips links. Turn on `symlinks`."
    target, link = writer_files(writers.namespace)
    is_link_read = path.filters.included_files and matched_file(path, writers.namespace) == link and not _skips_file(path, link)
    if is_link_read and _skips_file(path, target):
        return f"{start} skips their targets. Let `include_files` also match the files in {PODS_FOLDER}/{writers.namespace}_*/."
    return ""
