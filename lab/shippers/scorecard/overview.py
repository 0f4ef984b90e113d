"""Lays out the result of a shipper test so that it fits on one screen.

`room` is the number of lines that a part may use. With `--verbose`, `terminal` prints everything.
"""

import os
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path
from string import ascii_uppercase

from lab.core import screen
from lab.core.formatting import join_with_and, pluralize
from lab.shippers.results import Plan
from lab.shippers.scorecard import wording
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict
from lab.shippers.scorecard.terminal import MARKS, STYLES, StyledLine, cost_mark

SHIPPER_COLUMNS_MAX = 7
"""The counts of this many shippers fit side by side."""
FIX_COMMANDS_MAX = 3
METRICS_PHRASES = {
    "yes": "counted the loss in",
    "partly": "counted a part of it in",
    "no": "counted no loss in",
    "unknown": "were not read in",
}
_HEADING_LINES = 2


def overview_lines(card: Scorecard, room: int, columns: int = screen.COLUMNS) -> list[StyledLine]:
    """Return at most `room` lines. The advice is cut first, because the report has all of it."""
    title = f"{wording.OUTCOME_TITLES[card.outcome]}:"
    answer = screen.wrap(f"{title} {wording.headline(card)}", 0, columns)
    answer = screen.first_lines(answer, room // 4, "")  # Most of the room is kept for the body.
    remarks = _remark_lines(card, room // 3, columns)

    body_room = room - len(answer) - 1 - len(remarks)
    if len(card.shippers) == 1:
        body = _single_shipper_lines(card.shippers[0], body_room, columns)
    else:
        body = list(_comparison_lines(card, columns))

    first_line = [(title, STYLES[card.outcome]), (answer[0].removeprefix(title), "bold")]
    later_lines = [*answer[1:], "", *screen.first_lines(body, body_room), *remarks]
    return [first_line, *map(_colour_mark, later_lines)]


def next_steps(
    plan: Plan, card: Scorecard, folder: Path, *, verbose: bool
) -> list[tuple[str, str]]:
    """Return the commands to go on with, each with its purpose.

    A command whose input file is missing would fail here, so it is shown only if `verbose`.
    """
    shippers_by_command: dict[str, list[str]] = {}
    for name, command in wording.fix_commands(plan, card, folder).items():
        shippers_by_command.setdefault(command, []).append(name)

    steps = []
    for command, shippers in shippers_by_command.items():
        if verbose or not _names_missing_file(command):
            names = " or ".join(shippers)
            steps.append((command, f"make and prove a patch for {names}"))
    if not verbose:
        steps = steps[:FIX_COMMANDS_MAX]

    open_report = f"lab report {wording.shell_path(folder)} --open"
    return [*steps, (open_report, "read the counts, the advice and the charts")]


def option_hints(card: Scorecard, folder: Path) -> list[str]:
    """Return a line on the option that repeats or accepts a loss, if there was one."""
    if card.exploration and card.exploration.shortest:
        scenario_file = wording.shell_path(folder / wording.SHORTEST_FILE)
        return [f"to repeat this loss, replace --explore by: --scenario {scenario_file}"]

    for shipper in card.shippers:
        for verdict in shipper.scenarios:
            if verdict.outcome == "failed" and verdict.is_loss:
                scenario = shlex.quote(verdict.copy_of or verdict.scenario)
                return [f"to accept a known loss, add for example: --accept {scenario}"]
    return []


def _names_missing_file(command: str) -> bool:
    """Return whether the input of `lab shipper fix INPUT ...` is a path that does not exist."""
    source = shlex.split(command)[3]

    # The names of charts and stock shippers have no suffix.
    has_suffix = bool(Path(source).suffix) and "://" not in source
    is_path = source.startswith((".", "/")) or has_suffix

    # Unlike the methods of `Path`, these two functions raise no errors.
    return is_path and not os.path.exists(os.path.expanduser(source))  # noqa: PTH110, PTH111


def _remark_lines(card: Scorecard, room: int, columns: int) -> list[str]:
    lines = []
    for sentence in wording.remarks(card):
        lines += screen.wrap(sentence, 0, columns)
    if card.exploration:
        for line in card.exploration.shortest.splitlines():
            lines.append(screen.shorten(f"    {line}", columns))
    return ["", *screen.first_lines(lines, room)] if lines else []


def _single_shipper_lines(shipper: ShipperVerdict, room: int, columns: int) -> list[str]:
    heading = f"Scorecard of {shipper.name} ({shipper.kind})"
    if shipper.servers:
        heading += f", to {join_with_and(shipper.servers)}"

    below_table = _metrics_lines(shipper, columns)
    if shipper.cost:
        costs = [
            [cost_mark(cost), wording.COST_TITLES[cost.name], cost.text] for cost in shipper.cost
        ]
        below_table += ["", "Cost on one node", *_marked_table(costs, columns)]

    # The whole table is shown only if it leaves a line for each cause of a loss.
    table_room = room - 1 - len(below_table)
    if shipper.advice:
        table_room -= _HEADING_LINES + len(shipper.advice)
    table = _marked_table([_scenario_cells(verdict) for verdict in shipper.scenarios], columns)
    if len(table) > table_room:
        table = _short_table(shipper.scenarios, columns)

    lines = [screen.shorten(heading, columns), *table, *below_table]
    return lines + _advice_lines(shipper, room - len(lines), columns)


def _short_table(verdicts: Sequence[ScenarioVerdict], columns: int) -> list[str]:
    """Return the table of scenarios, but only name those that passed or do not apply."""
    rows = [_scenario_cells(verdict) for verdict in verdicts if _needs_attention(verdict)]
    lines = _marked_table(rows, columns)

    for outcome, label in (("passed", "no loss in"), ("skipped", "do not apply:")):
        names = [verdict.scenario for verdict in verdicts if verdict.outcome == outcome]
        if names:
            listed = ", ".join(names)
            lines += screen.wrap(f"  {MARKS[outcome]:<5}{label} {listed}", 5, columns)
    return lines


def _needs_attention(verdict: ScenarioVerdict) -> bool:
    return verdict.outcome not in ("passed", "skipped")


def _scenario_cells(verdict: ScenarioVerdict) -> list[str]:
    if verdict.outcome == "skipped":
        detail = wording.cell_detail(verdict)
    elif verdict.outcome == "unknown":
        detail = verdict.notes[0] if verdict.notes else ""
    else:
        detail = wording.describe_loss(verdict, "loses ")
    return [MARKS[verdict.outcome], verdict.scenario, wording.short_result(verdict), detail]


def _marked_table(rows: Sequence[Sequence[str]], columns: int) -> list[str]:
    """Align rows whose first cell is a mark, such as FAIL, which is padded to five columns."""
    joined_rows = [[f"{mark:<5}{name}", *cells] for mark, name, *cells in rows]
    return screen.table(joined_rows, "  ", columns)


def _metrics_lines(shipper: ShipperVerdict, columns: int) -> list[str]:
    """Return the lines that say in which scenarios the shipper's own metrics showed the loss."""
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
    return screen.wrap(f"  Its own metrics {', and '.join(clauses)}.", 0, columns)


def _advice_lines(shipper: ShipperVerdict, room: int, columns: int) -> list[str]:
    """Return each cause with what to do about it if there is room, or else the causes that fit."""
    room -= _HEADING_LINES
    if not shipper.advice or room < 1:
        return []

    causes = []
    full_advice = []
    for advice in shipper.advice:
        cause = f"  {', '.join(advice.scenarios)}: {advice.cause}"
        causes.append(cause)
        full_advice += screen.wrap(f"{cause} {advice.instruction}", 2, columns)
        for setting in advice.lines.splitlines():
            full_advice.append(screen.shorten(f"      {setting}", columns))

    if len(full_advice) <= room:
        return ["", "What to change", *full_advice]
    heading = "Why it loses lines (--verbose and the report say what to change)"
    return ["", heading, *_causes_that_fit(causes, room, columns)]


def _causes_that_fit(causes: Sequence[str], room: int, columns: int) -> list[str]:
    lines: list[str] = []
    for place, cause in enumerate(causes):
        wrapped = screen.wrap(cause, 2, columns)
        remaining = len(causes) - place

        # Unless this cause is the last, a line must stay free to count the ones that are left out.
        kept_free = 1 if remaining > 1 else 0
        if len(lines) + len(wrapped) + kept_free > room:
            noun = "more cause" if place else "cause"
            return [*lines, f"  … {pluralize(remaining, noun)}"]
        lines += wrapped
    return lines


def _comparison_lines(card: Scorecard, columns: int) -> Iterator[str]:
    """Yield a line for each shipper, and then their missing lines side by side."""
    letters = []
    results = []
    for place, shipper in enumerate(card.shippers):
        letter = ascii_uppercase[place % len(ascii_uppercase)]
        letters.append(letter)
        description = wording.describe_shipper(shipper)
        results.append([MARKS[shipper.outcome], f"{letter} {shipper.name}", description])
    yield from _marked_table(results, columns)
    if len(card.shippers) > SHIPPER_COLUMNS_MAX:
        return

    rows = []
    passed = []
    for verdicts in zip(*(shipper.scenarios for shipper in card.shippers), strict=True):
        scenario = verdicts[0].scenario
        if any(_needs_attention(verdict) for verdict in verdicts):
            rows.append([scenario, *map(_count_cell, verdicts)])
        elif any(verdict.outcome == "passed" for verdict in verdicts):
            passed.append(scenario)

    if rows:
        yield ""
        yield from screen.table([["missing lines", *letters], *rows], "  ", columns)
    if passed:
        yield from screen.wrap(f"  No shipper lost a line in {join_with_and(passed)}.", 0, columns)


def _count_cell(verdict: ScenarioVerdict) -> str:
    if verdict.is_loss and verdict.count:
        return f"{verdict.count.missing:,}" if verdict.count.missing else "stuck"
    return "0" if verdict.outcome == "passed" else MARKS[verdict.outcome]


def _colour_mark(line: str) -> StyledLine:
    for outcome, mark in MARKS.items():
        prefix = f"  {mark:<5}"
        if line.startswith(prefix):
            return [(prefix, STYLES[outcome]), (line.removeprefix(prefix), "")]
    return [(line, "")]
