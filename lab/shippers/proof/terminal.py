"""Lays out the result of `lab shipper fix` for a terminal.

The result fits on one screen, and `--verbose` prints the details above it. `room` is the number of
lines that a part may use, and the *sides* are the verdicts on the original and the patched shipper.
"""

from collections.abc import Iterable, Iterator, Sequence

from lab.core import screen
from lab.core.formatting import pluralize
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.scorecard.judge import OUTCOMES_WORST_FIRST, ScenarioVerdict, ShipperVerdict
from lab.shippers.scorecard.terminal import STYLES, StyledLine, cost_lines
from lab.shippers.scorecard.wording import short_result

# These limits are chosen so that the scorecard of the default scenarios fits, with a part of the
# patch and the first notes.
ANSWER_LINES_MAX = 5
TABLE_LINES_MIN = 7
PATCH_LINES_MIN = 5
DIFF_LINES_MAX = 6
NOTE_LINES_MIN = 4

PATH_LINES = 2
"""These lines stay free for the paths of the report and the summary, which are printed last."""
_DIFF_STYLES = {"file": "bold", "hunk": "cyan", "added": "green", "removed": "red", "context": ""}

_Row = tuple[ScenarioVerdict, ...]
"""A row has the verdicts of the original and of the patched version in one scenario."""


def diff_text(diff: str) -> Iterator[StyledLine]:
    """Yield the lines of a diff in their colours."""
    return ([(line, _DIFF_STYLES[kind])] for kind, line in diff_lines(diff))


def fix_lines(
    comparison: Comparison, columns: int = screen.COLUMNS, *, verbose: bool = True
) -> list[StyledLine]:
    """Return the details if they are wanted, and then the screen with the answer."""
    details = list(_detail_lines(comparison, columns)) if verbose else []
    return details + _screen_lines(comparison, columns)


def _detail_lines(comparison: Comparison, columns: int) -> Iterator[StyledLine]:
    """Yield the whole diff, each fix with its evidence, the costs, all scenarios, and all notes."""
    if comparison.has_patch:
        yield from ([], [("The patch", "bold")], *diff_text(comparison.result.diff))

    for heading, entries in wording.sections(comparison).items():
        yield from ([], [(heading, "bold")])
        for entry in entries:
            yield [(f"  {entry.title}", "bold")]
            indented = [f"    {sentence}" for sentence in entry.sentences]
            yield from _unstyled(_wrapped(indented, columns))

    for side in comparison.sides:
        if side.cost:
            yield from ([], *cost_lines(side, f"Cost of the {side.name} deployment on one node"))
    if comparison.sides:
        yield from ([], *_table(comparison.sides, _rows(comparison.sides), columns))

    sentences = [wording.summarize(comparison), *wording.patch_sentences(comparison)]
    yield from ([], *_unstyled(_wrapped(sentences, columns)))


def _screen_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    """Return the answer, the failed scenarios, the start of the patch, notes and next commands."""
    answer = _answer_lines(comparison, columns)
    ending = _next_lines(comparison, columns)
    room = screen.LINES - PATH_LINES - len(answer) - len(ending)

    if comparison.has_patch:
        notes = _wrapped(wording.patch_sentences(comparison), columns)
    else:
        notes = _wrapped(wording.obstacles(comparison), columns)

    # The table, the patch and the notes share the room. Each leaves a minimum for the later ones.
    kept_for_notes = 1 + min(len(notes), NOTE_LINES_MIN) if notes else 0
    kept_for_patch = PATCH_LINES_MIN if comparison.has_patch else 0
    table_room = max(TABLE_LINES_MIN, room - kept_for_notes - kept_for_patch)
    table = _short_table(comparison.sides, table_room, columns)
    patch = _patch_start(comparison, room - kept_for_notes - len(table), columns)
    if notes:
        notes_room = max(1, room - len(table) - len(patch) - 1)
        notes = ["", *screen.first_lines(notes, notes_room)]

    return [*answer, *table, *patch, *_unstyled(notes), *ending]


def _answer_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    outcome = comparison.result.outcome
    title = f"{wording.OUTCOME_TITLES[outcome]}:"
    lines = screen.wrap(f"{title} {wording.summarize(comparison)}", 2, columns)
    first, *rest = screen.first_lines(lines, ANSWER_LINES_MAX)

    style = STYLES[wording.TONES[outcome]]
    return [[], [(title, style), (first.removeprefix(title), "")], *_unstyled(rest)]


