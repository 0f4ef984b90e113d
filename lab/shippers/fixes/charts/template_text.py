"""Carries a change of a rendered text over to the Go templates and the text values that it was rendered from."""

import difflib
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.changes import NotExpressible

Source = KeyPath | Path
"""This names a text: a value of a chart, or a file."""
_ACTION = re.compile(r"\{\{.*?\}\}")
_FILLED_IN = re.compile(r"\{\{.*?\}\}|\$?\$\{[^}]*\}")
"""Helm fills in the first form, and Flux may change the second."""
_ONLY_ACTIONS = re.compile(r"\s*(?:\{\{(?:(?!\}\}).)*\}\}\s*)+")
_VALUE = re.compile(r"\{\{-?\s*\$?\.Values\.([\w.]+)\s*(?:\|\s*(?:quote|int|int64)\s*)?-?\}\}")
_LINES_MIN = 2
"""One equal line, such as `[OUTPUT]`, does not show that a text is a source."""


@dataclass(frozen=True, slots=True)
class _Hunk:
    """Replaces the lines from `start` up to `end`."""

    start: int
    end: int
    lines: Sequence[str]


@dataclass(slots=True)
class Transfer:
    """Holds the new text of each changed source, and for a source the new texts of the `.Values` that it prints."""

    texts: dict[Source, str] = field(default_factory=dict)
    values: dict[tuple[Source, KeyPath], str] = field(default_factory=dict)


def transfer(before: str, after: str, sources: Mapping[Source, str], *, through_values: bool) -> Transfer:
    """Return the changes of the sources after which they render `after` in place of `before`.

    Args:
        before: the rendered text.
        after: the intended text.
        sources: the texts that may have produced some of its lines.
        through_values: whether to keep a line such as `Flush {{ .Values.flush }}`, and to change its value.

    Raises:
        NotExpressible: a changed line comes from none of the sources.
    """
    rendered = before.split("\n")
    lines = {source: _split(text) for source, text in sources.items()}
    origins = _origins(rendered, lines)
    result, placed = Transfer(), list[tuple[Sequence[str], Sequence[str]]]()
    hunks: dict[Source, list[_Hunk]] = {}
    for hunk in _hunks(rendered, after.split("\n")):
        old = [number for number in range(hunk.start, hunk.end) if rendered[number].strip()]
        anchor = _line_locating_hunk(hunk, old, rendered, origins)
        content = (rendered[hunk.start : hunk.end], hunk.lines)
        if anchor is None and content in placed:  # A loop has rendered the same line again.
            continue
        if anchor is None:
            raise NotExpressible("the chart's templates compute a part of the config that must change")
        placed.append(content)
        source, line = origins[anchor]
        if through_values and len(old) == len(hunk.lines) == 1 and (value := _printed_value(lines[source][line], hunk.lines[0])):
            result.values[source, value[0]] = value[1]
            continue
        for number in old:
            _check_replaceable(lines[source][origins[number][1]], rendered[number], hunk.lines)
        new = [_shifted(text, _indent(lines[source][line]) - _indent(rendered[anchor])) for text in hunk.lines]
        start = line + (anchor < hunk.start)
        own = [_Hunk(start, start + bool(old), new), *(_Hunk(origins[number][1], origins[number][1] + 1, ()) for number in old[1:])]
        hunks.setdefault(source, []).extend(own)
    result.texts = {source: _applied(sources[source], own) for source, own in hunks.items()}
    return result


def edit_object(template: str, kind: str, edit: Callable[[str], str]) -> str:
    """Return a template after an edit of its object of one kind. `edit` gets plain YAML, in which words and comments hide the actions."""
    lines = _split(template)
    middle = next((number for number, line in enumerate(lines) if re.fullmatch(rf"kind:\W+{kind}\W*", line)), None)
    if middle is None:
        raise NotExpressible(f"the template has no {kind}")
    separators = [-1, *(number for number, line in enumerate(lines) if line.startswith("---")), len(lines)]
    start, end = max(number for number in separators if number < middle) + 1, min(number for number in separators if number > middle)
    actions = list(dict.fromkeys(_ACTION.findall(template)))

    def hidden(line: str) -> str:
        comment = "#lab-comment " if _ONLY_ACTIONS.fullmatch(line) else ""
        return comment + _ACTION.sub(lambda match: f"lab-action-{actions.index(match[0])}-x", line)

    def shown(line: str) -> str:
        return re.sub(r"lab-action-(\d+)-x", lambda match: actions[int(match[1])], line.removeprefix("#lab-comment "))

    plain = [hidden(line) for line in lines[start:end]]
    hunks = _hunks([*plain, ""], edit("\n".join([*plain, ""])).split("\n"))
    return _applied(template, [_Hunk(start + hunk.start, start + hunk.end, [*map(shown, hunk.lines)]) for hunk in hunks])


def _split(text: str) -> list[str]:
    return text.removeprefix("\ufeff").replace("\r\n", "\n").split("\n")


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip(" "))


def _shifted(line: str, columns: int) -> str:
    return " " * (_indent(line) + columns) + line.lstrip(" ") if line.strip() else ""


def _hunks(before: Sequence[str], after: Sequence[str]) -> Iterator[_Hunk]:
    for tag, start, end, new_start, new_end in difflib.SequenceMatcher(None, before, after, autojunk=False).get_opcodes():
        if tag != "equal" and "".join([*before[start:end], *after[new_start:new_end]]).strip():
            yield _Hunk(start, end, after[new_start:new_end])


