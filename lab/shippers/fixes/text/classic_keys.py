"""Edits the lines of one key in a section of Fluent Bit's classic syntax.

A key may have several lines, which are treated as a list. Appending "b" to `Add` gives:

    [FILTER]              [FILTER]
        Add   a     ->        Add   a
                              Add   b
"""

import re
import statistics
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.fluent_bit_classic import ClassicLine
from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.text.classic_sections import (
    Section,
    read_sections,
    reads_as,
    scalar_text,
)
from lab.shippers.fixes.text.tree_diff import changed_ranges
from lab.shippers.fixes.text.trees import Action, cannot_change

_VALID_KEY = re.compile(r"[^\s#@\[]\S*")
"""A key is one word, which does not start like a comment, a command or a section's header."""
_VALID_VALUE = re.compile(r"\S(?:[^\r\n]*\S)?")
_USE_YAML = "convert the config to YAML"


@dataclass(frozen=True, slots=True, repr=False)
class ClassicEdit:
    """Holds an edit, with the path that the setting would have in the config's YAML form.

    "set" replaces a key's values, and "remove" deletes the key. "append" adds one value if the key
    lacks it, and "drop" deletes one.
    """

    action: Action
    path: KeyPath
    value: Any = None

    def no_such_setting(self) -> Refused:
        return cannot_change(
            self.path, "Fluent Bit's classic syntax has no such setting", _USE_YAML
        )


def edit_key(
    lines: list[str], sections: list[Section], key_path: KeyPath, edit: ClassicEdit
) -> list[str]:
    """Return the file's lines after an edit of a key in these sections.

    `key_path` is `("Add",)` for all lines of that key, or `("Add", 1)` for its second line.
    """
    key = str(key_path[0])
    settings: list[ClassicLine] = []
    for section in sections:
        settings += [setting for setting in section.settings if setting.key.lower() == key.lower()]
    old_texts = [setting.value for setting in settings]

    if len(key_path) == 1:
        values = _edit_all_values(old_texts, edit)
    else:
        values = _edit_one_value(old_texts, key_path[1], edit)

    # In a Helm template, `{{ if }} Flush 1 {{ else }} Flush 5 {{ end }}` has one key on two lines.
    # Either may be rendered, so the new value goes into every branch.
    conditional = {index for section in sections for index in section.conditional}
    has_branches = any(setting.line_index in conditional for setting in settings)
    if has_branches and edit.action == "set" and len(values) == 1:
        values = [values[0] for _ in settings]

    _check_plain(key, values, edit.path)
    new_texts = [_text_for(value, old_texts, edit.path) for value in values]
    if settings:
        return _rewrite_key(lines, settings, new_texts)
    return _add_key(lines, sections[-1], key, new_texts)


def _check_plain(key: str, values: list[Any], path: KeyPath) -> None:
    has_only_scalars = not any(isinstance(value, dict | list | None) for value in values)
    if not has_only_scalars or not _VALID_KEY.fullmatch(key):
        cause = "Fluent Bit's classic syntax has only keys with plain values"
        raise cannot_change(path, cause, _USE_YAML)


def _edit_all_values(old_texts: list[str], edit: ClassicEdit) -> list[Any]:
    match edit.action:
        case "set":
            return list(edit.value) if isinstance(edit.value, list) else [edit.value]
        case "remove":
            return []
        case "append":
            is_present = any(reads_as(text, edit.value) for text in old_texts)
            return old_texts if is_present else [*old_texts, edit.value]
        case "drop":
            return [text for text in old_texts if not reads_as(text, edit.value)]


def _edit_one_value(old_texts: list[str], index: str | int, edit: ClassicEdit) -> list[Any]:
    if isinstance(index, int):
        if edit.action == "remove":
            return [*old_texts[:index], *old_texts[index + 1 :]]
        if edit.action == "set" and 0 <= index <= len(old_texts):
            return [*old_texts[:index], edit.value, *old_texts[index + 1 :]]
    raise edit.no_such_setting()


def _text_for(value: Any, old_texts: list[str], path: KeyPath) -> str:
    """Return a scalar's text. If a line already says `Yes`, True keeps that spelling."""
    for text in old_texts:
        if reads_as(text, value):
            return text

    text = scalar_text(value)
    if not _VALID_VALUE.fullmatch(text):
        cause = "a value in Fluent Bit's classic syntax is one line, without spaces at its ends"
        raise cannot_change(path, cause, "convert it to YAML")
    return text


def _rewrite_key(lines: list[str], settings: list[ClassicLine], new_texts: list[str]) -> list[str]:
    """Change, add and delete the lines of an existing key until they have the new texts.

    From `a b c` to `a x`, the line of `a` stays, that of `b` gets `x`, and that of `c` is deleted.
    """
    lines = list(lines)
    changes = changed_ranges([setting.value for setting in settings], new_texts)
    for change in reversed(changes):  # Working upwards keeps the earlier lines' indexes valid.
        replaced = settings[change.old]
        texts = new_texts[change.new]
        _insert_lines(lines, settings, change.old.stop, texts[len(replaced) :])
        for setting in reversed(replaced[len(texts) :]):
            del lines[setting.line_index]
        for setting, text in zip(replaced, texts, strict=False):
            lines[setting.line_index] = setting.prefix + text + setting.trailing
    return lines


def _insert_lines(
    lines: list[str], settings: list[ClassicLine], settings_above: int, texts: list[str]
) -> None:
    """Insert a line for each text, below the given number of a key's settings."""
    if settings_above:
        neighbour = settings[settings_above - 1]
        index = neighbour.line_index + 1
    else:
        neighbour = settings[0]
        index = neighbour.line_index
    lines[index:index] = [neighbour.prefix + text for text in texts]


def _add_key(lines: list[str], section: Section, key: str, texts: list[str]) -> list[str]:
    """Add a line for each text, after the last setting that no template can leave out."""
    fixed_lines = {line.line_index for line in section.settings} - section.conditional
    index = max(fixed_lines, default=section.line_index) + 1

    prefix = _aligned_prefix(lines, section, key)
    new_lines = [prefix + text for text in texts]
    return [*lines[:index], *new_lines, *lines[index:]]


def _aligned_prefix(lines: list[str], section: Section, key: str) -> str:
    """Return a new key with its spacing, so that its value lines up with the existing ones."""
    neighbours = section.settings
    if not neighbours:  # An empty section follows the first one that has settings.
        neighbours = next((other.settings for other in read_sections(lines) if other.settings), [])
    if not neighbours:
        return f"{section.indent}    {key} "

    indent = neighbours[0].indent
    last_gap = neighbours[-1].gap
    if "\t" in last_gap:  # Tabs have no known width, so copy them from the last setting.
        return indent + key + last_gap
    return indent + f"{key} ".ljust(_usual_key_width(neighbours))


def _usual_key_width(settings: list[ClassicLine]) -> int:
    """Return the most common width of a padded key. A single space after a key is no padding."""
    widths = [len(setting.key + setting.gap) for setting in settings if len(setting.gap) > 1]
    return statistics.mode(widths) if widths else 0
