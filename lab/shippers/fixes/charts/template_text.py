"""Edits the lines of a Helm template, which is not valid YAML until it is rendered.

The terms are those of Go templates: an *action* is a `{{ ... }}`, and a *block* reaches from an
action such as `if` to its `end`.
"""

import difflib
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.text.classic_sections import block_depth_change
from lab.shippers.fixes.text.line_ends import byte_order_mark_of, to_unix

ACTION = re.compile(r"\{\{.*?\}\}")
_ONE_ACTION = r"\{\{(?:(?!\}\}).)*\}\}"  # Unlike `ACTION`, this never extends past a first `}}`.
_ONLY_ACTIONS = re.compile(rf"\s*(?:{_ONE_ACTION}\s*)+")
"""This matches the line `  {{- end }}`, but not `name: {{ .Values.name }}`."""

_COMMENT_PREFIX = "#lab-comment "
_PLACEHOLDER = "lab-action-{}-x"  # The last letter separates the number from digits after it.


@dataclass(frozen=True, slots=True)
class Hunk:
    """Replaces `old_lines[start:end]` with `lines`, as in a diff."""

    start: int
    end: int
    lines: Sequence[str]

    @property
    def is_insertion(self) -> bool:
        return self.start == self.end


def split_lines(text: str) -> list[str]:
    """Return a text's lines without their ends. A final line break gives an empty last line."""
    return to_unix(text).split("\n")


def indent_of(line: str) -> int:
    """Return the number of leading spaces."""
    return len(line) - len(line.lstrip(" "))


def has_own_text(line: str) -> bool:
    """Return whether a line of a template has anything besides actions and white space."""
    return bool(line.strip()) and not _ONLY_ACTIONS.fullmatch(line)


def hunks_between(old: Sequence[str], new: Sequence[str]) -> Iterator[Hunk]:
    """Yield the hunks that turn `old` into `new`, ignoring changes of blank lines."""
    matcher = difflib.SequenceMatcher(None, old, new, autojunk=False)
    for tag, start, end, new_start, new_end in matcher.get_opcodes():
        new_lines = new[new_start:new_end]
        if tag != "equal" and any(line.strip() for line in [*old[start:end], *new_lines]):
            yield Hunk(start, end, new_lines)


def edit_templated_object(template: str, kind: str, edit: Callable[[str], str]) -> str:
    """Apply a YAML edit to the template's Kubernetes object of one kind, such as "DaemonSet".

    `edit` receives valid YAML, in which placeholders stand for the actions. They are restored in
    the result:

        {{- if .Values.image }}       ->    #lab-comment lab-action-0-x
        image: {{ .Values.image }}    ->    image: lab-action-1-x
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
    hidden = ACTION.sub(lambda action: _PLACEHOLDER.format(actions.index(action[0])), line)
    return _COMMENT_PREFIX + hidden if _ONLY_ACTIONS.fullmatch(line) else hidden


def _restore_actions(line: str, actions: list[str]) -> str:
    line = line.removeprefix(_COMMENT_PREFIX)
    return re.sub(_PLACEHOLDER.format(r"(\d+)"), lambda word: actions[int(word[1])], line)


def apply_hunks(template: str, hunks: Sequence[Hunk]) -> str:
    """Return the template with the hunks applied. Its byte order mark and line ends are kept.

    An insertion moves down if it would otherwise end up inside a block.
    """
    old_lines = split_lines(template)
    hunks = [_move_insertion(old_lines, hunk) if hunk.is_insertion else hunk for hunk in hunks]
    hunks.sort(key=lambda hunk: (hunk.start, hunk.end))

    mark = byte_order_mark_of(template)
    ending = "\r\n" if "\r\n" in template else "\n"
    # Each line keeps its own end. The last one gets an end for now, so that all are alike.
    lines = re.findall(r"[^\n]*\n", template.removeprefix(mark) + ending)
    for hunk in reversed(hunks):
        lines[hunk.start : hunk.end] = [line + ending for line in hunk.lines]
    return mark + "".join(lines).removesuffix(ending)


def _move_insertion(lines: Sequence[str], insertion: Hunk) -> Hunk:
    """Move new lines down until they are rendered whenever their YAML parent is.

    A new key of `exporter` that was meant to follow `tls` ends up after the block:

        exporter:
          {{- if .Values.tls }}
          tls: true
          {{- end }}
          timeout: 5s    <- inserted here

    The lines also move past `{{ toYaml .tls | nindent 6 }}`, which prints the children of the key
    above them.
    """
    indent = next((indent_of(line) for line in insertion.lines if line.strip()), 0)
    conditional = _conditional_lines(lines, insertion.start, indent)

    def must_skip(index: int) -> bool:
        return index in conditional or _prints_deeper_lines(lines[index], indent)

    index = insertion.start
    while index < len(lines) and must_skip(index):
        index += 1
    return Hunk(index, index, insertion.lines)


def _conditional_lines(lines: Sequence[str], start: int, indent: int) -> set[int]:
    """Return the indexes of the lines inside blocks that open below an insertion's YAML parent.

    A block's `end` is included and its `if` is not, since new lines go above the line at an index.
    """
    if indent == 0:  # A top-level key has no parent.
        return set()

    first_child = 0  # This is the line after the last one above that is indented less.
    for index, line in enumerate(lines[:start]):
        if has_own_text(line) and indent_of(line) < indent:
            first_child = index + 1

    conditional = set()
    open_blocks = 0
    for index in range(first_child, len(lines)):
        if open_blocks > 0:
            conditional.add(index)
        open_blocks += block_depth_change(lines[index])
    return conditional


def _prints_deeper_lines(line: str, indent: int) -> bool:
    """Return whether a line such as `{{ toYaml . | nindent 12 }}` prints deeper than `indent`."""
    printed_indent = re.search(r"indent (\d+)", line)
    if not printed_indent or not _ONLY_ACTIONS.fullmatch(line):
        return False
    return int(printed_indent[1]) > indent
