"""Describes a run's Kafka quota and its cost, for the summary.

A quota caps the bytes per second that Kafka takes from a producer.
"""

from lab.checkers.quota import QuotaResult
from lab.checkers.shippers import Logs
from lab.core.formatting import long_duration, number, pluralize


def describe_quota(quota: QuotaResult, logs: Logs | None) -> str:
    """Return sentences on the quota's size, its throttling, the catching up and the lost lines."""
    sentences = [
        f"Kafka's quota of {_describe_size(quota)} {_describe_throttling(quota)}.",
        _describe_catch_up(quota),
        _describe_lost_lines(logs),
    ]
    return " ".join(sentence for sentence in sentences if sentence)


def _describe_size(quota: QuotaResult) -> str:
    if len(quota.client_ids) == 1:
        clients = f"the client id {quota.client_ids[0]!r}"
    else:
        clients = f"each of {len(quota.client_ids)} client ids"

    times_normal = quota.bytes_per_s / quota.normal_bytes_per_s
    return f"{number(quota.bytes_per_s, 'B/s')} for {clients} ({times_normal:.3g} times normal)"


def _describe_throttling(quota: QuotaResult) -> str:
    if quota.throttled_s is None:
        return "was set, but the throttling was not measured"
    if not quota.throttled_s:
        return "never throttled a producer"
    if quota.throttled_at_end:
        return f"throttled the producers for {quota.throttled_s:.0f} s, until the run ended"
    return f"throttled the producers for {quota.throttled_s:.0f} s"


def _describe_catch_up(quota: QuotaResult) -> str:
    if quota.catch_up_s is not None:
        return f"Catching up took {long_duration(quota.catch_up_s)}."
    if quota.catch_up_estimate_s is not None:
        estimate = long_duration(quota.catch_up_estimate_s)
        return f"Catching up would take {estimate}; this is an estimate from the backlog's trend."
    if quota.behind_at_end:
        return "The backlog outlasted the run, and its trend gives no time to catch up."
    return ""


def _describe_lost_lines(logs: Logs | None) -> str:
    if logs is None:
        return "The lost lines were not counted."

    written = pluralize(logs.written, "line")
    if logs.backlog:
        return f"Lost: {logs.lost:,} of {written} so far; {logs.backlog:,} more had not arrived."
    return f"Lost: {logs.lost:,} of {written}."
