"""Lays out the result of a shipper test so that it fits on one screen.

A test of one log shipper gets a table of its scenarios, followed by its cost and the advice:

    Failed: fluent-bit failed to deliver 425 lines in 1 of 2 scenarios.

    Scorecard of fluent-bit (manifests), to Apache Kafka with one broker
      ok   control         no loss
      FAIL rolling-update  425 lost (22 %)  loses 9 s of logs at each update

Several shippers are compared in one table. `room` is the number of lines that a part may use.
"""

from collections.abc import Iterator, Sequence
from itertools import chain, cycle
from string import ascii_uppercase

from lab.core import screen
from lab.core.formatting import join_with_and, pluralize
from lab.shippers.scorecard import styles, wording
from lab.shippers.scorecard.styles import MARK_WIDTH, MARKS, STYLES, StyledLine, StyledText
from lab.shippers.scorecard.verdicts import (
    ScenarioVerdict,
    Scorecard,
    ShipperVerdict,
    rows_by_scenario,
)

SHIPPER_COLUMNS_MAX = 7
"""The counts of this many shippers fit side by side."""
METRICS_PHRASES = {
    "yes": "counted the loss in",
    "partly": "counted a part of it in",
    "no": "counted no loss in",
    "unknown": "were not read in",
}
"""These complete a sentence such as `Its own metrics counted a part of it in outage.`"""
_ADVICE_HEADING_LINES = 2
"""The advice begins with a blank line and a heading."""


