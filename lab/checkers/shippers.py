"""Accounts for the log lines of a run: what each shipper lost, and what the outage cost it."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any

from pydantic import Field

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import peak_value, present_values, samples_between, steady_samples
from lab.history.event_fields import COUNT_FIELDS
from lab.history.history import History
from lab.history.pod_changes import is_eviction

NORMAL_LAG_S = 2.0
"""A shipper has caught up when it lags by no more than its steady maximum plus the lines of this many seconds."""
PROGRESS_WINDOW_S = 60.0
"""If the count does not say whether a shipper was stuck, it was unless its backlog shrank within this time before the run's end."""


class Logs(VerdictPart):
    """Says where the log lines went. `lost` = dropped + gone_with_pod + unaccounted; `delivered` counts distinct lines."""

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
    lost: int = Field(description="lines that the shipper dropped, or that were deleted with their pod")
    backlog: int = Field(description="lines that were still waiting when the lab stopped counting")
    evicted: int = Field(0, exclude_if=lambda lines: not lines, description="part of lost that evicted pods had not sent yet")
    stuck: bool = Field(False, description="it had stopped delivering, so its backlog counts against a limit on lost lines")
    filtered: int = Field(0, description="lines that it also left out before the fault, as a filter does; an estimate")
    duplicates: int
    memory_bytes_max: float | None = Field(description="peak anonymous memory of one container")
    disk_bytes_max: float | None = Field(description="peak size of one container's $STATE_DIR")
    cpu_us_per_line: float | None = Field(description="CPU time of all its containers over the run, per written line")
    cpu_burst_cores: float | None = Field(description="peak CPU of all its containers after Kafka's return, over 2 s")
    catch_up_s: float | None = Field(description="time from Kafka's return until its backlog had arrived; null if it did not in the run")
    observed_after_return_s: float | None = Field(None, description="time from Kafka's return to the end of the run")
    restarts: int
    oom_kills: int
    missing_periods: list[tuple[float, float, float]] = Field(
        description="when the missing lines were written: begin and end on the run clock, and the missing share in steps of 0.1"
    )

    @property
    def missing(self) -> int:
        """Return the number of lines that are not in Kafka, for whatever reason."""
        return self.lost + self.backlog

    @property
    def missing_by_shipper(self) -> int:
        """Return the number of missing lines that no eviction explains."""
        return self.missing - self.evicted


def count_lost(counts: Mapping[str, Any]) -> int:
    """Return the lines that can no longer arrive, from the counts of an `accounting` event or of one of its rows."""
    return int(counts["dropped"] + counts["gone_with_pod"] + counts["unaccounted"])


def _count_filtered(counts: Mapping[str, Any]) -> int:
    """Return the lines that a config drops on purpose. Older histories do not count them."""
    return filtered if isinstance(filtered := counts.get("filtered"), int) else 0


def read_log_accounting(history: History) -> Logs | None:
    """Return the log accounting of the run, if it has one."""
    if (event := history.last_event("accounting")) is None:
        return None
    lines = {name: int(event.get(name) or 0) for name in COUNT_FIELDS["accounting"]}
    return Logs(lost=count_lost(lines), filtered=_count_filtered(event.fields), **lines)


def shipper_results(history: History, times: RunTimes | None) -> list[ShipperResult]:
    """Return the results of all shippers that were measured from outside, in the order of the experiment."""
    event = history.last_event("accounting")
    return [_shipper_result(row, event.at_s, history, times) for row in event.get("shippers") or ()] if event and times else []


def worst_shipper_total(series: str, history: History, times: RunTimes) -> tuple[float, bool] | None:
    """Return the worst shipper's value of a series that is a total, and whether it is final or only a lower bound."""
    if not (results := shipper_results(history, times)):
        return None
    if series == "shipper_catch_up_s":
        took_s = [result.catch_up_s for result in results if result.catch_up_s is not None]
        if len(took_s) == len(results):
            return max(took_s), True
        observed_s = results[0].observed_after_return_s
        return None if observed_s is None else (observed_s, False)
    if series == "shipper_lost_lines":
        worst = max(result.missing if result.stuck else result.lost for result in results)
        return worst, not any(result.backlog and not result.stuck for result in results)
    return max(result.duplicates for result in results), not any(result.backlog for result in results)


