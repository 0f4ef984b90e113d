"""Lays out the result of `lab shipper fix` for a terminal.

The result fits on one screen, and `--verbose` prints the details above it. The screen has the
answer, a table of the original and the patched shipper (the two *sides*), the patch, and notes:

    Scorecard         original         patched
      rolling-update  212 lost (29 %)  no loss
      Both pass 1: refused
"""

from collections.abc import Iterable, Iterator, Sequence

from lab.core import screen
from lab.core.formatting import pluralize
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, DiffLine, diff_lines
from lab.shippers.scorecard.styles import BLANK_LINE, STYLES, StyledLine, StyledText, styled_line
from lab.shippers.scorecard.terminal import cost_lines
from lab.shippers.scorecard.verdicts import (
    OUTCOMES_WORST_FIRST,
    ScenarioRow,
    ShipperVerdict,
    rows_by_scenario,
)
from lab.shippers.scorecard.wording import short_result

# These limits are chosen so that the scorecard of the default scenarios fits, with a part of the
# patch and the first notes. Each minimum includes the blank line above its part.
ANSWER_LINES_MAX = 5
TABLE_LINES_MIN = 7
PATCH_LINES_MIN = 5
DIFF_LINES_MAX = 6
NOTE_LINES_MIN = 5

PATH_LINES = 2
"""These lines stay free for the paths of the report and the summary, which are printed last."""
_LINES_AROUND_ROWS = 4
"""The table has a blank line and a head above its rows, and up to two remarks below them."""
_FIRST_NOTE_LINES = 2
"""A blank line and the first line of the notes are printed even if there is no room."""
_CELL_GAP = "  "
_DIFF_STYLES = {"file": "bold", "hunk": "cyan", "added": "green", "removed": "red", "context": ""}


def coloured_diff_line(line: DiffLine) -> StyledLine:
    """Return a line of a diff in the colour of its kind."""
    return styled_line(line.text, _DIFF_STYLES[line.kind])


def result_lines(
    comparison: Comparison, columns: int = screen.COLUMNS, *, verbose: bool = True
) -> list[StyledLine]:
    """Return the details if they are wanted, and then the screen with the answer."""
    details = list(_detail_lines(comparison, columns)) if verbose else []
    return details + _screen_lines(comparison, columns)


def _detail_lines(comparison: Comparison, columns: int) -> Iterator[StyledLine]:
    if comparison.has_patch:
        yield from _heading("The patch")
        yield from map(coloured_diff_line, diff_lines(comparison.result.diff))

    for heading, entries in wording.entries_by_heading(comparison).items():
        yield from _heading(heading)
        for entry in entries:
            yield styled_line(f"  {entry.title}", "bold")
            indented = [f"    {sentence}" for sentence in entry.sentences]
            yield from map(styled_line, _wrapped(indented, columns))

    sides = comparison.sides
    for side in sides:
        if side.cost:
            yield BLANK_LINE
            yield from cost_lines(side, heading=f"Cost of the {side.name} deployment on one node")
    if sides:
        yield BLANK_LINE
        yield from _table(sides, rows_by_scenario(sides), columns)

    yield BLANK_LINE
    sentences = [wording.summarize(comparison), *wording.patch_sentences(comparison)]
    yield from map(styled_line, _wrapped(sentences, columns))


def _screen_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    """Return the answer, the failed scenarios, the start of the patch, notes and next commands.

    The table, the patch and the notes share the room in this order, and each leaves a minimum for
    the later ones. Of 20 lines, the table may take 10, so that 5 are left for each of the others.
    """
    answer = _answer_lines(comparison, columns)
    commands = _next_command_lines(comparison, columns)
    all_notes = _note_lines(comparison, columns)
    kept_for_notes = min(len(all_notes), NOTE_LINES_MIN)
    kept_for_patch = PATCH_LINES_MIN if comparison.has_patch else 0
    room = screen.LINES - PATH_LINES - len(answer) - len(commands)

    table_room = max(TABLE_LINES_MIN, room - kept_for_patch - kept_for_notes)
    table = _short_table(comparison.sides, table_room, columns)
    room -= len(table)

    patch = _patch_preview(comparison, room - kept_for_notes, columns)
    room -= len(patch)

    notes = screen.first_lines(all_notes, max(room, _FIRST_NOTE_LINES))
    return [*answer, *table, *patch, *map(styled_line, notes), *commands]


def _note_lines(comparison: Comparison, columns: int) -> list[str]:
    if comparison.has_patch:
        lines = _wrapped(wording.patch_sentences(comparison), columns)
    else:
        lines = _wrapped(wording.omitted_fix_sentences(comparison), columns)
    return ["", *lines] if lines else []


def _answer_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    outcome = comparison.result.outcome
    title = f"{wording.OUTCOME_TITLES[outcome]}:"
    lines = screen.wrap(f"{title} {wording.summarize(comparison)}", columns=columns)
    first, *others = screen.first_lines(lines, ANSWER_LINES_MAX)

    coloured_title = StyledText(title, STYLES[wording.COLOURED_LIKE[outcome]])
    after_title = StyledText(first.removeprefix(title))
    return [BLANK_LINE, [coloured_title, after_title], *map(styled_line, others)]


