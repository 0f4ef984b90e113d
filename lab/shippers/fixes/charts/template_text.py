"""Edits the lines of a Go template, which is not valid YAML until it is rendered.

An *action* is a template's `{{ ... }}`, and a *block* reaches from an action such as `if` to its
`end`. A *hunk* replaces a range of lines, as in a diff.
"""

import difflib
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.text.line_ends import byte_order_mark_of, to_unix

ACTION = re.compile(r"\{\{.*?\}\}")
ONLY_ACTIONS = re.compile(r"\s*(?:\{\{(?:(?!\}\}).)*\}\}\s*)+")
"""This matches a whole line that has no text of its own, such as `{{- end }}`."""
BLOCK_KEYWORD = re.compile(r"\{\{-?\s*(if|with|range|define|block|end)\b")

_COMMENT_PREFIX = "#lab-comment "


@dataclass(frozen=True, slots=True)
class Hunk:
    """Replaces the lines from `start` up to `end`. If the two are equal, it only inserts."""

    start: int
    end: int
    lines: Sequence[str]


def split_lines(text: str) -> list[str]:
    """Return a text's lines without their ends. A final line break gives an empty last line."""
    return to_unix(text).split("\n")


def indent_of(line: str) -> int:
    """Return the number of spaces at the start of a line."""
    return len(line) - len(line.lstrip(" "))


def has_own_text(line: str) -> bool:
    """Return whether a line of a template has anything besides actions and white space."""
    return bool(line.strip()) and not ONLY_ACTIONS.fullmatch(line)


def hunks_between(old: Sequence[str], new: Sequence[str]) -> Iterator[Hunk]:
    """Yield the hunks that turn some lines into others, except those with only blank lines."""
    matcher = difflib.SequenceMatcher(None, old, new, autojunk=False)
    for tag, start, end, new_start, new_end in matcher.get_opcodes():
        new_lines = new[new_start:new_end]
        if tag != "equal" and any(line.strip() for line in [*old[start:end], *new_lines]):
            yield Hunk(start, end, new_lines)


def edit_templated_object(template: str, kind: str, edit: Callable[[str], str]) -> str:
    """Return a template after an edit of its Kubernetes object of one kind.

    `edit` gets that object as plain YAML, in which a word stands for each action, and a line with
    only actions is a comment. The lines that it changes get their actions back afterwards.
    """
    lines = split_lines(template)
    document = _find_document(lines, kind)
    actions = list(dict.fromkeys(ACTION.findall(template)))

    plain_lines = [_hide_actions(line, actions) for line in lines[document]]
    plain_lines.append("")  # The text ends with a line break.
    edited_lines = edit("\n".join(plain_lines)).split("\n")

    hunks = []
    for hunk in hunks_between(plain_lines, edited_lines):
        new_lines = [_restore_actions(line, actions) for line in hunk.lines]
        hunks.append(Hunk(document.start + hunk.start, document.start + hunk.end, new_lines))
    return apply_hunks(template, hunks)


def _find_document(lines: list[str], kind: str) -> slice:
    """Return the lines of the first YAML document of this kind, without the `---` around it."""
    kind_line = re.compile(rf"kind:\W+{kind}\W*")
    position = next((index for index, line in enumerate(lines) if kind_line.fullmatch(line)), None)
    if position is None:
        raise NotExpressible(f"the template has no {kind}")

    separators = [index for index, line in enumerate(lines) if line.startswith("---")]
    start = max((index + 1 for index in separators if index < position), default=0)
    end = min((index for index in separators if index > position), default=len(lines))
    return slice(start, end)


def _hide_actions(line: str, actions: list[str]) -> str:
    hidden = ACTION.sub(lambda action: f"lab-action-{actions.index(action[0])}-x", line)
    return _COMMENT_PREFIX + hidden if ONLY_ACTIONS.fullmatch(line) else hidden


def _restore_actions(line: str, actions: list[str]) -> str:
    line = line.removeprefix(_COMMENT_PREFIX)
    return re.sub(r"lab-action-(\d+)-x", lambda word: actions[int(word[1])], line)


def apply_hunks(template: str, hunks: Sequence[Hunk]) -> str:
    """Return a template after these hunks, with its byte order mark and its line ends."""
    bare_lines = split_lines(template)
    placed = [_place_outside_blocks(bare_lines, hunk) for hunk in hunks]
    placed.sort(key=lambda hunk: (hunk.start, hunk.end))

    mark = byte_order_mark_of(template)
    ending = "\r\n" if "\r\n" in template else "\n"
    lines = re.findall(r"[^\n]*\n", template.removeprefix(mark) + ending)
    for hunk in reversed(placed):
        lines[hunk.start : hunk.end] = [line + ending for line in hunk.lines]
    return mark + "".join(lines).removesuffix(ending)


def _place_outside_blocks(lines: Sequence[str], hunk: Hunk) -> Hunk:
    """Move an insertion past any `if` or `include` that belongs to the line above it."""
    if hunk.start != hunk.end:
        return hunk
    indent = next((indent_of(line) for line in hunk.lines if line.strip()), 0)

    # Count the blocks that were opened since the YAML parent of the new lines.
    open_blocks = 0
    for line in reversed(lines[: hunk.start]):
        if has_own_text(line) and indent_of(line) < indent:
            break
        open_blocks += _net_opened_blocks(line)

    position = hunk.start
    for line in lines[hunk.start :]:
        is_inside_block = indent > 0 and open_blocks > 0
        if not is_inside_block and not _prints_deeper_lines(line, indent):
            break
        open_blocks += _net_opened_blocks(line)
        position += 1
    return Hunk(position, position, hunk.lines)


def _net_opened_blocks(line: str) -> int:
    return sum(-1 if keyword == "end" else 1 for keyword in BLOCK_KEYWORD.findall(line))


def _prints_deeper_lines(line: str, indent: int) -> bool:
    """Return whether a line such as `{{ toYaml . | nindent 12 }}` prints deeper than `indent`."""
    printed_indent = re.search(r"indent (\d+)", line)
    if not printed_indent or not ONLY_ACTIONS.fullmatch(line):
        return False
    return int(printed_indent[1]) > indent
