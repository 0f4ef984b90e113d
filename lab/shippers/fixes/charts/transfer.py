"""Carries a change of a rendered config back to the texts that it was rendered from.

A *source* is such a text: a chart's value with several lines, or a file such as a template. The
lab first traces each rendered line to its *origin*, the line of a source that produced it. For
that, it aligns the config with every source as a diff would, lets the best source claim its lines,
and repeats this with the remaining lines and sources. Each hunk of the config's own diff is then
made at the origin of its lines, in that source's indentation.
"""

import difflib
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.template_text import (
    ACTION,
    Hunk,
    apply_hunks,
    has_own_text,
    hunks_between,
    indent_of,
    split_lines,
)

Source = KeyPath | Path
COMPUTED_BY_TEMPLATES = "the chart's templates compute a part of the config that must change"

_FILLED_IN = re.compile(r"\{\{.*?\}\}|\$?\$\{[^}]*\}")
"""Helm fills in the first form, and Flux may change the second."""
_PRINTS_VALUE = re.compile(
    r"\{\{-?\s*\$?\.Values\.([\w.]+)\s*(?:\|\s*(?:quote|int|int64)\s*)?-?\}\}"
)
_SHARED_LINES_MIN = 2
"""One equal line, such as `[OUTPUT]`, does not show that a text is a source."""

_Lines = Mapping[int, str]
"""This has some lines of a text by their index, without their indentation."""


@dataclass(frozen=True, slots=True, repr=False)
class Transfer:
    """Holds the changes of the sources.

    Args:
        texts: the new text of each changed source.
        printed_values: the new text for a path below `.Values` that a source prints.
    """

    texts: dict[Source, str]
    printed_values: dict[tuple[Source, KeyPath], str]


@dataclass(frozen=True, slots=True, repr=False)
class _SourceLine:
    source: Source
    index: int
    text: str


def transfer(
    before: str, after: str, sources: Mapping[Source, str], *, through_values: bool
) -> Transfer:
    """Return the changes of the sources after which they render `after` in place of `before`.

    With `through_values`, a line such as `Flush {{ .Values.flush }}` stays, and its value changes.

    Raises:
        NotExpressible: a changed line comes from none of the sources.
    """
    rendered = before.split("\n")
    origins = _trace_origins(rendered, sources)

    printed_values = {}
    hunks_by_source: dict[Source, list[Hunk]] = {}
    placed_changes = []
    for hunk in hunks_between(rendered, after.split("\n")):
        replaced = [index for index in range(hunk.start, hunk.end) if rendered[index].strip()]
        change = (rendered[hunk.start : hunk.end], hunk.lines)
        anchor = _anchor_line(hunk, replaced, rendered, origins)
        if anchor is None:
            if change in placed_changes:  # A loop has rendered the same line again.
                continue
            raise NotExpressible(COMPUTED_BY_TEMPLATES)
        placed_changes.append(change)
        origin = origins[anchor]

        is_one_line = len(replaced) == len(hunk.lines) == 1
        if through_values and is_one_line and (value := _value_for(origin.text, hunk.lines[0])):
            path, text = value
            printed_values[origin.source, path] = text
        else:
            source_hunks = _hunks_in_source(hunk, replaced, anchor, rendered, origins)
            hunks_by_source.setdefault(origin.source, []).extend(source_hunks)

    texts = {
        source: apply_hunks(sources[source], hunks) for source, hunks in hunks_by_source.items()
    }
    return Transfer(texts, printed_values)


def _anchor_line(
    hunk: Hunk, replaced: list[int], rendered: list[str], origins: dict[int, _SourceLine]
) -> int | None:
    """Return the rendered line at whose origin a hunk goes: its first line, or a neighbour."""
    if replaced:
        if not all(index in origins for index in replaced):
            return None
        sources = {origins[index].source for index in replaced}
        return replaced[0] if len(sources) == 1 else None

    above = [index for index in range(hunk.start) if rendered[index].strip()]
    below = [index for index in range(hunk.end, len(rendered)) if rendered[index].strip()]
    neighbours = above[-1:] + below[:1]
    return next((index for index in neighbours if index in origins), None)


def _hunks_in_source(
    hunk: Hunk,
    replaced: list[int],
    anchor: int,
    rendered: list[str],
    origins: dict[int, _SourceLine],
) -> list[Hunk]:
    """Translate a hunk of the rendered text into the hunks of its source."""
    for index in replaced:
        _refuse_to_copy_filled_in(origins[index].text, rendered[index], hunk.lines)

    origin = origins[anchor]
    shift = indent_of(origin.text) - indent_of(rendered[anchor])
    new_lines = [_shift_indent(line, shift) for line in hunk.lines]
    if not replaced:
        position = origin.index + 1 if anchor < hunk.start else origin.index
        return [Hunk(position, position, new_lines)]

    # The old lines need not be adjacent in the source. The first is replaced, and the others go.
    further = [origins[index].index for index in replaced[1:]]
    deletions = [Hunk(index, index + 1, ()) for index in further]
    return [Hunk(origin.index, origin.index + 1, new_lines), *deletions]