def _short_table(sides: Sequence[ShipperVerdict], room: int, columns: int) -> list[StyledLine]:
    """Return the scenarios that a side has not passed. If room is short, keep the worst."""
    if not sides:
        return []

    rows = rows_by_scenario(sides)
    notable = [row for row in rows if _outcomes(row) not in ({"passed"}, {"skipped"})]
    passed = [row.scenario for row in rows if _outcomes(row) == {"passed"}]

    worst = sorted(notable, key=_rank_of_last_side)[: room - _LINES_AROUND_ROWS]
    worst_in_test_order = sorted(worst, key=notable.index)

    lines = [BLANK_LINE]
    if worst:
        lines += _table(sides, worst_in_test_order, columns)
    if left_out := len(notable) - len(worst):
        lines.append(styled_line(f"  … {left_out} more; --verbose prints them", "dim"))
    if passed:
        lines.append(_passed_line("Both pass" if len(sides) > 1 else "It passes", passed, columns))
    return lines


def _passed_line(subject: str, scenarios: Sequence[str], columns: int) -> StyledLine:
    # The line may be cut, so it begins with the test's last scenarios, which look for harm.
    text = f"  {subject} {len(scenarios)}: {', '.join(reversed(scenarios))}"
    return styled_line(screen.shorten(text, columns), STYLES["passed"])


def _outcomes(row: ScenarioRow) -> set[str]:
    return {verdict.outcome for verdict in row.verdicts}


def _rank_of_last_side(row: ScenarioRow) -> int:
    return OUTCOMES_WORST_FIRST.index(row.verdicts[-1].outcome)


def _table(
    sides: Sequence[ShipperVerdict], rows: Sequence[ScenarioRow], columns: int
) -> Iterator[StyledLine]:
    titles = ["Scorecard", *(side.name for side in sides)]
    table = [[StyledText(title, "bold") for title in titles]]
    for scenario, verdicts in rows:
        cells = [StyledText(short_result(verdict), STYLES[verdict.outcome]) for verdict in verdicts]
        table.append([StyledText(f"  {scenario}"), *cells])

    widths = _fit_widths(table, columns)
    return (_format_row(cells, widths) for cells in table)


def _fit_widths(table: Sequence[Sequence[StyledText]], columns: int) -> list[int]:
    """Return the width of each column. The widest is narrowed until all fit."""
    widths = [_longest_length(column) for column in zip(*table, strict=True)]
    gaps = len(_CELL_GAP) * (len(widths) - 1)
    while sum(widths) + gaps > columns:
        widths[widths.index(max(widths))] -= 1
    return widths


def _longest_length(cells: Iterable[StyledText]) -> int:
    return max(len(cell.text) for cell in cells)


def _format_row(cells: Sequence[StyledText], widths: Sequence[int]) -> StyledLine:
    line = []
    for number, (cell, width) in enumerate(zip(cells, widths, strict=True), 1):
        text = screen.shorten(cell.text, width)
        if number < len(cells):
            text = text.ljust(width + len(_CELL_GAP))
        line.append(StyledText(text, cell.style))
    return line


def _patch_preview(comparison: Comparison, room: int, columns: int) -> list[StyledLine]:
    """Return the size of the patch, and its first changed lines or settings."""
    if not comparison.has_patch:
        return []

    if comparison.diff_hides_settings:
        changes = [DiffLine("added", setting) for setting in comparison.result.settings]
        title = f"The patch changes {pluralize(len(changes), 'setting')}"
    else:
        changes = comparison.changed_lines
        title = f"The patch changes {pluralize(len(changes), 'line')}"
    offered = [fix.name for fix in comparison.result.fixes if fix.state == "offered"]
    if offered:
        title += f" for {', '.join(offered)}"

    lines = _heading(screen.shorten(title, columns))
    if room < len(lines):
        return []

    first_changes = changes[: min(DIFF_LINES_MAX, room - len(lines))]
    for change in first_changes:
        text = screen.shorten(f"  {change.text.expandtabs()}", columns)
        lines.append(styled_line(text, _DIFF_STYLES[change.kind]))

    is_cut = len(first_changes) < len(changes)
    if is_cut and len(first_changes) > 1:  # An ellipsis never replaces the only change.
        lines[-1] = styled_line("  …", "dim")
    return lines


def _next_command_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    lines = []
    for command in wording.next_commands(comparison):
        lines += [styled_line(line, "cyan") for line in screen.wrap_command(command, "  ", columns)]
    return _heading("Next:") + lines if lines else [BLANK_LINE]


def _heading(title: str) -> list[StyledLine]:
    return [BLANK_LINE, styled_line(title, "bold")]


def _wrapped(sentences: Iterable[str], columns: int) -> list[str]:
    return [line for sentence in sentences for line in screen.wrap(sentence, columns=columns)]
