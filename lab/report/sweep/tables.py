"""Writes the tables of a sweep in Markdown, and a CSV file with one line per attempt."""

from collections.abc import Sequence

from lab.checkers.result import VerdictPart
from lab.checkers.verdict import Verdict
from lab.core.spreadsheet import csv_text
from lab.report.chain_figures import APPENDED_CSV_FIGURES
from lab.report.markdown import table_section
from lab.report.sweep import cluster_table, link_table, pool_table, range_table, shipper_table, sizing_table
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, labelled_attempts
from lab.report.sweep.conclusion import Conclusion

SIMULATED_NOTICE = "SIMULATED: all figures are from a model, no containers ran."


class SimulatedRun(VerdictPart):
    """Holds what a study stores of a simulated run: its settings, its verdict, and the SHA-256 of its history.jsonl."""

    settings: tuple[str, ...]
    seed: int
    history_sha256: str
    verdict: Verdict


def render_markdown(fields: Sequence[str], attempts: AttemptsByVariant, *, simulated: bool = False) -> str:
    """Return the tables and the conclusion. `fields` are the names of the varied fields."""
    runs = {values: _verdicts_from_steady_end(arm) for values, arm in attempts.items()}
    parts = table_section(f"**{range_table.TITLE}**", range_table.table_cells(runs), range_table.caption(runs))
    chain = "\n".join(link_table.markdown_table(fields, runs))
    if simulated:
        parts += [chain, f"{SIMULATED_NOTICE} {link_table.CAPTION}"]
    else:
        parts += [*cluster_table.markdown_section(fields, runs), "**The chain**", chain, link_table.CAPTION]
        parts += _pool_section(fields, runs)
        parts += shipper_table.markdown_section(runs)
        parts += table_section("**The nodes**", sizing_table.table_cells(fields, attempts), sizing_table.CAPTION)
    rows = [[label, attempt.describe()] for label, attempt in labelled_attempts(attempts)]
    parts += table_section("**All attempts**", [["attempt", "result"], *rows])
    parts.append(Conclusion.from_attempts(attempts).describe())
    return "\n\n".join(filter(None, parts)) + "\n"


def _verdicts_from_steady_end(arm: Sequence[Attempt]) -> list[Verdict]:
    return [link_table.shift_link_times(run.completed, run.sizing.get("steady_end_s", 0.0)) for run in arm if run.completed]


def _pool_section(fields: Sequence[str], runs: link_table.VerdictsByVariant) -> list[str]:
    measured = {values: [run.evidence for run in link_table.conclusive_verdicts(arm) if run.evidence.pool] for values, arm in runs.items()}
    return pool_table.markdown_section(fields, measured) if any(measured.values()) else []


def render_csv(fields: Sequence[str], attempts: AttemptsByVariant, *, simulated: bool = False) -> str:
    """Return one line per attempt. An attempt that does not count has no figures, so that a spreadsheet cannot count them."""
    rows, names = [], dict.fromkeys(fields)
    for values, arm in attempts.items():
        for attempt in arm:
            figures = _figure_columns(attempt, simulated=simulated)
            names |= dict.fromkeys([*attempt.simulation, "verdict", *figures])
            row = {**dict(zip(fields, values, strict=True)), **attempt.simulation, "attempt": attempt.name, "result": attempt.describe()}
            if attempt.counted:
                row |= figures | _appended_columns(attempt.counted)
            else:
                row["verdict"] = "unknown"
            rows.append(row)

    # Scripts read the file by position, so a new column must follow all released ones.
    titles = [*names, "attempt", "result", *(figure.name for figure in APPENDED_CSV_FIGURES)]
    return csv_text(titles, ([row.get(title) for title in titles] for row in rows), "\n") if rows else ""


def _figure_columns(attempt: Attempt, *, simulated: bool) -> dict[str, str]:
    verdict = attempt.completed
    if verdict is None:
        return {}
    columns = link_table.csv_columns(verdict)
    if not simulated:
        columns |= pool_table.csv_columns(verdict.evidence) | cluster_table.csv_columns(verdict)
        columns |= sizing_table.csv_columns(attempt.sizing) | shipper_table.csv_columns(verdict)
    return columns


def _appended_columns(verdict: Verdict) -> dict[str, str]:
    return {figure.name: link_table.format_csv_number(figure.of(verdict)) for figure in APPENDED_CSV_FIGURES}