def _origins(rendered: Sequence[str], sources: Mapping[Source, Sequence[str]]) -> dict[int, tuple[Source, int]]:
    """Return the source and its line for each rendered line that has one. Values come first, because files may quote them."""
    origins: dict[int, tuple[Source, int]] = {}
    remaining = {
        source: {number: line.strip() for number, line in enumerate(lines) if line.strip() and not _ONLY_ACTIONS.fullmatch(line)}
        for source, lines in sources.items()
    }
    while remaining:
        free = {number: line.strip() for number, line in enumerate(rendered) if line.strip() and number not in origins}
        pairs = {source: _paired(free, lines) for source, lines in remaining.items()}
        remaining = {source: lines for source, lines in remaining.items() if len(pairs[source]) >= _LINES_MIN}
        shares = {source: len(pairs[source]) / len(lines) for source, lines in remaining.items()}
        ranks = {source: (isinstance(source, tuple) and share > 0.5, share == 1, len(pairs[source])) for source, share in shares.items()}
        if ranks:
            best = max(ranks, key=ranks.__getitem__)
            origins |= {number: (best, line) for number, line in pairs[best].items()}
            del remaining[best]
    return origins


def _paired(rendered: Mapping[int, str], source: Mapping[int, str]) -> dict[int, int]:
    """Return the source's line for each rendered line that it can have produced, in the same order. Both have lines by number."""
    numbers, lines, pairs = list(rendered), list(source), dict[int, int]()
    matcher = difflib.SequenceMatcher(None, list(rendered.values()), list(source.values()), autojunk=False)
    for tag, start, end, source_start, source_end in matcher.get_opcodes():
        if tag == "equal":
            pairs.update(zip(numbers[start:end], lines[source_start:source_end], strict=True))
            continue
        order = -1 if start == 0 and end < len(numbers) else 1  # Before the first equal line, the nearest lines are the last ones.
        candidates = numbers[start:end][::order]
        for line in (line for line in lines[source_start:source_end][::order] if _FILLED_IN.search(source[line])):
            pattern = _pattern(source[line])
            if (index := next((index for index, each in enumerate(candidates) if pattern.fullmatch(rendered[each])), None)) is not None:
                pairs[candidates[index]] = line
                candidates = candidates[index + 1 :]
    return pairs


def _pattern(line: str) -> re.Pattern[str]:
    return re.compile("(.*?)".join(map(re.escape, _FILLED_IN.split(line.strip()))))


def _line_locating_hunk(hunk: _Hunk, old: Sequence[int], rendered: Sequence[str], origins: Mapping[int, tuple[Source, int]]) -> int | None:
    """Return the rendered line at whose origin a hunk goes: its first old line, or else a neighbour."""
    if old:
        return old[0] if all(number in origins and origins[number][0] == origins[old[0]][0] for number in old) else None
    above = next((number for number in range(hunk.start - 1, -1, -1) if rendered[number].strip()), None)
    below = next((number for number in range(hunk.end, len(rendered)) if rendered[number].strip()), None)
    return next((number for number in (above, below) if number in origins), None)


def _printed_value(line: str, intended: str) -> tuple[KeyPath, str] | None:
    """Return the only value that a line prints, and the text that it needs for the intended line."""
    value, match = _VALUE.search(line), _pattern(line).fullmatch(intended.strip())
    if not (value and match and len(match.groups()) == 1):
        return None
    word = re.fullmatch(r"[\"']?([\w./-]+)[\"']?", match[1])  # More than a word could hide further settings in the value.
    return (tuple(value[1].split(".")), word[1]) if word else None


def _check_replaceable(line: str, rendered: str, new: Sequence[str]) -> None:
    """Refuse to copy what Helm has filled in, because it may be a secret or differ between clusters."""
    match = _pattern(line).fullmatch(rendered.strip()) if _ACTION.search(line) else None
    if match and any(text and re.search(rf"(?<!\w){re.escape(text)}(?!\w)", "\n".join(new)) for text in match.groups()):
        raise NotExpressible("a line of the config that must change also has a value that the chart fills in")


def _applied(text: str, hunks: Sequence[_Hunk]) -> str:
    """Return a text after these hunks, with its byte order mark and its line ends."""
    mark, ending = "\ufeff" * text.startswith("\ufeff"), "\r\n" if "\r\n" in text else "\n"
    plain, lines = _split(text), re.findall(r"[^\n]*\n", text.removeprefix(mark) + ending)
    moved = [_Hunk(at := _outside_blocks(plain, hunk), at, hunk.lines) if hunk.start == hunk.end else hunk for hunk in hunks]
    for hunk in sorted(moved, key=lambda hunk: (hunk.start, hunk.end))[::-1]:
        lines[hunk.start : hunk.end] = [line + ending for line in hunk.lines]
    return mark + "".join(lines).removesuffix(ending)


def _outside_blocks(lines: Sequence[str], hunk: _Hunk) -> int:
    """Return where to insert lines, so that they are not a part of an `if` or an `include` that belongs to the line above."""
    indent = next((_indent(line) for line in hunk.lines if line.strip()), 0)
    depth = 0
    for line in reversed(lines[: hunk.start]):
        if line.strip() and _indent(line) < indent and not _ONLY_ACTIONS.fullmatch(line):
            break
        depth += _opened_blocks(line)
    position = hunk.start
    while position < len(lines) and ((indent and depth > 0) or _prints_below(lines[position], indent)):
        depth += _opened_blocks(lines[position])
        position += 1
    return position


def _opened_blocks(line: str) -> int:
    return len(re.findall(r"\{\{-?\s*(?:if|with|range|define|block)\b", line)) - len(re.findall(r"\{\{-?\s*end\b", line))


def _prints_below(line: str, indent: int) -> bool:
    match = re.search(r"indent (\d+)", line)
    return bool(match and _ONLY_ACTIONS.fullmatch(line) and int(match[1]) > indent)
