"""Finds the fixes with which Fluent Bit keeps its lines through an outage and a restart.

Three rules work together: `endless_retries` keeps a chunk from being dropped, `disk_buffer` gives
the waiting chunks room, and `restart_fixes` lets a new process go on where the old one stopped.
Each fix must also be valid alone, so several of them contain the same limits. A *chunk* is a batch
of lines, and librdkafka is the Kafka client inside Fluent Bit, which has a queue of its own.
"""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import join_with_and
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.logs.image_versions import image_version
from lab.shippers.fixes.edits import LOKI_LIMIT, Choice, Fix, OutageLimit
from lab.shippers.fixes.rules.fluent_bit_pipeline import (
    Pipeline,
    downstream_of,
    plugin_of,
    read_pipeline,
    tested_pipeline,
)
from lab.shippers.fixes.rules.fluent_bit_retries import (
    BULK_OUTPUTS,
    ES_KEEPS_TAKEN_ITEMS,
    PAUSE_S_MAX,
    Schedule,
    has_ids,
    makes_duplicates,
    retries_of,
    schedule_of,
    shorten_pauses,
)
from lab.shippers.fixes.rules.scenario_groups import FULL_BUFFER, OUTAGES, REJECTIONS, RESTARTS
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import (
    DISK_BUFFER_BYTES,
    DISK_BUFFER_BYTES_MIN,
    Storage,
    outlasts_pod,
    storage_as_root,
    unused_name,
)

KAFKA_QUEUE_LINES = 10_000
"""Fluent Bit sleeps for a second when librdkafka's queue is full, so a smaller queue would limit
the lines a second."""
MEMORY_BUFFER_MB = 32
"""Chosen: this fits into the usual memory limits of a Fluent Bit pod."""
BUSY_CONTAINERS = 40
"""The promised length of an outage is for a node on which this many containers write during each
flush interval."""

_RETRIES_FIX = "endless-retries"
_KNOWN_OUTPUTS = ("kafka", *BULK_OUTPUTS, "loki", "splunk", "http", "opentelemetry")
_DISK_LIMIT = "storage.total_limit_size"
_ANY_LIMIT = 1  # As `bytes_min`, this accepts every limit, so that only a missing one is set.

_SMALL_QUEUE_NOTE = "A restart during an outage can still lose the lines in librdkafka's queue."
_SHORT_PAUSES_NOTE = "All outputs then retry at least once a minute."
_OPEN_FILES_NOTE = (
    "Each retry that is due within 10 s takes an open file, and a chunk that gets none is dropped. "
    "Check that your pods may open more than 1,024 files, which is the default of containerd 2."
)
_INODE_NOTE = (
    "`db` identifies a file by its inode, so the start of a new file that reuses one can be "
    "skipped. No scenario tests this."
)
_ID_NOTE = (
    "With `generate_id`, the server keeps a line only once, "
    "so two equal lines with the same time also become one."
)


@dataclass(frozen=True, slots=True, repr=False)
class FluentBitRoute:
    """Holds the sections that the test's lines pass.

    Args:
        scope: what the rules may edit.
        whole: all sections of the config.
        tested: the sections that get the lines, with only the outputs that the rules may edit.
        remote_outputs: all outputs that get the lines and send them to a server.
    """

    scope: EditScope
    whole: Pipeline
    tested: Pipeline
    remote_outputs: list[Setting]

    @property
    def has_kafka(self) -> bool:
        return bool(self.tested.outputs_of("kafka"))

    @property
    def choices(self) -> tuple[Choice, ...]:
        """Return what the user must allow, since a dead output's chunks take the others' room."""
        return ("block-outputs",) if len(self.remote_outputs) > 1 else ()

    def disk_bytes_max(self) -> float:
        """Return the size that the buffers on disk can reach together, after the fixes."""
        limits_bytes = [output[_DISK_LIMIT].number(0) for output in self.remote_outputs]
        return sum(max(limit_bytes, DISK_BUFFER_BYTES) for limit_bytes in limits_bytes)


