"""Builds the report's table of shippers, and the picture of their missing lines."""

from collections.abc import Sequence
from typing import Any

from lab.checkers.shippers import ShipperResult
from lab.core.words import GAP, number
from lab.report.run.chain import TimeAxis

COLUMNS = ("Lost", "Duplicated", "Still waiting", "Peak memory", "Peak disk", "CPU per line", "CPU burst", "Time to catch up", "Restarts")


def cells(result: ShipperResult) -> list[str]:
    """Return the text of each of `COLUMNS`."""
    share = f" ({number(result.lost / result.written, 'share')})" if result.lost and result.written else ""
    return [
        f"{result.lost:,}{share}",
        f"{result.duplicates:,}",
        f"{result.backlog:,}",
        number(result.memory_bytes_max, "B"),
        number(result.disk_bytes_max, "B"),
        "-" if result.cpu_us_per_line is None else f"{result.cpu_us_per_line:,.0f}{GAP}µs",
        number(result.cpu_burst_cores, "cores"),
        "-" if result.catch_up_s is None else f"{result.catch_up_s:.0f}{GAP}s",
        f"{result.restarts} ({result.oom_kills} OOM)" if result.oom_kills else str(result.restarts),
    ]


def rows(results: Sequence[ShipperResult], time: TimeAxis) -> list[dict[str, Any]]:
    """Return the name, the cells and the missing periods of each shipper."""
    return [
        {
            "name": result.shipper,
            "lost": result.lost,
            "cells": list(zip(COLUMNS, cells(result), strict=True)),
            "missing": [{**time.span(begin_s, end_s), "share": share} for begin_s, end_s, share in result.missing_periods],
        }
        for result in results
    ]
