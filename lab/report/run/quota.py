"""Describes the quota of a run and its cost."""

from lab.checkers.quota import QuotaResult
from lab.checkers.shippers import Logs
from lab.core.formatting import long_duration, number, pluralize


def describe_quota(quota: QuotaResult, logs: Logs | None) -> str:
    """Return the size of the quota, how long it throttled, and the time to catch up beside the lost lines."""
    ids = quota.client_ids
    clients = f"the client id {ids[0]!r}" if len(ids) == 1 else f"each of {len(ids)} client ids"
    size = f"{number(quota.bytes_per_s, 'B/s')} for {clients} ({quota.bytes_per_s / quota.normal_bytes_per_s:.3g} times normal)"
    return f"Kafka's quota of {size} {_describe_throttling(quota)}. {_describe_catch_up(quota)}{_describe_loss(logs)}".rstrip()


def _describe_throttling(quota: QuotaResult) -> str:
    if quota.throttled_s is None:
        return "was set, but the throttling was not measured"
    if not quota.throttled_s:
        return "never throttled a producer"
    return f"throttled the producers for {quota.throttled_s:.0f} s{', until the run ended' if quota.throttled_at_end else ''}"


def _describe_catch_up(quota: QuotaResult) -> str:
    if quota.catch_up_s is not None:
        return f"Catching up took {long_duration(quota.catch_up_s)}. "
    if quota.catch_up_estimate_s is not None:
        return f"Catching up would take {long_duration(quota.catch_up_estimate_s)}; this is an estimate from the backlog's trend. "
    return "The backlog outlasted the run, and its trend gives no time to catch up. " if quota.behind_at_end else ""


def _describe_loss(logs: Logs | None) -> str:
    if logs is None:
        return "The lost lines were not counted."
    lost = f"Lost: {logs.lost:,} of {pluralize(logs.written, 'line')}"
    return f"{lost} so far; {logs.backlog:,} more had not arrived." if logs.backlog else f"{lost}."
