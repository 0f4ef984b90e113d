"""Builds the table of undelivered log lines, for a sweep that runs several shippers side by side.

The table has a row for each shipper and a column for each variant.
"""

from collections.abc import Iterable
from functools import partial

from lab.checkers.verdict import Verdict
from lab.report.chain_figures import Figure
from lab.report.markdown import table_section
from lab.report.sweep.link_table import (
    VerdictsByVariant,
    all_verdicts,
    conclusive_by_name,
    conclusive_verdicts,
    format_csv_number,
    format_figure_median,
)

TITLE = "lines lost or still waiting at the end"


def shipper_figures(verdicts: Iterable[Verdict]) -> dict[str, Figure]:
    """Return a figure for the undelivered share of each shipper, keyed by the shipper's name."""
    names = []
    for verdict in verdicts:
        # With a single shipper, the run's own figure is already that shipper's.
        if len(verdict.shippers) > 1:
            names += [result.shipper for result in verdict.shippers]
    return {name: _undelivered_figure(name) for name in dict.fromkeys(names)}


def markdown_section(runs: VerdictsByVariant) -> list[str]:
    """Return heading and table as paragraphs, or nothing if no run has several shippers."""
    counted = conclusive_by_name(runs)
    figures = shipper_figures(conclusive_verdicts(all_verdicts(runs)))

    rows = [["shipper", *counted]]
    for shipper, figure in figures.items():
        medians = [format_figure_median(figure, verdicts) for verdicts in counted.values()]
        rows.append([shipper, *medians])
    return table_section(f"**The shippers**: {TITLE}", rows)


def csv_columns(verdict: Verdict) -> dict[str, str]:
    """Return a CSV column for each shipper of the run, if it has several."""
    figures = shipper_figures([verdict]).values()
    return {figure.name: format_csv_number(figure.of(verdict)) for figure in figures}


def _undelivered_figure(shipper: str) -> Figure:
    read = partial(_undelivered_share, shipper)
    return Figure(f"{shipper}: {TITLE}", f"lines_undelivered_share {shipper}", "share", read)


def _undelivered_share(shipper: str, verdict: Verdict) -> float | None:
    for result in verdict.shippers:
        if result.shipper == shipper and result.written:
            return (result.written - result.delivered) / result.written
    return None