def _shipper_result(row: Mapping[str, Any], counted_s: float, history: History, times: RunTimes) -> ShipperResult:
    name, returned_s = row["shipper"], None if times.release_s is None else answered_at_s(history, times.release_s)
    cores = history.samples("shipper_cpu_cores", name)
    used_s = sum((point.at_s - before.at_s) * point.value for before, point in pairwise(cores) if point.value is not None)
    periods = [(round(counted_s - begin, 1), round(counted_s - end, 1), share) for begin, end, share in row["missing_periods"]]
    evicted_backlog = _evicted_backlog(row, history, periods)
    unsent = row.get("unsent_at_pod_end", row["gone_with_pod"]) if any(map(is_eviction, history.events_of("pod"))) else 0
    return ShipperResult(
        shipper=name,
        written=row["written"],
        delivered=row["delivered"],
        lost=count_lost(row) + evicted_backlog,
        backlog=row["backlog"] - evicted_backlog,
        evicted=unsent + evicted_backlog,
        stuck=not evicted_backlog and _is_stuck(row, history, times),
        filtered=_count_filtered(row),
        duplicates=row["duplicates"],
        memory_bytes_max=peak_value(history.samples("shipper_memory_bytes", name)),
        disk_bytes_max=peak_value(history.samples("shipper_disk_bytes", name)),
        cpu_us_per_line=round(1e6 * used_s / row["written"], 1) if used_s and row["written"] else None,
        cpu_burst_cores=None if returned_s is None else peak_value(samples_between(cores, returned_s, times.end_s)),
        catch_up_s=None if returned_s is None else _catch_up_s(row, history, times, returned_s),
        observed_after_return_s=None if returned_s is None else round(times.end_s - returned_s, 1),
        restarts=int(peak_value(history.samples("shipper_restarts_total", name)) or 0),
        oom_kills=int(peak_value(history.samples("shipper_oom_kills_total", name)) or 0),
        missing_periods=periods,
    )


def _evicted_backlog(row: Mapping[str, Any], history: History, periods: Sequence[tuple[float, float, float]]) -> int:
    """Return the backlog if it belongs to evicted pods. Histories without `unsent_at_pod_end` count a pod as running until it is gone."""
    evicted_s = {event["pod"]: event.at_s for event in history.events_of("pod") if is_eviction(event)}
    ending = evicted_s.keys() - {event["pod"] for event in history.events_of("pod") if event["change"] == "deleted"}
    if "unsent_at_pod_end" in row or not (ending and periods and row.get("stuck")):
        return 0
    return int(row["backlog"]) if periods[0][0] >= min(evicted_s.values()) else 0


def _is_stuck(row: Mapping[str, Any], history: History, times: RunTimes) -> bool:
    if not row["backlog"] or "stuck" in row:
        return bool(row["backlog"] and row["stuck"])
    undelivered = history.samples("shipper_undelivered_lines", row["shipper"])
    latest = present_values(samples_between(undelivered, times.end_s - PROGRESS_WINDOW_S, times.end_s))
    return not latest or latest[-1] >= max(latest)


def _catch_up_s(row: Mapping[str, Any], history: History, times: RunTimes, returned_s: float) -> float | None:
    """Return the time until only the dropped lines and the usual lag were undelivered."""
    undelivered = history.samples("shipper_undelivered_lines", row["shipper"])
    written = present_values(steady_samples(history.samples("log_written_lines"), times)) or [0.0]
    lines_per_s = (written[-1] - written[0]) / (times.steady_end_s - times.settled_s)
    never_coming = row["dropped"] + row["unaccounted"] + _count_filtered(row)
    threshold = never_coming + (peak_value(steady_samples(undelivered, times)) or 0) + NORMAL_LAG_S * lines_per_s
    later = samples_between(undelivered, returned_s, times.end_s)
    return next((round(point.at_s - returned_s, 1) for point in later if point.value is not None and point.value <= threshold), None)