@dataclass(frozen=True, slots=True, repr=False)
class _RetryPlan:
    """Holds the schedule after "endless-retries", and the retries of each output that gets more."""

    schedule: Schedule
    retries: dict[Setting, float]
    pause_edits: list[ConfigEdit]


def find_route(scope: EditScope) -> FluentBitRoute:
    """Follow the test's lines through a config."""
    whole = read_pipeline(scope.config)
    reached = tested_pipeline(scope, whole)
    remote_outputs = reached.remote_outputs()
    editable = [output for output in remote_outputs if scope.is_tested_output(output["name"].value)]
    return FluentBitRoute(scope, whole, replace(reached, outputs=editable), remote_outputs)


def endless_retries(route: FluentBitRoute) -> Iterator[Fix]:
    """Yield the fix that retries chunks for longer, and limits the buffers in which they wait."""
    tested = route.tested
    plan = _plan_retries(route)
    edits = []
    for output, retries in plan.retries.items():
        edits += output["retry_limit"].set("no_limits" if retries == math.inf else retries)
    edits += _kafka_retry_edits(route)
    if not edits:
        return

    is_on_disk = any(_buffers_on_disk(source, tested.service) for source in tested.inputs)
    id_edits = _id_edits(route, list(plan.retries))
    edits += id_edits + _memory_limit_edits(tested)
    if is_on_disk:
        edits += _disk_limit_edits(route, bytes_min=_ANY_LIMIT)
    edits += plan.pause_edits

    if route.has_kafka:
        cause = (
            "Fluent Bit counts a line as sent once librdkafka has it, which drops it after 300 s, "
            "and it retries a chunk only once."
        )
    else:
        cause = "Fluent Bit drops a chunk after its last retry, which by default is the first."
    has_only_kafka = tested.outputs == tested.outputs_of("kafka")

    notes = _retry_notes(route, plan, adds_ids=bool(id_edits), is_on_disk=is_on_disk)
    yield Fix(
        _RETRIES_FIX,
        OUTAGES if has_only_kafka else OUTAGES + REJECTIONS,
        cause,
        tuple(edits),
        note=" ".join(notes),
        choices=route.choices,
        buffer_bytes=_smallest_buffer_bytes(route, edits) if is_on_disk else 0,
        outage_limits=_outage_limits(route) if is_on_disk else (),
        version_min=_version_without_duplicates(route, list(plan.retries)),
    )


def _plan_retries(route: FluentBitRoute) -> _RetryPlan:
    schedule = schedule_of(route.whole.service)
    outputs = []
    for output in route.tested.outputs_of(*_KNOWN_OUTPUTS):
        limit = output["retry_limit"]
        if retries_of(output) >= schedule.retries_needed(output):
            continue
        if not route.scope.must_keep(limit, is_default=limit.text("tuning") == "1"):
            outputs.append(output)
    if not outputs:
        return _RetryPlan(schedule, retries={}, pause_edits=[])

    pause_edits = shorten_pauses(route.scope, route.whole, outputs)
    if pause_edits:
        schedule = replace(schedule, cap_s=PAUSE_S_MAX)
    retries = {output: schedule.retries_needed(output) for output in outputs}
    return _RetryPlan(schedule, retries, pause_edits)


def _kafka_retry_edits(route: FluentBitRoute) -> list[ConfigEdit]:
    """Return the edits after which librdkafka keeps a line until it is delivered."""
    edits = []
    for output in route.tested.outputs_of("kafka"):
        timeout = output["rdkafka.delivery.timeout.ms"]
        if not timeout.exists:  # The two names are aliases.
            timeout = output["rdkafka.message.timeout.ms"]
        timeout_edits = route.scope.set_limit(
            timeout, 0, unless=timeout.text() == "0", is_default=timeout.text() == "300000"
        )
        if not timeout_edits:
            continue
        edits += timeout_edits

        # After its last try to get a line into the full queue, Fluent Bit resends the whole chunk.
        tries = output["queue_full_retries"]
        count = tries.text().lower()
        if count not in ("0", "false"):
            edits += route.scope.set_limit(tries, 0, is_default=count == "10")
    return edits


