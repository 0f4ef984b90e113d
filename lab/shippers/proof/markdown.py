"""Writes the Markdown summary of `lab shipper fix`, for the pull request with the patch."""

from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.scorecard.markdown import code_block, cost_rows, escape, scenario_rows, with_code


def render_fix_markdown(comparison: Comparison) -> str:
    """Return the outcome, both scorecards, the patch, and the entries on losses and fixes."""
    result = comparison.result
    title = wording.OUTCOME_TITLES[result.outcome].lower()
    lines = [f"## Shipper fix: {title}", "", f"Result: {with_code(wording.summarize(comparison))}"]

    sides = comparison.sides
    if sides:
        lines += ["", "### Scorecard", "", *scenario_rows(sides), *cost_rows(sides)]
    if comparison.has_patch:
        lines += _patch_section(comparison)

    commands = wording.next_commands(comparison)
    if commands:
        lines += ["", *code_block("\n".join(commands), "sh")]

    for heading, entries in wording.sections(comparison).items():
        lines += ["", f"### {heading}", ""]
        for entry in entries:
            text = " ".join(map(with_code, entry.sentences))
            lines.append(f"- **{escape(entry.title)}:** {text}".rstrip())

    if result.command:
        lines += ["", "This command repeats the fix:", "", *code_block(result.command, "sh")]
    return "\n".join(lines) + "\n"


def _patch_section(comparison: Comparison) -> list[str]:
    lines = ["", "### The patch"]
    if comparison.diff_hides_settings:
        settings = "\n".join(comparison.result.settings)
        lines += ["", "It changes these settings:", "", *code_block(settings, "text")]

    diff = "\n".join(line.text for line in diff_lines(comparison.result.diff))
    notes = [f"- **Note:** {with_code(note)}" for note in wording.patch_sentences(comparison)]
    return [*lines, "", *code_block(diff, "diff"), "", *notes]
