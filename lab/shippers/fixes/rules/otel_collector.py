"""Finds the fixes for the OpenTelemetry Collector.

`find_fixes` lists the rules. Those for outages are in `otel_collector_retries`, those for restarts
in `otel_collector_state`, and those for batches, long lines and topics are here.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import join_with_and
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.otel_collector_pipeline import (
    CollectorRoute,
    exporters_of,
    find_route,
    type_of,
)
from lab.shippers.fixes.rules.otel_collector_queue import (
    BYTE_LIMITS,
    GRPC_EXPORTERS,
    LOCAL_EXPORTERS,
    OTLP_EXPORTERS,
    editable_queues,
    has_several_servers,
    total_disk_bytes,
)
from lab.shippers.fixes.rules.otel_collector_retries import endless_retries
from lab.shippers.fixes.rules.otel_collector_state import (
    choose_extension,
    disk_queue,
    restart_fixes,
    state_as_root,
)
from lab.shippers.fixes.rules.scenario_groups import RESTARTS
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import choose_storage
from lab.shippers.fixes.versions import CONTAINER_OPERATOR, newest

LINE_BYTES = 524_288
"""A line of this size fits into one Kafka message."""
_CHART_LINE_BYTES = 102_400
"""The official chart sets this size by default, so it is not a limit that the user chose."""


@dataclass(frozen=True, slots=True, repr=False)
class _BatchStep:
    """Names a `batch` processor in one pipeline."""

    pipeline: Setting
    name: str

    def describe(self) -> str:
        pipeline_name = self.pipeline.path[-1] if self.pipeline.path else "logs"
        return f"`{self.name}` from the pipeline `{pipeline_name}`"

    def remove(self) -> ConfigEdit:
        processors = self.pipeline["processors"]
        return ConfigEdit(processors.file, "drop", processors.path, self.name)


def find_fixes(scope: EditScope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks.

    The order matters: a later fix overrides an earlier one's size of a queue or unit of a batch.
    """
    route = find_route(scope)
    storage = choose_storage(scope, image_is_root=False, buffers_bytes=total_disk_bytes(route))
    extension = choose_extension(route.root, storage)

    yield from endless_retries(route)
    yield from disk_queue(route, extension)
    yield from _batch_in_queue(route)
    yield from restart_fixes(route, extension)
    if not extension.storage.is_on_node:
        yield from state_as_root(route)
    yield from _join_long_lines(route)
    yield from _no_topic_ids(route)
    yield from _losses_without_setting(route)


def _batch_in_queue(route: CollectorRoute) -> Iterator[Fix]:
    """Yield the fix with which the exporters' queues form the batches, in place of a processor."""
    steps = _removable_batch_steps(route)
    edits = [step.remove() for step in steps]
    notes = []
    processor = None
    if steps:
        processor = route.root["processors"][steps[0].name]
        removed = join_with_and([step.describe() for step in steps])
        notes.append(
            f"This removes the processor {removed}, which holds lines in memory. "
            "All other processors stay."
        )
    notes.append("The exporter's queue forms the batches, and splits those that are too large.")

    behind_steps = exporters_of([step.pipeline for step in steps], route.root)
    versions = [BYTE_LIMITS]
    for queue in editable_queues(route):
        if queue.name in behind_steps or queue.exporter_type in ("kafka", *GRPC_EXPORTERS):
            edits += queue.form_batches(processor)
            if not queue.is_enabled:
                edits += queue.enable()
            versions.append(queue.version_min())

    # A single line must fit into a Kafka message too.
    if kafka_queues := editable_queues(route, ["kafka"]):
        batch_bytes = min(queue.batch_bytes_max() for queue in kafka_queues)
        for operator in route.container_operators():
            size = operator["max_log_size"]
            fits = 0 < size.number(0) <= max(batch_bytes, LINE_BYTES)
            edits += route.scope.set_limit(size, LINE_BYTES, unless=fits)
        notes.append("A line above the operator's `max_log_size` arrives in pieces.")

    if edits:
        yield Fix(
            "batch-in-queue",
            ("oversized-line", "large-batch", *RESTARTS),
            cause="A batch is dropped as a whole if it exceeds the destination's limit, "
            "or if it is not yet in the queue at a crash.",
            edits=tuple(dict.fromkeys(edits)),
            note=" ".join(notes),
            version_min=newest(versions),
        )


def _removable_batch_steps(route: CollectorRoute) -> list[_BatchStep]:
    """Return the batch processors whose work the exporters' queues can take over."""
    # With several servers, the processor keeps the error of one full queue from the receiver,
    # which would retry for all of them.
    queues = editable_queues(route)
    if has_several_servers(route) or any(queue.keeps_request_limit for queue in queues):
        return []

    editable_names = {queue.name for queue in queues}
    steps = []
    for pipeline in route.pipelines:
        other_exporters = exporters_of([pipeline], route.root).keys() - editable_names
        if any(type_of(name) not in LOCAL_EXPORTERS for name in other_exporters):
            continue
        for name in pipeline["processors"].texts():
            groups_by_metadata = route.root["processors"][name]["metadata_keys"].exists
            if type_of(name) == "batch" and not groups_by_metadata:
                steps.append(_BatchStep(pipeline, name))
    return steps


def _join_long_lines(route: CollectorRoute) -> Iterator[Fix]:
    edits = []
    for operator in route.container_operators():
        size = operator["max_log_size"]
        if 0 < size.number(0) < LINE_BYTES:
            is_default = size.number(0) == _CHART_LINE_BYTES
            edits += route.scope.set_limit(size, LINE_BYTES, is_default=is_default)

    note = "A line above 512 KiB arrives in pieces."
    plain_receivers = [receiver for receiver in route.receivers if not _parses_lines(receiver)]
    if plain_receivers:
        note += " The body is then the line without the runtime's prefix. Check what reads it."
    for receiver in plain_receivers:
        file_path = receiver["include_file_path"]
        edits += file_path.set(True, unless=file_path.flag())
        edits += receiver["operators"].set(
            [{"type": "container", "add_metadata_from_filepath": False, "max_log_size": LINE_BYTES}]
        )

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
        yield replace(fix, note=advice, version_min=CONTAINER_OPERATOR, is_manual=True)


def _parses_lines(receiver: Setting) -> bool:
    return bool(receiver["operators"].children) or receiver["multiline"].exists


def _has_container_operator(receiver: Setting) -> bool:
    return any(operator["type"].text() == "container" for operator in receiver["operators"])


def _no_topic_ids(route: CollectorRoute) -> Iterator[Fix]:
    edits = []
    for queue in editable_queues(route, ["kafka"]):
        setting = queue.exporter["protocol_version"]
        version = [int(part) for part in re.findall(r"[0-9]{1,9}", setting.text())]
        if not version or version >= [2, 8]:  # Topic IDs came with version 2.8.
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
