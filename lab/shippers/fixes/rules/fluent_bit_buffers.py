"""Finds the two fixes with which Fluent Bit keeps its lines through an outage of the server.

`endless_retries` keeps a *chunk*, which is a batch of lines, from being dropped. `disk_buffer`
gives the waiting chunks room. librdkafka is the Kafka client inside Fluent Bit, and has its own
queue and its own retries.

`route.whole` is the config's pipeline, and `route.tested` the part of it that the logs of the lab's
test pods pass. Only that part is edited. `route.scope` knows which limits the user has chosen.
"""

import math
from collections.abc import Iterator
from dataclasses import replace

from lab.core.formatting import join_with_and
from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.fluent_bit_outages import outage_limits
from lab.shippers.fixes.rules.fluent_bit_pipeline import (
    Pipeline,
    buffers_on_disk,
    downstream_of,
    plugin_of,
)
from lab.shippers.fixes.rules.fluent_bit_retries import (
    RETRIES_FIX,
    RetryPlan,
    id_edits,
    pause_cap_edits,
    plan_retries,
    retries_of,
    version_without_duplicates,
)
from lab.shippers.fixes.rules.fluent_bit_route import KAFKA_QUEUE_NOTE, FluentBitRoute
from lab.shippers.fixes.rules.scenario_groups import FULL_BUFFER, OUTAGES, REJECTIONS, RESTARTS
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import Storage

_DEFAULT_KAFKA_TIMEOUT_MS = "300000"
_DEFAULT_QUEUE_FULL_RETRIES = "10"
_DEFAULT_ROTATE_WAIT_S = 5
_ROTATE_WAIT_S = 60

_SHORT_PAUSES_NOTE = "All outputs then retry at least once a minute."
_OPEN_FILES_NOTE = (
    "Each retry that is due within 10 s takes an open file, and a chunk that gets none is dropped. "
    "Check that your pods may open more than 1,024 files, which is the default of containerd 2."
)
_ID_NOTE = (
    "With `generate_id`, the server keeps a line only once, "
    "so two equal lines with the same time also become one."
)


def endless_retries(route: FluentBitRoute) -> Iterator[Fix]:
    """Yield the fix that retries chunks for longer, and limits the buffers in which they wait."""
    tested = route.tested
    plan = plan_retries(route)
    retry_edits = _retry_edits(route, plan)
    if not retry_edits:
        return

    # A retry may send lines again that the server has stored. With IDs, it keeps them only once.
    retried_outputs = list(plan.retries)
    generate_id_edits = id_edits(route.scope, retried_outputs)
    is_on_disk = any(buffers_on_disk(source, tested.service) for source in tested.inputs)
    disk_edits = route.disk_limit_edits() if is_on_disk else []
    limit_edits = route.memory_limit_edits() + disk_edits
    edits = retry_edits + generate_id_edits + limit_edits + plan.pause_edits

    if route.has_kafka:
        cause = (
            "Fluent Bit counts a line as sent once librdkafka has it, which drops it after 300 s, "
            "and it retries a chunk only once."
        )
    else:
        cause = "Fluent Bit drops a chunk after its last retry, which by default is the first."
    has_only_kafka = tested.outputs == tested.outputs_of("kafka")

    notes = _retry_notes(route, plan, adds_ids=bool(generate_id_edits), is_on_disk=is_on_disk)
    yield Fix(
        RETRIES_FIX,
        OUTAGES if has_only_kafka else OUTAGES + REJECTIONS,
        cause,
        tuple(edits),
        note=" ".join(notes),
        choices=route.choices,
        buffer_bytes=route.smallest_buffer_bytes(edits) if is_on_disk else 0,
        outage_limits=outage_limits(route) if is_on_disk else (),
        version_min=version_without_duplicates(route.scope, retried_outputs),
    )


def _retry_edits(route: FluentBitRoute, plan: RetryPlan) -> list[ConfigEdit]:
    edits = []
    for output, retries in plan.retries.items():
        edits += output["retry_limit"].set("no_limits" if retries == math.inf else retries)
    for output in route.tested.outputs_of("kafka"):
        edits += _kafka_retry_edits(route.scope, output)
    return edits


