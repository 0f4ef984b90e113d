"""Groups the lines of Fluent Bit's classic syntax into the sections that edits address.

The text may be only a part of a config, and may contain the Go templates of a Helm chart. It
parses to the same tree as the config's YAML form, so that one edit fits both:

    [INPUT]
        Name tail    ->    {"pipeline": {"inputs": [{"Name": "tail"}]}}
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from lab.deployments.formats.fluent_bit_classic import PIPELINE_KINDS, ClassicLine, parse_line
from lab.shippers.fixes.text.line_ends import to_unix

BLOCK_KEYWORD = re.compile(r"\{\{-?\s*(if|range|with|define|block|end)\b")
_BOOLEAN_WORDS = {True: ("on", "true", "yes"), False: ("off", "false", "no")}
"""Fluent Bit accepts all these words. The lab writes the first of each group."""


@dataclass(frozen=True, slots=True, repr=False)
class Section:
    """Holds a header such as `[INPUT]`, whose `kind` is "input", and the settings below it.

    `conditional` has the indexes of the lines inside a template block, such as `{{ if }}`, that
    starts below the header. The rendered section may therefore lack them.
    """

    line_index: int
    template_depth: int
    indent: str
    kind: str
    settings: list[ClassicLine] = field(default_factory=list)
    conditional: set[int] = field(default_factory=set)


def is_classic(text: str) -> bool:
    """Return whether a config of Fluent Bit is not YAML. An empty config counts as classic."""
    first, _ = next(_statements(to_unix(text).split("\n")), (None, 0))
    return first is None or first.key.startswith(("[", "@"))


def parse_classic(text: str) -> dict[str, Any]:
    """Return the tree that the config would have in YAML, with each key spelt as in the text."""
    lines = to_unix(text).split("\n")
    tree = _parse_commands(lines)
    sections = read_sections(lines)

    services = [section for section in sections if section.kind == "service"]
    if services:
        tree["service"] = merged_settings(services)

    for section in sections:
        if section.kind == "service":
            continue
        parent = tree.setdefault("pipeline", {}) if section.kind in PIPELINE_KINDS else tree
        parent.setdefault(f"{section.kind}s", []).append(merged_settings([section]))
    return tree


def _parse_commands(lines: list[str]) -> dict[str, Any]:
    """Return the `@INCLUDE` and `@SET` lines, under the keys that they have in YAML."""
    tree: dict[str, Any] = {}
    for line, _ in _statements(lines):
        if line.included is not None:
            tree.setdefault("includes", []).append(line.included)
        elif line.variable:
            tree.setdefault("env", {}).update([line.variable])
    return tree


def read_sections(lines: list[str]) -> list[Section]:
    """Return the sections in the order of the text."""
    sections: list[Section] = []
    for line, depth in _statements(lines):
        if line.kind:
            sections.append(Section(line.line_index, depth, line.indent, line.kind))
        elif sections and not line.key.startswith("@"):
            sections[-1].settings.append(line)
            if depth > sections[-1].template_depth:
                sections[-1].conditional.add(line.line_index)
    return sections


def merged_settings(sections: list[Section]) -> dict[str, Any]:
    """Return the text of each key. A key that is repeated, in any letter case, has a list.

    The lines `Name modify`, `Add a` and `add b` give `{"Name": "modify", "Add": ["a", "b"]}`.
    """
    settings_by_key: dict[str, list[ClassicLine]] = {}
    for section in sections:
        for setting in section.settings:
            settings_by_key.setdefault(setting.key.lower(), []).append(setting)

    merged: dict[str, Any] = {}
    for settings in settings_by_key.values():
        texts = [setting.value for setting in settings]
        merged[settings[0].key] = texts[0] if len(texts) == 1 else texts
    return merged


def _statements(lines: list[str]) -> Iterator[tuple[ClassicLine, int]]:
    """Yield each line that Fluent Bit will read, and the number of template blocks around it.

    A template's *action* is a `{{ ... }}`, which may span lines. A line that starts with one is
    skipped as a whole, even if a setting follows.
    """
    depth = 0
    is_inside_action = False
    for index, line in enumerate(lines):
        if is_inside_action or line.lstrip().startswith("{{"):
            is_inside_action = _leaves_action_open(line)
        elif parsed := parse_line(index, line):
            yield parsed, depth

        depth += block_depth_change(line)


def _leaves_action_open(line: str) -> bool:
    """Return whether a line that starts or continues a `{{` ends before the matching `}}`."""
    return "}}" not in line or line.rfind("{{") > line.rfind("}}")


def block_depth_change(line: str) -> int:
    """Return 1 for a template's `{{ if .tls }}`, -1 for `{{ end }}`, and 0 for a line with both."""
    keywords = BLOCK_KEYWORD.findall(line)
    closed = keywords.count("end")
    opened = len(keywords) - closed
    return opened - closed


def scalar_text(value: Any) -> str:
    """Return a scalar as a config of Fluent Bit spells it, such as "on" for True."""
    if isinstance(value, bool):
        return _BOOLEAN_WORDS[value][0]
    return str(value)


def reads_as(text: str, value: Any) -> bool:
    """Return whether Fluent Bit reads a setting's text as this scalar, such as "Yes" as True."""
    if isinstance(value, bool):
        return text.lower() in _BOOLEAN_WORDS[value]
    return text == str(value)
