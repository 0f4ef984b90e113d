"""Builds the table of the conditions under which a sweep's runs met their fault: caps, headroom, throttling and backlog."""

from collections.abc import Sequence

from lab.core.formatting import format_range, number
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, RunSizing
from lab.report.sweep.link_table import format_csv_number

CAP_COLUMN = ("cap of an app node, cores", "app_cap_cores", "")
BACKLOG_COLUMN = ("backlog, in seconds of logs", "backlog_s", "")
COLUMNS = (
    CAP_COLUMN,
    ("multiple asked for", "asked_multiple", ""),
    ("multiple achieved", "achieved_multiple", ""),
    ("core node throttled", "core_throttled_share", "share"),
    BACKLOG_COLUMN,
)
"""Each column has a title, a name in `RunSizing` and in the CSV file, and a unit."""
CAPTION = (
    "Each figure is the range over the runs that count. The multiple is an app node's cap divided by its use before the fault. "
    "Fixed caps come from another run, so that another load or shipper changes the multiple, as it would on real hosts. "
    "Adjusted caps were measured in the run itself, and the lab fits the backlog to them unless you have set it."
)


def table_cells(fields: Sequence[str], attempts: AttemptsByVariant) -> list[list[str]]:
    """Return the titles and a row for each variant, or nothing if no run had caps."""
    runs = {values: _counted_sizings(arm) for values, arm in attempts.items()}
    if not any("app_cap_cores" in run for arm in runs.values() for run in arm):
        return []
    rows = [[*values, _describe_caps(arm), *(_format_cell(arm, name, unit) for _, name, unit in COLUMNS)] for values, arm in runs.items()]
    return [[*fields, "caps", *(title for title, _, _ in COLUMNS)], *rows]


def differing_rows(attempts: AttemptsByVariant) -> list[list[str]]:
    """Return a row for the cap and one for the backlog, with a cell for each variant, unless the variants have the same."""
    arms = [_counted_sizings(arm) for arm in attempts.values()]
    rows = [[title, *(_format_cell(arm, name, unit) for arm in arms)] for title, name, unit in (CAP_COLUMN, BACKLOG_COLUMN)]
    return [row for row in rows if len(set(row[1:]) - {number(None)}) > 1]


def csv_columns(sizing: RunSizing) -> dict[str, str]:
    """Return the CSV columns of one run."""
    names = ["steady_end_s", *(name for _, name, _ in COLUMNS)]
    return {**{name: format_csv_number(sizing.get(name)) for name in names}, "caps_fixed": str(sizing.get("fixed", "")).lower()}


def _counted_sizings(arm: Sequence[Attempt]) -> list[RunSizing]:
    return [attempt.sizing for attempt in arm if attempt.counted]


def _describe_caps(runs: Sequence[RunSizing]) -> str:
    return " or ".join(sorted({"fixed" if run["fixed"] else "adjusted" for run in runs if "fixed" in run})) or "-"


def _format_cell(runs: Sequence[RunSizing], name: str, unit: str) -> str:
    values = [run[name] for run in runs if name in run]
    return format_range(min(values), max(values), unit) if values else number(None)
