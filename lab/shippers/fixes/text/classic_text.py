"""Edits Fluent Bit's classic syntax in place, changing only the lines that must change.

An edit has the path that it would have in the config's YAML form. For example,
`("pipeline", "inputs", 0, "db")` leads to the key `db` of the first `[INPUT]` section. A key may
have several lines, which count as a list.
"""

import re
from collections import Counter
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.text import listed
from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.text.classic_sections import (
    PIPELINE_KINDS,
    Section,
    SettingLine,
    merged_settings,
    read_sections,
    reads_as,
    scalar_text,
)
from lab.shippers.fixes.text.line_ends import restore_line_ends, to_unix
from lab.shippers.fixes.text.tree_diff import changed_ranges
from lab.shippers.fixes.text.trees import Action, cannot_change, plain_copy

_VALID_KEY = re.compile(r"[^\s#@\[]\S*")
_VALID_VALUE = re.compile(r"\S(?:[^\r\n]*\S)?")
_USE_YAML = "convert the config to YAML"


def edit_classic(text: str, action: Action, path: KeyPath, value: Any = None) -> str:
    """Return the text after an edit. `ConfigEdit` describes the actions.

    Raises:
        Refused: the section does not exist, or the classic syntax cannot express the value.
    """
    unix_text = to_unix(text)
    lines = unix_text.removesuffix("\n").split("\n") if unix_text else []
    edited_lines = _edit_lines(lines, action, path, plain_copy(value))
    if edited_lines == lines:
        return text

    edited = "\n".join(edited_lines)
    if edited_lines and (not unix_text or unix_text.endswith("\n")):
        edited += "\n"
    return restore_line_ends(text, edited)


def _no_such_setting(path: KeyPath) -> Refused:
    return cannot_change(path, "Fluent Bit's classic syntax has no such setting", _USE_YAML)


def _split_off_kind(path: KeyPath) -> tuple[str, KeyPath]:
    """Return the kind of section that a path leads to, and the rest from the section's index on."""
    names = [str(key).lower() for key in path]
    if names[:1] == ["service"]:
        return "service", (0, *path[1:])

    is_in_pipeline = names[:1] == ["pipeline"]
    position = 1 if is_in_pipeline else 0
    plural = names[position] if position < len(names) else ""
    kind = plural.removesuffix("s")
    is_list_of_sections = plural.endswith("s") and plural != "includes"
    if is_list_of_sections and (kind in PIPELINE_KINDS) == is_in_pipeline:
        return kind, path[position + 1 :]
    raise cannot_change(path, "Fluent Bit's classic syntax has no such section")


def _edit_lines(lines: list[str], action: Action, path: KeyPath, value: Any) -> list[str]:
    kind, rest = _split_off_kind(path)
    sections = [section for section in read_sections(lines) if section.kind == kind]
    if not rest:
        return _edit_section_list(lines, sections, action, path, value)

    index = rest[0]
    key_path = rest[1:]
    if not isinstance(index, int) or not _is_key_path(key_path):
        raise _no_such_setting(path)

    is_service = kind == "service"  # Fluent Bit merges all [SERVICE] sections.
    targets = sections if is_service else sections[index : index + 1]
    if not targets:
        if action in ("remove", "drop"):
            return lines
        adds_next_section = index == len(sections) and not key_path
        if not (is_service or adds_next_section):
            cause = f"the file has no [{kind.upper()}] section number {index + 1}"
            raise cannot_change(path, cause)
        return _edit_lines(_with_empty_section(lines, kind), action, path, value)

    if key_path:
        return _edit_key(lines, targets, key_path, action, path, value)
    if action == "remove":
        return _without_sections(lines, targets)
    return _replace_settings(lines, targets, path, value)


def _is_key_path(key_path: KeyPath) -> bool:
    """Return whether a path within a section is empty, a key, or a key and one of its lines."""
    return not key_path or (isinstance(key_path[0], str) and len(key_path) <= 2)


def _edit_section_list(
    lines: list[str], sections: list[Section], action: Action, path: KeyPath, value: Any
) -> list[str]:
    """Append or drop a whole section, whose settings are in `value`."""
    if action not in ("append", "drop") or not isinstance(value, dict):
        raise _no_such_setting(path)

    equal_sections = [section for section in sections if _has_exactly(section, value)]
    if action == "drop":
        return _without_sections(lines, equal_sections)
    if equal_sections:
        return lines
    return _edit_lines(lines, "set", (*path, len(sections)), value)


def _has_exactly(section: Section, settings: dict[str, Any]) -> bool:
    written = {key.lower(): listed(texts) for key, texts in merged_settings([section]).items()}
    wanted = {key.lower(): listed(values) for key, values in settings.items()}
    if written.keys() != wanted.keys():
        return False
    return all(
        len(written[key]) == len(values) and all(map(reads_as, written[key], values))
        for key, values in wanted.items()
    )


def _without_sections(lines: list[str], sections: list[Section]) -> list[str]:
    removed = set()
    for section in sections:
        removed.add(section.line_index)
        removed.update(setting.line_index for setting in section.settings)
    return [line for index, line in enumerate(lines) if index not in removed]


def _with_empty_section(lines: list[str], kind: str) -> list[str]:
    """Add a header: [SERVICE] before all other sections, and any other one at the end."""
    sections = read_sections(lines)
    indent = sections[0].indent if sections else ""
    header = f"{indent}[{kind.upper()}]"

    start = _end_of_preamble(lines)
    if kind == "service" and start is not None:
        return [*lines[:start], header, "", *lines[start:]]
    if lines and lines[-1].strip():
        return [*lines, "", header]
    return [*lines, header]


