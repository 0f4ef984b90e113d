"""Finds the fixes against lost lines that a config of the OpenTelemetry Collector lacks.

`find_fixes` lists all rules. This module has those for long lines and for Kafka's topics.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.otel_collector_batches import LINE_BYTES, batch_in_queue
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute, find_route
from lab.shippers.fixes.rules.otel_collector_queue import (
    OTLP_EXPORTERS,
    editable_queues,
    total_disk_bytes,
)
from lab.shippers.fixes.rules.otel_collector_restarts import restart_fixes
from lab.shippers.fixes.rules.otel_collector_retries import endless_retries
from lab.shippers.fixes.rules.otel_collector_state import (
    choose_extension,
    disk_queue,
    state_as_root,
)
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import choose_storage
from lab.shippers.fixes.versions import CONTAINER_OPERATOR_VERSION

_CHART_LINE_BYTES = 102_400
"""The official chart sets this size by default, so it is not a limit that the user chose."""


def find_fixes(scope: EditScope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks.

    The order matters: a later fix overrides an earlier one's size of a queue or unit of a batch.
    """
    route = find_route(scope)
    storage = choose_storage(scope, buffers_bytes=total_disk_bytes(route))
    storage_extension = choose_extension(route.root, storage)

    yield from endless_retries(route)
    yield from disk_queue(route, storage_extension)
    yield from batch_in_queue(route)
    yield from restart_fixes(route, storage_extension)
    if not storage_extension.storage.is_on_node:  # As root, the state could outlast the pod.
        yield from state_as_root(route)
    yield from _join_long_lines(route)
    yield from _no_topic_ids(route)
    yield from _losses_without_setting(route)


def _join_long_lines(route: CollectorRoute) -> Iterator[Fix]:
    edits = _line_limit_edits(route)
    note = f"A line above {LINE_BYTES // 1024} KiB arrives in pieces."
    plain_receivers = [receiver for receiver in route.receivers if not _parses_lines(receiver)]
    if plain_receivers:
        edits += [edit for receiver in plain_receivers for edit in _new_operator_edits(receiver)]
        note += " The body is then the line without the runtime's prefix. Check what reads it."

    fix = Fix(
        "join-long-lines",
        ("long-lines",),
        cause="The runtime splits a line every 16 KB, "
        "and only the `container` operator joins the pieces, up to its `max_log_size`.",
    )
    if edits:
        yield replace(fix, edits=tuple(edits), note=note)
    elif not all(map(_has_container_operator, route.receivers)):
        advice = (
            "The receiver parses lines in its own way. "
            "Put the `container` operator first, and adapt the later operators to it."
        )
        yield replace(fix, note=advice, version_min=CONTAINER_OPERATOR_VERSION, is_manual=True)


def _line_limit_edits(route: CollectorRoute) -> list[ConfigEdit]:
    edits = []
    for operator in route.container_operators():
        limit = operator["max_log_size"]
        limit_bytes = limit.number(0)  # Zero means that there is no limit.
        if 0 < limit_bytes < LINE_BYTES:
            is_default = limit_bytes == _CHART_LINE_BYTES
            edits += route.scope.limit_edits(limit, LINE_BYTES, is_default=is_default)
    return edits


def _new_operator_edits(receiver: Setting) -> list[ConfigEdit]:
    """Add a `container` operator that only joins lines. It tells files apart by their path."""
    file_path = receiver["include_file_path"]
    edits = [] if file_path.flag() else file_path.set(True)
    operator = {
        "type": "container",
        "add_metadata_from_filepath": False,
        "max_log_size": LINE_BYTES,
    }
    return edits + receiver["operators"].set([operator])


def _parses_lines(receiver: Setting) -> bool:
    return bool(receiver["operators"].children) or receiver["multiline"].exists


def _has_container_operator(receiver: Setting) -> bool:
    return any(operator["type"].text() == "container" for operator in receiver["operators"])


def _no_topic_ids(route: CollectorRoute) -> Iterator[Fix]:
    edits = []
    for queue in editable_queues(route, ["kafka"]):
        setting = queue.exporter["protocol_version"]
        if _uses_topic_ids(setting.text()):
            edits += setting.set("2.7.0")

    if edits:
        yield Fix(
            "no-topic-ids",
            ("topic-recreated",),
            cause="The Kafka client refuses a topic whose ID has changed, "
            "until the Collector is restarted.",
            edits=tuple(edits),
            note="Topic IDs came with version 2.8 of the protocol, "
            "so an older version identifies a topic by its name.",
            choices=("old-protocol",),
        )


def _uses_topic_ids(protocol_version: str) -> bool:
    """Return whether a version is 2.8 or later. Without one, the client uses its newest."""
    numbers = [int(part) for part in re.findall(r"[0-9]{1,9}", protocol_version)]
    return not numbers or numbers >= [2, 8]


def _losses_without_setting(route: CollectorRoute) -> Iterator[Fix]:
    """Yield a fix without edits, but with advice, for each loss that no setting prevents."""
    if editable_queues(route, OTLP_EXPORTERS):
        yield Fix(
            "permanent-errors",
            ("status-500", "login-refused"),
            cause="OTLP defines an internal error and a refused login as permanent, "
            "so the exporter drops the batch without a retry.",
            note="Let the server or its proxy answer 503 while it cannot work, "
            "and accept an old login until no shipper uses it.",
        )
