"""Accounts for the log lines of a run: what each shipper lost, and what the outage cost it.

A *shipper* sends the pods' logs to Kafka. At the end of a run, an `accounting` event says where the
lines went, in total and in one `_Row` for each measured shipper. The counts add up as follows:

    written = delivered + filtered + missing
    missing = backlog + lost
    lost    = dropped + gone_with_pod + unaccounted
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any, NamedTuple, TypedDict

from pydantic import Field

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    peak_value,
    samples_between,
    steady_peak,
    steady_values,
    timed_values,
)
from lab.history.event_fields import COUNT_FIELDS
from lab.history.history import History
from lab.history.pod_changes import is_eviction

NORMAL_LAG_S = 2.0
"""A shipper has caught up once it lags by at most this much more than in the steady phase."""

MissingPeriod = tuple[float, float, float]
"""When missing lines were written: begin and end on the run clock, and the missing share."""


class _Row(TypedDict):
    """Holds one shipper's counts of lines."""

    shipper: str
    written: int
    delivered: int
    duplicates: int
    filtered: int  # An estimate of the lines that the shipper leaves out on purpose.
    backlog: int  # Lines of running pods that may still arrive.
    dropped: int  # Lines of running pods that the shipper skipped.
    gone_with_pod: int  # Undelivered lines of deleted pods.
    unsent_at_pod_end: int  # The part of `gone_with_pod` that the shipper had not reached yet.
    unaccounted: int  # Lines that Kafka acknowledged, but does not have.
    stuck: bool  # There is a backlog, but no more lines arrive.
    missing_periods: list[tuple[float, float, float]]  # Its times are seconds before the count.


class _CatchUp(NamedTuple):
    """Holds a shipper's figures since Kafka's return. All are None if Kafka did not return."""

    took_s: float | None = None
    observed_s: float | None = None
    peak_cores: float | None = None


class Logs(VerdictPart):
    """Says where the log lines went.

    `lost` = dropped + gone_with_pod + unaccounted; `delivered` counts distinct lines.
    """

    written: int
    delivered: int
    lost: int
    backlog: int
    gone_with_pod: int
    unaccounted: int
    duplicates: int
    dropped: int = 0
    filtered: int = 0


class ShipperResult(VerdictPart):
    """These are the results of one shipper. Null means not measured."""

    shipper: str
    written: int
    delivered: int
    lost: int = Field(
        description="lines that the shipper dropped, or that were deleted with their pod"
    )
    backlog: int = Field(description="lines that were still waiting when the lab stopped counting")
    evicted: int = Field(
        0,
        exclude_if=lambda lines: lines == 0,
        description="part of lost that evicted pods had not sent yet",
    )
    stuck: bool = Field(
        False,
        description="it had stopped delivering, "
        "so its backlog counts against a limit on lost lines",
    )
    filtered: int = Field(
        0, description="lines that it also left out before the fault, as a filter does; an estimate"
    )
    duplicates: int

    memory_bytes_max: float | None = Field(description="peak anonymous memory of one container")
    disk_bytes_max: float | None = Field(description="peak size of one container's $STATE_DIR")
    cpu_us_per_line: float | None = Field(
        description="CPU time of all its containers over the run, per written line"
    )
    cpu_burst_cores: float | None = Field(
        description="peak CPU of all its containers after Kafka's return, over 2 s"
    )

    catch_up_s: float | None = Field(
        description="time from Kafka's return until its backlog had arrived; "
        "null if it did not in the run"
    )
    observed_after_return_s: float | None = Field(
        None, description="time from Kafka's return to the end of the run"
    )
    restarts: int
    oom_kills: int
    missing_periods: list[MissingPeriod] = Field(
        description="when the missing lines were written: begin and end on the run clock, "
        "and the missing share in steps of 0.1"
    )

    @property
    def missing(self) -> int:
        """Return the number of lines that are not in Kafka, for whatever reason."""
        return self.lost + self.backlog

    @property
    def missing_by_shipper(self) -> int:
        """Return the number of missing lines that no eviction explains."""
        return self.missing - self.evicted


class ShipperTotal(NamedTuple):
    """Holds a figure of a whole run. Unless it is final, it is only a lower bound."""

    value: float
    is_final: bool


def read_log_accounting(history: History) -> Logs | None:
    """Return the totals of the run's log lines, if they were counted."""
    accounting = history.last_event("accounting")
    if accounting is None:
        return None

    counts = {name: int(accounting.get(name) or 0) for name in COUNT_FIELDS["accounting"]}
    filtered = accounting.get("filtered")
    return Logs(
        lost=_count_lost(counts), filtered=filtered if type(filtered) is int else 0, **counts
    )


def shipper_results(history: History, times: RunTimes | None) -> list[ShipperResult]:
    """Return the results of the shippers that have a row, in the order of the experiment."""
    accounting = history.last_event("accounting")
    if accounting is None or times is None:
        return []

    rows = accounting.get("shippers") or ()
    return [_shipper_result(row, accounting.at_s, history, times) for row in rows]


