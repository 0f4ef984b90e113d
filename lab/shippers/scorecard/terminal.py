"""Lays out the whole result of a shipper test for a terminal, as `--verbose` prints it.

Each log shipper gets a table with a row for each scenario that it was tested in:

    Scorecard of fluent-bit (manifests)
      ok   control         no loss
      FAIL rolling-update  425 lost (22 %)  loses 9 s of logs at each update; no metric counts it
"""

from collections.abc import Iterator

from lab.core.formatting import join_with_and
from lab.shippers.scorecard import styles, wording
from lab.shippers.scorecard.advice import Advice
from lab.shippers.scorecard.styles import BLANK_LINE, STYLES, StyledLine, StyledText, styled_line
from lab.shippers.scorecard.verdicts import ScenarioVerdict, Scorecard, ShipperVerdict


def scorecard_lines(card: Scorecard) -> Iterator[StyledLine]:
    """Yield the explanations and the advice first, so that the tables and verdict stay in view."""
    for shipper in card.shippers:
        for verdict in shipper.scenarios:
            if verdict.needs_explanation:
                yield from _explanation_lines(shipper.name, verdict)
        for advice in shipper.advice:
            yield from _advice_lines(shipper.name, advice)

    for shipper in card.shippers:
        yield from _table_heading(shipper)
        yield from _table_rows(shipper)
        yield from cost_lines(shipper, heading="Cost on one node")

    yield from _conclusion_lines(card)


def _explanation_lines(shipper_name: str, verdict: ScenarioVerdict) -> Iterator[StyledLine]:
    """Yield a paragraph that says where the lines of one scenario went."""
    heading = StyledText(f"{shipper_name}, {verdict.scenario}: ", "bold")
    outcome = StyledText(verdict.outcome, STYLES[verdict.outcome])

    yield BLANK_LINE
    yield [heading, outcome]
    for sentence in wording.explain(verdict):
        yield styled_line(f"  {sentence}")


def _advice_lines(shipper_name: str, advice: Advice) -> Iterator[StyledLine]:
    """Yield a paragraph with one cause of loss, and the settings that prevent it."""
    scenarios = join_with_and(advice.scenarios)

    yield BLANK_LINE
    yield styled_line(f"What to change in {shipper_name} for {scenarios}", "bold")
    yield styled_line(f"  {advice.cause}")
    yield styled_line(f"  {advice.instruction}")
    for setting in advice.lines.splitlines():
        yield styled_line(f"      {setting}", "cyan")
    if advice.note:
        yield styled_line(f"  {advice.note}")


def _table_heading(shipper: ShipperVerdict) -> Iterator[StyledLine]:
    title = StyledText(f"Scorecard of {shipper.name}", "bold")
    input_kind = StyledText(f" ({shipper.kind})", "dim")

    yield BLANK_LINE
    yield [title, input_kind]
    for server in shipper.servers:
        yield styled_line(f"  Server: {server}", "dim")


def _table_rows(shipper: ShipperVerdict) -> Iterator[StyledLine]:
    verdicts = shipper.scenarios
    name_width = max((len(verdict.scenario) for verdict in verdicts), default=0)
    result_width = max((len(wording.short_result(verdict)) for verdict in verdicts), default=0)

    for verdict in verdicts:
        style = STYLES[verdict.outcome]
        result = wording.short_result(verdict)
        row = [
            StyledText(styles.mark_column(styles.MARKS[verdict.outcome]), style),
            StyledText(verdict.scenario.ljust(name_width) + "  "),
            StyledText(result, style),
        ]

        # The padding goes with the detail, so that a row without one has no trailing spaces.
        if detail := wording.cell_detail(verdict):
            padding = " " * (result_width - len(result))
            row.append(StyledText(f"{padding}  {detail}", "dim"))
        yield row


def cost_lines(shipper: ShipperVerdict, heading: str) -> Iterator[StyledLine]:
    """Yield the memory, disk and CPU that a shipper used, or nothing if they were not measured."""
    if not shipper.cost:
        return

    yield styled_line(heading, "bold")
    title_width = max(map(len, wording.COST_TITLES.values()))
    for cost in shipper.cost:
        mark = StyledText(styles.mark_column(styles.cost_mark(cost)), STYLES[cost.outcome])
        title = wording.COST_TITLES[cost.name].ljust(title_width)
        yield [mark, StyledText(f"{title}  {cost.text}")]


def _conclusion_lines(card: Scorecard) -> Iterator[StyledLine]:
    """Yield the remarks, the scenario file that `--explore` has found, and the verdict."""
    yield BLANK_LINE
    for sentence in wording.remarks(card):
        yield styled_line(sentence)
    if card.exploration:
        for yaml_line in card.exploration.shortest.splitlines():
            yield styled_line(f"    {yaml_line}", "cyan")

    title = StyledText(f"{wording.OUTCOME_TITLES[card.outcome]}: ", STYLES[card.outcome])
    yield [title, StyledText(wording.summarize(card))]
