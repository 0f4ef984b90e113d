"""Builds the table of the conditions under which a sweep's runs met their fault: caps, headroom and the core node's throttling."""

from collections.abc import Mapping, Sequence
from typing import Any

from lab.core.formatting import format_range, number
from lab.report.sweep.link_table import format_csv_number

RunSizing = Mapping[str, Any]
"""These are the figures of `settings.sizing` in a run's history, and `steady_end_s`. A run of an older version has only its caps."""
SizingByVariant = Mapping[tuple[str, ...], Sequence[RunSizing]]

COLUMNS = (
    ("cap of an app node, cores", "app_cap_cores", ""),
    ("multiple asked for", "asked_multiple", ""),
    ("multiple achieved", "achieved_multiple", ""),
    ("core node throttled", "core_throttled_share", "share"),
)
"""Each column has a title, a name in the history and in the CSV file, and a unit."""
CAPTION = (
    "Each figure is the range over the runs, measured before the fault. The multiple is an app node's cap divided by its use. "
    "Fixed caps are those of the first variant, so that another load or shipper changes the multiple, as it would on real hosts."
)


def table_cells(fields: Sequence[str], runs: SizingByVariant) -> list[list[str]]:
    """Return the titles and a row for each variant, or nothing if no run had caps."""
    if not any("app_cap_cores" in run for arm in runs.values() for run in arm):
        return []
    rows = [[*values, _describe_caps(arm), *(_format_cell(arm, name, unit) for _, name, unit in COLUMNS)] for values, arm in runs.items()]
    return [[*fields, "caps", *(title for title, _, _ in COLUMNS)], *rows]


def csv_columns(sizing: RunSizing) -> dict[str, str]:
    """Return the CSV columns of one run."""
    names = ["steady_end_s", *(name for _, name, _ in COLUMNS)]
    return {**{name: format_csv_number(sizing.get(name)) for name in names}, "caps_fixed": str(sizing.get("fixed", "")).lower()}


def _describe_caps(runs: Sequence[RunSizing]) -> str:
    return " or ".join(sorted({"fixed" if run["fixed"] else "adjusted" for run in runs if "fixed" in run})) or "-"


def _format_cell(runs: Sequence[RunSizing], name: str, unit: str) -> str:
    values = [run[name] for run in runs if name in run]
    return format_range(min(values), max(values), unit) if values else number(None)
