"""Describes the log shippers of an experiment: in sentences, in tables, and on the live page.

A *shipper* sends the pods' log lines to Kafka. A run can measure several side by side, both stock
shippers and the user's own. A shipper's missing lines were either lost, or still in its backlog
when the count ended. Lines that an evicted pod had not sent yet are not held against the shipper.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.checkers.shippers import ShipperResult
from lab.core.errors import Command
from lab.core.formatting import NBSP, number, pluralize
from lab.history.history import History
from lab.logs.table import OWN_SHIPPER, SHIPPERS
from lab.report.run.chain import TimeAxis
from lab.report.run.state import RunState

DEPLOYMENT_NOTE_HEADINGS = {
    "substitutions": "The lab supplied or changed",
    "left_out": "The lab left out",
    "filters": "The config drops lines on purpose",
    "warnings": "Warnings",
}
"""Pages list these fields of a deployment under these headings."""

COLUMNS = (
    "Lost",
    "Duplicated",
    "Never arrived",
    "Peak memory",
    "Peak disk",
    "CPU per line",
    "CPU burst",
    "Time to catch up",
    "Restarts",
)
_TERMINAL_WIDTHS = {
    "Lost": 16,
    "Never arrived": 15,
    "Duplicated": 10,
    "Peak memory": 11,
    "Time to catch up": 16,
}
"""The terminal shows only these most important columns, in this order."""


def is_users_shipper(name: str) -> bool:
    """Return whether the name is that of the user's config, image or deployment."""
    return name.removesuffix("-daemonset") == OWN_SHIPPER or name not in SHIPPERS


def describe_missing_lines(results: Sequence[ShipperResult]) -> str:
    """Say what the shippers lost, and what evicted pods had not sent.

    A space follows each sentence. The text is empty if no shipper was measured.
    """
    if not results:
        return ""

    text = f"{_describe_shippers(results)} "
    evicted = max(result.evicted for result in results)
    if evicted:
        lines = pluralize(evicted, "line")
        if len(results) > 1:
            lines = f"Up to {lines}"
        text += f"{lines} of evicted pods had not been sent by then. "
    return text


def _describe_shippers(results: Sequence[ShipperResult]) -> str:
    first = results[0]
    if len(results) == 1:
        if first.shipper == OWN_SHIPPER:
            return f"Your shipper {_describe_delivery(first)}."
        return f"The shipper {first.shipper} {_describe_delivery(first)}."

    worst = _worst(results)
    if not worst.missing_by_shipper:
        return f"None of the {len(results)} shippers lost any of the {worst.written:,} log lines."

    worst_name = "yours" if worst.shipper == OWN_SHIPPER else worst.shipper
    details = f"{worst_name} {_describe_delivery(worst)}"
    if is_users_shipper(first.shipper) and first is not worst:
        details += f"; yours {_describe_delivery(first)}"

    failed = sum(result.missing_by_shipper > 0 for result in results)
    return f"{failed} of {len(results)} shippers did not deliver every line: {details}."


def _worst(results: Sequence[ShipperResult]) -> ShipperResult:
    return max(results, key=lambda result: result.missing_by_shipper)


def _describe_delivery(result: ShipperResult) -> str:
    missing = f"{result.missing_by_shipper:,} of {result.written:,} log lines"
    if result.backlog and result.stuck:
        return f"stopped delivering, and {missing} never arrived"
    if result.backlog:
        return f"was still behind when the count ended, and {missing} never arrived"
    if result.missing_by_shipper:
        return f"lost {missing}"
    return f"lost none of {result.written:,} log lines"


def missing_line_hints(results: Sequence[ShipperResult]) -> list[str]:
    """Name each shipper that left out lines before the fault, and say how to explain a loss."""
    hints = []
    for result in results:
        if result.filtered and result.written:
            share = number(result.filtered / result.written, "share")
            hints.append(
                f"{result.shipper} left out about {share} of the lines even before the fault, "
                "as a filter or a second topic does; these do not count as lost."
            )

    failed = [result for result in results if result.missing_by_shipper]
    if failed:
        command = Command(f"lab shipper test {_shipper_to_test(failed)}")
        hints.append("For the cause and the settings that prevent the loss, run: " + command)
    return hints


