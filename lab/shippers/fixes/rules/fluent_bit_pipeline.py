"""Follows the tags of the pods' lines to Fluent Bit's outputs."""

import re
from dataclasses import dataclass
from fnmatch import fnmatchcase

from lab.logs.formats.tree import Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.pod_logs import pod_log_inputs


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


def pod_log_pipeline(config: ShipperConfig, whole: Pipeline) -> Pipeline:
    """Return the inputs that read the pods' logs, and the filters and outputs that can get their lines."""
    inputs = pod_log_inputs(config.container, [one for one in whole.inputs if plugin(one) == "tail"], lambda one: entries(one["path"]))
    return downstream_of(inputs, whole)


def downstream_of(inputs: list[Setting], whole: Pipeline) -> Pipeline:
    """Return these inputs with the filters and outputs that can get their lines, also under a rewritten tag."""
    tags = {tag for one in inputs for tag in _tags(one)}
    rewriters = [one for one in whole.filters if plugin(one) == "rewrite_tag"]
    for _ in rewriters:  # A new tag may match another of these filters.
        rules = [rule.split() for one in rewriters if _takes(one, tags) for rule in one["rule"].texts()]
        tags |= {re.sub(r"\$.*", "*", rule[-2]) for rule in rules if len(rule) >= 4}
    filters, outputs = ([one for one in sections if _takes(one, tags)] for sections in (whole.filters, whole.outputs))
    return Pipeline(whole.service, inputs, filters, outputs)


def _tags(source: Setting) -> list[str]:
    """Return an input's tags, with a star for each part that is known only at run time. `tail` puts the file's path at its own star."""
    tag = source["tag"].text()
    if not tag:
        return [f"{plugin(source)}.*"]
    paths = [re.sub(r"\?|\[.*?\]", "*", path).strip("/").replace("/", ".") for path in entries(source["path"])]
    return [re.sub(r"<\w+>", "*", tag.replace("*", path)) for path in (paths if plugin(source) == "tail" else ["*"])]


def _takes(settings: Setting, tags: set[str]) -> bool:
    """Return whether a filter or an output can match one of these tags. Of a regular expression, only the fixed start counts."""
    patterns = [settings["match"].text()]
    if expression := settings["match_regex"].text():
        start = re.match(r"\^?((?:(?:[\w-]|\\\.)(?![*?{]))*)", expression)
        patterns.append((start[1].replace("\\", "") if start and "|" not in expression else "") + "*")
    # An output without a pattern gets its lines by an input's `routes`, or as the only output.
    return not any(patterns) or any(_overlap(pattern, tag) for pattern in filter(None, patterns) for tag in tags)


def _overlap(first: str, second: str) -> bool:
    """Return whether some text matches both patterns."""
    if "*" not in first or "*" not in second:
        return fnmatchcase(first, second) or fnmatchcase(second, first)
    starts, ends = (sorted((first.split("*")[end], second.split("*")[end]), key=len) for end in (0, -1))
    return starts[1].startswith(starts[0]) and ends[1].endswith(ends[0])
