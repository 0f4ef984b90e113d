"""Lays out the comparison of runs with and without a fix for a terminal.

`lab.report.fix_effect` supplies the sentences and the rows, and explains `fixed` and `unfixed`.
"""

from collections.abc import Sequence

from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.report.fix_effect import (
    FixEffect,
    conclusion_sentences,
    cost_notes,
    cost_table,
    link_effects,
)
from lab.report.link_titles import link_titles
from lab.report.run.terminal import short_reason


def conclusion_paragraphs(
    effect: FixEffect, fixed: Sequence[Verdict], *, simulated: bool
) -> list[str]:
    """Return what the fix achieved. The first paragraph takes the place of a headline."""
    first, *others = conclusion_sentences(effect, fixed)
    return [f"Simulated: {first}" if simulated else first, *others]


def link_effect_lines(effect: FixEffect, fixed: Verdict, columns: int) -> list[str]:
    """Return a table of what the fix did to each link, or nothing without a run to compare with."""
    titles = link_titles([fixed, *effect.unfixed])
    rows = []
    for link, outcome in link_effects(fixed, effect.unfixed):
        unfixed_link = effect.unfixed[0].link(link.link)

        evidence = ""
        if link.status == "fired":
            evidence = f"with the fix, {short_reason(link)}"
        elif unfixed_link.status == "fired":
            evidence = f"without the fix, {short_reason(unfixed_link)}"
        rows.append((f"link {link.link:<3}{titles[link.link]}", outcome, evidence))
    return screen.table(rows, "  ", columns)


def cost_lines(
    effect: FixEffect, fixed: Sequence[Verdict], columns: int, *, simulated: bool, verbose: bool
) -> list[str]:
    """Return the table of costs, and its notes."""
    table = cost_table(effect, fixed, verbose=verbose)
    lines = screen.table(table.grid(effect.labels), "  ", columns) if table.rows else []
    for note in cost_notes(effect, fixed, simulated=simulated, verbose=verbose):
        lines += screen.wrap(f"  {note}", 2, columns)
    return lines
