"""Follows the pods' lines from Fluent Bit's inputs to its outputs.

Fluent Bit routes by *tag*: an input tags each line, and a filter or an output gets the lines whose
tag fits its `match`. Parts of a tag are known only at run time, so the lab treats tags as patterns
too. An input with the tag `kube.<namespace>` becomes `kube.*`, and so reaches an output that
matches `kube.prod`.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from lab.deployments.formats.fluent_bit import LOCAL_OUTPUTS
from lab.deployments.formats.settings import LogPath
from lab.deployments.formats.tree import Setting
from lab.deployments.inputs.coverage.writer_logs import writer_files
from lab.deployments.inputs.objects.globs import matches
from lab.deployments.topics import patterns_overlap
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.scope import EditScope, log_paths


@dataclass(frozen=True, slots=True, repr=False)
class Pipeline:
    """Holds the sections from all files of a config, or those on the route of some lines."""

    service: Setting
    inputs: list[Setting]
    filters: list[Setting]
    outputs: list[Setting]

    def outputs_of(self, *plugins: str) -> list[Setting]:
        return [output for output in self.outputs if plugin_of(output) in plugins]

    def remote_outputs(self) -> list[Setting]:
        """Return the outputs that send to a server, and so can be down."""
        return [output for output in self.outputs if plugin_of(output) not in LOCAL_OUTPUTS]


def read_pipeline(config: ShipperConfig) -> Pipeline:
    """Return all sections of a config."""
    root = config.root
    return Pipeline(
        root["service"], list(root["inputs"]), list(root["filters"]), list(root["outputs"])
    )


def plugin_of(section: Setting) -> str:
    """Return the name of a section's plugin, such as "tail"."""
    return section["name"].text().lower()


def buffers_on_disk(source: Setting, service: Setting) -> bool:
    """Return whether an input keeps its chunks on disk, and not only in memory."""
    inherited_type = service["storage.type"].text() if service["storage.inherit"].flag() else ""
    storage_type = source["storage.type"].text() or inherited_type
    return storage_type.lower() == "filesystem" and service["storage.path"].exists


def entries_of(setting: Setting) -> list[str]:
    """Return the entries of a list, or of a text with commas."""
    entries = ",".join(setting.texts()).split(",")
    return [entry.strip() for entry in entries if entry.strip()]


def tested_pipeline(scope: EditScope, whole: Pipeline) -> Pipeline:
    """Return the inputs that read the logs of the lab's test pods, and the sections after them."""
    tails = [source for source in whole.inputs if plugin_of(source) == "tail"]
    inputs = scope.tested_inputs(tails, _paths_of)
    test_log_files = writer_files(scope.writers.namespace) if scope.writers else []
    return downstream_of(inputs, whole, test_log_files)


def _paths_of(source: Setting) -> list[LogPath]:
    return log_paths(entries_of(source["path"]), entries_of(source["exclude_path"]))


def downstream_of(inputs: list[Setting], whole: Pipeline, files: Sequence[str] = ()) -> Pipeline:
    """Return some inputs with the filters and outputs that can get their lines.

    If an input reads some of the log `files`, only the lines of those files are followed.
    """
    input_tags = {tag for source in inputs for tag in _tags_of(source, files)}
    tags = _with_rewritten_tags(input_tags, whole.filters)
    filters = [step for step in whole.filters if _can_match(step, tags)]
    outputs = [output for output in whole.outputs if _can_match(output, tags)]
    return Pipeline(whole.service, inputs, filters, outputs)


def _with_rewritten_tags(tags: set[str], filters: list[Setting]) -> set[str]:
    """Add the tags that `rewrite_tag` filters make of these, and of each other's new tags."""
    rewriters = [step for step in filters if plugin_of(step) == "rewrite_tag"]
    reached = [step for step in rewriters if _can_match(step, tags)]
    new_tags = {tag for step in reached for tag in _rewritten_tags(step)} - tags
    return _with_rewritten_tags(tags | new_tags, filters) if new_tags else tags


def _tags_of(source: Setting, files: Sequence[str]) -> list[str]:
    """Return an input's tags, with a star for each part that is known only at run time."""
    written_tag = source["tag"].text()
    if not written_tag:
        return [f"{plugin_of(source)}.*"]

    is_tail = plugin_of(source) == "tail"
    tags = _tail_tags(source, written_tag, files) if is_tail else [written_tag]
    return [re.sub(r"<\w+>", "*", tag) for tag in tags]  # `<pod>` is filled in from a file's name.


def _tail_tags(source: Setting, tag: str, files: Sequence[str]) -> list[str]:
    """Put each path into a tag: `kube.*` and /var/log/a.log give `kube.var.log.a.log`.

    The paths are those of the `files` that the input reads. If it reads none, its patterns serve.
    """
    patterns = entries_of(source["path"])
    read_files = [file for file in files if _matches_any(patterns, file)]
    return [tag.replace("*", _path_in_tag(path)) for path in read_files or patterns]


def _matches_any(patterns: list[str], file: str) -> bool:
    return any(matches(pattern, file) for pattern in patterns)


def _path_in_tag(path: str) -> str:
    """Turn `/var/log/app-?.log` into `var.log.app-*.log`."""
    with_only_stars = re.sub(r"\?|\[.*?\]", "*", path)
    return with_only_stars.strip("/").replace("/", ".")


def _rewritten_tags(rewriter: Setting) -> list[str]:
    """Return each rule's new tag as a pattern, such as `ns.*` for `ns.$TAG[1]`."""
    rules = [rule.split() for rule in rewriter["rule"].texts()]
    # A rule is `KEY REGEX NEW_TAG KEEP`, and its REGEX may contain spaces.
    new_tags = [words[-2] for words in rules if len(words) >= 4]
    return [re.sub(r"\$.*", "*", tag) for tag in new_tags]


def _can_match(section: Setting, tags: set[str]) -> bool:
    """Return whether a filter or an output can get lines with one of these tags."""
    patterns = []
    if pattern := section["match"].text():
        patterns.append(pattern)
    if expression := section["match_regex"].text():
        patterns.append(_literal_start(expression) + "*")

    # An output without a pattern gets its lines by an input's `routes`, or as the only output.
    if not patterns:
        return True
    return any(patterns_overlap(pattern, tag) for pattern in patterns for tag in tags)


def _literal_start(expression: str) -> str:
    r"""Return the text with which every match starts, such as "kube." for `^kube\..*`."""
    if "|" in expression:  # The alternatives may start differently.
        return ""
    literal = r"(?:[\w-]|\\\.)"  # This is a letter, a digit, a dash or an escaped dot.
    not_optional = r"(?![*?{])"
    start = re.match(rf"\^?((?:{literal}{not_optional})*)", expression)
    return start[1].replace("\\", "") if start else ""
