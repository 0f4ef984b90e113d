"""Parses and edits Fluent Bit's classic syntax in place. The text may be a part of a config, and may have Go templates."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from lab.logs.formats.text import listed
from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.text.line_ends import like_original, to_unix
from lab.shippers.fixes.text.trees import Action, cannot_change, changed_ranges, plain

_PIPELINE_KINDS = ("input", "filter", "output")
_HEADER = re.compile(r"(\s*)\[(\w+)\]\s*(?:#.*)?")
_SETTING = re.compile(r"(\s*)((?:\{\{.*?\}\}|\S)+)(\s*)(.*?)(\s*)")
_TEMPLATE_BLOCK = re.compile(r"\{\{-?\s*(if|range|with|define|block|end)\b")
_BOOLEANS = {True: ("on", "true", "yes"), False: ("off", "false", "no")}


@dataclass(frozen=True, slots=True, repr=False)
class _Setting:
    """Holds the parts of a line. It is conditional if a template can leave it out of its section."""

    number: int
    is_conditional: bool
    indent: str
    key: str
    gap: str
    value: str
    trailing: str


@dataclass(frozen=True, slots=True, repr=False)
class _Section:
    """Holds a section. `number` is the index of its first line, and `depth` counts the template blocks around it."""

    number: int
    depth: int
    indent: str
    kind: str
    settings: list[_Setting] = field(default_factory=list)


def as_text(value: Any) -> str:
    """Return a scalar as Fluent Bit reads it."""
    return _BOOLEANS[value][0] if isinstance(value, bool) else str(value)


def says(text: str, value: Any) -> bool:
    """Return whether a setting's text is this scalar. Fluent Bit has several words for each boolean."""
    return text.lower() in _BOOLEANS[value] if isinstance(value, bool) else text == str(value)


def is_classic(text: str) -> bool:
    """Return whether a config of Fluent Bit is not YAML."""
    return next((line.lstrip().startswith(("[", "@")) for _, _, line in _statements(to_unix(text).split("\n"))), True)


def parse_classic(text: str) -> dict[str, Any]:
    """Return the tree that the config has in YAML, with each key spelt as in the text. A repeated key has a list of texts."""
    lines = to_unix(text).split("\n")
    tree: dict[str, Any] = {}
    for _, _, line in _statements(lines):
        command, argument = [*line.strip().split(None, 1), ""][:2]
        if command.upper() == "@INCLUDE":
            tree.setdefault("includes", []).append(argument)
        elif command.upper() == "@SET":
            name, _, value = argument.partition("=")
            tree.setdefault("env", {})[name.strip()] = value.strip()
    sections = _sections(lines)
    if services := [section for section in sections if section.kind == "service"]:
        tree["service"] = _mapping(services)
    for section in (section for section in sections if section.kind != "service"):
        holder = tree.setdefault("pipeline", {}) if section.kind in _PIPELINE_KINDS else tree
        holder.setdefault(f"{section.kind}s", []).append(_mapping([section]))
    return tree


def edit_classic(text: str, action: Action, path: KeyPath, value: Any = None) -> str:
    """Return the text after an edit, with only those lines changed that must change. A list stands for a repeated key.

    Raises:
        Refused: the section does not exist, or the classic syntax cannot express the value.
    """
    unix = to_unix(text)
    lines = unix.removesuffix("\n").split("\n") if unix else []
    edited = _edit(lines, action, path, plain(value))
    if edited == lines:
        return text
    return like_original(text, "\n".join(edited) + ("\n" if edited and (not unix or unix.endswith("\n")) else ""))


def _statements(lines: list[str]) -> Iterator[tuple[int, int, str]]:
    """Yield the index, the template depth and the text of each line that is neither empty, a comment nor a template's own."""
    depth, in_template = 0, False
    for number, line in enumerate(lines):
        if line.strip() and not in_template and not line.lstrip().startswith(("#", "{{")):
            yield number, depth, line
        depth += sum(-1 if word == "end" else 1 for word in _TEMPLATE_BLOCK.findall(line))
        if in_template or line.lstrip().startswith("{{"):
            in_template = line.rfind("{{") > line.rfind("}}") or (in_template and "}}" not in line)


