"""Traces each line of a rendered config back to the line of a chart that produced it.

A *source* is a text that may hold a part of the config: a multi-line value, or a file. For example,
the rendered line `Flush 5` may come from `Flush {{ .Values.flush }}` in the value `config.service`.

The config is aligned with every source, as in a diff. The best source claims its lines, and this
is repeated with the remaining lines and sources.
"""

import difflib
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.charts.template_text import has_own_text, split_lines

Source = KeyPath | Path

_PLACEHOLDER = re.compile(r"\{\{.*?\}\}|\$?\$\{[^}]*\}")
"""Helm fills in `{{ ... }}`, and Flux may replace `${NAME}` and `$${NAME}`."""
_SHARED_LINES_MIN = 2
"""A single equal line, such as `[OUTPUT]`, could be a coincidence."""


@dataclass(frozen=True, slots=True, repr=False)
class LineOrigin:
    """Locates a line in a source, with its text as written there and as rendered."""

    source: Source
    index: int
    written: str
    rendered: str


class _Line(NamedTuple):
    number: int  # The first line has the number 0.
    stripped: str


_Alignment = dict[int, int]
"""This maps the numbers of rendered lines to the numbers of one source's lines."""


def trace_origins(rendered: list[str], sources: Mapping[Source, str]) -> dict[int, LineOrigin]:
    """Return the origin of each rendered line that has one, by the line's index."""
    candidates = {source: _lines_with_own_text(text) for source, text in sources.items()}
    unclaimed = [_Line(index, line.strip()) for index, line in enumerate(rendered) if line.strip()]

    origins = {}
    while alignments := _align_sources(unclaimed, candidates):
        best = _best_source(alignments, candidates)
        written = split_lines(sources[best])
        for index, source_index in alignments[best].items():
            origins[index] = LineOrigin(best, source_index, written[source_index], rendered[index])

        unclaimed = [line for line in unclaimed if line.number not in origins]
        candidates = {source: candidates[source] for source in alignments if source != best}
    return origins


def rendering_pattern(written: str) -> re.Pattern[str]:
    """Return a pattern for what a line can render to: `Port (.*?)` for `Port {{ .port }}`."""
    fixed_parts = _PLACEHOLDER.split(written.strip())
    return re.compile("(.*?)".join(map(re.escape, fixed_parts)))


def _lines_with_own_text(text: str) -> list[_Line]:
    lines = enumerate(split_lines(text))
    return [_Line(index, line.strip()) for index, line in lines if has_own_text(line)]


def _align_sources(
    rendered: list[_Line], candidates: dict[Source, list[_Line]]
) -> dict[Source, _Alignment]:
    """Return the alignment of each source that shares enough lines with the config."""
    alignments = {source: _align(rendered, lines) for source, lines in candidates.items()}
    return {
        source: pairs for source, pairs in alignments.items() if len(pairs) >= _SHARED_LINES_MIN
    }


def _best_source(
    alignments: dict[Source, _Alignment], candidates: dict[Source, list[_Line]]
) -> Source:
    """Return the most likely source. A value comes before a file, which may only quote it."""

    def rank(source: Source) -> tuple[bool, bool, int]:
        shared_lines = len(alignments[source])
        used_share = shared_lines / len(candidates[source])
        is_mostly_used_value = not isinstance(source, Path) and used_share > 0.5
        return is_mostly_used_value, used_share == 1, shared_lines

    return max(alignments, key=rank)


def _align(rendered: list[_Line], written: list[_Line]) -> _Alignment:
    """Pair the equal lines of two texts, and the lines with placeholders in the gaps between."""
    rendered_texts = [line.stripped for line in rendered]
    written_texts = [line.stripped for line in written]
    matcher = difflib.SequenceMatcher(None, rendered_texts, written_texts, autojunk=False)

    alignment = {}
    for tag, start, end, written_start, written_end in matcher.get_opcodes():
        rendered_part = rendered[start:end]
        written_part = written[written_start:written_end]
        if tag == "equal":
            for line, written_line in zip(rendered_part, written_part, strict=True):
                alignment[line.number] = written_line.number
        elif start == 0 and end < len(rendered):
            # This gap comes before all equal lines, so begin with the lines nearest to them.
            alignment |= _align_placeholders(rendered_part[::-1], written_part[::-1])
        else:
            alignment |= _align_placeholders(rendered_part, written_part)
    return alignment


def _align_placeholders(rendered: list[_Line], written: list[_Line]) -> _Alignment:
    """Pair each written line that has a placeholder with the next rendered line that fits it."""
    alignment = {}
    remaining = rendered
    for written_line in written:
        if not _PLACEHOLDER.search(written_line.stripped):
            continue
        pattern = rendering_pattern(written_line.stripped)
        for position, line in enumerate(remaining):
            if pattern.fullmatch(line.stripped):
                alignment[line.number] = written_line.number
                remaining = remaining[position + 1 :]
                break
    return alignment
