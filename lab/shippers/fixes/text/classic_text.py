"""Edits a config in Fluent Bit's classic syntax, changing only the lines that must change.

An edit has the path that it would have in the config's YAML form. For example, setting
`("pipeline", "inputs", 0, "db")` to "/state/tail.db" gives:

    [INPUT]                 [INPUT]
        Name  tail    ->        Name  tail
                                db    /state/tail.db

This module finds, adds and removes sections. `classic_keys` edits the lines within a section.
"""

from typing import Any

from lab.deployments.formats.text import listed
from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.text.classic_keys import ClassicEdit, edit_key
from lab.shippers.fixes.text.classic_sections import (
    Section,
    merged_settings,
    read_sections,
    reads_as,
)
from lab.shippers.fixes.text.line_ends import restore_line_ends, to_unix
from lab.shippers.fixes.text.trees import Action, cannot_change, plain_copy

_NO_TOP_LEVEL_SECTIONS = ("inputs", "filters", "outputs", "includes")
"""The first three belong below `pipeline`, and `@INCLUDE` is not a section."""


def edit_classic(text: str, action: Action, path: KeyPath, value: Any = None) -> str:
    """Return the text after an edit.

    "set" writes a key or a section, and "remove" deletes it. "append" adds one more value of a key,
    or one more section of a kind, and "drop" deletes one that equals `value`.

    Raises:
        Refused: the section does not exist, or the classic syntax cannot express the value.
    """
    unix_text = to_unix(text)
    lines = unix_text.removesuffix("\n").split("\n") if unix_text else []
    edited_lines = _edit_lines(lines, ClassicEdit(action, path, plain_copy(value)))
    if edited_lines == lines:
        return text

    edited = "\n".join(edited_lines)
    if edited_lines and (not unix_text or unix_text.endswith("\n")):
        edited += "\n"
    return restore_line_ends(text, edited)


def _edit_lines(lines: list[str], edit: ClassicEdit) -> list[str]:
    kind, rest = _split_off_kind(edit.path)
    sections = [section for section in read_sections(lines) if section.kind == kind]
    if not rest:
        return _edit_section_list(lines, sections, edit)

    # The rest is `(0,)` for a section, `(0, "Add")` for a key, or `(0, "Add", 1)` for one line.
    index = rest[0]
    key_path = rest[1:]
    is_key_path_valid = not key_path or (isinstance(key_path[0], str) and len(key_path) <= 2)
    if not isinstance(index, int) or not is_key_path_valid:
        raise edit.no_such_setting()

    is_service = kind == "service"  # Fluent Bit merges all [SERVICE] sections.
    targets = sections if is_service else sections[index : index + 1]
    if targets:
        return _edit_sections(lines, targets, key_path, edit)

    if edit.action in ("remove", "drop"):
        return lines
    adds_next_section = index == len(sections) and not key_path
    if is_service or adds_next_section:
        return _edit_lines(_with_empty_section(lines, kind), edit)
    raise cannot_change(edit.path, f"the file has no [{kind.upper()}] section number {index + 1}")


def _edit_sections(
    lines: list[str], sections: list[Section], key_path: KeyPath, edit: ClassicEdit
) -> list[str]:
    if key_path:
        return edit_key(lines, sections, key_path, edit)
    if edit.action == "remove":
        return _without_sections(lines, sections)
    return _replace_settings(lines, sections, edit)


def _split_off_kind(path: KeyPath) -> tuple[str, KeyPath]:
    """Split `("pipeline", "inputs", 0, "db")` into a section's kind, "input", and `(0, "db")`."""
    match [str(key).lower() for key in path]:
        case ["service", *_]:  # YAML has one service, which counts as the first of its kind.
            return "service", (0, *path[1:])
        case ["pipeline", "inputs" | "filters" | "outputs" as plural, *_]:
            return plural.removesuffix("s"), path[2:]
        case [plural, *_] if plural.endswith("s") and plural not in _NO_TOP_LEVEL_SECTIONS:
            return plural.removesuffix("s"), path[1:]  # For example, "parsers" gives [PARSER].
    raise cannot_change(path, "Fluent Bit's classic syntax has no such section")


def _edit_section_list(lines: list[str], sections: list[Section], edit: ClassicEdit) -> list[str]:
    if edit.action not in ("append", "drop") or not isinstance(edit.value, dict):
        raise edit.no_such_setting()

    equal_sections = [section for section in sections if _has_exactly(section, edit.value)]
    if edit.action == "drop":
        return _without_sections(lines, equal_sections)
    if equal_sections:
        return lines
    new_section_path = (*edit.path, len(sections))  # Setting the next index adds a section.
    return _edit_lines(lines, ClassicEdit("set", new_section_path, edit.value))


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


def _replace_settings(lines: list[str], sections: list[Section], edit: ClassicEdit) -> list[str]:
    """Give a section the settings in the edit's value, and remove all its other keys."""
    if not isinstance(edit.value, dict):
        raise cannot_change(edit.path, "a section needs a mapping of settings")

    for key, value in edit.value.items():
        lines = _edit_lines(lines, ClassicEdit("set", (*edit.path, key), value))

    old_keys = {key.lower() for key in merged_settings(sections)}
    new_keys = {key.lower() for key in edit.value}
    for key in old_keys - new_keys:
        lines = _edit_lines(lines, ClassicEdit("remove", (*edit.path, key)))
    return lines
