"""Builds the gossip pool table of a sweep: one row per variant, with medians and their intervals.

The *pool* is the set of Consul agents that gossip with each other. FP stands for false positives,
which are running members that are marked as failed. A *neighbour* is a cluster without faults.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.pool import Pool
from lab.checkers.verdict import Evidence
from lab.report.chain_figures import field_at_path
from lab.report.markdown import table_section
from lab.report.sweep.link_table import format_csv_number
from lab.report.sweep.order_statistics import MedianWithInterval, median_with_interval
from lab.report.sweep.proportions import format_count

EvidenceByVariant = Mapping[tuple[str, ...], Sequence[Evidence]]
PoolsByVariant = Mapping[tuple[str, ...], Sequence[Pool | None]]


class PoolColumn(NamedTuple):
    """Defines a column: its title with the unit, its CSV name, and its field's path in `Pool`."""

    title: str
    name: str
    path: str


COLUMNS = (
    PoolColumn("calm after the last kill, s", "calm_after_s", "calm_after_s"),
    PoolColumn("returns of dead members", "phantoms", "phantoms"),
    PoolColumn("dead members that returned", "phantom_members", "phantom_members"),
    PoolColumn("waves (most returns of one member)", "waves", "waves"),
    PoolColumn(
        "running, but failed for a server, member-s",
        "fp_server_member_s",
        "false_positives.member_s",
    ),
    PoolColumn(
        "running, but failed for a server at the end, members",
        "fp_server_at_end",
        "false_positives.at_end",
    ),
    PoolColumn("FP: at any agent, member-s", "fp_member_s", "false_positives_at_any.member_s"),
    PoolColumn("FP at the end, members", "fp_at_end", "false_positives_at_any.at_end"),
    PoolColumn(
        "FP-: at healthy agents, member-s",
        "fp_minus_member_s",
        "false_positives_at_healthy.member_s",
    ),
    PoolColumn("FP- at the end, members", "fp_minus_at_end", "false_positives_at_healthy.at_end"),
    PoolColumn(
        "running, but not alive for a server, member-s", "missing_member_s", "missing.member_s"
    ),
    PoolColumn(
        "running, but not alive for a server at the end, members",
        "missing_at_end",
        "missing.at_end",
    ),
    PoolColumn("dropped messages (hand-off queue)", "handoff_dropped", "handoff_dropped"),
    PoolColumn(
        "p99 at own agent, steady, ms", "agent_read_steady_ms_p99", "agent_reads_steady.p99"
    ),
    PoolColumn("p99 at own agent, after, ms", "agent_read_after_ms_p99", "agent_reads_after.p99"),
    PoolColumn(
        "p50 at own agent, steady, ms", "agent_read_steady_ms_p50", "agent_reads_steady.p50"
    ),
    PoolColumn(
        "p50 at own agent, at the end, ms", "agent_read_at_end_ms_p50", "agent_reads_at_end.p50"
    ),
    PoolColumn("failed reads at own agent", "agent_reads_failed", "agent_reads_after.failed"),
    PoolColumn(
        "p99 at the servers, steady, ms", "server_read_steady_ms_p99", "server_reads_steady.p99"
    ),
    PoolColumn(
        "p99 at the servers, after, ms", "server_read_after_ms_p99", "server_reads_after.p99"
    ),
    PoolColumn("CPU-throttled periods, steady", "throttled_steady", "throttled_steady"),
    PoolColumn("CPU-throttled periods, at the end", "throttled_at_end", "throttled_at_end"),
)

CAPTION = (
    "Each figure: median over the runs (interval that has the true median with the probability in "
    "the column `level`; order statistics, no assumed distribution). A pool is calm if it stays so "
    "for 30 s; `>` marks a pool that was not calm before the run ended, with the time of its last "
    "unrest. Figures are from the last kill to the end of the run; at the end: mean of the last "
    "60 s."
)
NEIGHBOUR_HEADING = "**The neighbour**, a cluster without faults, as its own agents see their pool:"


