"""Transfers a change of a rendered config to the values or files that it was rendered from.

Each hunk of the config's diff is traced to a line of such a *source*. If `Flush 5` must become
`Flush 1` and comes from `Flush {{ .Values.flush }}`, there are two proposals: set the value `flush`
to 1, or else replace the line in its source.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.layers import FileChange, Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.line_origins import (
    LineOrigin,
    Source,
    rendering_pattern,
    trace_origins,
)
from lab.shippers.fixes.charts.template_text import (
    ACTION,
    Hunk,
    apply_hunks,
    hunks_between,
    indent_of,
)
from lab.shippers.fixes.charts.tree_search import has_path, walk

_SIMILAR_TEXTS_MAX = 3
"""A chart may have nearly the same config more than once, as for a DaemonSet and a Deployment."""
_PRINTS_VALUE = re.compile(
    r"\{\{-?\s*\$?\.Values\.(?P<path>[\w.]+)\s*(?:\|\s*(?:quote|int|int64)\s*)?-?\}\}"
)
"""This captures `output.port` in `{{ .Values.output.port | quote }}`."""
_COMPUTED_BY_TEMPLATES = "the chart's templates compute a part of the config that must change"


@dataclass(frozen=True, slots=True, repr=False)
class _TracedHunk:
    """Holds a hunk of the rendered config, with its location in a source.

    Args:
        anchor: the first line that the hunk replaces, or the line next to an insertion.
        start: the index in the source at which the new lines go.
        replaced: the lines that the hunk replaces, apart from blank ones.
    """

    anchor: LineOrigin
    start: int
    replaced: Sequence[LineOrigin]
    new_lines: Sequence[str]


class _PrintedValue(NamedTuple):
    """Names a value that a template prints, and the text that it must print instead."""

    path: KeyPath
    new_text: str


def transfer_proposals(before: str, after: str, values: ReleaseValues) -> Iterator[Proposal]:
    """Yield changes of the sources that may make the chart render `after` in place of `before`.

    The first two proposals change the most likely sources. A caller that asks for more has found
    that these did not work, so the next two leave those sources out.

    Raises:
        NotExpressible: none of the remaining sources can take the change. This is the usual end.
    """
    sources = _collect_sources(values)
    for _ in range(_SIMILAR_TEXTS_MAX):
        hunks = _trace_hunks(before.split("\n"), after.split("\n"), sources)
        yield _prefer_printed_values(hunks, sources, values.effective)
        yield _edit_sources(hunks, sources)

        tried = {hunk.anchor.source for hunk in hunks}
        sources = {source: text for source, text in sources.items() if source not in tried}


def _collect_sources(values: ReleaseValues) -> dict[Source, str]:
    sources: dict[Source, str] = {}
    for path, value in walk(values.effective):
        if isinstance(value, str) and "\n" in value.strip():
            sources[path] = str(values.as_written(path))
    for file in values.files:
        sources[file] = values.text_of(file)
    return sources


def _trace_hunks(
    before: list[str], after: list[str], sources: dict[Source, str]
) -> list[_TracedHunk]:
    origins = trace_origins(before, sources)
    non_blank = [index for index, line in enumerate(before) if line.strip()]

    traced_hunks = []
    seen_changes = set()
    for hunk in hunks_between(before, after):
        old_indexes = [index for index in range(hunk.start, hunk.end) if before[index].strip()]
        if old_indexes:
            traced = _trace_replacement(hunk, old_indexes, origins)
        else:
            traced = _trace_insertion(hunk, non_blank, origins)

        # A template's loop renders one line several times, and only one copy can be traced.
        change = (tuple(before[hunk.start : hunk.end]), tuple(hunk.lines))
        is_repetition = change in seen_changes
        seen_changes.add(change)
        if traced:
            traced_hunks.append(traced)
        elif not is_repetition:
            raise NotExpressible(_COMPUTED_BY_TEMPLATES)

    if not traced_hunks:
        raise NotExpressible(_COMPUTED_BY_TEMPLATES)
    return traced_hunks


def _trace_replacement(
    hunk: Hunk, old_indexes: list[int], origins: dict[int, LineOrigin]
) -> _TracedHunk | None:
    """Locate the lines that a hunk replaces, if they all come from one source."""
    if not all(index in origins for index in old_indexes):
        return None
    replaced = [origins[index] for index in old_indexes]
    first = replaced[0]
    if any(line.source != first.source for line in replaced):
        return None
    return _TracedHunk(first, start=first.index, replaced=replaced, new_lines=hunk.lines)


def _trace_insertion(
    hunk: Hunk, non_blank: list[int], origins: dict[int, LineOrigin]
) -> _TracedHunk | None:
    """Place new lines after the origin of the line above, or else before that of the line below."""
    above = [index for index in non_blank if index < hunk.start]
    if above and (anchor := origins.get(above[-1])):
        return _TracedHunk(anchor, start=anchor.index + 1, replaced=[], new_lines=hunk.lines)

    below = [index for index in non_blank if index >= hunk.end]
    if below and (anchor := origins.get(below[0])):
        return _TracedHunk(anchor, start=anchor.index, replaced=[], new_lines=hunk.lines)
    return None


def _prefer_printed_values(
    hunks: list[_TracedHunk], sources: dict[Source, str], effective: dict[str, Any]
) -> Proposal:
    """Change the value that a line prints where that is enough, and edit the other lines."""
    new_texts: dict[tuple[Source, KeyPath], str] = {}  # For a value printed twice, the last wins.
    other_hunks = []
    for hunk in hunks:
        if printed := _printed_value(hunk):
            new_texts[hunk.anchor.source, printed.path] = printed.new_text
        else:
            other_hunks.append(hunk)

    proposal = list(_edit_sources(other_hunks, sources))
    for (source, path), text in new_texts.items():
        # Helm would print a number of seven digits or more with an exponent.
        is_small_number = re.fullmatch(r"0|[1-9][0-9]{0,5}", text)
        value = int(text) if is_small_number else text
        proposal.append(ValueChange("set", _full_path(source, path, effective), value))
    return proposal


def _printed_value(hunk: _TracedHunk) -> _PrintedValue | None:
    """Return the value to set, if a hunk changes one line whose only placeholder prints it."""
    if len(hunk.replaced) != 1 or len(hunk.new_lines) != 1:
        return None
    placeholder = _PRINTS_VALUE.search(hunk.anchor.written)
    rendering = rendering_pattern(hunk.anchor.written).fullmatch(hunk.new_lines[0].strip())
    if not placeholder or not rendering or len(rendering.groups()) != 1:
        return None
    value_path = tuple(placeholder["path"].split("."))
    (filled_in,) = rendering.groups()

    # More than one word could hide further settings in the value.
    single_word = re.fullmatch(r"[\"']?(?P<unquoted>[\w./-]+)[\"']?", filled_in)
    return _PrintedValue(value_path, single_word["unquoted"]) if single_word else None


def _full_path(source: Source, path: KeyPath, effective: dict[str, Any]) -> KeyPath:
    """Resolve a `.Values` path, which in a subchart starts at that chart's values.

    In the text of `fluent-bit.config.service`, `.Values.flush` means `fluent-bit.flush`.
    """
    if isinstance(source, Path):
        return path
    for depth in reversed(range(len(source))):
        if has_path(effective, source[:depth] + path):
            return source[:depth] + path
    return path


def _edit_sources(hunks: list[_TracedHunk], sources: dict[Source, str]) -> Proposal:
    hunks_by_source: dict[Source, list[Hunk]] = {}
    for hunk in hunks:
        for line in hunk.replaced:
            _refuse_to_copy_rendered_values(line, hunk.new_lines)
        hunks_by_source.setdefault(hunk.anchor.source, []).extend(_hunks_in_source(hunk))

    proposal: list[ValueChange | FileChange] = []
    for source, source_hunks in hunks_by_source.items():
        text = apply_hunks(sources[source], source_hunks)
        if isinstance(source, Path):
            proposal.append(FileChange(source, text))
        else:
            proposal.append(ValueChange("set", source, text))
    return proposal


def _refuse_to_copy_rendered_values(line: LineOrigin, new_lines: Sequence[str]) -> None:
    """Refuse to copy what Helm has filled in, since it may be secret or differ between clusters."""
    if not ACTION.search(line.written):
        return
    match = rendering_pattern(line.written).fullmatch(line.rendered.strip())
    if not match:
        return

    new_text = "\n".join(new_lines)
    for filled_in in match.groups():
        if filled_in and re.search(rf"(?<!\w){re.escape(filled_in)}(?!\w)", new_text):
            raise NotExpressible(
                "a line of the config that must change also has a value that the chart fills in"
            )


def _hunks_in_source(hunk: _TracedHunk) -> list[Hunk]:
    """Translate a hunk into the line numbers and the indentation of its source."""
    shift = indent_of(hunk.anchor.written) - indent_of(hunk.anchor.rendered)
    new_lines = [_shift_indent(line, shift) for line in hunk.new_lines]
    if not hunk.replaced:
        return [Hunk(hunk.start, hunk.start, new_lines)]

    # The old lines need not be adjacent in the source, so each further one is deleted by itself.
    deletions = [Hunk(line.index, line.index + 1, ()) for line in hunk.replaced[1:]]
    return [Hunk(hunk.start, hunk.start + 1, new_lines), *deletions]


def _shift_indent(line: str, columns: int) -> str:
    if not line.strip():
        return ""
    return " " * (indent_of(line) + columns) + line.lstrip(" ")