def _shipper_to_test(failed: Sequence[ShipperResult]) -> str:
    worst = _worst(failed).shipper
    if is_users_shipper(failed[0].shipper) or is_users_shipper(worst):
        return "YOUR-CHART-OR-CONFIG"
    return worst.removesuffix("-daemonset")


def shipper_cells(result: ShipperResult) -> list[str]:
    """Return the text of a shipper's cell in each of `COLUMNS`."""
    return [
        _format_lost(result),
        f"{result.duplicates:,}",
        f"{result.backlog:,} (stuck)" if result.stuck else f"{result.backlog:,}",
        number(result.memory_bytes_max, "B"),
        number(result.disk_bytes_max, "B"),
        _format_cpu_per_line(result),
        number(result.cpu_burst_cores, "cores"),
        _format_catch_up(result),
        f"{result.restarts} ({result.oom_kills} OOM)" if result.oom_kills else str(result.restarts),
    ]


def _format_lost(result: ShipperResult) -> str:
    lost = result.lost - result.evicted
    if lost and result.written:
        return f"{lost:,} ({number(lost / result.written, 'share')})"
    return f"{lost:,}"


def _format_cpu_per_line(result: ShipperResult) -> str:
    return "-" if result.cpu_us_per_line is None else f"{result.cpu_us_per_line:,.0f}{NBSP}µs"


def _format_catch_up(result: ShipperResult) -> str:
    """Return the time to catch up, or its lower bound if the shipper was behind at the end."""
    if result.catch_up_s is not None:
        return f"{result.catch_up_s:.0f}{NBSP}s"
    if result.observed_after_return_s is not None:
        return f"over {result.observed_after_return_s:.0f}{NBSP}s"
    return "-"


def shipper_text_table(results: Sequence[ShipperResult]) -> Iterator[str]:
    """Yield the lines of the shippers' table for a terminal, or none without shippers."""
    if results:
        yield _text_row("Shipper", COLUMNS)
    for result in results:
        yield _text_row(result.shipper, shipper_cells(result))


def _text_row(name: str, cells: Sequence[str]) -> str:
    cell_by_column = dict(zip(COLUMNS, cells, strict=True))
    shown = [cell_by_column[column].rjust(width) for column, width in _TERMINAL_WIDTHS.items()]
    return f"  {name:<32}  " + "  ".join(shown)


def shipper_rows(results: Sequence[ShipperResult], time: TimeAxis) -> list[dict[str, Any]]:
    """Return each shipper's row for `shippers.html.j2`. A count in "bad" turns its cell red."""
    rows = []
    for result in results:
        missing = [
            {**time.period_geometry(begin_s, end_s), "share": share}
            for begin_s, end_s, share in result.missing_periods
        ]
        row = {
            "name": result.shipper,
            "bad": {"Lost": result.lost - result.evicted, "Never arrived": result.backlog},
            "cells": list(zip(COLUMNS, shipper_cells(result), strict=True)),
            "missing": missing,
        }
        rows.append(row)
    return rows


def live_shipper_rows(state: RunState) -> list[dict[str, Any]]:
    """Return the latest figures of each shipper of a run in progress."""
    return [
        _live_row(state, shipper, undelivered)
        for (series, shipper), undelivered in state.values.items()
        if series == "shipper_undelivered_lines"
    ]


def _live_row(state: RunState, shipper: str, undelivered: float | None) -> dict[str, Any]:
    written = state.values.get(("log_written_lines", "lab"))
    undelivered_percent: float = 0
    if written:
        undelivered_percent = min(round(100 * (undelivered or 0) / written, 1), 100)

    return {
        "name": shipper,
        "undelivered": "-" if undelivered is None else pluralize(int(undelivered), "line"),
        "percent": undelivered_percent,
        "memory": number(state.values.get(("shipper_memory_bytes", shipper)), "B"),
        "restarts": number(state.values.get(("shipper_restarts_total", shipper))),
    }


def deployment_notes(history: History) -> list[tuple[str, Sequence[str]]]:
    """Return headings and sentences on how the lab's installation differs from the user's."""
    deployment = history.header.get("deployment") or {}
    return [
        (heading, deployment[key])
        for key, heading in DEPLOYMENT_NOTE_HEADINGS.items()
        if deployment.get(key)
    ]
