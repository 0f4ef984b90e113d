"""Lays out the result of a shipper test for one screen: the answer, the scenarios that did not pass, the cost, and what to change."""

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
from lab.shippers.scorecard.terminal import MARKS, STYLES, StyledLine

SHIPPER_COLUMNS_MAX = 7
"""The counts of this many shippers fit side by side."""
FIX_COMMANDS_MAX = 3
METRICS_PHRASES = {
    "yes": "counted the loss in",
    "partly": "counted a part of it in",
    "no": "counted no loss in",
    "unknown": "were not read in",
}


def overview_lines(card: Scorecard, room: int, columns: int = screen.COLUMNS) -> list[StyledLine]:
    """Return at most `room` lines. The advice gives way first, because the report has all of it."""
    title = f"{wording.OUTCOME_TITLES[card.outcome]}:"
    first, *more = screen.first_lines(screen.wrap(f"{title} {wording.headline(card)}", 0, columns), room // 4, "")
    remarks = [line for sentence in wording.remarks(card) for line in screen.wrap(sentence, 0, columns)]
    remarks += [screen.shorten(f"    {line}", columns) for line in card.exploration.shortest.splitlines()] if card.exploration else []
    remarks = ["", *screen.first_lines(remarks, room // 3)] if remarks else []
    room -= 2 + len(more) + len(remarks)
    body = _single_shipper_lines(card.shippers[0], room, columns) if len(card.shippers) == 1 else list(_comparison_lines(card, columns))
    lines = [*more, "", *screen.first_lines(body, room), *remarks]
    return [[(title, STYLES[card.outcome]), (first.removeprefix(title), "bold")], *map(_style_by_mark, lines)]


def next_steps(plan: Plan, card: Scorecard, folder: Path, *, verbose: bool) -> list[tuple[str, str]]:
    """Return the commands to go on with. Only `verbose` has a patch for an input file that the current folder does not have."""
    names: dict[str, list[str]] = {}
    for name, command in wording.fix_commands(plan, card, folder).items():
        names.setdefault(command, []).append(name)
    steps = [(command, f"make and prove a patch for {' or '.join(shippers)}") for command, shippers in names.items()]
    if not verbose:
        steps = [step for step in steps if not _names_missing_file(step[0])][:FIX_COMMANDS_MAX]
    return [*steps, (f"lab report {wording.shell_path(folder)} --open", "read the counts, the advice and the charts")]


def option_hints(card: Scorecard, folder: Path) -> list[str]:
    """Return a line on the option that repeats or accepts a loss, if there was one."""
    losses = [one for shipper in card.shippers for one in shipper.scenarios if one.outcome == "failed" and one.is_loss]
    if card.exploration and card.exploration.shortest:
        return [f"to repeat this loss, replace --explore by: --scenario {wording.shell_path(folder / wording.SHORTEST_FILE)}"]
    return [f"to accept a known loss, add for example: --accept {shlex.quote(one.copy_of or one.scenario)}" for one in losses[:1]]


def _names_missing_file(command: str) -> bool:
    """Return whether the input of `lab shipper fix INPUT ...` is a path that does not exist. Charts and stock shippers have no suffix."""
    source = shlex.split(command)[3]
    is_path = source.startswith((".", "/")) or (bool(Path(source).suffix) and "://" not in source)
    return is_path and not os.path.exists(os.path.expanduser(source))  # noqa: PTH110, PTH111  # These raise no errors.


def _single_shipper_lines(shipper: ShipperVerdict, room: int, columns: int) -> list[str]:
    servers = f", to {join_with_and(shipper.servers)}" if shipper.servers else ""
    heading = screen.shorten(f"Scorecard of {shipper.name} ({shipper.kind}){servers}", columns)
    cost = [
        [MARKS[one.outcome] if one.limit is not None and one.name != "duplicates" else "", wording.COST_TITLES[one.name], one.text]
        for one in shipper.cost
    ]
    below = [*_metrics_lines(shipper, columns), *(["", "Cost on one node", *_marked_table(cost, columns)] if cost else [])]
    wanted = len(below) + 1 + (2 + len(shipper.advice) if shipper.advice else 0)
    rows = _marked_table([_scenario_cells(verdict) for verdict in shipper.scenarios], columns)
    if len(rows) > room - wanted:
        rows = _marked_table([_scenario_cells(one) for one in shipper.scenarios if one.outcome not in ("passed", "skipped")], columns)
        for outcome, label in (("passed", "no loss in"), ("skipped", "do not apply:")):
            if names := [verdict.scenario for verdict in shipper.scenarios if verdict.outcome == outcome]:
                rows += screen.wrap(f"  {MARKS[outcome]:<5}{label} {', '.join(names)}", 5, columns)
    lines = [heading, *rows, *below]
    return [*lines, *_advice_lines(shipper, room - len(lines), columns)]


def _scenario_cells(verdict: ScenarioVerdict) -> list[str]:
    if verdict.outcome == "skipped":
        detail = wording.cell_detail(verdict)
    elif verdict.outcome == "unknown":
        detail = verdict.notes[0] if verdict.notes else ""
    else:
        detail = wording.describe_loss(verdict, "loses ")
    return [MARKS[verdict.outcome], verdict.scenario, wording.short_result(verdict), detail]


def _marked_table(rows: Sequence[Sequence[str]], columns: int) -> list[str]:
    """Align rows whose first cell is a mark, such as FAIL."""
    return screen.table([[f"{mark:<5}{name}", *cells] for mark, name, *cells in rows], "  ", columns)


def _metrics_lines(shipper: ShipperVerdict, columns: int) -> list[str]:
    """Say whether a team would have known of the losses."""
    answers = [(verdict.scenario, verdict.metrics.admitted) for verdict in shipper.scenarios if verdict.metrics]
    parts = []
    for admitted, phrase in METRICS_PHRASES.items():
        if names := [name for name, answer in answers if answer == admitted]:
            parts.append(f"{phrase} {join_with_and(names) if len(names) <= 2 else pluralize(len(names), 'scenario')}")
    return screen.wrap(f"  Its own metrics {', and '.join(parts)}.", 0, columns) if parts else []


def _advice_lines(shipper: ShipperVerdict, room: int, columns: int) -> list[str]:
    """Return each cause with what to do about it if there is room, or else as many causes as fit."""
    if not shipper.advice or room < 3:
        return []
    causes = [f"  {', '.join(advice.scenarios)}: {advice.cause}" for advice in shipper.advice]
    whole = [f"{cause} {advice.instruction}" for cause, advice in zip(causes, shipper.advice, strict=True)]
    with_settings = [
        line
        for text, advice in zip(whole, shipper.advice, strict=True)
        for line in (*screen.wrap(text, 2, columns), *(screen.shorten(f"      {one}", columns) for one in advice.lines.splitlines()))
    ]
    if len(with_settings) <= room - 2:
        return ["", "What to change", *with_settings]
    lines: list[str] = []
    for place, cause in enumerate(causes):
        more = screen.wrap(cause, 2, columns)
        if len(lines) + len(more) + (place + 1 < len(causes)) > room - 2:
            lines.append(f"  … {pluralize(len(causes) - place, 'more cause' if place else 'cause')}")
            break
        lines += more
    return ["", "Why it loses lines (--verbose and the report say what to change)", *lines]


def _comparison_lines(card: Scorecard, columns: int) -> Iterator[str]:
    """Yield a line for each shipper, and then their missing lines side by side."""
    letters = [ascii_uppercase[place % len(ascii_uppercase)] for place in range(len(card.shippers))]
    pairs = zip(letters, card.shippers, strict=True)
    yield from _marked_table(
        [[MARKS[one.outcome], f"{letter} {one.name}", wording.describe_shipper(one)] for letter, one in pairs], columns
    )
    if len(card.shippers) > SHIPPER_COLUMNS_MAX:
        return
    scenarios = list(zip(*(shipper.scenarios for shipper in card.shippers), strict=True))
    notable = [row for row in scenarios if any(verdict.outcome not in ("passed", "skipped") for verdict in row)]
    if notable:
        yield ""
        cells = [["missing lines", *letters], *([row[0].scenario, *map(_count_cell, row)] for row in notable)]
        yield from screen.table(cells, "  ", columns)
    if passed := [row[0].scenario for row in scenarios if row not in notable and any(verdict.outcome == "passed" for verdict in row)]:
        yield from screen.wrap(f"  No shipper lost a line in {join_with_and(passed)}.", 0, columns)


def _count_cell(verdict: ScenarioVerdict) -> str:
    if verdict.is_loss and verdict.count:
        return f"{verdict.count.missing:,}" if verdict.count.missing else "stuck"
    return "0" if verdict.outcome == "passed" else MARKS[verdict.outcome]


def _style_by_mark(line: str) -> StyledLine:
    """Colour the mark at the start of a line."""
    outcome = next((outcome for outcome, mark in MARKS.items() if line.startswith(f"  {mark:<5}")), None)
    return [(line[:7], STYLES[outcome]), (line[7:], "")] if outcome else [(line, "")]
