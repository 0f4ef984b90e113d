"""Builds the blast radius table of a sweep whose runs have several clusters."""

import math
from collections.abc import Sequence
from functools import partial

from lab.checkers.verdict import Verdict
from lab.report.chain_figures import Figure, field_at_path
from lab.report.markdown import table_section
from lab.report.sweep.link_table import VerdictsByVariant, conclusive_verdicts, format_csv_number, format_figure_median

CLUSTERS_MAX = 4
"""This is the upper limit of `clusters.count`."""
CAPTION = (
    "Each figure: median over the runs, with its interval. A pod is down if it and its replacements answer no request for over 30 s. "
    "Where a cluster has not recovered, the share of such pods is a lower bound. "
    "Recovery counts from the end of the steady phase; it is 0 s for an unaffected cluster, and `not seen` if the run ended first."
)


def _cluster_figure(index: int, field: str, verdict: Verdict) -> float | None:
    clusters = verdict.evidence.blast_radius.clusters if verdict.evidence.blast_radius else []
    if index >= len(clusters):
        return None
    value: float | None = getattr(clusters[index], field)
    return (
        {"unaffected": 0.0, "may have recovered": math.inf, "not recovered": math.inf}[clusters[index].outcome] if value is None else value
    )


BLAST_RADIUS_FIGURES = (
    *(
        Figure(title, name, "share", partial(field_at_path, path=f"evidence.blast_radius.{name}"))
        for title, name in (("pods down", "pods_down_share"), ("pods down that no fault hit", "pods_not_hit_down_share"))
    ),
    *(
        Figure(f"cluster {index + 1}: {title}", f"cluster{index + 1}_{field}", unit, partial(_cluster_figure, index, field))
        for index in range(CLUSTERS_MAX)
        for title, field, unit in (("nodes lost", "nodes_lost", ""), ("recovered after", "recovered_after_s", "s"))
    ),
)


def markdown_section(fields: Sequence[str], runs: VerdictsByVariant) -> list[str]:
    """Return the paragraphs of the table with its heading and caption, or none if no run has a blast radius."""
    counted = {values: conclusive_verdicts(arm) for values, arm in runs.items()}
    figures = [figure for figure in BLAST_RADIUS_FIGURES if any(figure.of(run) is not None for arm in counted.values() for run in arm)]
    titles = [*fields, "runs", *(figure.title for figure in figures)]
    rows = [[*values, str(len(arm)), *(format_figure_median(figure, arm) for figure in figures)] for values, arm in counted.items()]
    return table_section("**The blast radius**", [titles, *rows], CAPTION) if figures else []


def csv_columns(verdict: Verdict) -> dict[str, str]:
    """Return the CSV columns of a run. A figure that it lacks is empty, so that every sweep has the same columns."""
    return {figure.name: format_csv_number(figure.of(verdict)) for figure in BLAST_RADIUS_FIGURES}
