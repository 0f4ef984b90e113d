"""Lays out the whole scorecard for a terminal, as `--verbose` prints it. `overview` is shorter."""

from collections.abc import Iterator

from lab.core.formatting import join_with_and
from lab.shippers.scorecard import wording
from lab.shippers.scorecard.cost import CostVerdict
from lab.shippers.scorecard.judge import Scorecard, ShipperVerdict

StyledLine = list[tuple[str, str]]
"""A line is a list of texts with their Rich styles: `[("ok ", "green"), ("control", "")]`."""
STYLES = {
    "failed": "bold red",
    "unknown": "yellow",
    "accepted": "yellow",
    "passed": "green",
    "skipped": "dim",
}
MARKS = {"failed": "FAIL", "unknown": "?", "accepted": "LOSS", "passed": "ok", "skipped": "-"}


def scorecard_lines(card: Scorecard) -> Iterator[StyledLine]:
    """Yield the details and the advice first, so that the tables and the verdict stay in view."""
    for shipper in card.shippers:
        yield from _detail_lines(shipper)
        yield from _advice_lines(shipper)

    for shipper in card.shippers:
        yield []
        yield from _table_lines(shipper)
        yield from cost_lines(shipper, "Cost on one node")

    yield []
    for sentence in wording.remarks(card):
        yield [(sentence, "")]
    if card.exploration:
        for line in card.exploration.shortest.splitlines():
            yield [(f"    {line}", "cyan")]

    title = wording.OUTCOME_TITLES[card.outcome]
    yield [(f"{title}: ", STYLES[card.outcome]), (wording.summarize(card), "")]


def cost_lines(shipper: ShipperVerdict, heading: str) -> Iterator[StyledLine]:
    """Yield the figures of a shipper's cost, or nothing if they were not measured."""
    if shipper.cost:
        yield [(heading, "bold")]

    width = max(map(len, wording.COST_TITLES.values()))
    for cost in shipper.cost:
        title = wording.COST_TITLES[cost.name].ljust(width)
        yield [(f"  {cost_mark(cost):<5}", STYLES[cost.outcome]), (f"{title}  {cost.text}", "")]


def plain_text(line: StyledLine) -> str:
    """Return a line without its styles."""
    return "".join(text for text, _ in line)


def cost_mark(cost: CostVerdict) -> str:
    """Return a cost's mark, or "" if it has no limit. Duplicates are marked in the scenarios."""
    if cost.limit is None or cost.name == "duplicates":
        return ""
    return MARKS[cost.outcome]


def _table_lines(shipper: ShipperVerdict) -> Iterator[StyledLine]:
    yield [(f"Scorecard of {shipper.name}", "bold"), (f" ({shipper.kind})", "dim")]
    for server in shipper.servers:
        yield [(f"  Server: {server}", "dim")]

    results = [wording.short_result(verdict) for verdict in shipper.scenarios]
    name_width = max((len(verdict.scenario) for verdict in shipper.scenarios), default=0)
    result_width = max(map(len, results), default=0)

    for verdict, result in zip(shipper.scenarios, results, strict=True):
        detail = wording.cell_detail(verdict)
        if detail:
            padding = " " * (result_width - len(result))
            detail = f"{padding}  {detail}"

        style = STYLES[verdict.outcome]
        mark = f"  {MARKS[verdict.outcome]:<5}"
        name = verdict.scenario.ljust(name_width)
        yield [(mark, style), (f"{name}  ", ""), (result, style), (detail, "dim")]


def _detail_lines(shipper: ShipperVerdict) -> Iterator[StyledLine]:
    for verdict in shipper.scenarios:
        if verdict.count and (verdict.outcome != "passed" or verdict.notes):
            heading = f"{shipper.name}, {verdict.scenario}: "
            yield []
            yield [(heading, "bold"), (verdict.outcome, STYLES[verdict.outcome])]
            for sentence in wording.explain(verdict):
                yield [(f"  {sentence}", "")]


def _advice_lines(shipper: ShipperVerdict) -> Iterator[StyledLine]:
    for advice in shipper.advice:
        yield []
        yield [(f"What to change in {shipper.name} for {join_with_and(advice.scenarios)}", "bold")]
        yield [(f"  {advice.cause}", "")]
        yield [(f"  {advice.instruction}", "")]
        for line in advice.lines.splitlines():
            yield [(f"      {line}", "cyan")]
        if advice.note:
            yield [(f"  {advice.note}", "")]
