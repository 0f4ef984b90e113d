"""Builds the table of the conditions under which a sweep's runs met their fault.

A *cap* is the CPU limit of a node, and the *multiple* is an app node's cap divided by its use
before the fault. These and the backlog can differ between variants without having been varied.
"""

from collections.abc import Sequence
from typing import NamedTuple

from lab.core.formatting import format_range, number
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, RunSizing
from lab.report.sweep.link_table import format_csv_number


class SizingColumn(NamedTuple):
    """Defines a column. `name` is its key in `RunSizing`, and its name in the CSV file."""

    title: str
    name: str
    unit: str = ""


CAP_COLUMN = SizingColumn("cap of an app node, cores", "app_cap_cores")
BACKLOG_COLUMN = SizingColumn("backlog, in seconds of logs", "backlog_s")
COLUMNS = (
    CAP_COLUMN,
    SizingColumn("multiple asked for", "asked_multiple"),
    SizingColumn("multiple achieved", "achieved_multiple"),
    SizingColumn("core node throttled", "core_throttled_share", "share"),
    BACKLOG_COLUMN,
)

CAPTION = (
    "Each figure is the range over the runs that count. The multiple is an app node's cap divided "
    "by its use before the fault. Fixed caps come from another run, so that another load or "
    "shipper changes the multiple, as it would on real hosts. Adjusted caps were measured in the "
    "run itself, and the lab fits the backlog to them unless you have set it."
)


def table_cells(fields: Sequence[str], attempts: AttemptsByVariant) -> list[list[str]]:
    """Return the head and a row for each variant, or nothing if no run had caps."""
    by_variant = {values: _counted_sizings(variant) for values, variant in attempts.items()}
    all_sizings = [sizing for sizings in by_variant.values() for sizing in sizings]
    if not any(CAP_COLUMN.name in sizing for sizing in all_sizings):
        return []

    rows = [[*fields, "caps", *(column.title for column in COLUMNS)]]
    for values, sizings in by_variant.items():
        cells = [_format_cell(sizings, column) for column in COLUMNS]
        rows.append([*values, _describe_caps(sizings), *cells])
    return rows


def differing_rows(attempts: AttemptsByVariant) -> list[list[str]]:
    """Return a row for the cap and one for the backlog, each only if the variants differ in it."""
    variants = [_counted_sizings(variant) for variant in attempts.values()]

    rows = []
    for column in (CAP_COLUMN, BACKLOG_COLUMN):
        cells = [_format_cell(sizings, column) for sizings in variants]
        known_cells = set(cells) - {number(None)}
        if len(known_cells) > 1:
            rows.append([column.title, *cells])
    return rows


def csv_columns(sizing: RunSizing) -> dict[str, str]:
    """Return the CSV columns of one run. What the run did not record is empty."""
    names = ["steady_end_s", *(column.name for column in COLUMNS)]
    columns = {name: format_csv_number(sizing.get(name)) for name in names}
    columns["caps_fixed"] = str(sizing.get("fixed", "")).lower()
    return columns


def _counted_sizings(attempts: Sequence[Attempt]) -> list[RunSizing]:
    return [attempt.sizing for attempt in attempts if attempt.counted_verdict]


def _describe_caps(sizings: Sequence[RunSizing]) -> str:
    """Return "fixed", "adjusted", "adjusted or fixed", or a dash if no run recorded it."""
    kinds = set()
    for sizing in sizings:
        if "fixed" in sizing:
            kinds.add("fixed" if sizing["fixed"] else "adjusted")
    return " or ".join(sorted(kinds)) or "-"


def _format_cell(sizings: Sequence[RunSizing], column: SizingColumn) -> str:
    values = [sizing[column.name] for sizing in sizings if column.name in sizing]
    if not values:
        return number(None)
    return format_range(min(values), max(values), column.unit)
