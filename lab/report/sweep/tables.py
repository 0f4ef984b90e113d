"""Writes the tables of a sweep, for the chain and the gossip pools, and a CSV file with one line per run."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from lab.checkers.result import VerdictPart
from lab.checkers.verdict import Verdict
from lab.core.spreadsheet import csv_text
from lab.report.markdown import table_section
from lab.report.sweep import cluster_table, link_table, pool_table, range_table, shipper_table, sizing_table
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.sizing_table import RunSizing, SizingByVariant

SIMULATED_NOTICE = "SIMULATED: all figures are from a model, no containers ran."


class SimulatedRun(VerdictPart):
    """Holds what a study stores of a simulated run: its settings, its verdict, and the SHA-256 of its history.jsonl."""

    settings: tuple[str, ...]
    seed: int
    history_sha256: str
    verdict: Verdict


def container_runs_markdown(fields: Sequence[str], runs: link_table.VerdictsByVariant, sizings: SizingByVariant | None = None) -> str:
    """Return the Markdown tables for runs on containers.

    Args:
        fields: names of the varied fields.
        runs: the verdicts of each variant, keyed by its values.
        sizings: the sizing of each of these runs.
    """
    parts = [*_range_section(runs), *cluster_table.markdown_section(fields, runs)]
    parts += ["**The chain**", "\n".join(link_table.markdown_table(fields, runs)), link_table.CAPTION]
    measured = {values: [run.evidence for run in link_table.conclusive_verdicts(arm) if run.evidence.pool] for values, arm in runs.items()}
    if any(measured.values()):
        parts += pool_table.markdown_section(fields, measured)
    counted = {
        values: [sizing for verdict, sizing in arm if verdict.verdict != "unknown"] for values, arm in _with_sizings(runs, sizings).items()
    }
    parts += shipper_table.markdown_section(runs)
    parts += table_section("**The nodes**", sizing_table.table_cells(fields, counted), sizing_table.CAPTION)
    return _with_conclusion(parts, runs)


def simulated_runs_markdown(fields: Sequence[str], runs: Mapping[tuple[str, ...], Sequence[SimulatedRun]]) -> str:
    """Return the Markdown table for simulated runs, marked as simulated."""
    verdicts = {values: [run.verdict for run in arm] for values, arm in runs.items()}
    chain = "\n".join(link_table.markdown_table(fields, verdicts))
    return _with_conclusion([*_range_section(verdicts), chain, f"{SIMULATED_NOTICE} {link_table.CAPTION}"], verdicts)


def _range_section(runs: link_table.VerdictsByVariant) -> list[str]:
    return table_section(f"**{range_table.TITLE}**", range_table.table_cells(runs), range_table.caption(runs))


def _with_conclusion(paragraphs: Sequence[str], runs: link_table.VerdictsByVariant) -> str:
    return "\n\n".join(filter(None, [*paragraphs, Conclusion.from_runs(runs).describe()])) + "\n"


def container_runs_csv(fields: Sequence[str], runs: link_table.VerdictsByVariant, sizings: SizingByVariant | None = None) -> str:
    """Return CSV text with one line per run on containers. The arguments are those of `container_runs_markdown`."""

    def cells(run: tuple[Verdict, RunSizing]) -> dict[str, str]:
        verdict, sizing = run
        more = pool_table.csv_columns(verdict.evidence) | cluster_table.csv_columns(verdict)
        return _run_csv_columns(verdict, more | sizing_table.csv_columns(sizing) | shipper_table.csv_columns(verdict))

    return _render_csv(fields, _with_sizings(runs, sizings), cells)


def _with_sizings(
    runs: link_table.VerdictsByVariant, sizings: SizingByVariant | None
) -> dict[tuple[str, ...], list[tuple[Verdict, RunSizing]]]:
    return {values: list(zip(arm, sizings[values] if sizings else [{}] * len(arm), strict=True)) for values, arm in runs.items()}


def simulated_runs_csv(fields: Sequence[str], runs: Mapping[tuple[str, ...], Sequence[SimulatedRun]]) -> str:
    """Return CSV text with one line per simulated run."""
    return _render_csv(
        fields, runs, lambda run: {"seed": str(run.seed), "history_sha256": run.history_sha256, **_run_csv_columns(run.verdict, {})}
    )


def _run_csv_columns(verdict: Verdict, more: Mapping[str, str]) -> dict[str, str]:
    """Return the CSV columns of one run. A run whose verdict is unknown has no figures, so that a spreadsheet cannot count them."""
    columns = {**link_table.csv_columns(verdict), **more}
    return dict.fromkeys(columns, "") | {"verdict": "unknown"} if verdict.verdict == "unknown" else columns


def _render_csv(fields: Sequence[str], runs: Mapping[tuple[str, ...], Sequence[Any]], cells: Callable[[Any], dict[str, str]]) -> str:
    """Return one line per run with the values of its variant and its `cells`. The text is empty without runs."""
    rows = [dict(zip(fields, values, strict=True)) | cells(run) for values, arm in runs.items() for run in arm]
    names = list(dict.fromkeys(name for row in rows for name in row))
    return csv_text(names, ([row.get(name) for name in names] for row in rows), "\n") if rows else ""