def markdown_section(fields: Sequence[str], runs: EvidenceByVariant) -> list[str]:
    """Return as paragraphs the table, a second one if the runs had a neighbour, and the caption."""
    pools = {}
    neighbour_pools = {}
    for values, variant in runs.items():
        pools[values] = [evidence.pool for evidence in variant]

        neighbours = [evidence.neighbour for evidence in variant if evidence.neighbour]
        if neighbours:
            first_cells = (*values, *_neighbour_cells(neighbours))
            neighbour_pools[first_cells] = [neighbour.after_the_kills for neighbour in neighbours]

    neighbour_titles = [*fields, "condition", "times its running agents were marked as failed"]
    return [
        *table_section("**The gossip pool**, after the last kill", _table_cells(fields, pools)),
        *table_section(NEIGHBOUR_HEADING, _table_cells(neighbour_titles, neighbour_pools)),
        CAPTION,
    ]


def csv_columns(evidence: Evidence) -> dict[str, str]:
    """Return a run's CSV columns for its own pool, and then those for its neighbour."""
    columns = _pool_csv_columns(evidence.pool)

    neighbour = evidence.neighbour
    columns["neighbour"] = neighbour.condition if neighbour else ""
    columns["neighbour_held_for_failed"] = str(neighbour.held_for_failed) if neighbour else ""
    neighbour_pool = neighbour.after_the_kills if neighbour else None
    return columns | _pool_csv_columns(neighbour_pool, prefix="neighbour_")


def pool_figure(pool: Pool | None, path: str) -> float | None:
    """Return the value at `path`: None if unknown, and infinity if the state outlasted the run."""
    if pool and path == "calm_after_s" and pool.calm_after_s is None:
        return math.inf
    value: float | None = field_at_path(pool, path)
    return value


def _pool_csv_columns(pool: Pool | None, prefix: str = "") -> dict[str, str]:
    return {prefix + name: format_csv_number(pool_figure(pool, path)) for _, name, path in COLUMNS}


def _table_cells(first_titles: Sequence[str], runs: PoolsByVariant) -> list[list[str]]:
    """Return the head and the rows. Each row starts with its key in `runs`."""
    rows = [[*first_titles, "runs", "level", *(column.title for column in COLUMNS)]]
    for first_cells, variant in runs.items():
        pools = [pool for pool in variant if pool is not None]
        calm = _median_over_pools("calm_after_s", pools)
        level = f"{calm.level:.0%}" if calm else "-"

        last_unrest = _median_over_pools("restless_until_s", pools)
        medians = [_median_over_pools(column.path, pools) for column in COLUMNS]
        cells = [_format_median(median, lower_bound=last_unrest) for median in medians]
        rows.append([*first_cells, str(len(pools)), level, *cells])
    return rows


def _median_over_pools(path: str, pools: Sequence[Pool]) -> MedianWithInterval | None:
    values = [pool_figure(pool, path) for pool in pools]
    return median_with_interval([value for value in values if value is not None])


def _neighbour_cells(neighbours: Sequence[NeighbourVerdict]) -> tuple[str, str]:
    """Count the neighbours by condition, and say how often their agents were marked as failed."""
    counts = Counter(neighbour.condition for neighbour in neighbours).most_common()
    conditions = [f"{name} {format_count(count, len(neighbours))}" for name, count in counts]
    marked_failed = median_with_interval([neighbour.held_for_failed for neighbour in neighbours])
    return ", ".join(conditions), _format_median(marked_failed)


def _format_median(
    median: MedianWithInterval | None, lower_bound: MedianWithInterval | None = None
) -> str:
    """Format a median with its interval. Infinity is shown as more than `lower_bound`."""
    if median is None:
        return "-"
    if lower_bound is None or lower_bound.runs != median.runs:
        lower_bound = median

    middle = _format_number(median.middle, lower_bound.middle)
    low = _format_number(median.low, lower_bound.low)
    high = _format_number(median.high, lower_bound.high)
    return f"{middle} ({low} to {high})"


def _format_number(value: float, lower_bound: float) -> str:
    if math.isinf(value):
        return "not seen" if math.isinf(lower_bound) else f">{lower_bound:.0f}"
    return f"{value:,.0f}" if abs(value) >= 1000 else f"{value:.3g}"
