"""Lays out the result of `lab shipper fix` for a terminal: one screen, and the details that `--verbose` prints above it."""

from collections.abc import Iterable, Iterator, Sequence

from lab.core import screen
from lab.core.formatting import pluralize
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.scorecard.judge import OUTCOMES_WORST_FIRST, ScenarioVerdict, ShipperVerdict
from lab.shippers.scorecard.terminal import STYLES, StyledLine, cost_lines
from lab.shippers.scorecard.wording import short_result

ANSWER_LINES_MAX, TABLE_LINES_MIN, DIFF_LINES_MAX, NOTE_LINES_MIN = 5, 7, 6, 4
"""These limits are chosen so that the scorecard of the default scenarios fits, with a part of the patch and the first notes."""
PATH_LINES = 2
"""The paths of the report and the summary follow the screen."""
_DIFF_STYLES = {"file": "bold", "hunk": "cyan", "added": "green", "removed": "red", "context": ""}


def diff_text(diff: str) -> Iterator[StyledLine]:
    """Yield the lines of a diff in their colours."""
    return ([(line, _DIFF_STYLES[kind])] for kind, line in diff_lines(diff))


def fix_lines(comparison: Comparison, columns: int = screen.COLUMNS, *, verbose: bool = True) -> list[StyledLine]:
    """Return the details if they are wanted, and then the screen with the answer."""
    return [*(_detail_lines(comparison, columns) if verbose else ()), *_screen_lines(comparison, columns)]


def _detail_lines(comparison: Comparison, columns: int) -> Iterator[StyledLine]:
    """Yield the whole diff, each fix with its evidence, the costs, all scenarios, and all notes."""
    if comparison.has_patch:
        yield from ([], [("The patch", "bold")], *diff_text(comparison.result.diff))
    for heading, entries in wording.sections(comparison).items():
        yield from ([], [(heading, "bold")])
        for entry in entries:
            yield [(f"  {entry.title}", "bold")]
            yield from _plain(_wrapped((f"    {sentence}" for sentence in entry.sentences), columns))
    for side in (side for side in comparison.sides if side.cost):
        yield from ([], *cost_lines(side, f"Cost of the {side.name} deployment on one node"))
    if comparison.sides:
        yield from ([], *_table(comparison.sides, _rows(comparison.sides), columns))
    yield from ([], *_plain(_wrapped([wording.summarize(comparison), *wording.patch_sentences(comparison)], columns)))


def _screen_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    """Return at most one screen: the answer, the scenarios that failed, the start of the patch, what to know, and the next commands."""
    outcome = comparison.result.outcome
    title = f"{wording.OUTCOME_TITLES[outcome]}:"
    first, *rest = screen.first_lines(screen.wrap(f"{title} {wording.summarize(comparison)}", 2, columns), ANSWER_LINES_MAX)
    answer: list[StyledLine] = [[], [(title, STYLES[wording.TONES[outcome]]), (first.removeprefix(title), "")], *_plain(rest)]
    ending = _next_lines(comparison, columns)
    room = screen.LINES - PATH_LINES - len(answer) - len(ending)
    notes = _wrapped(wording.patch_sentences(comparison) if comparison.has_patch else wording.obstacles(comparison), columns)
    reserved = min(len(notes), NOTE_LINES_MIN) + bool(notes)
    table = _short_table(comparison.sides, max(TABLE_LINES_MIN, room - reserved - 5 * comparison.has_patch), columns)
    patch = _patch_start(comparison, room - reserved - len(table), columns)
    notes = ["", *screen.first_lines(notes, max(1, room - len(table) - len(patch) - 1))] if notes else []
    return [*answer, *table, *patch, *_plain(notes), *ending]


def _short_table(sides: Sequence[ShipperVerdict], count: int, columns: int) -> list[StyledLine]:
    """Return at most `count` lines, with the scenarios that a version has not passed. The worst are left out last."""
    if not sides:
        return []
    rows = [row for row in _rows(sides) if any(verdict.outcome != "skipped" for verdict in row)]
    notable = [row for row in rows if any(verdict.outcome != "passed" for verdict in row)]
    shown = sorted(notable, key=lambda row: OUTCOMES_WORST_FIRST.index(row[-1].outcome))[: max(0, count - 4)]
    lines = [[], *_table(sides, [row for row in notable if row in shown], columns)] if shown else [[]]
    if left_out := len(notable) - len(shown):
        lines.append([(f"  … {left_out} more; --verbose prints them", "dim")])
    if passed := [row[0].scenario for row in rows if row not in notable]:
        names = ", ".join(reversed(passed))  # The scenarios that look for harm come last in a test.
        lines.append([(screen.shorten(f"  {'Both pass' if sides[1:] else 'It passes'} {len(passed)}: {names}", columns), STYLES["passed"])])
    return lines


def _rows(sides: Sequence[ShipperVerdict]) -> list[tuple[ScenarioVerdict, ...]]:
    return list(zip(*(side.scenarios for side in sides), strict=True))


def _table(sides: Sequence[ShipperVerdict], rows: Sequence[Sequence[ScenarioVerdict]], columns: int) -> Iterator[StyledLine]:
    """Yield one line for each row. A cell that is too wide is shortened."""
    cells = [[("Scorecard", "bold"), *((side.name, "bold") for side in sides)]]
    cells += [[(f"  {row[0].scenario}", ""), *((short_result(one), STYLES[one.outcome]) for one in row)] for row in rows]
    widths = [max(len(text) for text, _ in column) for column in zip(*cells, strict=True)]
    while sum(widths) + 2 * len(sides) > columns:
        widths[widths.index(max(widths))] -= 1
    for row in cells:
        texts = [screen.shorten(text, width).ljust(width + 2) for (text, _), width in zip(row, widths, strict=True)]
        yield list(zip([*texts[:-1], texts[-1].rstrip()], (style for _, style in row), strict=True))


def _patch_start(comparison: Comparison, count: int, columns: int) -> list[StyledLine]:
    """Return at most `count` lines, with the size of the patch and its first changed lines or settings."""
    if not comparison.has_patch or count < 2:
        return []
    settings = comparison.hidden_settings
    changed = [("added", line) for line in settings] or list(comparison.changed_lines)
    names = ", ".join(fix.name for fix in comparison.result.fixes if fix.state == "offered")
    heading = f"The patch changes {pluralize(len(changed), 'setting' if settings else 'line')}{f' for {names}' if names else ''}"
    shown = changed[: min(DIFF_LINES_MAX, count - 2)]
    lines: list[StyledLine] = [[], [(screen.shorten(heading, columns), "bold")]]
    lines += ([(screen.shorten(f"  {line.expandtabs()}", columns), _DIFF_STYLES[kind])] for kind, line in shown)
    return [*lines[:-1], [("  …", "dim")]] if 1 < len(shown) < len(changed) else lines


def _next_lines(comparison: Comparison, columns: int) -> list[StyledLine]:
    lines = [line for command in wording.next_commands(comparison) for line in screen.wrap_command(command, "  ", columns)]
    return [[], [("Next:", "bold")], *([(line, "cyan")] for line in lines)] if lines else [[]]


def _wrapped(sentences: Iterable[str], columns: int) -> list[str]:
    return [line for sentence in sentences for line in screen.wrap(sentence, 2, columns)]


def _plain(lines: Iterable[str]) -> list[StyledLine]:
    return [[(line, "")] for line in lines]