def _end_of_preamble(lines: list[str]) -> int | None:
    """Return the index after the leading comments and `@SET` lines, or None if nothing follows."""
    for index, line in enumerate(lines):
        if line.strip() and not line.lstrip().upper().startswith(("#", "@SET")):
            # A comment directly above a section stays with that section.
            start = index
            while start and lines[start - 1].lstrip().startswith("#"):
                start -= 1
            return start
    return None


def _replace_settings(
    lines: list[str], sections: list[Section], path: KeyPath, settings: Any
) -> list[str]:
    if not isinstance(settings, dict):
        raise cannot_change(path, "a section needs a mapping of settings")

    for key, value in settings.items():
        lines = _edit_lines(lines, "set", (*path, key), value)

    old_keys = {key.lower() for key in merged_settings(sections)}
    new_keys = {key.lower() for key in settings}
    for key in old_keys - new_keys:
        lines = _edit_lines(lines, "remove", (*path, key), None)
    return lines


def _edit_key(
    lines: list[str],
    sections: list[Section],
    key_path: KeyPath,
    action: Action,
    path: KeyPath,
    value: Any,
) -> list[str]:
    """Edit all lines of a key, or the one line whose index follows the key in `key_path`."""
    key = str(key_path[0])
    settings: list[SettingLine] = []
    for section in sections:
        settings += [setting for setting in section.settings if setting.key.lower() == key.lower()]
    old_texts = [setting.value for setting in settings]

    if len(key_path) == 1:
        values = _values_after_edit(old_texts, action, value)
    else:
        values = _values_after_item_edit(old_texts, key_path[1], action, path, value)

    # The lines may be the branches of a template, and the editor cannot know which is rendered.
    if len(values) == 1 and action == "set" and any(line.is_conditional for line in settings):
        values *= len(settings)

    has_only_scalars = not any(isinstance(item, dict | list | None) for item in values)
    if not has_only_scalars or not _VALID_KEY.fullmatch(key):
        cause = "Fluent Bit's classic syntax has only keys with plain values"
        raise cannot_change(path, cause, _USE_YAML)
    new_texts = [_text_for(item, old_texts, path) for item in values]

    if settings:
        return _rewrite_key(lines, settings, new_texts)
    return _add_key(lines, sections[-1], key, new_texts)


def _values_after_edit(old_texts: list[str], action: Action, value: Any) -> list[Any]:
    """Return the value of each line that a key has after an edit of the whole key."""
    if action == "set":
        return list(value) if isinstance(value, list) else [value]
    if action == "remove":
        return []

    other_texts = [text for text in old_texts if not reads_as(text, value)]
    if action == "drop":
        return other_texts
    is_listed = other_texts != old_texts
    return old_texts if is_listed else [*old_texts, value]


def _values_after_item_edit(
    old_texts: list[str], index: str | int, action: Action, path: KeyPath, value: Any
) -> list[Any]:
    """Return the value of each line that a key has after an edit of one of its lines."""
    if not isinstance(index, int):
        raise _no_such_setting(path)
    if action == "remove":
        return [*old_texts[:index], *old_texts[index + 1 :]]
    if action == "set" and 0 <= index <= len(old_texts):
        return [*old_texts[:index], value, *old_texts[index + 1 :]]
    raise _no_such_setting(path)


def _text_for(value: Any, old_texts: list[str], path: KeyPath) -> str:
    """Return a scalar's text, in the file's own spelling if the key already has that value."""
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
    lines = lines.copy()
    old_texts = [setting.value for setting in settings]

    # Going backwards keeps the indexes of the earlier lines valid.
    for change in reversed(changed_ranges(old_texts, new_texts)):
        replaced = settings[change.old]
        texts = new_texts[change.new]

        if change.old.stop == 0:
            neighbour = settings[0]
            index = neighbour.line_index
        else:
            neighbour = settings[change.old.stop - 1]
            index = neighbour.line_index + 1
        lines[index:index] = [neighbour.prefix + text for text in texts[len(replaced) :]]

        for setting in reversed(replaced[len(texts) :]):
            del lines[setting.line_index]
        for setting, text in zip(replaced, texts, strict=False):
            lines[setting.line_index] = setting.prefix + text + setting.trailing
    return lines


def _add_key(lines: list[str], section: Section, key: str, texts: list[str]) -> list[str]:
    """Add a line for each text, after the last setting that no template can leave out."""
    fixed_lines = [line.line_index for line in section.settings if not line.is_conditional]
    index = max(fixed_lines, default=section.line_index) + 1

    prefix = _aligned_prefix(lines, section, key)
    new_lines = [prefix + text for text in texts]
    return [*lines[:index], *new_lines, *lines[index:]]


def _aligned_prefix(lines: list[str], section: Section, key: str) -> str:
    """Return the text before the value of a new key, aligned like the existing settings."""
    models = section.settings
    if not models:
        models = next((other.settings for other in read_sections(lines) if other.settings), [])
    if not models:
        return f"{section.indent}    {key} "

    indent = models[0].indent
    if "\t" in models[-1].gap:
        return indent + key + models[-1].gap

    widths = Counter(len(model.key + model.gap) for model in models if len(model.gap) > 1)
    usual_width = widths.most_common(1)[0][0] if widths else 0
    return indent + f"{key} ".ljust(usual_width)
