"""Describes the shippers of an experiment: the sentences on missing lines, the tables, and the rows of the live page."""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.checkers.shippers import ShipperResult
from lab.core.formatting import NBSP, number, pluralize
from lab.history.history import History
from lab.logs.deployment import DEPLOYMENT_NOTE_HEADINGS
from lab.logs.table import OWN_SHIPPER, SHIPPERS
from lab.report.run.chain import TimeAxis
from lab.report.run.state import RunState

COLUMNS = ("Lost", "Duplicated", "Never arrived", "Peak memory", "Peak disk", "CPU per line", "CPU burst", "Time to catch up", "Restarts")


def is_users_shipper(name: str) -> bool:
    """Return whether the name is that of the user's config, image or deployment, and not of a stock shipper."""
    return name.removesuffix("-daemonset") == OWN_SHIPPER or name not in SHIPPERS


def describe_missing_lines(results: Sequence[ShipperResult]) -> str:
    """Return what the measured shippers lost, and what evicted pods had not sent. Each sentence has a space after it."""
    evicted = max((result.evicted for result in results), default=0)
    most = "Up to " if len(results) > 1 else ""
    unsent = f"{most}{pluralize(evicted, 'line')} of evicted pods had not been sent by then. " if evicted else ""
    return f"{_describe_shippers(results)}{unsent}"


def _describe_shippers(results: Sequence[ShipperResult]) -> str:
    if not results:
        return ""
    first, worst = results[0], max(results, key=lambda result: result.missing_by_shipper)
    if len(results) == 1:
        return f"{'Your shipper' if first.shipper == OWN_SHIPPER else f'The shipper {first.shipper}'} {_describe_fate(first)}. "
    if not worst.missing_by_shipper:
        return f"None of the {len(results)} shippers lost any of the {worst.written:,} log lines. "
    own = f"; yours {_describe_fate(first)}" if is_users_shipper(first.shipper) and first is not worst else ""
    name = "yours" if worst.shipper == OWN_SHIPPER else worst.shipper
    failed = sum(result.missing_by_shipper > 0 for result in results)
    return f"{failed} of {len(results)} shippers did not deliver every line: {name} {_describe_fate(worst)}{own}. "


def _describe_fate(result: ShipperResult) -> str:
    total = f"of {result.written:,} log lines"
    if not result.backlog:
        return f"lost {f'{result.missing_by_shipper:,}' if result.missing_by_shipper else 'none'} {total}"
    state = "stopped delivering" if result.stuck else "was still behind when the count ended"
    return f"{state}, and {result.missing_by_shipper:,} {total} never arrived"


def missing_line_hints(results: Sequence[ShipperResult]) -> list[str]:
    """Return a sentence for each shipper that missed lines before the fault, and one that says how to get advice."""
    hints = [
        f"{result.shipper} left out about {number(result.filtered / result.written, 'share')} of the lines even before the fault, "
        "as a filter or a second topic does; these do not count as lost."
        for result in results
        if result.filtered and result.written
    ]
    if failed := [result for result in results if result.missing_by_shipper]:
        name = (
            failed[0].shipper if is_users_shipper(failed[0].shipper) else max(failed, key=lambda result: result.missing_by_shipper).shipper
        )
        subject = "YOUR-CHART-OR-CONFIG" if is_users_shipper(name) else name.removesuffix("-daemonset")
        hints.append(f"For the cause and the settings that prevent the loss, run: lab shipper test {subject}")
    return hints


def shipper_cells(result: ShipperResult) -> list[str]:
    """Return the text of each of `COLUMNS`."""
    lost = result.lost - result.evicted
    share = f" ({number(lost / result.written, 'share')})" if lost and result.written else ""
    return [
        f"{lost:,}{share}",
        f"{result.duplicates:,}",
        f"{result.backlog:,}{' (stuck)' if result.stuck else ''}",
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
    """Yield the lines of a table for the terminal, with the most important columns."""
    table = [("Shipper", *COLUMNS), *((result.shipper, *shipper_cells(result)) for result in results)] if results else []
    for name, lost, duplicated, waiting, memory, _, _, _, catch_up, _ in table:
        yield f"  {name:<32}  {lost:>16}  {waiting:>15}  {duplicated:>10}  {memory:>11}  {catch_up:>16}"


def shipper_rows(results: Sequence[ShipperResult], time: TimeAxis) -> list[dict[str, Any]]:
    """Return the name, the cells and the missing periods of each shipper."""
    return [
        {
            "name": result.shipper,
            "bad": {"Lost": result.lost - result.evicted, "Never arrived": result.backlog},
            "cells": list(zip(COLUMNS, shipper_cells(result), strict=True)),
            "missing": [{**time.period_geometry(begin_s, end_s), "share": share} for begin_s, end_s, share in result.missing_periods],
        }
        for result in results
    ]


def live_shipper_rows(state: RunState) -> list[dict[str, Any]]:
    """Return the latest figures of each shipper of a run in progress. `percent` is the share of the written lines that is undelivered."""
    written = state.values.get(("log_written_lines", "lab")) or 0
    return [
        {
            "name": name,
            "undelivered": "-" if lines is None else pluralize(int(lines), "line"),
            "percent": min(round(100 * (lines or 0) / written, 1), 100) if written else 0,
            "memory": number(state.values.get(("shipper_memory_bytes", name)), "B"),
            "restarts": number(state.values.get(("shipper_restarts_total", name))),
        }
        for (series, name), lines in state.values.items()
        if series == "shipper_undelivered_lines"
    ]


def deployment_notes(history: History) -> list[tuple[str, Sequence[str]]]:
    """Return, under their headings, the ways in which the lab's installation differs from the user's deployment."""
    deployment = history.header.get("deployment") or {}
    return [(heading, deployment[key]) for key, heading in DEPLOYMENT_NOTE_HEADINGS.items() if deployment.get(key)]