def _retry_notes(
    route: FluentBitRoute, plan: _RetryPlan, *, adds_ids: bool, is_on_disk: bool
) -> list[str]:
    notes = [
        "When a buffer in memory is full, Fluent Bit stops reading.",
        "When one on disk is full, it drops the oldest lines.",
    ]
    if any(retries < math.inf for retries in plan.retries.values()):
        notes.append(
            "The retries of a bulk output end after about 10 minutes or more, "
            "because it also repeats what the server never takes."
        )
    if plan.pause_edits:
        notes.append(_SHORT_PAUSES_NOTE)
    if adds_ids:
        notes.append(_ID_NOTE)
    if is_on_disk:
        notes.append(_OPEN_FILES_NOTE)
    if plugins := _other_unlimited_inputs(route, set(plan.retries)):
        notes.append(
            f"Other inputs ({join_with_and(plugins)}) use the same output, "
            "so give them a `mem_buf_limit` too."
        )
    return notes


def _other_unlimited_inputs(route: FluentBitRoute, outputs: set[Setting]) -> list[str]:
    """Return the plugins of other inputs whose chunks for these outputs could fill the memory."""
    plugins = []
    for source in route.whole.inputs:
        if source in route.tested.inputs:
            continue
        if outputs.isdisjoint(downstream_of([source], route.whole).outputs):
            continue
        if not source["mem_buf_limit"].exists and not _buffers_on_disk(source, route.whole.service):
            plugins.append(plugin_of(source))
    return plugins


