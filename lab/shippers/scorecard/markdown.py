"""Writes the Markdown summary of a shipper test, for a pull request or a job summary."""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from lab.core.formatting import NBSP, join_with_and
from lab.report.markdown import table_row
from lab.shippers.results import Plan
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict
from lab.shippers.scorecard.wording import (
    COST_TITLES,
    FIX_COMMAND_INTRO,
    OUTCOME_TITLES,
    describe_loss,
    explain,
    fix_commands,
    remarks,
    short_result,
    summarize,
)

_MARKUP = re.compile(r"[\\`*\[\]|~$]|(?<![^\W_])_|_(?![^\W_])")
_ENTITIES = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "@": "@&#8203;", "#": "#&#8203;", "://": ":&#8203;//", "www.": "www&#8203;."}
"""A space without width keeps GitHub from making a mention or a link of the text."""


def render_markdown(plan: Plan, card: Scorecard, folder: Path) -> str:
    """Return the verdict, a table with a column for each shipper, and the details of each shipper in a folded section."""
    lines = [f"## Shipper test: {OUTCOME_TITLES[card.outcome].lower()}", "", f"Result: {escape(summarize(card))}", ""]
    lines += scenario_rows(card.shippers)
    if any(verdict.metrics for shipper in card.shippers for verdict in shipper.scenarios):
        lines.append(table_row("losses that its metrics admitted", *map(_admitted_cell, card.shippers)))
    lines += _cost_and_remarks(card)
    for planned in plan.shippers:
        if planned.untested:
            lines += ["", f"Not tested in {escape(planned.name)}: {escape(' '.join(planned.untested))}"]
    commands = fix_commands(plan, card, folder)
    for shipper in card.shippers:
        if details := list(_detail_lines(shipper, commands.get(shipper.name, ""))):
            title = _escape_html(shipper.name)
            lines += ["", f"<details><summary>{title}: what happened, and what to change</summary>", "", *details, "", "</details>"]
    if plan.command:
        lines += ["", *code_block(plan.command, "sh")]
    return "\n".join(lines) + "\n"


def escape(text: str) -> str:
    """Return text that Markdown shows as it is, on one line. It must not stand at the start of a line."""
    return _MARKUP.sub(r"\\\g<0>", _escape_html(text))


def with_code(text: str) -> str:
    """Return the same as `escape`, except that the parts between backticks become code. It must not stand in a table."""
    return "".join(_one_line(part) if place % 2 else escape(part) for place, part in enumerate(re.split("(`[^`]+`)", text)))


def _escape_html(text: str) -> str:
    return re.sub("|".join(map(re.escape, _ENTITIES)), lambda found: _ENTITIES[found[0]], _one_line(text))


def _one_line(text: str) -> str:
    return "".join(character if character.isprintable() or character == NBSP else " " for character in text)


def scenario_rows(shippers: Sequence[ShipperVerdict]) -> Iterator[str]:
    """Yield the head of a table with a column for each shipper, and a row for each scenario."""
    yield from (table_row("scenario", *(escape(shipper.name) for shipper in shippers)), "|---" * (len(shippers) + 1) + "|")
    for verdicts in zip(*(shipper.scenarios for shipper in shippers), strict=True):
        yield table_row(escape(verdicts[0].scenario), *map(_cell, verdicts))


def cost_rows(shippers: Sequence[ShipperVerdict]) -> Iterator[str]:
    """Yield a row of that table for each figure of the cost, or nothing if it was not measured."""
    if any(shipper.cost for shipper in shippers):
        yield from (table_row(title, *(_cost_cell(shipper, name) for shipper in shippers)) for name, title in COST_TITLES.items())


def _cell(verdict: ScenarioVerdict) -> str:
    text = escape(short_result(verdict))
    loss = escape(describe_loss(verdict))
    return (f"**{text}**" if verdict.outcome == "failed" else text) + (f": {loss}" if loss else "")


def _cost_and_remarks(card: Scorecard) -> Iterator[str]:
    """Yield the last rows of the table, and the sentences below it."""
    yield from cost_rows(card.shippers)
    if any(shipper.servers for shipper in card.shippers):
        yield table_row("server", *(escape("; ".join(shipper.servers)) for shipper in card.shippers))
    for sentence in remarks(card):
        yield from ("", escape(sentence))
    if card.exploration and card.exploration.shortest:
        yield from ("", *code_block(card.exploration.shortest.rstrip(), "yaml"))


def _cost_cell(shipper: ShipperVerdict, name: str) -> str:
    cost = next((one for one in shipper.cost if one.name == name), None)
    return "-" if cost is None else f"**{escape(cost.text)}**" if cost.outcome == "failed" else escape(cost.text)


def _admitted_cell(shipper: ShipperVerdict) -> str:
    answers = [verdict.metrics.admitted for verdict in shipper.scenarios if verdict.metrics]
    if set(answers) <= {"unknown"}:
        return "unknown" if answers else "-"
    return f"{answers.count('yes')} of {len(answers)}" + (f", {answers.count('partly')} partly" if "partly" in answers else "")


def _detail_lines(shipper: ShipperVerdict, fix_command: str) -> Iterator[str]:
    for verdict in shipper.scenarios:
        if verdict.count and (verdict.outcome != "passed" or verdict.notes):
            yield f"- **{escape(verdict.scenario)}** ({verdict.outcome}): {escape(' '.join(explain(verdict)))}"
    for advice in shipper.advice:
        sentences = with_code(f"{advice.cause} {advice.instruction} {advice.note}".rstrip())
        yield from ("", f"**For {escape(join_with_and(advice.scenarios))}:** {sentences}")
        if advice.lines:
            yield from ("", *code_block(advice.lines.rstrip()))
    if fix_command:
        yield from ("", FIX_COMMAND_INTRO, "", *code_block(fix_command, "sh"))


def code_block(text: str, language: str = "") -> list[str]:
    """Return the lines of a block that shows the text as it is, even if it has backticks."""
    fence = "`" * max(3, 1 + max(map(len, re.findall("`+", text)), default=0))
    return [fence + language, text, fence]