def _sections(lines: list[str]) -> list[_Section]:
    sections: list[_Section] = []
    for number, depth, line in _statements(lines):
        if header := _HEADER.fullmatch(line):
            sections.append(_Section(number, depth, header[1], header[2].lower()))
        elif sections and not line.lstrip().startswith("@") and (parts := _SETTING.fullmatch(line)):
            sections[-1].settings.append(_Setting(number, depth > sections[-1].depth, *parts.groups()))
    return sections


def _mapping(sections: list[_Section]) -> dict[str, Any]:
    by_key: dict[str, list[_Setting]] = {}
    for setting in (setting for section in sections for setting in section.settings):
        by_key.setdefault(setting.key.lower(), []).append(setting)
    return {found[0].key: found[0].value if len(found) == 1 else [setting.value for setting in found] for found in by_key.values()}


def _split(path: KeyPath) -> tuple[str, KeyPath]:
    """Return the kind of section that a path leads to, and the rest of the path, which begins with the section's index."""
    keys = [key.lower() if isinstance(key, str) else key for key in path]
    if keys[:1] == ["service"]:
        return "service", (0, *path[1:])
    start = 1 if keys[:1] == ["pipeline"] else 0
    name = str(keys[start]) if start < len(keys) else ""
    if name.endswith("s") and name != "includes" and (name[:-1] in _PIPELINE_KINDS) == bool(start):
        return name[:-1], path[start + 1 :]
    raise cannot_change(path, "Fluent Bit's classic syntax has no such section")


def _edit(lines: list[str], action: Action, path: KeyPath, value: Any) -> list[str]:
    kind, rest = _split(path)
    sections = _sections(lines)
    of_kind = [section for section in sections if section.kind == kind]
    if not rest and action in ("append", "drop") and isinstance(value, dict):
        equal = [section for section in of_kind if _has_exactly(section, value)]
        if action == "drop":
            return _without(lines, equal)
        return lines if equal else _edit(lines, "set", (*path, len(of_kind)), value)
    if not rest or not isinstance(index := rest[0], int) or len(rest) > 3 or not all(isinstance(key, str) for key in rest[1:2]):
        raise cannot_change(path, "Fluent Bit's classic syntax has no such setting", "convert the config to YAML")
    chosen = of_kind if kind == "service" else of_kind[index : index + 1]  # Fluent Bit merges all [SERVICE] sections.
    if not chosen:
        if action in ("remove", "drop"):
            return lines
        if kind != "service" and (index != len(of_kind) or len(rest) > 1):
            raise cannot_change(path, f"the file has no [{kind.upper()}] section number {index + 1}")
        return _edit(_with_section(lines, sections, kind), action, path, value)
    if len(rest) > 1:
        return _edit_key(lines, chosen, action, path, rest[1:], value)
    return _without(lines, chosen) if action == "remove" else _set_section(lines, chosen, path, value)


def _has_exactly(section: _Section, settings: dict[str, Any]) -> bool:
    found = {key.lower(): listed(texts) for key, texts in _mapping([section]).items()}
    wanted = {key.lower(): listed(values) for key, values in settings.items()}
    return found.keys() == wanted.keys() and all(
        len(found[key]) == len(new) and all(map(says, found[key], new)) for key, new in wanted.items()
    )


def _without(lines: list[str], sections: list[_Section]) -> list[str]:
    numbers = {part.number for section in sections for part in section.settings} | {section.number for section in sections}
    return [line for number, line in enumerate(lines) if number not in numbers]


def _with_section(lines: list[str], sections: list[_Section], kind: str) -> list[str]:
    """Return the lines with a new empty section: [SERVICE] before all others, and any other one at the end."""
    header = f"{sections[0].indent if sections else ''}[{kind.upper()}]"
    start = next(
        (number for number, line in enumerate(lines) if line.strip() and not line.lstrip().upper().startswith(("#", "@SET"))), None
    )
    if kind != "service" or start is None:
        return [*lines, *([""] if lines and lines[-1].strip() else []), header]
    while start and lines[start - 1].lstrip().startswith("#"):
        start -= 1
    return [*lines[:start], header, "", *lines[start:]]


