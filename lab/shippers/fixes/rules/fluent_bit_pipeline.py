"""Follows the tags of the pods' lines to Fluent Bit's outputs."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from lab.logs.formats.fluent_bit import LOCAL_OUTPUTS
from lab.logs.formats.tree import Setting
from lab.logs.inputs.globs import matches
from lab.logs.inputs.logs import writer_files
from lab.logs.topics import patterns_overlap
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.scope import Scope, log_paths


@dataclass(frozen=True, slots=True, repr=False)
class Pipeline:
    """Holds the sections from all files of a config."""

    service: Setting
    inputs: list[Setting]
    filters: list[Setting]
    outputs: list[Setting]


def read_pipeline(config: ShipperConfig) -> Pipeline:
    """Return all sections."""
    return Pipeline(config.root["service"], *(list(config.root[kind]) for kind in ("inputs", "filters", "outputs")))


def plugin(settings: Setting) -> str:
    """Return the name of a section's plugin."""
    return settings["name"].text().lower()


def entries(setting: Setting) -> list[str]:
    """Return the entries of a list, or of a text with commas."""
    return [entry.strip() for text in setting.texts() for entry in text.split(",") if entry.strip()]


def remote(outputs: list[Setting]) -> list[Setting]:
    """Return the outputs that send to a server, and so can be down."""
    return [output for output in outputs if plugin(output) not in LOCAL_OUTPUTS]


def pod_log_pipeline(scope: Scope, whole: Pipeline) -> Pipeline:
    """Return the inputs that get the test's lines, and the filters and outputs that can get them."""
    tails = [one for one in whole.inputs if plugin(one) == "tail"]
    inputs = scope.inputs(tails, lambda one: log_paths(entries(one["path"]), entries(one["exclude_path"])))
    return downstream_of(inputs, whole, writer_files(scope.namespace) if scope.namespace else [])


def downstream_of(inputs: list[Setting], whole: Pipeline, files: Sequence[str] = ()) -> Pipeline:
    """Return these inputs with the filters and outputs that can get their lines, or those of `files`, also under a rewritten tag."""
    tags = {tag for one in inputs for tag in _tags(one, files)}
    rewriters = [one for one in whole.filters if plugin(one) == "rewrite_tag"]
    for _ in rewriters:  # A new tag may match another of these filters.
        rules = [rule.split() for one in rewriters if _takes(one, tags) for rule in one["rule"].texts()]
        tags |= {re.sub(r"\$.*", "*", rule[-2]) for rule in rules if len(rule) >= 4}
    filters, outputs = ([one for one in sections if _takes(one, tags)] for sections in (whole.filters, whole.outputs))
    return Pipeline(whole.service, inputs, filters, outputs)


def _tags(source: Setting, files: Sequence[str]) -> list[str]:
    """Return an input's tags, with a star for each part that is known only at run time. `tail` puts the file's path at its own star."""
    tag = source["tag"].text()
    if not tag:
        return [f"{plugin(source)}.*"]
    patterns = entries(source["path"])
    read = [file for file in files if any(matches(pattern, file) for pattern in patterns)] or patterns
    paths = [re.sub(r"\?|\[.*?\]", "*", path).strip("/").replace("/", ".") for path in read]
    return [re.sub(r"<\w+>", "*", tag.replace("*", path)) for path in (paths if plugin(source) == "tail" else ["*"])]


def _takes(settings: Setting, tags: set[str]) -> bool:
    """Return whether a filter or an output can match one of these tags. Of a regular expression, only the fixed start counts."""
    patterns = [settings["match"].text()]
    if expression := settings["match_regex"].text():
        start = re.match(r"\^?((?:(?:[\w-]|\\\.)(?![*?{]))*)", expression)
        patterns.append((start[1].replace("\\", "") if start and "|" not in expression else "") + "*")
    # An output without a pattern gets its lines by an input's `routes`, or as the only output.
    return not any(patterns) or any(patterns_overlap(pattern, tag) for pattern in filter(None, patterns) for tag in tags)
