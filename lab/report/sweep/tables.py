"""Assembles the files of a sweep: its tables in Markdown, and a CSV file with a line per attempt.

Each table has a module of its own, which also supplies the table's columns of the CSV file.
"""

from collections.abc import Sequence

from lab.checkers.result import VerdictPart
from lab.checkers.verdict import Verdict
from lab.core.spreadsheet import csv_text
from lab.report.chain_figures import APPENDED_CSV_FIGURES
from lab.report.markdown import escape_text, table_section
from lab.report.sweep import (
    cluster_table,
    link_table,
    pool_table,
    range_table,
    recovery_table,
    shipper_table,
    sizing_table,
)
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, labelled_attempts
from lab.report.sweep.conclusion import Conclusion

SIMULATED_NOTICE = "SIMULATED: all figures are from a model, no containers ran."


class SimulatedRun(VerdictPart):
    """Holds what a study stores of a simulated run. Of its history, only the digest is kept."""

    settings: tuple[str, ...]
    seed: int
    history_sha256: str
    verdict: Verdict


def render_markdown(
    fields: Sequence[str], attempts: AttemptsByVariant, *, simulated: bool = False
) -> str:
    """Return the tables and the conclusion. `fields` are the names of the varied fields."""
    runs = {values: _verdicts_from_steady_end(variant) for values, variant in attempts.items()}

    ranges = range_table.table_cells(runs)
    paragraphs = table_section(f"**{range_table.TITLE}**", ranges, range_table.caption(runs))
    recoveries, caption = recovery_table.table_and_caption(attempts)
    paragraphs += table_section(f"**{recovery_table.TITLE}**", recoveries, caption)

    chain = "\n".join(link_table.markdown_table(fields, runs))
    if simulated:
        paragraphs += [chain, f"{SIMULATED_NOTICE} {link_table.CAPTION}"]
    else:
        paragraphs += cluster_table.markdown_section(fields, runs)
        paragraphs += ["**The chain**", chain, link_table.CAPTION]
        paragraphs += _pool_section(fields, runs)
        paragraphs += shipper_table.markdown_section(runs)
        sizing = sizing_table.table_cells(fields, attempts)
        paragraphs += table_section("**The nodes**", sizing, sizing_table.CAPTION)

    results = [[label, attempt.describe()] for label, attempt in labelled_attempts(attempts)]
    paragraphs += table_section("**All attempts**", [["attempt", "result"], *results])

    conclusion = Conclusion.from_attempts(attempts).describe()
    if conclusion:
        paragraphs.append(escape_text(conclusion))
    return "\n\n".join(paragraphs) + "\n"


def _verdicts_from_steady_end(attempts: Sequence[Attempt]) -> list[Verdict]:
    """Return the completed verdicts, with their links timed from the end of the steady phase."""
    verdicts = []
    for attempt in attempts:
        if attempt.completed_verdict:
            steady_end_s = attempt.sizing.get("steady_end_s", 0.0)
            verdicts.append(link_table.shift_link_times(attempt.completed_verdict, steady_end_s))
    return verdicts


def _pool_section(fields: Sequence[str], runs: link_table.VerdictsByVariant) -> list[str]:
    evidence = {}
    for values, verdicts in runs.items():
        counted = link_table.conclusive_verdicts(verdicts)
        evidence[values] = [verdict.evidence for verdict in counted if verdict.evidence.pool]

    if not any(evidence.values()):
        return []
    return pool_table.markdown_section(fields, evidence)


def render_csv(
    fields: Sequence[str], attempts: AttemptsByVariant, *, simulated: bool = False
) -> str:
    """Return a head and one line per attempt, or "" if there are no attempts."""
    rows = []
    ordered_titles = dict.fromkeys(fields)
    for values, variant in attempts.items():
        for attempt in variant:
            figures = _figure_columns(attempt, simulated=simulated)
            ordered_titles |= dict.fromkeys([*attempt.simulation, "verdict", *figures])

            row = dict(zip(fields, values, strict=True))
            row |= {**attempt.simulation, "attempt": attempt.name, "result": attempt.describe()}
            if attempt.counted_verdict:
                row |= figures | _appended_columns(attempt.counted_verdict)
            else:
                # The figures stay empty, so that a spreadsheet cannot count them.
                row["verdict"] = "unknown"
            rows.append(row)

    if not rows:
        return ""

    # Scripts read the file by position, so a new column must follow all released ones.
    appended_titles = [figure.name for figure in APPENDED_CSV_FIGURES]
    titles = [*ordered_titles, "attempt", "result", *appended_titles]
    lines = [list(map(row.get, titles)) for row in rows]
    return csv_text(titles, lines, "\n")


def _figure_columns(attempt: Attempt, *, simulated: bool) -> dict[str, str]:
    verdict = attempt.completed_verdict
    if verdict is None:
        return {}

    columns = link_table.csv_columns(verdict)
    if not simulated:
        columns |= pool_table.csv_columns(verdict.evidence)
        columns |= cluster_table.csv_columns(verdict)
        columns |= sizing_table.csv_columns(attempt.sizing)
        columns |= shipper_table.csv_columns(verdict)
    return columns


def _appended_columns(verdict: Verdict) -> dict[str, str]:
    return {
        figure.name: link_table.format_csv_number(figure.of(verdict))
        for figure in APPENDED_CSV_FIGURES
    }
