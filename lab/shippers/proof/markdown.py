"""Writes the Markdown summary of `lab shipper fix`, for the pull request with the patch."""

from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.scorecard.markdown import code_block, cost_rows, escape, scenario_rows, with_code


def render_fix_markdown(comparison: Comparison) -> str:
    """Return the outcome, both scorecards with their costs, the patch, and the entries on losses and fixes."""
    result = comparison.result
    lines = [f"## Shipper fix: {wording.OUTCOME_TITLES[result.outcome].lower()}", "", f"Result: {with_code(wording.summarize(comparison))}"]
    if comparison.sides:
        lines += ["", "### Scorecard", "", *scenario_rows(comparison.sides), *cost_rows(comparison.sides)]
    if comparison.has_patch:
        lines += ["", "### The patch"]
        if settings := comparison.hidden_settings:
            lines += ["", "It changes these settings:", "", *code_block("\n".join(settings), "text")]
        lines += ["", *code_block("\n".join(line for _, line in diff_lines(result.diff)), "diff")]
        lines += ["", *(f"- **Note:** {with_code(sentence)}" for sentence in wording.patch_sentences(comparison))]
    if commands := wording.next_commands(comparison):
        lines += ["", *code_block("\n".join(commands), "sh")]
    for heading, entries in wording.sections(comparison).items():
        lines += ["", f"### {heading}", ""]
        lines += [f"- **{escape(entry.title)}:** {' '.join(map(with_code, entry.sentences))}".rstrip() for entry in entries]
    if result.command:
        lines += ["", "This command repeats the fix:", "", *code_block(result.command, "sh")]
    return "\n".join(lines) + "\n"