def worst_shipper_total(series: str, history: History, times: RunTimes) -> ShipperTotal | None:
    """Return the figure of the worst shipper, for an SLO on `series`."""
    find_worst = _FIND_WORST_BY_SERIES[series]
    results = shipper_results(history, times)
    return find_worst(results) if results else None


def _most_lost_lines(results: Sequence[ShipperResult]) -> ShipperTotal | None:
    """A stuck shipper's backlog counts as lost. One that still delivers may yet lose more."""
    lost = max(result.missing if result.stuck else result.lost for result in results)
    is_delivering = any(result.backlog and not result.stuck for result in results)
    return ShipperTotal(lost, is_final=not is_delivering)


def _most_duplicates(results: Sequence[ShipperResult]) -> ShipperTotal | None:
    duplicates = max(result.duplicates for result in results)
    may_send_more = any(result.backlog for result in results)
    return ShipperTotal(duplicates, is_final=not may_send_more)


def _longest_catch_up(results: Sequence[ShipperResult]) -> ShipperTotal | None:
    took_s = [result.catch_up_s for result in results if result.catch_up_s is not None]
    if len(took_s) == len(results):
        return ShipperTotal(max(took_s), is_final=True)

    # A shipper has not caught up, so it needs at least as long as the run watched them all.
    observed_s = results[0].observed_after_return_s
    return None if observed_s is None else ShipperTotal(observed_s, is_final=False)


_FIND_WORST_BY_SERIES = {
    "shipper_catch_up_s": _longest_catch_up,
    "shipper_lost_lines": _most_lost_lines,
    "shipper_duplicate_lines": _most_duplicates,
}


def _shipper_result(
    row: _Row, counted_at_s: float, history: History, times: RunTimes
) -> ShipperResult:
    missing_periods = [
        (round(counted_at_s - begin_ago_s, 1), round(counted_at_s - end_ago_s, 1), share)
        for begin_ago_s, end_ago_s, share in row["missing_periods"]
    ]
    name = row["shipper"]

    had_evictions = any(is_eviction(event) for event in history.events_of("pod"))
    catch_up = _measure_catch_up(row, history, times)
    return ShipperResult(
        shipper=name,
        written=row["written"],
        delivered=row["delivered"],
        lost=_count_lost(row),
        backlog=row["backlog"],
        evicted=row.get("unsent_at_pod_end", 0) if had_evictions else 0,
        stuck=row.get("stuck", False),
        filtered=row.get("filtered", 0),
        duplicates=row["duplicates"],
        memory_bytes_max=peak_value(history.samples("shipper_memory_bytes", name)),
        disk_bytes_max=peak_value(history.samples("shipper_disk_bytes", name)),
        cpu_us_per_line=_cpu_us_per_line(row, history),
        cpu_burst_cores=catch_up.peak_cores,
        catch_up_s=catch_up.took_s,
        observed_after_return_s=catch_up.observed_s,
        restarts=int(peak_value(history.samples("shipper_restarts_total", name)) or 0),
        oom_kills=int(peak_value(history.samples("shipper_oom_kills_total", name)) or 0),
        missing_periods=missing_periods,
    )


def _count_lost(counts: Mapping[str, Any]) -> int:
    return int(counts["dropped"] + counts["gone_with_pod"] + counts["unaccounted"])


def _cpu_us_per_line(row: _Row, history: History) -> float | None:
    cpu_s = sum(
        (cores.at_s - previous.at_s) * cores.value
        for previous, cores in pairwise(history.samples("shipper_cpu_cores", row["shipper"]))
        if cores.value is not None
    )
    return round(1e6 * cpu_s / row["written"], 1) if cpu_s and row["written"] else None


def _measure_catch_up(row: _Row, history: History, times: RunTimes) -> _CatchUp:
    """Measure the time from Kafka's return until the shipper lagged no more than usual."""
    returned_s = None if times.release_s is None else answered_at_s(history, times.release_s)
    if returned_s is None:
        return _CatchUp()

    written = steady_values(history.samples("log_written_lines"), times) or [0.0]
    lines_per_s = (written[-1] - written[0]) / (times.steady_end_s - times.settled_s)

    # The undelivered lines include those that will never come, so the threshold must too.
    undelivered = history.samples("shipper_undelivered_lines", row["shipper"])
    never_coming = row["dropped"] + row["unaccounted"] + row.get("filtered", 0)
    normal_lines = never_coming + steady_peak(undelivered, times) + NORMAL_LAG_S * lines_per_s

    lags = timed_values(samples_between(undelivered, returned_s, times.end_s))
    caught_up_s = next((at_s for at_s, lines in lags if lines <= normal_lines), None)
    cores = history.samples("shipper_cpu_cores", row["shipper"])
    return _CatchUp(
        took_s=None if caught_up_s is None else round(caught_up_s - returned_s, 1),
        observed_s=round(times.end_s - returned_s, 1),
        peak_cores=peak_value(samples_between(cores, returned_s, times.end_s)),
    )