def _kafka_retry_edits(scope: EditScope, output: Setting) -> list[ConfigEdit]:
    """Return the edits after which librdkafka keeps a line until it is delivered.

    For both settings, 0 means no limit. A limit that the user chose stays, unless it only repeats
    the default.
    """
    timeout = output["rdkafka.delivery.timeout.ms"]
    if not timeout.exists:  # The two names are aliases.
        timeout = output["rdkafka.message.timeout.ms"]
    is_default = timeout.text() == _DEFAULT_KAFKA_TIMEOUT_MS
    if timeout.text() == "0" or scope.must_keep(timeout, is_default=is_default):
        return []
    edits = timeout.set(0)

    # After its last try to get a line into the full queue, Fluent Bit resends the whole chunk.
    tries = output["queue_full_retries"]
    count = tries.text().lower()
    if count not in ("0", "false"):
        edits += scope.limit_edits(tries, 0, is_default=count == _DEFAULT_QUEUE_FULL_RETRIES)
    return edits


def _retry_notes(
    route: FluentBitRoute, plan: RetryPlan, *, adds_ids: bool, is_on_disk: bool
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
        if not source["mem_buf_limit"].exists and not buffers_on_disk(source, route.whole.service):
            plugins.append(plugin_of(source))
    return plugins


def disk_buffer(route: FluentBitRoute, storage: Storage) -> Iterator[Fix]:
    """Yield the fix that keeps waiting chunks on disk, or that enlarges such a buffer."""
    tested = route.tested
    folder = tested.service["storage.path"]
    needs_storage = not storage.is_durable_enough(folder.state_path())
    to_disk_edits = folder.set(f"{storage.folder}/buffer") if needs_storage else []
    to_disk_edits += _filesystem_edits(tested)
    queue_edits = route.kafka_queue_edits()

    if to_disk_edits:
        cause = (
            "Lines wait in memory, so a restart loses them, "
            "and a full buffer stops the reading until the kubelet has removed the file."
        )
    elif queue_edits or route.has_small_disk_limit():
        cause = (
            "Too few of the waiting lines are kept on disk, "
            "because librdkafka holds them in memory or the buffer is small."
        )
    else:
        return

    limit_edits = route.disk_limit_edits(raises_small_limits=True) + route.memory_limit_edits()
    edits = to_disk_edits + queue_edits + limit_edits + _rotate_wait_edits(tested)

    notes = [
        "At the buffer's limit, Fluent Bit drops the oldest lines. Each output has its own limit.",
        _OPEN_FILES_NOTE,
    ]
    if route.has_kafka:
        notes.append(KAFKA_QUEUE_NOTE)

    fix = Fix(
        "disk-buffer",
        (*FULL_BUFFER, "outage", *RESTARTS),
        cause,
        tuple(edits),
        note=" ".join(notes),
        choices=route.choices,
        buffer_bytes=route.smallest_buffer_bytes(edits),
        outage_limits=outage_limits(route),
    )
    fix = _with_short_pauses(fix, route)
    yield storage.add_to(fix) if needs_storage else fix


def _rotate_wait_edits(pipeline: Pipeline) -> list[ConfigEdit]:
    """Return the edits that give each input more time to finish a file that has been rotated."""
    edits = []
    for source in pipeline.inputs:
        if source["rotate_wait"].seconds(_DEFAULT_ROTATE_WAIT_S) < _ROTATE_WAIT_S:
            edits += source["rotate_wait"].set(_ROTATE_WAIT_S)
    return edits


def _with_short_pauses(fix: Fix, route: FluentBitRoute) -> Fix:
    """Cap the pauses of endless retries. By default, one can last 33 minutes beyond the outage.

    More retries can cause more duplicates, so the fix also gets the IDs, or the version, that
    prevent them.
    """
    outputs = route.tested.outputs
    if any(retries_of(output) < math.inf for output in outputs):
        return fix
    pause_edits = pause_cap_edits(route.scope, route.whole, outputs)
    if not pause_edits:
        return fix

    notes = [fix.note, _SHORT_PAUSES_NOTE]
    if new_ids := id_edits(route.scope, outputs):
        notes.append(_ID_NOTE)
    return replace(
        fix,
        edits=(*fix.edits, *pause_edits, *new_ids),
        note=" ".join(notes),
        version_min=version_without_duplicates(route.scope, outputs),
    )


def _filesystem_edits(pipeline: Pipeline) -> list[ConfigEdit]:
    edits = []
    for source in pipeline.inputs:
        if not buffers_on_disk(source, pipeline.service):
            edits += source["storage.type"].set("filesystem")

    for step in pipeline.filters:
        is_buffered_multiline = plugin_of(step) == "multiline" and step["buffer"].flag(default=True)
        has_own_buffer = plugin_of(step) == "rewrite_tag" or is_buffered_multiline
        if has_own_buffer and step["emitter_storage.type"].text().lower() != "filesystem":
            edits += step["emitter_storage.type"].set("filesystem")
    return edits
