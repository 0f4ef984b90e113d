"""Builds the gossip pool table of a sweep: one row per variant, with medians and their intervals."""

import math
from collections import Counter
from collections.abc import Mapping, Sequence

from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.pool import Pool
from lab.checkers.verdict import Evidence
from lab.report.chain_figures import field_at_path
from lab.report.markdown import table_section
from lab.report.sweep.link_table import format_csv_number
from lab.report.sweep.order_statistics import MedianWithInterval, median_with_interval
from lab.report.sweep.proportions import format_count

EvidenceByVariant = Mapping[tuple[str, ...], Sequence[Evidence]]


COLUMNS = (
    ("calm after the last kill, s", "calm_after_s", "calm_after_s"),
    ("returns of dead members", "phantoms", "phantoms"),
    ("dead members that returned", "phantom_members", "phantom_members"),
    ("waves (most returns of one member)", "waves", "waves"),
    ("running, but failed for a server, member-s", "fp_server_member_s", "false_positives.member_s"),
    ("running, but failed for a server at the end, members", "fp_server_at_end", "false_positives.at_end"),
    ("FP: at any agent, member-s", "fp_member_s", "false_positives_at_any.member_s"),
    ("FP at the end, members", "fp_at_end", "false_positives_at_any.at_end"),
    ("FP-: at healthy agents, member-s", "fp_minus_member_s", "false_positives_at_healthy.member_s"),
    ("FP- at the end, members", "fp_minus_at_end", "false_positives_at_healthy.at_end"),
    ("running, but not alive for a server, member-s", "missing_member_s", "missing.member_s"),
    ("running, but not alive for a server at the end, members", "missing_at_end", "missing.at_end"),
    ("dropped messages (hand-off queue)", "handoff_dropped", "handoff_dropped"),
    ("p99 at own agent, steady, ms", "agent_read_steady_ms_p99", "agent_reads_steady.p99"),
    ("p99 at own agent, after, ms", "agent_read_after_ms_p99", "agent_reads_after.p99"),
    ("p50 at own agent, steady, ms", "agent_read_steady_ms_p50", "agent_reads_steady.p50"),
    ("p50 at own agent, at the end, ms", "agent_read_at_end_ms_p50", "agent_reads_at_end.p50"),
    ("failed reads at own agent", "agent_reads_failed", "agent_reads_after.failed"),
    ("p99 at the servers, steady, ms", "server_read_steady_ms_p99", "server_reads_steady.p99"),
    ("p99 at the servers, after, ms", "server_read_after_ms_p99", "server_reads_after.p99"),
    ("CPU-throttled periods, steady", "throttled_steady", "throttled_steady"),
    ("CPU-throttled periods, at the end", "throttled_at_end", "throttled_at_end"),
)
"""Each column has a title with its unit, a name in the CSV file, and the path of its field in `Pool`."""

CAPTION = (
    "Each figure: median over the runs (interval that has the true median with the probability in the column `level`; order statistics, no "
    "assumed distribution). A pool is calm if it stays so for 30 s; `>` marks a pool that was not calm before the run ended, with the time "
    "of its last unrest. Figures are from the last kill to the end of the run; at the end: mean of the last 60 s."
)
NEIGHBOUR_HEADING = "**The neighbour**, a cluster without faults, as its own agents see their pool:"


def markdown_section(fields: Sequence[str], runs: EvidenceByVariant) -> list[str]:
    """Return the paragraphs of the table, of a second one if the runs had a neighbour, and of the caption.

    Args:
        fields: names of the varied fields.
        runs: the evidence of each variant's runs, keyed by its values.
    """
    own = _table_cells(fields, {values: [run.pool for run in arm] for values, arm in runs.items()})
    neighbours = {values: found for values, arm in runs.items() if (found := [run.neighbour for run in arm if run.neighbour])}
    pools = {(*values, *_neighbour_cells(arm)): [run.after_the_kills for run in arm] for values, arm in neighbours.items()}
    others = _table_cells([*fields, "condition", "times its running agents were marked as failed"], pools)
    return [*table_section("**The gossip pool**, after the last kill", own), *table_section(NEIGHBOUR_HEADING, others), CAPTION]


def csv_columns(evidence: Evidence) -> dict[str, str]:
    """Return the CSV columns of one run. An unknown figure is empty, and a state that outlasted the run is `inf`."""
    neighbour = evidence.neighbour
    neighbour_pool = _pool_csv_columns(neighbour.after_the_kills if neighbour else None)
    return {
        **_pool_csv_columns(evidence.pool),
        "neighbour": neighbour.condition if neighbour else "",
        "neighbour_held_for_failed": str(neighbour.held_for_failed) if neighbour else "",
        **{f"neighbour_{name}": value for name, value in neighbour_pool.items()},
    }


def pool_figure(pool: Pool | None, path: str) -> float | None:
    """Return one figure of `COLUMNS`. It is None if it is unknown, and infinity if the state outlasted the run."""
    return math.inf if pool and path == "calm_after_s" and pool.calm_after_s is None else field_at_path(pool, path)


def _median_cell(path: str, pools: Sequence[Pool]) -> str:
    return _format_median(_median_over_pools(path, pools), _median_over_pools("restless_until_s", pools))


def _median_over_pools(path: str, pools: Sequence[Pool]) -> MedianWithInterval | None:
    return median_with_interval([value for pool in pools if (value := pool_figure(pool, path)) is not None])


def _table_cells(fields: Sequence[str], runs: Mapping[tuple[str, ...], Sequence[Pool | None]]) -> list[list[str]]:
    rows = [[*fields, "runs", "level", *(title for title, _, _ in COLUMNS)]]
    for values, arm in runs.items():
        pools = [pool for pool in arm if pool is not None]
        calm = _median_over_pools("calm_after_s", pools)
        level = f"{calm.level:.0%}" if calm else "-"
        rows.append([*values, str(len(pools)), level, *(_median_cell(path, pools) for _, _, path in COLUMNS)])
    return rows


def _neighbour_cells(neighbours: Sequence[NeighbourVerdict]) -> tuple[str, str]:
    """Say how many neighbours were poisoned, calm or unknown, and how often their agents were marked as failed."""
    counts = Counter(neighbour.condition for neighbour in neighbours)
    conditions = ", ".join(f"{condition} {format_count(count, len(neighbours))}" for condition, count in counts.most_common())
    return conditions, _format_median(median_with_interval([neighbour.held_for_failed for neighbour in neighbours]))


def _pool_csv_columns(pool: Pool | None) -> dict[str, str]:
    return {name: format_csv_number(pool_figure(pool, path)) for _, name, path in COLUMNS}


def _format_median(figure: MedianWithInterval | None, lower_bound: MedianWithInterval | None = None) -> str:
    """Format the median; infinity is shown as more than its lower bound in `lower_bound`."""
    if figure is None:
        return "-"
    bound = lower_bound if lower_bound and lower_bound.runs == figure.runs else figure
    middle, low, high = map(_format_number, (figure.middle, figure.low, figure.high), (bound.middle, bound.low, bound.high))
    return f"{middle} ({low} to {high})"


def _format_number(value: float, lower_bound: float) -> str:
    if math.isinf(value):
        return "not seen" if math.isinf(lower_bound) else f">{lower_bound:.0f}"
    return f"{value:,.0f}" if abs(value) >= 1000 else f"{value:.3g}"
