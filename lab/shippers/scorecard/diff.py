"""Compares two shipper tests, A and B, for `lab diff`, as text tables and as a page.

Each shipper of A is paired with one of B. A pair gets a table of the settings that differ, and a
table with the result of each scenario:

    Scorecard of fluent-bit
                      A                B        missing lines, B less A
      rolling-update  425 lost (22 %)  no loss  -425
"""

from dataclasses import dataclass, field

from lab.core import screen
from lab.report.diff.rows import DiffRow, DiffTable
from lab.shippers.results import Plan, PlannedShipper
from lab.shippers.scorecard.verdicts import ScenarioVerdict, Scorecard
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


@dataclass(frozen=True, slots=True)
class _ShipperResult:
    """Holds one shipper of one test. The default stands for a shipper that the test lacks."""

    name: str = ""
    settings: dict[str, str] = field(default_factory=dict)
    verdicts: dict[str, ScenarioVerdict] = field(default_factory=dict)


def full_lines(first: ComparedTest, second: ComparedTest) -> list[str]:
    """Return the whole comparison, including the equal rows."""
    lines = [f"{side.label}: {side.name}: {summarize(side.card)}" for side in (first, second)]

    for table in _tables(first, second):
        head = DiffRow("", first.label, second.label, table.change)
        lines += ["", table.title, *_aligned([head, *table.rows])]
    return [*lines, "", CAVEAT]


def _aligned(rows: list[DiffRow]) -> list[str]:
    """Pad the cells to equal widths. Unlike `screen.table`, this never cuts one."""
    widths = [max(map(len, cells)) for cells in zip(*rows, strict=True)]
    return ["  " + "  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]


def brief_lines(
    first: ComparedTest, second: ComparedTest, room: int, columns: int = screen.COLUMNS
) -> list[str]:
    """Return both results and the rows that differ, in at most `room` lines."""
    headlines = [f"{side.label}: {side.name}: {headline(side.card)}" for side in (first, second)]
    opening = screen.wrap("\n".join(headlines), columns=columns)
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
    return render_template("scorecard_diff.html.j2", sides=sides, tables=tables, caveat=CAVEAT)


def _tables(first: ComparedTest, second: ComparedTest) -> list[DiffTable]:
    tables = []
    for result_a, result_b in _pair_shippers(
        _results_by_shipper(first), _results_by_shipper(second)
    ):
        names = [result.name for result in (result_a, result_b) if result.name]
        title = " and ".join(dict.fromkeys(names))

        settings = _differing_settings(result_a.settings, result_b.settings)
        if settings:
            tables.append(DiffTable(f"Settings that differ for {title}", settings))

        rows = [
            _scenario_row(name, result_a.verdicts.get(name), result_b.verdicts.get(name))
            for name in result_a.verdicts | result_b.verdicts
        ]
        tables.append(DiffTable(f"Scorecard of {title}", rows, change="missing lines, B less A"))
    return tables


def _results_by_shipper(test: ComparedTest) -> dict[str, _ShipperResult]:
    results = {}
    for planned, judged in zip(test.plan.shippers, test.card.shippers, strict=True):
        verdicts = {verdict.scenario: verdict for verdict in judged.scenarios}
        settings = _settings(test.plan, planned)
        results[planned.name] = _ShipperResult(planned.name, settings, verdicts)
    return results


def _settings(plan: Plan, shipper: PlannedShipper) -> dict[str, str]:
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


def _pair_shippers(
    first: dict[str, _ShipperResult], second: dict[str, _ShipperResult]
) -> list[tuple[_ShipperResult, _ShipperResult]]:
    """Pair the shippers by name. If each test has one shipper left over, pair those two as well."""
    pairs = [(first[name], second[name]) for name in first if name in second]
    only_first = [first[name] for name in first if name not in second]
    only_second = [second[name] for name in second if name not in first]

    if len(only_first) == len(only_second) == 1:
        pairs.append((only_first[0], only_second[0]))
    else:
        pairs += [(result, _ShipperResult()) for result in only_first]
        pairs += [(_ShipperResult(), result) for result in only_second]
    return pairs


def _differing_settings(first: dict[str, str], second: dict[str, str]) -> list[DiffRow]:
    shared = [key for key in first if key in second]
    return [DiffRow(key, first[key], second[key]) for key in shared if first[key] != second[key]]


def _scenario_row(
    scenario: str, first: ScenarioVerdict | None, second: ScenarioVerdict | None
) -> DiffRow:
    cell_a = short_result(first) if first else "not run"
    cell_b = short_result(second) if second else "not run"

    missing_a = _missing_lines(first)
    missing_b = _missing_lines(second)
    if missing_a is None or missing_b is None or missing_a == missing_b:
        return DiffRow(scenario, cell_a, cell_b)
    return DiffRow(scenario, cell_a, cell_b, f"{missing_b - missing_a:+,}")


def _missing_lines(verdict: ScenarioVerdict | None) -> int | None:
    if verdict is None or verdict.count is None or verdict.outcome == "unknown":
        return None
    return verdict.count.missing
