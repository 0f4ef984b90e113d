"""Compares two shipper tests for `lab diff`, as text tables and as a page.

The shippers are paired. Each pair gets a table of its settings, and one of its scenarios.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core import screen
from lab.report.diff.rows import DiffRow, DiffTable
from lab.shippers.results import Plan
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard
from lab.shippers.scorecard.wording import headline, short_result, summarize
from lab.shippers.template import render_template

CAVEAT = "One test of each: the size of a loss varies from run to run."


@dataclass(frozen=True, slots=True)
class ComparedTest:
    """Holds one of the two tests. `label` is A or B, and `name` is the name of its folder."""

    label: str
    name: str
    plan: Plan
    card: Scorecard


def format_text(first: ComparedTest, second: ComparedTest) -> list[str]:
    """Return the whole comparison, including the equal rows."""
    lines = [f"{side.label}: {side.name}: {summarize(side.card)}" for side in (first, second)]

    for table in _tables(first, second):
        rows = [DiffRow("", first.label, second.label, table.change), *table.rows]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines += ["", table.title]
        for row in rows:
            padded_cells = map(str.ljust, row, widths)
            lines.append("  " + "  ".join(padded_cells).rstrip())
    return [*lines, "", CAVEAT]


def screen_lines(
    first: ComparedTest, second: ComparedTest, room: int, columns: int = screen.COLUMNS
) -> list[str]:
    """Return both results and the rows that differ, in at most `room` lines."""
    headlines = [f"{side.label}: {side.name}: {headline(side.card)}" for side in (first, second)]
    opening = screen.wrap("\n".join(headlines), 2, columns)
    closing = ["", CAVEAT]

    body = []
    for table in _tables(first, second):
        differing = [row for row in table.rows if row.first != row.second]
        if differing:
            head = DiffRow("", first.label, second.label, table.change)
            body += ["", screen.shorten(table.title, columns)]
            body += screen.table([head, *differing], "  ", columns)
    if not body:
        body = ["", "The scorecards are the same."]

    body_room = room - len(opening) - len(closing)
    return [*opening, *screen.first_lines(body, body_room), *closing]


def render_page(first: ComparedTest, second: ComparedTest) -> str:
    """Return the HTML page. The same tests always give the same bytes."""
    sides = [(side, headline(side.card)) for side in (first, second)]
    tables = _tables(first, second)
    return render_template(
        "scorecard_diff.html.j2", None, sides=sides, tables=tables, caveat=CAVEAT
    )


def _tables(first: ComparedTest, second: ComparedTest) -> list[DiffTable]:
    names_a = [shipper.name for shipper in first.card.shippers]
    names_b = [shipper.name for shipper in second.card.shippers]

    tables = []
    for name_a, name_b in _pair_shippers(names_a, names_b):
        distinct_names = dict.fromkeys(name for name in (name_a, name_b) if name)
        title = " and ".join(distinct_names)

        settings = _differing_settings(_settings(first, name_a), _settings(second, name_b))
        if settings:
            tables.append(DiffTable(f"Settings that differ for {title}", settings))

        rows = _scenario_rows(_verdicts(first, name_a), _verdicts(second, name_b))
        tables.append(DiffTable(f"Scorecard of {title}", rows, "missing lines, B less A"))
    return tables


def _pair_shippers(first: Sequence[str], second: Sequence[str]) -> list[tuple[str, str]]:
    """Pair the shippers by name. If each test has one shipper left over, pair those two as well.

    A shipper without a partner is paired with an empty name.
    """
    pairs = [(name, name) for name in first if name in second]
    only_first = [name for name in first if name not in second]
    only_second = [name for name in second if name not in first]

    if len(only_first) == len(only_second) == 1:
        pairs.append((only_first[0], only_second[0]))
    else:
        pairs += [(name, "") for name in only_first]
        pairs += [("", name) for name in only_second]
    return pairs


def _settings(side: ComparedTest, name: str) -> dict[str, str]:
    plan = side.plan
    shipper = next((shipper for shipper in plan.shippers if shipper.name == name), None)
    if shipper is None:
        return {}

    settings = {
        "input": shipper.source,
        "digest": shipper.digest,
        "images": ", ".join(shipper.images),
        "accepted": ", ".join(plan.accepted) or "-",
        "limit on duplicates": "-" if plan.duplicates_max is None else f"{plan.duplicates_max:,}",
    }
    if plan.writers:
        settings["writers"] = plan.writers
    return settings


def _differing_settings(first: dict[str, str], second: dict[str, str]) -> list[DiffRow]:
    shared = [key for key in first if key in second]
    return [DiffRow(key, first[key], second[key]) for key in shared if first[key] != second[key]]


def _verdicts(side: ComparedTest, name: str) -> dict[str, ScenarioVerdict]:
    verdicts = {}
    for shipper in side.card.shippers:
        if shipper.name == name:
            verdicts.update({verdict.scenario: verdict for verdict in shipper.scenarios})
    return verdicts


def _scenario_rows(
    first: dict[str, ScenarioVerdict], second: dict[str, ScenarioVerdict]
) -> list[DiffRow]:
    rows = []
    for scenario in first | second:
        verdict_a = first.get(scenario)
        verdict_b = second.get(scenario)
        change = _change_in_missing_lines(verdict_a, verdict_b)
        rows.append(DiffRow(scenario, _cell(verdict_a), _cell(verdict_b), change))
    return rows


def _cell(verdict: ScenarioVerdict | None) -> str:
    return short_result(verdict) if verdict else "not run"


def _change_in_missing_lines(first: ScenarioVerdict | None, second: ScenarioVerdict | None) -> str:
    """Return a difference such as `-1,840`, or an empty text if it is 0 or not known."""
    missing = []
    for verdict in (first, second):
        if verdict is None or verdict.count is None or verdict.outcome == "unknown":
            return ""
        missing.append(verdict.count.missing)

    change = missing[1] - missing[0]
    return f"{change:+,}" if change else ""
