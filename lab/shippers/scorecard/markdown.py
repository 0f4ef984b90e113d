"""Writes the Markdown summary of a shipper test, for a pull request or a job summary.

Names and messages come from the user's files, so all text is escaped before it is written.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from lab.core.formatting import NBSP, join_with_and
from lab.report.markdown import table_row
from lab.shippers.results import Plan
from lab.shippers.scorecard import wording
from lab.shippers.scorecard.next_steps import fix_commands
from lab.shippers.scorecard.verdicts import (
    ScenarioVerdict,
    Scorecard,
    ShipperVerdict,
    rows_by_scenario,
)

_MARKUP = re.compile(
    r"[\\`*\[\]|~$]"  # Markdown interprets these characters,
    r"|(?<![^\W_])_"  # an underscore without a letter or digit before it,
    r"|_(?![^\W_])"  # and one without a letter or digit after it. So snake_case is harmless.
)
_CODE_OR_PROSE = re.compile(r"(?P<code>`[^`]+`)|[^`]+|`")  # The last part is a stray backtick.
_ENTITIES = {
    "&": "&amp;",
    "<": "&lt;",
    ">": "&gt;",
    # A space without width keeps GitHub from making a mention or a link of the text.
    "@": "@&#8203;",
    "#": "#&#8203;",
    "://": ":&#8203;//",
    "www.": "www&#8203;.",
}


def render_markdown(plan: Plan, card: Scorecard, folder: Path) -> str:
    """Return the verdict, a table with a column for each shipper, and their folded details."""
    title = wording.OUTCOME_TITLES[card.outcome].lower()
    lines = [f"## Shipper test: {title}", "", f"Result: {escape(wording.summarize(card))}", ""]
    lines += _table(card.shippers)
    lines += _remark_lines(plan, card)

    commands = fix_commands(plan, card, folder)
    for shipper in card.shippers:
        lines += _folded_details(shipper, commands.get(shipper.name))

    if plan.command:
        lines += ["", *code_block(plan.command, "sh")]
    return "\n".join(lines) + "\n"


def _remark_lines(plan: Plan, card: Scorecard) -> Iterator[str]:
    for sentence in wording.remarks(card):  # Each begins with the lab's own words.
        yield from ("", escape(sentence))
    if card.exploration and card.exploration.shortest:
        yield from ("", *code_block(card.exploration.shortest.rstrip(), "yaml"))
    for planned in plan.shippers:
        if planned.untested:
            untested = escape(" ".join(planned.untested))
            yield from ("", f"Not tested in {escape(planned.name)}: {untested}")


def _folded_details(shipper: ShipperVerdict, fix_command: str | None) -> list[str]:
    details = list(_detail_lines(shipper, fix_command))
    if not details:
        return []
    summary = f"{_escape_html(shipper.name)}: what happened, and what to change"
    return ["", f"<details><summary>{summary}</summary>", "", *details, "", "</details>"]


def _table(shippers: Sequence[ShipperVerdict]) -> Iterator[str]:
    yield from scenario_rows(shippers)
    if any(verdict.metrics for shipper in shippers for verdict in shipper.scenarios):
        yield table_row("losses that its metrics admitted", *map(_admitted_cell, shippers))
    yield from cost_rows(shippers)
    if any(shipper.servers for shipper in shippers):
        yield table_row("server", *(escape("; ".join(shipper.servers)) for shipper in shippers))


def scenario_rows(shippers: Sequence[ShipperVerdict]) -> Iterator[str]:
    """Yield the head of a table with a column for each shipper, and a row for each scenario."""
    yield table_row("scenario", *(escape(shipper.name) for shipper in shippers))
    yield "|---" * (len(shippers) + 1) + "|"

    for scenario, verdicts in rows_by_scenario(shippers):
        yield table_row(escape(scenario), *map(_scenario_cell, verdicts))


def cost_rows(shippers: Sequence[ShipperVerdict]) -> Iterator[str]:
    """Yield a table row for each figure of the cost, or nothing if no cost was measured."""
    if any(shipper.cost for shipper in shippers):
        for name, title in wording.COST_TITLES.items():
            yield table_row(title, *(_cost_cell(shipper, name) for shipper in shippers))


def _scenario_cell(verdict: ScenarioVerdict) -> str:
    text = _bold_if_failed(wording.short_result(verdict), verdict.outcome)
    loss = escape(wording.describe_loss(verdict))
    return f"{text}: {loss}" if loss else text


def _cost_cell(shipper: ShipperVerdict, name: str) -> str:
    for cost in shipper.cost:
        if cost.name == name:
            return _bold_if_failed(cost.text, cost.outcome)
    return "-"


def _bold_if_failed(text: str, outcome: str) -> str:
    escaped = escape(text)
    return f"**{escaped}**" if outcome == "failed" else escaped


def _admitted_cell(shipper: ShipperVerdict) -> str:
    """Return how many losses showed in the shipper's own metrics, such as `2 of 5, 1 partly`."""
    answers = [verdict.metrics.admitted for verdict in shipper.scenarios if verdict.metrics]
    if not answers:
        return "-"
    if set(answers) == {"unknown"}:
        return "unknown"

    text = f"{answers.count('yes')} of {len(answers)}"
    if "partly" in answers:
        text += f", {answers.count('partly')} partly"
    return text


def _detail_lines(shipper: ShipperVerdict, fix_command: str | None) -> Iterator[str]:
    for verdict in shipper.scenarios:
        if verdict.needs_explanation:
            explanation = escape(" ".join(wording.explain(verdict)))
            yield f"- **{escape(verdict.scenario)}** ({verdict.outcome}): {explanation}"

    for advice in shipper.advice:
        scenarios = escape(join_with_and(advice.scenarios))
        sentences = escape_keeping_code(
            f"{advice.cause} {advice.instruction} {advice.note}".rstrip()
        )
        yield from ("", f"**For {scenarios}:** {sentences}")
        if advice.lines:
            yield from ("", *code_block(advice.lines.rstrip()))

    if fix_command:
        yield from ("", wording.FIX_COMMAND_INTRO, "", *code_block(fix_command, "sh"))


def escape(text: str) -> str:
    r"""Escape text for Markdown, as one line: `*.log` becomes `\*.log`.

    The result is not safe at the start of a line.
    """
    return _MARKUP.sub(r"\\\g<0>", _escape_html(text))


def escape_keeping_code(text: str) -> str:
    """Escape the text, but keep the parts between backticks as code. Not for use in a table."""
    parts = _CODE_OR_PROSE.finditer(text)
    return "".join(_on_one_line(part[0]) if part["code"] else escape(part[0]) for part in parts)


def code_block(text: str, language: str = "") -> list[str]:
    """Return the lines of a block that shows the text as it is, even if it has backticks."""
    longest_backticks = max(map(len, re.findall("`+", text)), default=0)
    fence = "`" * max(3, longest_backticks + 1)
    return [fence + language, text, fence]


def _escape_html(text: str) -> str:
    pattern = "|".join(map(re.escape, _ENTITIES))
    return re.sub(pattern, lambda match: _ENTITIES[match[0]], _on_one_line(text))


def _on_one_line(text: str) -> str:
    """Replace line breaks and other unprintable characters by spaces."""
    unprintable = {char for char in text if not char.isprintable()} - {NBSP}
    return "".join(" " if char in unprintable else char for char in text)
