"""Builds the report's table of shippers, and the picture of their missing lines."""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.checkers.shippers import ShipperResult
from lab.core.formatting import NBSP, number
from lab.report.run.chain import TimeAxis

COLUMNS = ("Lost", "Duplicated", "Still waiting", "Peak memory", "Peak disk", "CPU per line", "CPU burst", "Time to catch up", "Restarts")


def shipper_cells(result: ShipperResult) -> list[str]:
    """Return the text of each of `COLUMNS`."""
    share = f" ({number(result.lost / result.written, 'share')})" if result.lost and result.written else ""
    return [
        f"{result.lost:,}{share}",
        f"{result.duplicates:,}",
        f"{result.backlog:,}",
        number(result.memory_bytes_max, "B"),
        number(result.disk_bytes_max, "B"),
        "-" if result.cpu_us_per_line is None else f"{result.cpu_us_per_line:,.0f}{NBSP}µs",
        number(result.cpu_burst_cores, "cores"),
        _format_catch_up(result),
        f"{result.restarts} ({result.oom_kills} OOM)" if result.oom_kills else str(result.restarts),
    ]


def _format_catch_up(result: ShipperResult) -> str:
    """Return the time to catch up, or its lower bound if the shipper was still behind when the run ended."""
    if result.catch_up_s is not None:
        return f"{result.catch_up_s:.0f}{NBSP}s"
    return "-" if result.observed_after_return_s is None else f"over {result.observed_after_return_s:.0f}{NBSP}s"


def shipper_text_table(results: Sequence[ShipperResult]) -> Iterator[str]:
    """Yield the lines of a table for the terminal, with the columns that fit into 100 characters."""
    table = [("Shipper", *COLUMNS), *((result.shipper, *shipper_cells(result)) for result in results)] if results else []
    for name, lost, duplicated, _, memory, _, _, _, catch_up, _ in table:
        yield f"  {name:<34}{lost:>18}{duplicated:>12}{memory:>13}{catch_up:>18}"


def shipper_rows(results: Sequence[ShipperResult], time: TimeAxis) -> list[dict[str, Any]]:
    """Return the name, the cells and the missing periods of each shipper."""
    return [
        {
            "name": result.shipper,
            "lost": result.lost,
            "cells": list(zip(COLUMNS, shipper_cells(result), strict=True)),
            "missing": [{**time.period_geometry(begin_s, end_s), "share": share} for begin_s, end_s, share in result.missing_periods],
        }
        for result in results
    ]