def restart_fixes(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fixes for what a new process reads.

    Offsets do not cover the lines in librdkafka's queue, and in an emptyDir they end with the pod.
    In those cases it is better to send whole files again, if the user allows that.
    """
    if route.has_kafka or not storage.is_on_node:
        resend = _resend_after_restart(route)
        if resend.edits:
            yield replace(resend, edits=(*resend.edits, *_kafka_queue_edits(route)))
            if "resend" in route.scope.allowed:
                return

    if not storage.is_on_node and (as_root := storage_as_root(route.scope)).is_on_node:
        storage = as_root
    yield from _keep_offsets(route, storage)


def _resend_after_restart(route: FluentBitRoute) -> Fix:
    container = route.scope.config.container
    inputs = route.tested.inputs
    if not route.has_kafka:
        inputs = [tail for tail in inputs if not outlasts_pod(container, tail["db"].state_path())]

    edits = []
    for source in inputs:
        edits += source["read_from_head"].set(True, unless=source["read_from_head"].flag())
    if route.has_kafka:
        for source in inputs:
            edits += source["db"].remove()

    return Fix(
        "resend-after-restart",
        RESTARTS,
        cause="A new process does not read the lines again that the old one had not read, "
        "or had not yet delivered.",
        edits=tuple(edits),
        note="Without `db`, each restart of a crash loop sends the current files again. "
        "Lines whose file is gone are still lost.",
        choices=("resend",),
    )


def _keep_offsets(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    taken_stems = [path.removesuffix(".db") for path in route.scope.config.settings.state_files]
    edits = []
    needs_storage = False
    for source in route.tested.inputs:
        if source["read_from_head"].flag():
            continue
        if storage.is_on_node:  # With an emptyDir, each new pod would send all files again.
            edits += source["read_from_head"].set(True)
        if not storage.is_durable_enough(source["db"].state_path()):
            stem = unused_name(f"{storage.folder}/tail", taken_stems)
            taken_stems.append(stem)
            edits += source["db"].set(f"{stem}.db")
            needs_storage = True
    if not edits:
        return

    notes = []
    if storage.is_on_node:
        notes.append("The first start sends the current log files once more.")
    if needs_storage:
        notes.append(_INODE_NOTE)
    if route.has_kafka:
        notes.append(_SMALL_QUEUE_NOTE)

    fix = Fix(
        "keep-offsets",
        RESTARTS,
        cause="A new process starts at the end of each file that it has no offset for, "
        "and so skips the lines that were not yet read.",
        edits=(*edits, *_kafka_queue_edits(route)),
        note=" ".join(notes),
    )
    yield storage.add_to(fix) if needs_storage else fix


def disk_buffer(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fix that keeps waiting chunks on disk, or that enlarges such a buffer."""
    tested = route.tested
    folder = tested.service["storage.path"]
    needs_storage = not storage.is_durable_enough(folder.state_path())
    edits = folder.set(f"{storage.folder}/buffer", unless=not needs_storage)
    edits += _filesystem_edits(tested)

    queue_edits = _kafka_queue_edits(route)
    limit_edits = _disk_limit_edits(route, DISK_BUFFER_BYTES_MIN)
    raises_small_limit = limit_edits != _disk_limit_edits(route, bytes_min=_ANY_LIMIT)
    if edits:
        cause = (
            "Lines wait in memory, so a restart loses them, "
            "and a full buffer stops the reading until the kubelet has removed the file."
        )
    elif queue_edits or raises_small_limit:
        cause = (
            "Too few of the waiting lines are kept on disk, "
            "because librdkafka holds them in memory or the buffer is small."
        )
    else:
        return

    edits += queue_edits + limit_edits + _memory_limit_edits(tested)
    for source in tested.inputs:
        edits += source["rotate_wait"].set(60, unless=source["rotate_wait"].seconds(5) >= 60)
    notes = [
        "At the buffer's limit, Fluent Bit drops the oldest lines. Each output has its own limit.",
        _OPEN_FILES_NOTE,
    ]
    if route.has_kafka:
        notes.append(_SMALL_QUEUE_NOTE)

    # By default, a chunk can wait for 33 minutes after the server is back.
    version_min = ""
    retries_endlessly = all(retries_of(output) == math.inf for output in tested.outputs)
    if retries_endlessly and (pauses := shorten_pauses(route.scope, route.whole, tested.outputs)):
        id_edits = _id_edits(route, tested.outputs)
        edits += pauses + id_edits
        notes.append(_SHORT_PAUSES_NOTE)
        if id_edits:
            notes.append(_ID_NOTE)
        version_min = _version_without_duplicates(route, tested.outputs)

    fix = Fix(
        "disk-buffer",
        (*FULL_BUFFER, "outage", *RESTARTS),
        cause,
        tuple(edits),
        note=" ".join(notes),
        choices=route.choices,
        buffer_bytes=_smallest_buffer_bytes(route, edits),
        outage_limits=_outage_limits(route),
        version_min=version_min,
    )
    yield storage.add_to(fix) if needs_storage else fix


def _buffers_on_disk(source: Setting, service: Setting) -> bool:
    inherited_type = service["storage.type"].text() if service["storage.inherit"].flag() else ""
    storage_type = source["storage.type"].text() or inherited_type
    return storage_type.lower() == "filesystem" and service["storage.path"].exists


def _filesystem_edits(pipeline: Pipeline) -> list[ConfigEdit]:
    """Return the edits that move each buffer of a pipeline from memory to disk."""
    edits = []
    for source in pipeline.inputs:
        if not _buffers_on_disk(source, pipeline.service):
            edits += source["storage.type"].set("filesystem")

    for step in pipeline.filters:
        is_buffered_multiline = plugin_of(step) == "multiline" and step["buffer"].flag(default=True)
        has_own_buffer = plugin_of(step) == "rewrite_tag" or is_buffered_multiline
        if has_own_buffer and step["emitter_storage.type"].text().lower() != "filesystem":
            edits += step["emitter_storage.type"].set("filesystem")
    return edits


def _kafka_queue_edits(route: FluentBitRoute) -> list[ConfigEdit]:
    """Return the edits that shrink librdkafka's queue, whose lines end with the process."""
    edits = []
    for output in route.tested.outputs_of("kafka"):
        size = output["rdkafka.queue.buffering.max.messages"]
        lines = size.number(0)
        if not 0 < lines <= KAFKA_QUEUE_LINES:
            edits += route.scope.set_limit(size, KAFKA_QUEUE_LINES, is_default=lines == 100_000)
    return edits


def _memory_limit_edits(pipeline: Pipeline) -> list[ConfigEdit]:
    """Return the edits that give each input a `mem_buf_limit`.

    The limit stops a buffer in memory from growing. With a buffer on disk, it unloads the full
    chunks, which would otherwise leave no room for retries.
    """
    edits = []
    for source in pipeline.inputs:
        edits += source["mem_buf_limit"].add(f"{MEMORY_BUFFER_MB}M")
    return edits


def _disk_limit_edits(route: FluentBitRoute, bytes_min: int) -> list[ConfigEdit]:
    """Return the edits that give 1 GB to each output whose limit is unset or below `bytes_min`."""
    edits = []
    for output in route.tested.outputs:
        limit = output[_DISK_LIMIT]
        edits += route.scope.set_limit(limit, "1G", unless=limit.number(0) >= bytes_min)
    return edits


def _smallest_buffer_bytes(route: FluentBitRoute, edits: list[ConfigEdit]) -> int:
    """Return the smallest limit on disk that an output has after these edits."""
    sizes_bytes = []
    for output in route.tested.outputs:
        limit = output[_DISK_LIMIT]
        is_edited = limit.set("1G")[0] in edits
        sizes_bytes.append(DISK_BUFFER_BYTES if is_edited else limit.number(0))
    return int(min(sizes_bytes, default=0))


def _id_edits(route: FluentBitRoute, outputs: list[Setting]) -> list[ConfigEdit]:
    """Return the edits that keep further retries of these outputs from making duplicates."""
    edits = []
    for output in outputs:
        if makes_duplicates(route.scope, output):
            edits += output["generate_id"].set(True)
    return edits


def _version_without_duplicates(route: FluentBitRoute, outputs: list[Setting]) -> str:
    """Return the version on which these outputs rely to retry without IDs, or an empty text."""
    has_es_without_ids = any(plugin_of(out) == "es" and not has_ids(out) for out in outputs)
    if has_es_without_ids and route.scope.has_version(ES_KEEPS_TAKEN_ITEMS):
        return ES_KEEPS_TAKEN_ITEMS
    return ""


def _outage_limits(route: FluentBitRoute) -> tuple[OutageLimit, ...]:
    """Return what ends the outage that a buffer on disk can hold, apart from its size."""
    plan = _plan_retries(route)
    limits = [_task_limit(route)]
    for output in route.tested.outputs:
        plugin = plugin_of(output)
        if plugin == "kafka":
            continue
        reason = f"the output `{plugin}` can reach its `retry_limit`, and drops the chunk"

        if retries_of(output) < math.inf:
            today_s = schedule_of(route.whole.service).duration_s(retries_of(output))
            lifted_by = _RETRIES_FIX if output in plan.retries else ""
            limits.append(OutageLimit(today_s, reason, lifted_by))
        if plan.retries.get(output, math.inf) < math.inf:
            limits.append(OutageLimit(plan.schedule.duration_s(plan.retries[output]), reason))

    if route.tested.outputs_of("loki"):
        limits.append(LOKI_LIMIT)
    return tuple(limits)


def _task_limit(route: FluentBitRoute) -> OutageLimit:
    """Return when Fluent Bit's tasks run out.

    Each tag starts a chunk at each flush, and each chunk that waits for a retry holds a task.
    """
    config = route.scope.config
    version = image_version(config.program, config.image)
    tasks = 16_384 if version >= (4, 0, 0) else 2_048
    flush_s = route.whole.service["flush"].seconds(1)
    tags = sum(map(_count_tags, route.tested.inputs)) or 1

    reason = f"Fluent Bit retries its maximum of {tasks:,} chunks"
    if not version:
        reason += " (16,384 since version 4.0)"
    if tags >= BUSY_CONTAINERS:
        reason += f" on a node with {BUSY_CONTAINERS} busy containers"
    reason += (
        ", and all its outputs wait; with a limit of 1,024 open files, it can drop chunks sooner"
    )
    return OutageLimit(tasks * flush_s / tags, reason)


def _count_tags(source: Setting) -> int:
    has_tag_per_file = re.search(r"[*<]", source["tag"].text())
    return BUSY_CONTAINERS if has_tag_per_file else 1
