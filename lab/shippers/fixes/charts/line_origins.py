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

from lab.deployments.formats.tree import KeyPath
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


@dataclass(frozen=True, slots=True, repr=False)
class _Line:
    index: int
    stripped: str


_Alignment = dict[int, int]
"""This maps the indexes of rendered lines to the indexes of one source's lines."""


def trace_origins(rendered: list[str], sources: Mapping[Source, str]) -> dict[int, LineOrigin]:
    """Return the origin of each rendered line that has one, by the line's index."""
    candidates = {source: _literal_lines(text) for source, text in sources.items()}
    unclaimed = [_Line(index, line.strip()) for index, line in enumerate(rendered) if line.strip()]

    origins = {}
    while alignments := _align_sources(unclaimed, candidates):
        best = _best_source(alignments, candidates)
        written = split_lines(sources[best])
        for index, source_index in alignments[best].items():
            origins[index] = LineOrigin(best, source_index, written[source_index], rendered[index])

        unclaimed = [line for line in unclaimed if line.index not in origins]
        # This drops the source that was just used, and those that did not align at all.
        candidates = {source: candidates[source] for source in alignments if source != best}
    return origins


def rendering_pattern(written: str) -> re.Pattern[str]:
    """Return a pattern for what a line can render to: `Port (.*?)` for `Port {{ .port }}`."""
    fixed_parts = _PLACEHOLDER.split(written.strip())
    return re.compile("(.*?)".join(map(re.escape, fixed_parts)))


def _literal_lines(text: str) -> list[_Line]:
    """Return the lines that have more than template actions such as `{{ end }}`."""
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
    """Return the most likely source, by these rules in order.

    1. A value of which most lines are rendered comes before a file, which may only quote it.
    2. A source of which all lines are rendered comes before others.
    3. The source with the most rendered lines wins.
    """

    def rank(source: Source) -> tuple[bool, bool, int]:
        used_lines = len(alignments[source])
        unused_lines = len(candidates[source]) - used_lines
        is_mostly_used_value = not isinstance(source, Path) and used_lines > unused_lines
        is_fully_used = unused_lines == 0
        return is_mostly_used_value, is_fully_used, used_lines

    return max(alignments, key=rank)


def _align(rendered: list[_Line], written: list[_Line]) -> _Alignment:
    """Pair the equal lines of two texts, and the lines with placeholders in the gaps between."""
    rendered_texts = [line.stripped for line in rendered]
    written_texts = [line.stripped for line in written]
    matcher = difflib.SequenceMatcher(None, rendered_texts, written_texts, autojunk=False)

    alignment = {}
    for tag, rendered_start, rendered_end, written_start, written_end in matcher.get_opcodes():
        is_leading_gap = rendered_start == 0 and rendered_end < len(rendered)
        rendered_part = rendered[rendered_start:rendered_end]
        written_part = written[written_start:written_end]
        if tag == "equal":
            for line, written_line in zip(rendered_part, written_part, strict=True):
                alignment[line.index] = written_line.index
        elif is_leading_gap:
            # The lines just above the first equal line are the most certain, so pair upwards.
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
                alignment[line.index] = written_line.index
                remaining = remaining[position + 1 :]
                break
    return alignment