def overview_lines(card: Scorecard, room: int, columns: int = screen.COLUMNS) -> list[StyledLine]:
    """Return at most `room` lines. The advice is cut first, because the report has all of it."""
    # The headline gets at most a quarter of the room and the remarks a third, so the body fits too.
    title = f"{wording.OUTCOME_TITLES[card.outcome]}:"
    headline = _headline_lines(f"{title} {wording.headline(card)}", room // 4, columns)
    remarks = _remark_lines(card, room // 3, columns)

    body_room = room - len(headline) - len(remarks)
    if len(card.shippers) == 1:
        body = _single_shipper_lines(card.shippers[0], body_room, columns)
    else:
        body = list(_comparison_lines(card.shippers, columns))

    first, *others = [*headline, *screen.first_lines(body, body_room), *remarks]
    coloured_title = StyledText(title, STYLES[card.outcome])
    after_title = StyledText(first.removeprefix(title), "bold")
    return [[coloured_title, after_title], *map(_colour_mark, others)]


def _headline_lines(sentence: str, room: int, columns: int) -> list[str]:
    lines = screen.wrap(sentence, hang=0, columns=columns)
    return [*screen.first_lines(lines, room, indent=""), ""]


def _remark_lines(card: Scorecard, room: int, columns: int) -> list[str]:
    lines = []
    for sentence in wording.remarks(card):
        lines += screen.wrap(sentence, hang=0, columns=columns)
    if card.exploration:
        for line in card.exploration.shortest.splitlines():
            lines.append(screen.shorten(f"    {line}", columns))
    return ["", *screen.first_lines(lines, room)] if lines else []


def _single_shipper_lines(shipper: ShipperVerdict, room: int, columns: int) -> list[str]:
    title = f"Scorecard of {shipper.name} ({shipper.kind})"
    if shipper.servers:
        title += f", to {join_with_and(shipper.servers)}"
    heading = [screen.shorten(title, columns)]
    below_table = _metrics_lines(shipper, columns) + _cost_lines(shipper, columns)

    # The whole table is shown only if it leaves a line for each cause of a loss.
    advice_room_min = _ADVICE_HEADING_LINES + len(shipper.advice) if shipper.advice else 0
    table_room = room - len(heading) - len(below_table) - advice_room_min
    table = _marked_table([_scenario_cells(verdict) for verdict in shipper.scenarios], columns)
    if len(table) > table_room:
        table = _short_table(shipper.scenarios, columns)

    lines = heading + table + below_table
    return lines + _advice_lines(shipper, room - len(lines), columns)


def _short_table(verdicts: Sequence[ScenarioVerdict], columns: int) -> list[str]:
    """Return the table of scenarios, in which the passed and the skipped ones share a row each."""
    rows = [_scenario_cells(verdict) for verdict in verdicts if _needs_attention(verdict)]
    lines = _marked_table(rows, columns)

    for outcome, label in {"passed": "no loss in", "skipped": "do not apply:"}.items():
        names = ", ".join(verdict.scenario for verdict in verdicts if verdict.outcome == outcome)
        if names:
            row = f"{styles.mark_column(MARKS[outcome])}{label} {names}"
            lines += screen.wrap(row, hang=MARK_WIDTH, columns=columns)
    return lines


def _needs_attention(verdict: ScenarioVerdict) -> bool:
    return verdict.outcome not in ("passed", "skipped")


def _scenario_cells(verdict: ScenarioVerdict) -> list[str]:
    if verdict.outcome == "skipped":
        detail = wording.cell_detail(verdict)
    elif verdict.outcome == "unknown":
        detail = verdict.notes[0] if verdict.notes else ""
    else:
        detail = wording.describe_loss(verdict, verb="loses")
    return [MARKS[verdict.outcome], verdict.scenario, wording.short_result(verdict), detail]


def _marked_table(rows: Sequence[Sequence[str]], columns: int) -> list[str]:
    """Align rows whose first cell is a mark, such as FAIL."""
    joined_rows = [[mark.ljust(MARK_WIDTH) + name, *cells] for mark, name, *cells in rows]
    return screen.table(joined_rows, "  ", columns)


def _metrics_lines(shipper: ShipperVerdict, columns: int) -> list[str]:
    scenarios_by_answer: dict[str, list[str]] = {}
    for verdict in shipper.scenarios:
        if verdict.metrics:
            scenarios_by_answer.setdefault(verdict.metrics.admitted, []).append(verdict.scenario)
    if not scenarios_by_answer:
        return []

    clauses = []
    for answer, phrase in METRICS_PHRASES.items():
        names = scenarios_by_answer.get(answer, [])
        if len(names) > 2:
            clauses.append(f"{phrase} {pluralize(len(names), 'scenario')}")
        elif names:
            clauses.append(f"{phrase} {join_with_and(names)}")
    return screen.wrap(f"  Its own metrics {', and '.join(clauses)}.", hang=0, columns=columns)


def _cost_lines(shipper: ShipperVerdict, columns: int) -> list[str]:
    rows = [
        [styles.cost_mark(cost), wording.COST_TITLES[cost.name], cost.text] for cost in shipper.cost
    ]
    return ["", "Cost on one node", *_marked_table(rows, columns)] if rows else []


def _advice_lines(shipper: ShipperVerdict, room: int, columns: int) -> list[str]:
    """Return each cause with what to do about it if there is room, or else the causes that fit."""
    room -= _ADVICE_HEADING_LINES
    if not shipper.advice or room < 1:
        return []

    causes = []
    full_advice = []
    for advice in shipper.advice:
        cause = f"  {', '.join(advice.scenarios)}: {advice.cause}"
        causes.append(cause)
        full_advice += screen.wrap(f"{cause} {advice.instruction}", columns=columns)
        for setting in advice.lines.splitlines():
            full_advice.append(screen.shorten(f"      {setting}", columns))

    if len(full_advice) <= room:
        return ["", "What to change", *full_advice]
    heading = "Why it loses lines (--verbose and the report say what to change)"
    return ["", heading, *_causes_that_fit(causes, room, columns)]


def _causes_that_fit(causes: Sequence[str], room: int, columns: int) -> list[str]:
    """Return all causes if they fit, or else the first ones and a line that counts the others."""
    paragraphs = [screen.wrap(cause, columns=columns) for cause in causes]
    if sum(map(len, paragraphs)) <= room:
        return list(chain(*paragraphs))

    lines: list[str] = []
    left_out = len(paragraphs)
    for paragraph in paragraphs:
        if len(lines) + len(paragraph) + 1 > room:  # One line is needed for the count.
            break
        lines += paragraph
        left_out -= 1
    noun = "more cause" if lines else "cause"
    return [*lines, f"  … {pluralize(left_out, noun)}"]


def _comparison_lines(shippers: Sequence[ShipperVerdict], columns: int) -> Iterator[str]:
    """Yield a line for each shipper, which gets a letter, and then their counts side by side."""
    rows = []
    for letter, shipper in zip(cycle(ascii_uppercase), shippers):
        description = wording.describe_shipper(shipper)
        rows.append([MARKS[shipper.outcome], f"{letter} {shipper.name}", description])
    yield from _marked_table(rows, columns)

    if len(shippers) <= SHIPPER_COLUMNS_MAX:
        yield from _count_table(shippers, columns)


def _count_table(shippers: Sequence[ShipperVerdict], columns: int) -> Iterator[str]:
    rows = []
    passed = []
    for scenario, verdicts in rows_by_scenario(shippers):
        if any(_needs_attention(verdict) for verdict in verdicts):
            rows.append([scenario, *map(_count_cell, verdicts)])
        elif any(verdict.outcome == "passed" for verdict in verdicts):
            passed.append(scenario)

    if rows:
        head = ["missing lines", *ascii_uppercase[: len(shippers)]]
        yield ""
        yield from screen.table([head, *rows], "  ", columns)
    if passed:
        sentence = f"  No shipper lost a line in {join_with_and(passed)}."
        yield from screen.wrap(sentence, hang=0, columns=columns)


def _count_cell(verdict: ScenarioVerdict) -> str:
    if verdict.is_loss and verdict.count:
        return f"{verdict.count.missing:,}" if verdict.count.missing else "stuck"
    return "0" if verdict.outcome == "passed" else MARKS[verdict.outcome]


def _colour_mark(line: str) -> StyledLine:
    """Colour the mark at the start of a line. This comes last, as wrapping needs plain text."""
    for outcome, mark in MARKS.items():
        prefix = styles.mark_column(mark)
        if line.startswith(prefix):
            return [StyledText(prefix, STYLES[outcome]), StyledText(line.removeprefix(prefix))]
    return styles.styled_line(line)
