"""Finds the fix that moves the Collector's batching from a processor into the exporters' queues.

A `batch` processor holds lines in memory, where a crash loses them. It also limits a batch only by
its number of lines, so the destination may refuse the batch as too large. The `batch` settings of
an exporter's `sending_queue` have neither drawback.

A limit that the user has chosen stays, unless the user allows changing it (`scope.must_keep`).
"""

from collections.abc import Iterator
from dataclasses import dataclass

from lab.core.formatting import join_with_and
from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute, exporters_of, type_of
from lab.shippers.fixes.rules.otel_collector_queue import (
    BYTE_LIMITS_VERSION,
    GRPC_EXPORTERS,
    LOCAL_EXPORTERS,
    REQUEST_BYTES,
    Queue,
    editable_queues,
    has_several_servers,
)
from lab.shippers.fixes.rules.scenario_groups import RESTARTS
from lab.shippers.fixes.versions import newest

LINE_BYTES = 524_288
"""A line of this size fits into one Kafka message."""
_DEFAULT_MESSAGE_BYTES = 1_000_000
_DEFAULT_BATCH_LINES = 8192
_FLUSH_TIMEOUT = "200ms"  # Only versions since 0.138 have this as the default.

# A batch may fill these shares of the destination's limit. The Collector measures it as protobuf,
# so one that is sent as JSON must be smaller.
_KAFKA_SHARE = 0.9
_KAFKA_JSON_SHARE = 0.6
_REQUEST_JSON_SHARE = 0.5


@dataclass(frozen=True, slots=True, repr=False)
class _BatchStep:
    pipeline: Setting
    name: str

    def describe(self) -> str:
        pipeline_name = self.pipeline.path[-1] if self.pipeline.path else "logs"
        return f"`{self.name}` from the pipeline `{pipeline_name}`"

    def removal(self) -> ConfigEdit:
        processors = self.pipeline["processors"]
        return ConfigEdit(processors.file, "drop", processors.path, self.name)


def batch_in_queue(route: CollectorRoute) -> Iterator[Fix]:
    """Yield the fix with which the exporters' queues form the batches, in place of a processor."""
    steps = _removable_batch_steps(route)
    # A queue has one set of batch settings, so it takes those of the first processor.
    processor = route.root["processors"][steps[0].name] if steps else None
    queues = _queues_that_must_batch(route, steps)

    edits = [step.removal() for step in steps]
    for queue in queues:
        edits += _batch_edits(queue, processor)
        if not queue.is_enabled:
            edits += queue.enable_edits()
    edits += _kafka_line_size_edits(route)
    if not edits:
        return

    yield Fix(
        "batch-in-queue",
        ("oversized-line", "large-batch", *RESTARTS),
        cause="A batch is dropped as a whole if it exceeds the destination's limit, "
        "or if it is not yet in the queue at a crash.",
        edits=tuple(dict.fromkeys(edits)),
        note=_note(route, steps),
        version_min=newest([BYTE_LIMITS_VERSION, *(queue.version_min() for queue in queues)]),
    )


def _queues_that_must_batch(route: CollectorRoute, steps: list[_BatchStep]) -> list[Queue]:
    """Return the queues that replace a processor, or whose destination limits a batch's size."""
    names = set(exporters_of([step.pipeline for step in steps], route.root))
    names.update(queue.name for queue in editable_queues(route, ["kafka", *GRPC_EXPORTERS]))
    return [queue for queue in editable_queues(route) if queue.name in names]


def _note(route: CollectorRoute, steps: list[_BatchStep]) -> str:
    sentences = []
    if steps:
        removed = join_with_and([step.describe() for step in steps])
        sentences.append(
            f"This removes the processor {removed}, which holds lines in memory. "
            "All other processors stay."
        )
    sentences.append("The exporter's queue forms the batches, and splits those that are too large.")
    if editable_queues(route, ["kafka"]):
        sentences.append("A line above the operator's `max_log_size` arrives in pieces.")
    return " ".join(sentences)


