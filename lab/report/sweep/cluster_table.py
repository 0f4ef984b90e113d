"""Builds the blast radius table of a sweep whose runs have several clusters.

The *blast radius* is how far a fault reached: the share of all pods that were down, and for each
cluster its lost nodes and its time to recover.
"""

import math
from collections.abc import Iterator, Sequence
from functools import partial

from lab.checkers.verdict import Verdict
from lab.report.chain_figures import Figure, field_at_path
from lab.report.markdown import table_section
from lab.report.sweep.link_table import (
    VerdictsByVariant,
    all_verdicts,
    conclusive_verdicts,
    format_csv_number,
    format_figure_median,
    known_figures,
)

CLUSTERS_MAX = 4
"""This is the upper limit of `clusters.count`."""

CAPTION = (
    "Each figure: median over the runs, with its interval. "
    "A pod is down if it and its replacements answer no request for over 30 s. "
    "Where a cluster has not recovered, the share of such pods is a lower bound. "
    "Recovery counts from the end of the steady phase; it is 0 s for an unaffected cluster, "
    "and `not seen` if the run ended first."
)

_RECOVERY_S_BY_OUTCOME = {
    "unaffected": 0.0,
    "may have recovered": math.inf,
    "not recovered": math.inf,
}
"""A cluster with one of these outcomes has no measured time to recover."""


def _read_cluster_field(index: int, field: str, verdict: Verdict) -> float | None:
    radius = verdict.evidence.blast_radius
    if not radius or index >= len(radius.clusters):
        return None

    cluster = radius.clusters[index]
    value: float | None = getattr(cluster, field)
    return _RECOVERY_S_BY_OUTCOME[cluster.outcome] if value is None else value


def _share_figure(title: str, name: str) -> Figure:
    read = partial(field_at_path, path=f"evidence.blast_radius.{name}")
    return Figure(title, name, "share", read)


def _cluster_figure(index: int, title: str, field: str, unit: str) -> Figure:
    read = partial(_read_cluster_field, index, field)
    return Figure(f"cluster {index + 1}: {title}", f"cluster{index + 1}_{field}", unit, read)


def _blast_radius_figures() -> Iterator[Figure]:
    yield _share_figure("pods down", "pods_down_share")
    yield _share_figure("pods down that no fault hit", "pods_not_hit_down_share")
    for index in range(CLUSTERS_MAX):
        yield _cluster_figure(index, "nodes lost", "nodes_lost", "")
        yield _cluster_figure(index, "recovered after", "recovered_after_s", "s")


BLAST_RADIUS_FIGURES = tuple(_blast_radius_figures())


def markdown_section(fields: Sequence[str], runs: VerdictsByVariant) -> list[str]:
    """Return heading, table and caption as paragraphs, or nothing if no run has a blast radius."""
    figures = known_figures(BLAST_RADIUS_FIGURES, conclusive_verdicts(all_verdicts(runs)))
    if not figures:
        return []

    rows = [[*fields, "runs", *(figure.title for figure in figures)]]
    for values, verdicts in runs.items():
        counted = conclusive_verdicts(verdicts)
        medians = [format_figure_median(figure, counted) for figure in figures]
        rows.append([*values, str(len(counted)), *medians])
    return table_section("**The blast radius**", rows, CAPTION)


def csv_columns(verdict: Verdict) -> dict[str, str]:
    """Return a run's CSV columns. A missing figure is empty, so all sweeps have the same ones."""
    return {figure.name: format_csv_number(figure.of(verdict)) for figure in BLAST_RADIUS_FIGURES}
