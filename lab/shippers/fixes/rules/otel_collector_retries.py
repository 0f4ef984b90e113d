"""Finds the fix that lets the Collector retry through an outage, and says when retries still end.

Most exporters have the common `retry_on_failure`. The exporter `elasticsearch` has retries of its
own, which end with their number, with its time-out, and at any status but 429.
"""

from collections.abc import Iterator
from dataclasses import replace

from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import LOKI_LIMIT, Fix, OutageLimit
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute
from lab.shippers.fixes.rules.otel_collector_queue import (
    Queue,
    editable_queues,
    full_queue_note,
    has_several_servers,
)
from lab.shippers.fixes.rules.scenario_groups import OUTAGES, REJECTIONS
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.versions import newest

_RETRIES_FIX = "endless-retries"
_REQUESTS_PER_S = 10
"""A receiver passes its lines on every 0.1 s, and sooner if it has 100."""
_DEFAULT_RETRY_S = 300

_ELASTICSEARCH_DEFAULT_RETRIES = 2
_ELASTICSEARCH_DEFAULT_TIMEOUT_S = 90
_ELASTICSEARCH_RETRIES = 1_000_000  # This stands for retries without end.
_HOUR_S = 3600


def endless_retries(route: CollectorRoute) -> Iterator[Fix]:
    """Yield the fix that lifts the limits of the retries, and sizes the queues that then fill."""
    queues = editable_queues(route)
    edits = []
    versions = []
    for queue in queues:
        retry_edits = _exporter_retry_edits(queue)
        if not retry_edits:
            continue
        edits += retry_edits
        versions.append(queue.version_min())
        if queue.is_enabled:
            edits += queue.enable_edits()
            edits += queue.size_edits(on_disk=queue.settings["storage"].exists)
    if not edits:
        return

    # With several servers, a receiver's retries would go to the healthy exporters again.
    if not has_several_servers(route):
        for receiver in route.receivers:
            edits += _common_retry_edits(route.scope, receiver, is_on_by_default=False)

    has_only_kafka = all(queue.exporter_type == "kafka" for queue in queues)
    yield Fix(
        _RETRIES_FIX,
        OUTAGES if has_only_kafka else OUTAGES + REJECTIONS,
        cause="The exporter drops a batch when its retries end, by default after 300 s, "
        "and refuses new ones when its queue is full.",
        edits=tuple(edits),
        note=full_queue_note(route),
        version_min=newest(versions),
    )


def _exporter_retry_edits(queue: Queue) -> list[ConfigEdit]:
    if queue.exporter_type == "elasticsearch":
        return _elasticsearch_retry_edits(queue.scope, queue.exporter)
    return _common_retry_edits(queue.scope, queue.exporter, is_on_by_default=True)


def _common_retry_edits(
    scope: EditScope, component: Setting, *, is_on_by_default: bool
) -> list[ConfigEdit]:
    retry = component["retry_on_failure"]
    edits = []
    if not retry["enabled"].flag(default=is_on_by_default):
        # Retries that the user has turned off count as a limit that the user chose.
        if scope.must_keep(retry["enabled"], is_default=not is_on_by_default):
            return []
        edits += retry["enabled"].set(True)

    limit = retry["max_elapsed_time"]
    limit_s = limit.seconds(_DEFAULT_RETRY_S)
    if limit_s != 0:  # Zero means that there is no limit.
        edits += scope.set_limit(limit, 0, is_default=limit_s == _DEFAULT_RETRY_S)
    return edits


def _elasticsearch_retry_edits(scope: EditScope, exporter: Setting) -> list[ConfigEdit]:
    retry = exporter["retry"]
    is_on = retry["enabled"].flag(default=True)
    must_stay_off = scope.must_keep(retry["enabled"], is_default=is_on)
    if must_stay_off or scope.must_keep(retry["max_requests"]):
        return []
    edits = retry["enabled"].set(True, unless=is_on) + retry["max_requests"].remove()

    count = retry["max_retries"].number(_ELASTICSEARCH_DEFAULT_RETRIES)
    if count < _ELASTICSEARCH_RETRIES:
        is_default = count == _ELASTICSEARCH_DEFAULT_RETRIES
        edits += scope.set_limit(
            retry["max_retries"], _ELASTICSEARCH_RETRIES, is_default=is_default
        )

    timeout_s = exporter["timeout"].seconds(_ELASTICSEARCH_DEFAULT_TIMEOUT_S)
    if timeout_s < _HOUR_S:
        is_default = timeout_s == _ELASTICSEARCH_DEFAULT_TIMEOUT_S
        edits += scope.set_limit(exporter["timeout"], "1h", is_default=is_default)

    return edits + retry["retry_on_status"].add([429, 502, 503, 504])


def outage_limits(queue: Queue) -> Iterator[OutageLimit]:
    """Yield what ends the outage that a queue on disk can hold, apart from a size in bytes."""
    capacity = queue.capacity_on_disk()
    if capacity.unit == "requests":
        reason = (
            f"the queue of {capacity.size:,.0f} requests is full, at {_REQUESTS_PER_S} a second"
        )
        yield OutageLimit(capacity.size / _REQUESTS_PER_S, reason)

    if queue.exporter_type == "elasticsearch":
        yield from _elasticsearch_retry_limits(queue)
    else:
        yield from _common_retry_limits(queue)

    urls = queue.exporter["endpoint"].text() + queue.exporter["logs_endpoint"].text()
    if "loki" in f"{queue.name} {urls}".lower():
        yield LOKI_LIMIT


def _common_retry_limits(queue: Queue) -> Iterator[OutageLimit]:
    retry = queue.exporter["retry_on_failure"]
    if limit_s := retry["max_elapsed_time"].seconds(_DEFAULT_RETRY_S):  # Zero means no limit.
        yield _time_limit(queue, retry["max_elapsed_time"], limit_s)
    if not retry["enabled"].flag(default=True):
        yield _few_retries_limit(queue)


def _elasticsearch_retry_limits(queue: Queue) -> Iterator[OutageLimit]:
    timeout = queue.exporter["timeout"]
    if limit_s := timeout.seconds(_ELASTICSEARCH_DEFAULT_TIMEOUT_S):  # Zero means no limit.
        yield _time_limit(queue, timeout, limit_s)
    if _is_edited_by_fix(queue, "timeout"):  # The fix raises this limit, but does not remove it.
        yield replace(_time_limit(queue, timeout, _HOUR_S), lifted_by=None)

    retry = queue.exporter["retry"]
    count = retry["max_retries"].number(_ELASTICSEARCH_DEFAULT_RETRIES)
    if count < _ELASTICSEARCH_RETRIES or not retry["enabled"].flag(default=True):
        yield _few_retries_limit(queue)


def _time_limit(queue: Queue, setting: Setting, limit_s: float) -> OutageLimit:
    key = setting.path[-1]
    reason = f"the exporter `{queue.name}` reaches its `{key}`, and drops the batch"
    return OutageLimit(limit_s, reason, _RETRIES_FIX if _is_edited_by_fix(queue, key) else None)


def _few_retries_limit(queue: Queue) -> OutageLimit:
    reason = f"the exporter `{queue.name}` has few retries or none"
    is_fixed = _is_edited_by_fix(queue, "enabled", "max_retries")
    return OutageLimit(0, reason, _RETRIES_FIX if is_fixed else None)


def _is_edited_by_fix(queue: Queue, *keys: str | int) -> bool:
    """Return whether "endless-retries" changes one of these settings of an exporter."""
    return any(edit.path[-1] in keys for edit in _exporter_retry_edits(queue))
