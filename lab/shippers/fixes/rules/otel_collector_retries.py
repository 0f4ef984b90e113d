"""Finds the fix that lets the Collector retry through an outage, and says when retries still end.

Most exporters have the common `retry_on_failure`. The exporter `elasticsearch` has retries of its
own, which end with their number, with its time-out, and at any status but 429.
"""

from collections.abc import Iterator

from lab.deployments.formats.tree import ConfigEdit, Setting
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
_ELASTICSEARCH_TIMEOUT_S = 3600
_TEMPORARY_STATUSES = (429, 502, 503, 504)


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
            edits += queue.blocking_edits()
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
        # If retries are on by default, the user has turned them off, which counts as a limit.
        if is_on_by_default and scope.must_keep(retry["enabled"]):
            return []
        edits += retry["enabled"].set(True)

    limit = retry["max_elapsed_time"]
    limit_s = limit.seconds(_DEFAULT_RETRY_S)
    if limit_s != 0:  # Zero means that there is no limit.
        edits += scope.limit_edits(limit, 0, is_default=limit_s == _DEFAULT_RETRY_S)
    return edits


def _elasticsearch_retry_edits(scope: EditScope, exporter: Setting) -> list[ConfigEdit]:
    retry = exporter["retry"]
    is_off = not retry["enabled"].flag(default=True)
    old_count = retry["max_requests"]  # The exporter refuses this together with `max_retries`.
    if (is_off and scope.must_keep(retry["enabled"])) or scope.must_keep(old_count):
        return []

    edits = retry["enabled"].set(True) if is_off else []
    edits += old_count.remove()
    edits += _max_retries_edits(scope, retry["max_retries"])
    edits += _timeout_edits(scope, exporter["timeout"])
    return edits + retry["retry_on_status"].add(list(_TEMPORARY_STATUSES))


def _max_retries_edits(scope: EditScope, max_retries: Setting) -> list[ConfigEdit]:
    count = max_retries.number(_ELASTICSEARCH_DEFAULT_RETRIES)
    if count >= _ELASTICSEARCH_RETRIES:
        return []
    is_default = count == _ELASTICSEARCH_DEFAULT_RETRIES
    return scope.limit_edits(max_retries, _ELASTICSEARCH_RETRIES, is_default=is_default)


def _timeout_edits(scope: EditScope, timeout: Setting) -> list[ConfigEdit]:
    timeout_s = timeout.seconds(_ELASTICSEARCH_DEFAULT_TIMEOUT_S)
    if timeout_s >= _ELASTICSEARCH_TIMEOUT_S:
        return []
    is_default = timeout_s == _ELASTICSEARCH_DEFAULT_TIMEOUT_S
    return scope.limit_edits(timeout, f"{_ELASTICSEARCH_TIMEOUT_S // 3600}h", is_default=is_default)


def outage_limits(queue: Queue) -> Iterator[OutageLimit]:
    """Yield what ends the outage that a queue on disk can hold, apart from a size in bytes."""
    capacity = queue.capacity_on_disk()
    if capacity.unit == "requests":
        reason = (
            f"the queue of {capacity.size:,.0f} requests is full, at {_REQUESTS_PER_S} a second"
        )
        yield OutageLimit(capacity.size / _REQUESTS_PER_S, reason)

    yield from _retry_limits(queue)

    urls = queue.exporter["endpoint"].text() + queue.exporter["logs_endpoint"].text()
    if "loki" in f"{queue.name} {urls}".lower():
        yield LOKI_LIMIT


def _retry_limits(queue: Queue) -> Iterator[OutageLimit]:
    """Yield the limits of an exporter's retries, and mark those that the fix lifts."""
    if queue.exporter_type == "elasticsearch":
        retry = queue.exporter["retry"]
        duration = queue.exporter["timeout"]
        duration_s = duration.seconds(_ELASTICSEARCH_DEFAULT_TIMEOUT_S)
        count = retry["max_retries"].number(_ELASTICSEARCH_DEFAULT_RETRIES)
        has_few_retries = count < _ELASTICSEARCH_RETRIES
    else:
        retry = queue.exporter["retry_on_failure"]
        duration = retry["max_elapsed_time"]
        duration_s = duration.seconds(_DEFAULT_RETRY_S)
        has_few_retries = False
    edited_keys = {edit.path[-1] for edit in _exporter_retry_edits(queue)}

    key = duration.path[-1]
    reason = f"the exporter `{queue.name}` reaches its `{key}`, and drops the batch"
    if duration_s:  # Zero means no limit.
        yield OutageLimit(duration_s, reason, _RETRIES_FIX if key in edited_keys else None)
    if "timeout" in edited_keys:  # The fix raises Elasticsearch's limit, but does not remove it.
        yield OutageLimit(_ELASTICSEARCH_TIMEOUT_S, reason)

    if has_few_retries or not retry["enabled"].flag(default=True):
        reason = f"the exporter `{queue.name}` has few retries or none"
        gets_more_retries = "enabled" in edited_keys or "max_retries" in edited_keys
        yield OutageLimit(0, reason, _RETRIES_FIX if gets_more_retries else None)
