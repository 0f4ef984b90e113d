"""Lays out the scorecard for a terminal. A line is a list of pieces, each with its text and its Rich style."""

from collections.abc import Iterator

from lab.core.formatting import join_with_and
from lab.shippers.scorecard.judge import Scorecard, ShipperVerdict
from lab.shippers.scorecard.wording import COST_TITLES, OUTCOME_TITLES, cell_detail, explain, remarks, short_result, summarize

StyledLine = list[tuple[str, str]]
STYLES = {"failed": "bold red", "unknown": "yellow", "accepted": "yellow", "passed": "green", "skipped": "dim"}
MARKS = {"failed": "FAIL", "unknown": "?", "accepted": "LOSS", "passed": "ok", "skipped": "-"}


def scorecard_lines(card: Scorecard) -> Iterator[StyledLine]:
    """Yield the details and the advice first, so that the scorecard and the verdict stay on the screen."""
    for shipper in card.shippers:
        yield from _detail_lines(shipper)
    for shipper in card.shippers:
        yield []
        yield [(f"Scorecard of {shipper.name}", "bold"), (f" ({shipper.kind})", "dim")]
        yield from ([(f"  Server: {server}", "dim")] for server in shipper.servers)
        width = max((len(verdict.scenario) for verdict in shipper.scenarios), default=0)
        results = [short_result(verdict) for verdict in shipper.scenarios]
        for verdict, result in zip(shipper.scenarios, results, strict=True):
            known = f"{'':<{max(map(len, results)) - len(result)}}  {cell_detail(verdict)}" if cell_detail(verdict) else ""
            style = STYLES[verdict.outcome]
            yield [(f"  {MARKS[verdict.outcome]:<5}", style), (f"{verdict.scenario:<{width}}  ", ""), (result, style), (known, "dim")]
        yield from cost_lines(shipper, "Cost on one node")
    yield []
    yield from ([(sentence, "")] for sentence in remarks(card))
    if card.exploration:
        yield from ([(f"    {line}", "cyan")] for line in card.exploration.shortest.splitlines())
    yield [(f"{OUTCOME_TITLES[card.outcome]}: ", STYLES[card.outcome]), (summarize(card), "")]


def cost_lines(shipper: ShipperVerdict, heading: str) -> Iterator[StyledLine]:
    """Yield the figures of a shipper's cost, or nothing if they were not measured."""
    if shipper.cost:
        yield [(heading, "bold")]
    width = max(map(len, COST_TITLES.values()))
    for cost in shipper.cost:
        mark = "" if cost.limit is None or cost.name == "duplicates" else MARKS[cost.outcome]
        yield [(f"  {mark:<5}", STYLES[cost.outcome]), (f"{COST_TITLES[cost.name]:<{width}}  {cost.text}", "")]


def _detail_lines(shipper: ShipperVerdict) -> Iterator[StyledLine]:
    for verdict in shipper.scenarios:
        if verdict.count and (verdict.outcome != "passed" or verdict.notes):
            yield []
            yield [(f"{shipper.name}, {verdict.scenario}: ", "bold"), (verdict.outcome, STYLES[verdict.outcome])]
            yield from ([(f"  {sentence}", "")] for sentence in explain(verdict))
    for advice in shipper.advice:
        yield []
        yield [(f"What to change in {shipper.name} for {join_with_and(advice.scenarios)}", "bold")]
        yield [(f"  {advice.cause}", "")]
        yield [(f"  {advice.instruction}", "")]
        yield from ([(f"      {line}", "cyan")] for line in advice.lines.splitlines())
        if advice.note:
            yield [(f"  {advice.note}", "")]
