"""Compares two shipper tests, as text tables and as a page."""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core import screen
from lab.report.diff.rows import DiffRow, DiffTable
from lab.shippers.results import Plan
from lab.shippers.scorecard.judge import Scorecard
from lab.shippers.scorecard.wording import headline, short_result, summarize
from lab.shippers.template import render_template

CAVEAT = "One test of each: the size of a loss varies from run to run."


@dataclass(frozen=True, slots=True)
class ComparedTest:
    """Holds one of the two tests. `label` is its letter, and `name` that of its folder."""

    label: str
    name: str
    plan: Plan
    card: Scorecard


def format_text(first: ComparedTest, second: ComparedTest) -> list[str]:
    """Format the comparison as text."""
    output = [f"{side.label}: {side.name}: {summarize(side.card)}" for side in (first, second)]
    for table in _tables(first, second):
        rows = [DiffRow("", first.label, second.label, table.change), *table.rows]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        output += ["", table.title, *("  " + "  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)]
    return [*output, "", CAVEAT]


def screen_lines(first: ComparedTest, second: ComparedTest, room: int, columns: int = screen.COLUMNS) -> list[str]:
    """Return both results and the rows that differ, in at most `room` lines."""
    opening = screen.wrap("\n".join(f"{side.label}: {side.name}: {headline(side.card)}" for side in (first, second)), 2, columns)
    body = []
    for table in _tables(first, second):
        if rows := [row for row in table.rows if row.first != row.second]:
            cells = [DiffRow("", first.label, second.label, table.change), *rows]
            body += ["", screen.shorten(table.title, columns), *screen.table(cells, "  ", columns)]
    body = body or ["", "The scorecards are the same."]
    return [*opening, *screen.first_lines(body, room - len(opening) - 2), "", CAVEAT]


def render_page(first: ComparedTest, second: ComparedTest) -> str:
    """Render the page deterministically."""
    sides = [(side, headline(side.card)) for side in (first, second)]
    return render_template("scorecard_diff.html.j2", None, sides=sides, tables=_tables(first, second), caveat=CAVEAT)


def _tables(first: ComparedTest, second: ComparedTest) -> list[DiffTable]:
    tables = []
    for names in _pairs([one.name for one in first.card.shippers], [one.name for one in second.card.shippers]):
        title = " and ".join(dict.fromkeys(filter(None, names)))
        a, b = (_settings(side, name) for side, name in zip((first, second), names, strict=True))
        if differing := [DiffRow(key, a[key], b[key]) for key in a if key in b and a[key] != b[key]]:
            tables.append(DiffTable(f"Settings that differ for {title}", differing))
        tables.append(DiffTable(f"Scorecard of {title}", _scenario_rows((first, second), names), "missing lines, B less A"))
    return tables


def _pairs(first: Sequence[str], second: Sequence[str]) -> list[tuple[str, str]]:
    """Pair the shippers by name, and the remaining ones if each test has one. An empty name stands for no partner."""
    only_first, only_second = [name for name in first if name not in second], [name for name in second if name not in first]
    same = [(name, name) for name in first if name in second]
    if len(only_first) == len(only_second) == 1:
        return [*same, (only_first[0], only_second[0])]
    return [*same, *((name, "") for name in only_first), *(("", name) for name in only_second)]


def _settings(side: ComparedTest, name: str) -> dict[str, str]:
    shipper = next((one for one in side.plan.shippers if one.name == name), None)
    if shipper is None:
        return {}
    limit = side.plan.duplicates_max
    return {
        "input": shipper.source,
        "digest": shipper.digest,
        "images": ", ".join(shipper.images),
        "accepted": ", ".join(side.plan.accepted) or "-",
        "limit on duplicates": "-" if limit is None else f"{limit:,}",
        **({"writers": side.plan.writers} if side.plan.writers else {}),
    }


def _scenario_rows(sides: Sequence[ComparedTest], names: Sequence[str]) -> list[DiffRow]:
    a, b = (
        {verdict.scenario: verdict for shipper in side.card.shippers if shipper.name == name for verdict in shipper.scenarios}
        for side, name in zip(sides, names, strict=True)
    )
    rows = []
    for scenario in {**a, **b}:
        verdicts = [a.get(scenario), b.get(scenario)]
        first, second = [short_result(verdict) if verdict else "not run" for verdict in verdicts]
        missing = [verdict.count.missing for verdict in verdicts if verdict and verdict.count and verdict.outcome != "unknown"]
        rows.append(DiffRow(scenario, first, second, f"{missing[1] - missing[0]:+,}" if len(set(missing)) == 2 else ""))
    return rows