def _set_section(lines: list[str], chosen: list[_Section], path: KeyPath, value: Any) -> list[str]:
    if not isinstance(value, dict):
        raise cannot_change(path, "a section needs a mapping of settings")
    for key, item in value.items():
        lines = _edit(lines, "set", (*path, key), item)
    for key in {key.lower() for key in _mapping(chosen)} - {key.lower() for key in value}:
        lines = _edit(lines, "remove", (*path, key), None)
    return lines


def _edit_key(lines: list[str], chosen: list[_Section], action: Action, path: KeyPath, rest: KeyPath, value: Any) -> list[str]:
    """Return the lines after an edit of a key. `rest` is the key, and possibly the index of one of its lines."""
    key = str(rest[0])
    found = [setting for section in chosen for setting in section.settings if setting.key.lower() == key.lower()]
    old = [setting.value for setting in found]
    values = _new_values(old, action, path, rest[1:], value)
    if len(values) == 1 and action == "set" and any(setting.is_conditional for setting in found):
        values *= len(found)  # The lines may be the branches of a template.
    new = [next((text for text in old if says(text, item)), as_text(item)) for item in values]
    if any(isinstance(item, dict | list) or item is None for item in values) or not re.fullmatch(r"[^\s#@\[]\S*", key):
        raise cannot_change(path, "Fluent Bit's classic syntax has only keys with plain values", "convert the config to YAML")
    if any(text not in old and not re.fullmatch(r"\S(?:[^\r\n]*\S)?", text) for text in new):
        raise cannot_change(path, "a value in Fluent Bit's classic syntax is one line, without spaces at its ends", "convert it to YAML")
    lines = lines.copy()
    for start, end, new_start, new_end in reversed(changed_ranges(old, new)):
        replaced, texts = found[start:end], new[new_start:new_end]
        if added := texts[len(replaced) :]:
            neighbour = found[max(end - 1, 0)] if found else None
            number, prefix = (neighbour.number + bool(end), _prefix(neighbour)) if neighbour else _place_for(lines, chosen[-1], key)
            lines[number:number] = [prefix + text for text in added]
        for offset, setting in reversed(list(enumerate(replaced))):
            lines[setting.number : setting.number + 1] = [_prefix(setting) + text + setting.trailing for text in texts[offset : offset + 1]]
    return lines


def _new_values(old: list[str], action: Action, path: KeyPath, indexes: KeyPath, value: Any) -> list[Any]:
    if indexes:
        index = indexes[0]
        if not isinstance(index, int) or action not in ("set", "remove") or (action == "set" and not 0 <= index <= len(old)):
            raise cannot_change(path, "Fluent Bit's classic syntax has no such setting", "convert the config to YAML")
        return [*old[:index], *([value] if action == "set" else []), *old[index + 1 :]]
    if action == "set":
        return list(value) if isinstance(value, list) else [value]
    others = [text for text in old if not says(text, value)]
    if action == "append":
        return [*old, value] if others == old else old
    return others if action == "drop" else []


def _prefix(setting: _Setting) -> str:
    return setting.indent + setting.key + (setting.gap or " ")


def _place_for(lines: list[str], section: _Section, key: str) -> tuple[int, str]:
    """Return the index of a new line in a section, and its text before the value, aligned like the other settings."""
    number = max([section.number, *(setting.number for setting in section.settings if not setting.is_conditional)]) + 1
    models = section.settings or next((other.settings for other in _sections(lines) if other.settings), [])
    if not models:
        return number, f"{section.indent}    {key} "
    if "\t" in models[-1].gap:
        return number, models[0].indent + key + models[-1].gap
    widths = Counter(len(model.key + model.gap) for model in models if len(model.gap) > 1)
    return number, models[0].indent + f"{key} ".ljust(widths.most_common(1)[0][0] if widths else 0)