def _short_table(sides: Sequence[ShipperVerdict], room: int, columns: int) -> list[StyledLine]:
    """Return the scenarios that a side has not passed. If room is short, keep the worst."""
    if not sides:
        return []

    notable = []
    passed = []
    for row in _rows(sides):
        outcomes = {verdict.outcome for verdict in row}
        if outcomes == {"passed"}:
            passed.append(row[0].scenario)
        elif outcomes != {"skipped"}:
            notable.append(row)

    # Four lines go to the empty line, the head, and the two remarks below the rows.
    worst_first = sorted(notable, key=lambda row: OUTCOMES_WORST_FIRST.index(row[-1].outcome))
    shown = worst_first[: max(0, room - 4)]
    lines: list[StyledLine] = [[]]
    if shown:
        lines += _table(sides, [row for row in notable if row in shown], columns)
    if len(shown) < len(notable):
        lines.append([(f"  … {len(notable) - len(shown)} more; --verbose prints them", "dim")])

    if passed:
        subject = "Both pass" if len(sides) > 1 else "It passes"
        names = ", ".join(reversed(passed))  # The scenarios that look for harm come last in a test.
        text = screen.shorten(f"  {subject} {len(passed)}: {names}", columns)
        lines.append([(text, STYLES["passed"])])
    return lines


def _rows(sides: Sequence[ShipperVerdict]) -> list[_Row]:
    return list(zip(*(side.scenarios for side in sides), strict=True))


def _table(
    sides: Sequence[ShipperVerdict], rows: Sequence[_Row], columns: int
) -> Iterator[StyledLine]:
    """Yield the head and a line for each row. A cell that is too wide is shortened."""
    table = [[("Scorecard", "bold"), *((side.name, "bold") for side in sides)]]
    for row in rows:
        results = [(short_result(verdict), STYLES[verdict.outcome]) for verdict in row]
        table.append([(f"  {row[0].scenario}", ""), *results])

    widths = [_width(column) for column in zip(*table, strict=True)]
    while sum(widths) + 2 * len(sides) > columns:  # Two spaces separate the columns.
        widths[widths.index(max(widths))] -= 1

    for cells in table:
        line = []
        for (text, style), width in zip(cells, widths, strict=True):
            line.append((screen.shorten(text, width).ljust(width + 2), style))
        last_text, last_style = line.pop()
        yield [*line, (last_text.rstrip(), last_style)]


def _width(cells: Iterable[tuple[str, str]]) -> int:
    return max(len(text) for text, _ in cells)


def _patch_start(comparison: Comparison, room: int, columns: int) -> list[StyledLine]:
    """Return the size of the patch, and its first changed lines or settings."""
    if not comparison.has_patch or room < 2:
        return []

    settings = comparison.hidden_settings
    changed = [("added", line) for line in settings] or list(comparison.changed_lines)
    size = pluralize(len(changed), "setting" if settings else "line")
    heading = f"The patch changes {size}"
    names = ", ".join(fix.name for fix in comparison.result.fixes if fix.state == "offered")
    if names:
        heading += f" for {names}"

    lines: list[StyledLine] = [[], [(screen.shorten(heading, columns), "bold")]]
    shown = changed[: min(DIFF_LINES_MAX, room - 2)]
    for kind, line in shown:
        lines.append([(screen.shorten(f"  {line.expandtabs()}", columns), _DIFF_STYLES[kind])])
    if 1 < len(shown) < len(changed):
        lines[-1] = [("  …", "dim")]
    return lines


def _next_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    lines = []
    for command in wording.next_commands(comparison):
        lines += [[(line, "cyan")] for line in screen.wrap_command(command, "  ", columns)]
    return [[], [("Next:", "bold")], *lines] if lines else [[]]


def _wrapped(sentences: Iterable[str], columns: int) -> list[str]:
    return [line for sentence in sentences for line in screen.wrap(sentence, 2, columns)]


def _unstyled(lines: Iterable[str]) -> list[StyledLine]:
    return [[(line, "")] for line in lines]
