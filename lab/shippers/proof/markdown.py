"""Writes the Markdown summary of `lab shipper fix`, for the pull request with the patch."""

from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.scorecard import markdown
from lab.shippers.scorecard.markdown import code_block, escape, escape_keeping_code


def render_fix_markdown(comparison: Comparison) -> str:
    """Return the outcome, both scorecards, the patch, and the lists of losses and fixes."""
    result = comparison.result
    title = wording.OUTCOME_TITLES[result.outcome].lower()
    summary = escape_keeping_code(wording.summarize(comparison))
    lines = [f"## Shipper fix: {title}", "", f"Result: {summary}"]

    if both := comparison.sides:  # These are the verdicts without and with the patch.
        lines += ["", "### Scorecard", "", *markdown.scenario_rows(both), *markdown.cost_rows(both)]
    if comparison.has_patch:
        lines += _patch_section(comparison)

    commands = wording.next_commands(comparison)
    if commands:
        lines += ["", *code_block("\n".join(commands), "sh")]

    for heading, entries in wording.entries_by_heading(comparison).items():
        lines += ["", f"### {heading}", "", *map(_list_item, entries)]

    if result.command:
        lines += ["", "This command repeats the fix:", "", *code_block(result.command, "sh")]
    return "\n".join(lines) + "\n"


def _list_item(entry: wording.Entry) -> str:
    text = " ".join(map(escape_keeping_code, entry.sentences))
    return f"- **{escape(entry.title)}:** {text}".rstrip()


def _patch_section(comparison: Comparison) -> list[str]:
    lines = ["", "### The patch"]
    if comparison.diff_hides_settings:
        settings = "\n".join(comparison.result.settings)
        lines += ["", "It changes these settings:", "", *code_block(settings, "text")]

    diff = "\n".join(line.text for line in diff_lines(comparison.result.diff))
    notes = [
        f"- **Note:** {escape_keeping_code(note)}" for note in wording.patch_sentences(comparison)
    ]
    return [*lines, "", *code_block(diff, "diff"), "", *notes]