def _shift_indent(line: str, columns: int) -> str:
    if not line.strip():
        return ""
    return " " * (indent_of(line) + columns) + line.lstrip(" ")


def _value_for(source_line: str, intended_line: str) -> tuple[KeyPath, str] | None:
    """Return the only value that a line prints, and the text that gives the intended line."""
    value = _PRINTS_VALUE.search(source_line)
    match = _pattern_of(source_line).fullmatch(intended_line.strip())
    if not value or not match or len(match.groups()) != 1:
        return None

    # More than one word could hide further settings in the value.
    word = re.fullmatch(r"[\"']?([\w./-]+)[\"']?", match[1])
    if not word:
        return None
    return tuple(value[1].split(".")), word[1]


def _refuse_to_copy_filled_in(source_line: str, rendered: str, new_lines: Sequence[str]) -> None:
    """Refuse to copy what Helm has filled in, since it may be secret or differ between clusters."""
    if not ACTION.search(source_line):
        return
    match = _pattern_of(source_line).fullmatch(rendered.strip())
    if not match:
        return

    new_text = "\n".join(new_lines)
    for filled_in in match.groups():
        if filled_in and re.search(rf"(?<!\w){re.escape(filled_in)}(?!\w)", new_text):
            raise NotExpressible(
                "a line of the config that must change also has a value that the chart fills in"
            )


def _pattern_of(source_line: str) -> re.Pattern[str]:
    """Return a pattern for what a line can render to, with a group for each filled-in part."""
    fixed_parts = _FILLED_IN.split(source_line.strip())
    return re.compile("(.*?)".join(map(re.escape, fixed_parts)))


def _trace_origins(rendered: list[str], sources: Mapping[Source, str]) -> dict[int, _SourceLine]:
    """Return the origin of each rendered line that has one, by the line's index."""
    all_lines = {source: split_lines(text) for source, text in sources.items()}
    candidates = {source: _lines_with_own_text(lines) for source, lines in all_lines.items()}
    unclaimed = {index: line.strip() for index, line in enumerate(rendered) if line.strip()}

    origins = {}
    while candidates:
        alignments = {}
        for source, lines in candidates.items():
            alignment = _align(unclaimed, lines)
            if len(alignment) >= _SHARED_LINES_MIN:
                alignments[source] = alignment
        if not alignments:
            break

        best = _best_source(alignments, candidates)
        for index, source_index in alignments[best].items():
            origins[index] = _SourceLine(best, source_index, all_lines[best][source_index])
            del unclaimed[index]
        candidates = {source: candidates[source] for source in alignments if source != best}
    return origins


def _lines_with_own_text(lines: list[str]) -> _Lines:
    return {index: line.strip() for index, line in enumerate(lines) if has_own_text(line)}


def _best_source(
    alignments: dict[Source, dict[int, int]], candidates: dict[Source, _Lines]
) -> Source:
    """Return the source with the best `rank`. A value beats a file, which may only quote it."""

    def rank(source: Source) -> tuple[bool, bool, int]:
        shared_lines = len(alignments[source])
        used_share = shared_lines / len(candidates[source])
        is_mostly_used_value = isinstance(source, tuple) and used_share > 0.5
        return is_mostly_used_value, used_share == 1, shared_lines

    return max(alignments, key=rank)


def _align(rendered: _Lines, source: _Lines) -> dict[int, int]:
    """Return the source's line for each rendered line that it can have produced, in order."""
    rendered_indexes = list(rendered)
    source_indexes = list(source)
    matcher = difflib.SequenceMatcher(
        None, [*rendered.values()], [*source.values()], autojunk=False
    )

    alignment: dict[int, int] = {}
    for tag, start, end, source_start, source_end in matcher.get_opcodes():
        in_rendered = rendered_indexes[start:end]
        in_source = source_indexes[source_start:source_end]
        if tag == "equal":
            alignment.update(zip(in_rendered, in_source, strict=True))
            continue

        # Between equal lines, a source's line can still fit once its actions are filled in.
        # Before the first equal line, the nearest lines are the last ones.
        if start == 0 and end < len(rendered_indexes):
            in_rendered.reverse()
            in_source.reverse()
        for source_index in in_source:
            if not _FILLED_IN.search(source[source_index]):
                continue
            pattern = _pattern_of(source[source_index])
            for position, index in enumerate(in_rendered):
                if pattern.fullmatch(rendered[index]):
                    alignment[index] = source_index
                    in_rendered = in_rendered[position + 1 :]
                    break
    return alignment