def _removable_batch_steps(route: CollectorRoute) -> list[_BatchStep]:
    # Without the processor, one full queue would make the receiver send again to all servers.
    if has_several_servers(route):
        return []
    # Without it, the queue gets small requests, so a size in requests would hold far fewer lines.
    queues = editable_queues(route)
    if any(queue.keeps_request_limit for queue in queues):
        return []

    editable_names = {queue.name for queue in queues}
    steps = []
    for pipeline in route.pipelines:
        other_exporters = exporters_of([pipeline], route.root).keys() - editable_names
        if any(type_of(name) not in LOCAL_EXPORTERS for name in other_exporters):
            continue  # Such an exporter gets no edits, and would be left without batches.
        for name in pipeline["processors"].texts():
            # The new batch settings do not group by metadata, so they cannot replace that.
            groups_by_metadata = route.root["processors"][name]["metadata_keys"].exists
            if type_of(name) == "batch" and not groups_by_metadata:
                steps.append(_BatchStep(pipeline, name))
    return steps


def _batch_edits(queue: Queue, processor: Setting | None) -> list[ConfigEdit]:
    """Return the edits that let a queue form the batches, in place of `processor` if it is set."""
    if _queue_limit_stays(queue):
        return []

    if processor and _processor_limit_stays(queue, processor):
        unit = "items"
        size_max = int(processor["send_batch_max_size"].number(0))
        size_min = min(int(processor["send_batch_size"].number(_DEFAULT_BATCH_LINES)), size_max)
    else:
        unit = "bytes"
        size_max = _batch_bytes_max(queue)
        # Kafka's client joins small messages by itself.
        size_min = 1 if queue.exporter_type == "kafka" else size_max // 3

    # The Collector does not start if the queue cannot hold the smallest batch.
    if unit == queue.unit:
        size_min = min(size_min, int(queue.size))

    old_timeout = processor["timeout"].value if processor else None
    batch = queue.settings["batch"]
    edits = batch["sizer"].set(unit)
    edits += batch["min_size"].set(size_min) + batch["max_size"].set(size_max)
    if not batch["flush_timeout"].exists:
        edits += batch["flush_timeout"].set(old_timeout or _FLUSH_TIMEOUT)
    return edits


def _queue_limit_stays(queue: Queue) -> bool:
    """Return whether a queue already limits its batches, and that limit is safe or must stay."""
    batch = queue.settings["batch"]
    size_max = batch["max_size"].number(0)
    if not size_max:
        return False
    unit = batch["sizer"].text() or queue.unit
    is_safe = unit == "bytes" and size_max <= _batch_bytes_max(queue)
    return is_safe or queue.scope.must_keep(batch["max_size"])


def _processor_limit_stays(queue: Queue, processor: Setting) -> bool:
    limit = processor["send_batch_max_size"]
    return int(limit.number(0)) != 0 and queue.scope.must_keep(limit)


def _batch_bytes_max(queue: Queue) -> int:
    """Return the largest batch that the destination takes."""
    exporter = queue.exporter
    is_json = "json" in (exporter["logs"]["encoding"].text() or exporter["encoding"].text())
    if queue.exporter_type == "kafka":
        message_bytes = exporter["producer"]["max_message_bytes"].number(_DEFAULT_MESSAGE_BYTES)
        return int(message_bytes * (_KAFKA_JSON_SHARE if is_json else _KAFKA_SHARE))
    return int(REQUEST_BYTES * _REQUEST_JSON_SHARE) if is_json else REQUEST_BYTES


def _kafka_line_size_edits(route: CollectorRoute) -> list[ConfigEdit]:
    """Return the edits after which even a single line fits into a Kafka message."""
    queues = editable_queues(route, ["kafka"])
    if not queues:
        return []
    smallest_batch_bytes = min(map(_batch_bytes_max, queues))
    # Keep any limit that fits into a batch, and never replace one by a larger one.
    acceptable_bytes = max(smallest_batch_bytes, LINE_BYTES)

    edits = []
    for operator in route.container_operators():
        size = operator["max_log_size"]
        is_unlimited = size.number(0) <= 0
        if is_unlimited or size.number(0) > acceptable_bytes:
            edits += route.scope.limit_edits(size, LINE_BYTES)
    return edits
