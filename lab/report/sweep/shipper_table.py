"""Builds the table of undelivered lines per shipper, for a sweep whose runs have several shippers side by side."""

from collections.abc import Iterable
from functools import partial

from lab.checkers.verdict import Verdict
from lab.report.chain_figures import Figure
from lab.report.markdown import table_section
from lab.report.sweep.link_table import VerdictsByVariant, conclusive_by_name, format_csv_number, format_figure_median

TITLE = "lines lost or still waiting at the end"


def shipper_figures(verdicts: Iterable[Verdict]) -> dict[str, Figure]:
    """Return a figure for each shipper by its name. A run with a single shipper adds none, since the run's own figure is that shipper's."""
    names = dict.fromkeys(result.shipper for verdict in verdicts if len(verdict.shippers) > 1 for result in verdict.shippers)
    return {
        name: Figure(f"{name}: {TITLE}", f"lines_undelivered_share {name}", "share", partial(_undelivered_share, name)) for name in names
    }


def markdown_section(runs: VerdictsByVariant) -> list[str]:
    """Return the paragraphs of the table with its heading, with a row per shipper and a column per variant."""
    counted = conclusive_by_name(runs)
    figures = shipper_figures(verdict for arm in counted.values() for verdict in arm)
    rows = [[name, *(format_figure_median(figure, arm) for arm in counted.values())] for name, figure in figures.items()]
    return table_section(f"**The shippers**: {TITLE}", [["shipper", *counted], *rows])


def csv_columns(verdict: Verdict) -> dict[str, str]:
    """Return a CSV column for each shipper of the run."""
    return {figure.name: format_csv_number(figure.of(verdict)) for figure in shipper_figures([verdict]).values()}


def _undelivered_share(name: str, verdict: Verdict) -> float | None:
    results = (result for result in verdict.shippers if result.shipper == name and result.written)
    return next(((result.written - result.delivered) / result.written for result in results), None)
