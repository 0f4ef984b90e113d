"""Edits the lines of one key in a section of Fluent Bit's classic syntax.

A key may have several lines, which are treated as a list. Appending "b" to `Add` gives:

    [FILTER]              [FILTER]
        Add   a     ->        Add   a
                              Add   b
"""

import re
from collections import Counter
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.text.classic_sections import (
    Section,
    SettingLine,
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
    """Holds an edit, with the path that the setting would have in the config's YAML form."""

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
    settings: list[SettingLine] = []
    for section in sections:
        settings += [setting for setting in section.settings if setting.key.lower() == key.lower()]
    old_texts = [setting.value for setting in settings]

    if len(key_path) == 1:
        values = _edit_all_values(old_texts, edit)
    else:
        values = _edit_one_value(old_texts, key_path[1], edit)

    # The lines may be the branches of a template, and the editor cannot know which is rendered.
    if len(values) == 1 and edit.action == "set" and any(line.is_conditional for line in settings):
        values *= len(settings)

    has_only_scalars = not any(isinstance(item, dict | list | None) for item in values)
    if not has_only_scalars or not _VALID_KEY.fullmatch(key):
        cause = "Fluent Bit's classic syntax has only keys with plain values"
        raise cannot_change(edit.path, cause, _USE_YAML)
    new_texts = [_text_for(item, old_texts, edit.path) for item in values]

    if settings:
        return _rewrite_key(lines, settings, new_texts)
    return _add_key(lines, sections[-1], key, new_texts)


def _edit_all_values(old_texts: list[str], edit: ClassicEdit) -> list[Any]:
    if edit.action == "set":
        return list(edit.value) if isinstance(edit.value, list) else [edit.value]
    if edit.action == "remove":
        return []
    if edit.action == "drop":
        return [text for text in old_texts if not reads_as(text, edit.value)]

    is_listed = any(reads_as(text, edit.value) for text in old_texts)
    return old_texts if is_listed else [*old_texts, edit.value]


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


def _rewrite_key(lines: list[str], settings: list[SettingLine], new_texts: list[str]) -> list[str]:
    """Change, add and delete the lines of an existing key until they have the new texts."""
    # What takes the place of each old line: nothing, one line, or several.
    replacements = {setting.line_index: [lines[setting.line_index]] for setting in settings}

    for change in changed_ranges([setting.value for setting in settings], new_texts):
        replaced = settings[change.old]
        texts = new_texts[change.new]
        for setting, text in zip(replaced, texts, strict=False):
            replacements[setting.line_index] = [setting.prefix + text + setting.trailing]
        for setting in replaced[len(texts) :]:
            replacements[setting.line_index] = []

        added_texts = texts[len(replaced) :]
        if change.old.stop > 0:
            previous = settings[change.old.stop - 1]
            replacements[previous.line_index] += [previous.prefix + text for text in added_texts]
        else:
            first = settings[0]
            replacements[first.line_index][:0] = [first.prefix + text for text in added_texts]

    return [new for index, old in enumerate(lines) for new in replacements.get(index, [old])]


def _add_key(lines: list[str], section: Section, key: str, texts: list[str]) -> list[str]:
    """Add a line for each text, after the last setting that no template can leave out."""
    fixed_lines = [line.line_index for line in section.settings if not line.is_conditional]
    index = max(fixed_lines, default=section.line_index) + 1

    prefix = _aligned_prefix(lines, section, key)
    new_lines = [prefix + text for text in texts]
    return [*lines[:index], *new_lines, *lines[index:]]


def _aligned_prefix(lines: list[str], section: Section, key: str) -> str:
    """Return a new key with its spacing, so that its value lines up with the existing ones."""
    neighbours = section.settings
    if not neighbours:
        neighbours = next((other.settings for other in read_sections(lines) if other.settings), [])
    if not neighbours:
        return f"{section.indent}    {key} "

    indent = neighbours[0].indent
    if "\t" in neighbours[-1].gap:
        return indent + key + neighbours[-1].gap

    widths = Counter(len(line.key + line.gap) for line in neighbours if len(line.gap) > 1)
    usual_width = widths.most_common(1)[0][0] if widths else 0
    return indent + f"{key} ".ljust(usual_width)
