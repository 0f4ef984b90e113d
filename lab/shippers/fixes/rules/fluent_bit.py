"""Finds the fixes for Fluent Bit."""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import join_with_and
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.logs.image_versions import image_version
from lab.shippers.fixes.edits import LOKI_LIMIT, Choice, Fix, OutageLimit
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, downstream_of, entries, plugin, pod_log_pipeline, read_pipeline, remote
from lab.shippers.fixes.rules.fluent_bit_retries import (
    BULK_OUTPUTS,
    ES_KEEPS_TAKEN_ITEMS,
    Schedule,
    makes_duplicates,
    retries_of,
    schedule_of,
    shorter_pauses,
)
from lab.shippers.fixes.rules.scenario_groups import FULL_BUFFER, NEW_FILES, OUTAGES, REJECTIONS, RESTARTS, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.scope import Scope
from lab.shippers.fixes.rules.storage import (
    DISK_BUFFER_BYTES,
    DISK_BUFFER_BYTES_MIN,
    Storage,
    choose_storage,
    is_on_node,
    storage_as_root,
    unused_name,
)
from lab.shippers.fixes.versions import MULTILINE_PARSER

KAFKA_QUEUE_LINES = 10_000
"""Fluent Bit sleeps for a second when librdkafka's queue is full, so a smaller queue would limit the lines a second."""
KAFKA_MESSAGE_BYTES = 50_000_000
MEMORY_BUFFER_MB = 32
"""This was chosen to fit into the usual memory limits of a Fluent Bit pod."""
BUSY_CONTAINERS = 40
"""The promised length of an outage is for a node on which this many containers write during each flush interval."""
_RETRIES_FIX = "endless-retries"
_SERVED_OUTPUTS = ("kafka", *BULK_OUTPUTS, "loki", "splunk", "http", "opentelemetry")
_SMALL_QUEUE_NOTE = "A restart during an outage can still lose the lines in librdkafka's queue."
_SHORT_PAUSES_NOTE = "All outputs then retry at least once a minute."
_OPEN_FILES_NOTE = (
    "Each retry that is due within 10 s takes an open file, and a chunk that gets none is dropped. "
    "Check that your pods may open more than 1,024 files, which is the default of containerd 2."
)
_INODE_NOTE = "`db` identifies a file by its inode, so the start of a new file that reuses one can be skipped. No scenario tests this."
_ID_NOTE = "With `generate_id`, the server keeps a line only once, so two equal lines with the same time also become one."


@dataclass(frozen=True, slots=True, repr=False)
class _Route:
    """Holds the sections on the way of the test's lines.

    Args:
        scope: the user's terms.
        whole: all sections.
        pods: those that get the lines, with only the outputs that the rules may edit.
        sharing: all outputs that get a chunk of the same inputs, and send it to a server.
    """

    scope: Scope
    whole: Pipeline
    pods: Pipeline
    sharing: list[Setting]

    @property
    def choices(self) -> tuple[Choice, ...]:
        """Return the cost of keeping chunks. One that waits for a dead output takes the room that the other outputs need."""
        return ("block-outputs",) if len(self.sharing) > 1 else ()


def find_fixes(scope: Scope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks."""
    whole = read_pipeline(scope.config)
    reached = pod_log_pipeline(scope, whole)
    editable = [one for one in remote(reached.outputs) if scope.is_served(one["name"].value)]
    route = _Route(scope, whole, replace(reached, outputs=editable), remote(reached.outputs))
    buffers_bytes = sum(max(output["storage.total_limit_size"].number(0), DISK_BUFFER_BYTES) for output in route.sharing)
    storage = choose_storage(scope, image_is_root=True, buffers_bytes=buffers_bytes)
    yield from _endless_retries(route)
    yield from _offsets(route, storage)
    yield from _disk_buffer(route, storage)
    yield from _frequent_scan(route.pods)
    yield from _join_long_lines(route.pods)
    yield from _let_the_broker_refuse(route.pods)
    yield from _without_setting(route.pods)


def _outputs(pods: Pipeline, *plugins: str) -> list[Setting]:
    return [output for output in pods.outputs if plugin(output) in plugins]


def _buffers_on_disk(source: Setting, service: Setting) -> bool:
    inherited = service["storage.type"].text() if service["storage.inherit"].flag() else ""
    return (source["storage.type"].text() or inherited).lower() == "filesystem" and service["storage.path"].exists


def _small_queue(route: _Route) -> list[ConfigEdit]:
    edits: list[ConfigEdit] = []
    for size in (output["rdkafka.queue.buffering.max.messages"] for output in _outputs(route.pods, "kafka")):
        lines = size.number(0)
        edits += route.scope.limit(size, KAFKA_QUEUE_LINES, unless=0 < lines <= KAFKA_QUEUE_LINES, is_default=lines == 100_000)
    return edits


def _memory_limits(pods: Pipeline) -> list[ConfigEdit]:
    """Return the limits that stop a buffer in memory. With one on disk they unload full chunks, which would leave no room for retries."""
    return [edit for source in pods.inputs for edit in source["mem_buf_limit"].add(f"{MEMORY_BUFFER_MB}M")]


def _disk_limits(route: _Route, bytes_min: int) -> list[ConfigEdit]:
    limits = [output["storage.total_limit_size"] for output in route.pods.outputs]
    return [edit for limit in limits for edit in route.scope.limit(limit, "1G", unless=limit.number(0) >= bytes_min)]


def _buffer_bytes(route: _Route, edits: list[ConfigEdit]) -> int:
    limits = [output["storage.total_limit_size"] for output in route.pods.outputs]
    return int(min((DISK_BUFFER_BYTES if limit.set("1G")[0] in edits else limit.number(0) for limit in limits), default=0))


def _ids(route: _Route, outputs: list[Setting]) -> list[ConfigEdit]:
    return [edit for output in outputs for edit in output["generate_id"].set(True, unless=not makes_duplicates(route.scope, output))]


def _es_version(route: _Route, outputs: list[Setting]) -> str:
    """Return the version in which these outputs can retry more often without making duplicates."""
    is_needed = any(plugin(one) == "es" and not one["generate_id"].flag() and not one["id_key"].exists for one in outputs)
    return ES_KEEPS_TAKEN_ITEMS if is_needed and route.scope.has_version(ES_KEEPS_TAKEN_ITEMS) else ""


def _new_retries(route: _Route) -> tuple[Schedule, dict[Setting, float], list[ConfigEdit]]:
    """Return the schedule after the fix, the outputs that get more retries with their number, and the edit of the schedule."""
    scope, served = route.scope, _outputs(route.pods, *_SERVED_OUTPUTS)

    def wanted(output: Setting, schedule: Schedule) -> float:
        return schedule.bulk_retries() if plugin(output) in BULK_OUTPUTS else math.inf

    today = schedule_of(route.whole.service)
    too_few = [one for one in served if retries_of(one) < wanted(one, today)]
    raised = [one for one in too_few if not scope.must_keep(one["retry_limit"], is_default=one["retry_limit"].text("tuning") == "1")]
    if not raised:
        return today, {}, []
    schedule, edits = shorter_pauses(scope, route.whole, raised)
    return schedule, {output: wanted(output, schedule) for output in raised}, edits


def _chunk_limit(route: _Route) -> OutageLimit:
    """Return when the tasks run out. Each tag starts a chunk at each flush, and each chunk that waits for a retry holds a task."""
    pods, config = route.pods, route.scope.config
    version = image_version(config.program, config.image)
    tasks, flush_s = 16_384 if version >= (4, 0, 0) else 2_048, pods.service["flush"].seconds(1)
    tags = sum(BUSY_CONTAINERS if re.search(r"[*<]", source["tag"].text()) else 1 for source in pods.inputs) or 1
    busy = f" on a node with {BUSY_CONTAINERS} busy containers" if tags >= BUSY_CONTAINERS else ""
    newer = "" if version else " (16,384 since version 4.0)"
    reason = f"Fluent Bit retries its maximum of {tasks:,} chunks{newer}{busy}, and all its outputs wait"
    return OutageLimit(tasks * flush_s / tags, f"{reason}; with a limit of 1,024 open files, it can drop chunks sooner")


def _outage_limits(route: _Route) -> tuple[OutageLimit, ...]:
    """Return what ends the outage that a buffer on disk can hold, apart from its size."""
    pods, (schedule, raised, _) = route.pods, _new_retries(route)
    limits = [_chunk_limit(route)]
    for output in (output for output in pods.outputs if plugin(output) != "kafka"):
        reason, is_raised = f"the output `{plugin(output)}` can reach its `retry_limit`, and drops the chunk", output in raised
        if retries_of(output) < math.inf:
            limits.append(OutageLimit(schedule_of(pods.service).lasts_s(retries_of(output)), reason, _RETRIES_FIX if is_raised else ""))
        if raised.get(output, math.inf) < math.inf:
            limits.append(OutageLimit(schedule.lasts_s(raised[output]), reason))
    return (*limits, *([LOKI_LIMIT] if _outputs(pods, "loki") else []))


def _kafka_retries(route: _Route) -> list[ConfigEdit]:
    edits: list[ConfigEdit] = []
    for output in _outputs(route.pods, "kafka"):
        alias, retries = output["rdkafka.delivery.timeout.ms"], output["queue_full_retries"]
        timeout = alias if alias.exists else output["rdkafka.message.timeout.ms"]
        if own := route.scope.limit(timeout, 0, unless=timeout.text() == "0", is_default=timeout.text() == "300000"):
            count = retries.text().lower()  # After its last try, it sends the whole chunk again.
            edits += own + route.scope.limit(retries, 0, unless=count in ("0", "false"), is_default=count == "10")
    return edits


def _endless_retries(route: _Route) -> Iterator[Fix]:
    pods, (_, raised, pauses) = route.pods, _new_retries(route)
    edits = [edit for one, count in raised.items() for edit in one["retry_limit"].set("no_limits" if count == math.inf else count)]
    if not (edits := edits + _kafka_retries(route)):
        return
    ids, is_on_disk = _ids(route, list(raised)), any(_buffers_on_disk(source, pods.service) for source in pods.inputs)
    edits += [*ids, *_memory_limits(pods), *(_disk_limits(route, 1) if is_on_disk else []), *pauses]
    notes = ["When a buffer in memory is full, Fluent Bit stops reading. When one on disk is full, it drops the oldest lines."]
    if any(count < math.inf for count in raised.values()):
        notes.append(
            "The retries of a bulk output end after about 10 minutes or more, because it also repeats what the server never takes."
        )
    notes += [*([_SHORT_PAUSES_NOTE] if pauses else []), *([_ID_NOTE] if ids else []), *([_OPEN_FILES_NOTE] if is_on_disk else [])]
    others = [one for one in route.whole.inputs if one not in pods.inputs and set(downstream_of([one], route.whole).outputs) & set(raised)]
    if unlimited := [plugin(one) for one in others if not one["mem_buf_limit"].exists and not _buffers_on_disk(one, pods.service)]:
        notes.append(f"Other inputs ({join_with_and(unlimited)}) use the same output, so give them a `mem_buf_limit` too.")
    cause, kafka = "Fluent Bit drops a chunk after its last retry, which by default is the first.", _outputs(pods, "kafka")
    if kafka:
        cause = "Fluent Bit counts a line as sent once librdkafka has it, which drops it after 300 s, and it retries a chunk only once."
    scenarios = (*OUTAGES, *(REJECTIONS if pods.outputs != kafka else ()))
    fix = Fix(_RETRIES_FIX, scenarios, cause, tuple(edits), " ".join(notes), route.choices, version_min=_es_version(route, list(raised)))
    yield replace(fix, buffer_bytes=_buffer_bytes(route, edits), outage_limits=_outage_limits(route)) if is_on_disk else fix


def _offsets(route: _Route, storage: Storage) -> Iterator[Fix]:
    """Yield the fix with offsets, or the one that sends whole files again, or both if the user does not allow the second."""
    scope, has_kafka = route.scope, bool(_outputs(route.pods, "kafka"))
    if has_kafka or not storage.is_on_node:
        for fix in _resend(route, has_kafka=has_kafka):
            yield fix
            if "resend" in scope.allowed:
                return
    if not storage.is_on_node and (as_root := storage_as_root(scope)).is_on_node:
        storage = as_root
    edits: list[ConfigEdit] = []
    taken = [path.removesuffix(".db") for path in scope.config.settings.state_files]
    moved = False
    for source in (source for source in route.pods.inputs if not source["read_from_head"].flag()):
        edits += source["read_from_head"].set(True, unless=not storage.is_on_node)  # Each new pod would send all files again.
        if not storage.keeps(source["db"].state_path()):
            taken.append(unused_name(f"{storage.folder}/tail", taken))
            edits += source["db"].set(f"{taken[-1]}.db")
            moved = True
    if edits:
        cause = "A new process starts at the end of each file that it has no offset for, and so skips the lines that were not yet read."
        notes = ["The first start sends the current log files once more."] if storage.is_on_node else []
        notes += [*([_INODE_NOTE] if moved else []), *([_SMALL_QUEUE_NOTE] if has_kafka else [])]
        yield storage.provide(Fix("keep-offsets", RESTARTS, cause, (*edits, *_small_queue(route)), " ".join(notes)), needed=moved)


def _resend(route: _Route, *, has_kafka: bool) -> Iterator[Fix]:
    container = route.scope.config.container
    inputs = [source for source in route.pods.inputs if has_kafka or not is_on_node(container, source["db"].state_path())]
    edits = [edit for source in inputs for edit in source["read_from_head"].set(True, unless=source["read_from_head"].flag())]
    edits += [edit for source in inputs if has_kafka for edit in source["db"].remove()]
    if edits:
        cause = "A new process does not read the lines again that the old one had not read, or had not yet delivered."
        note = "Without `db`, each restart of a crash loop sends the current files again. Lines whose file is gone are still lost."
        yield Fix("resend-after-restart", RESTARTS, cause, (*edits, *_small_queue(route)), note, ("resend",))


def _disk_buffer(route: _Route, storage: Storage) -> Iterator[Fix]:
    pods, service = route.pods, route.pods.service
    moved = not storage.keeps(service["storage.path"].state_path())
    edits = service["storage.path"].set(f"{storage.folder}/buffer", unless=not moved)
    for source in pods.inputs:
        edits += source["storage.type"].set("filesystem", unless=_buffers_on_disk(source, service))
    for step in pods.filters:  # These filters put their lines into a buffer of their own.
        if plugin(step) == "rewrite_tag" or (plugin(step) == "multiline" and step["buffer"].flag(default=True)):
            edits += step["emitter_storage.type"].set("filesystem", unless=step["emitter_storage.type"].text().lower() == "filesystem")
    sizes = _disk_limits(route, DISK_BUFFER_BYTES_MIN)
    cause = "Lines wait in memory, so a restart loses them, and a full buffer stops the reading until the kubelet has removed the file."
    if not edits and not _small_queue(route) and sizes == _disk_limits(route, 1):
        return
    if not edits:
        cause = "Too few of the waiting lines are kept on disk, because librdkafka holds them in memory or the buffer is small."
    edits += [*_small_queue(route), *sizes, *_memory_limits(pods)]
    edits += [edit for source in pods.inputs for edit in source["rotate_wait"].set(60, unless=source["rotate_wait"].seconds(5) >= 60)]
    notes = ["At the buffer's limit, Fluent Bit drops the oldest lines. Each output has its own limit.", _OPEN_FILES_NOTE]
    notes += [_SMALL_QUEUE_NOTE] if _outputs(pods, "kafka") else []
    hurried = []
    if all(retries_of(output) == math.inf for output in pods.outputs) and (
        pauses := shorter_pauses(route.scope, route.whole, pods.outputs)[1]
    ):
        hurried, ids = pods.outputs, _ids(route, pods.outputs)  # By default, a chunk can wait for 33 minutes after the server is back.
        edits += [*pauses, *ids]
        notes += [_SHORT_PAUSES_NOTE, *([_ID_NOTE] if ids else [])]
    fix = Fix("disk-buffer", (*FULL_BUFFER, "outage", *RESTARTS), cause, tuple(edits), " ".join(notes), route.choices)
    fix = replace(
        fix, buffer_bytes=_buffer_bytes(route, edits), outage_limits=_outage_limits(route), version_min=_es_version(route, hurried)
    )
    yield storage.provide(fix, needed=moved)


def _frequent_scan(pods: Pipeline) -> Iterator[Fix]:
    intervals = [source["refresh_interval"] for source in pods.inputs]
    if edits := [edit for interval in intervals for edit in interval.set(1, unless=interval.seconds(60) <= 1)]:
        longest_s = max(interval.seconds(60) for interval in intervals)
        cause = f"Fluent Bit looks for new files every {longest_s:g} s, and a log that is deleted or rotated sooner is gone before that."
        yield Fix("frequent-scan", NEW_FILES, cause, tuple(edits), "A log that exists for less than a second can still be missed.")


def _join_long_lines(pods: Pipeline) -> Iterator[Fix]:
    cause = "The runtime splits a line every 16 KB, and only the multiline parser `cri` joins the pieces."
    inputs = [source for source in pods.inputs if "cri" not in entries(source["multiline.parser"])]
    if not inputs:
        return
    fix = Fix("join-long-lines", ("long-lines",), cause)
    if not all(_can_take_cri_parser(source, pods) for source in inputs):
        note = (
            "Your own parsing depends on today's fields. Add `multiline.parser docker, cri`, and adapt the later steps to the field `log`."
        )
        yield replace(fix, note=note, version_min=MULTILINE_PARSER, is_manual=True)
        return
    edits = []
    for source in inputs:
        edits += [*source["multiline.parser"].set("docker, cri"), *source["parser"].remove()]
        edits += source["skip_long_lines"].set("on", unless=source["skip_long_lines"].flag())
    yield replace(fix, edits=tuple(edits), note="The line is then in the field `log`, without the runtime's prefix. Check what reads it.")


def _can_take_cri_parser(source: Setting, pods: Pipeline) -> bool:
    """Return whether the new parser leaves the later steps working. A step that masks the old field would let secrets through."""
    if source["multiline"].flag() or source["docker_mode"].flag() or set(entries(source["multiline.parser"])) - {"docker"}:
        return False
    if source["parser"].text() not in ("", "docker", "cri") or source["key"].text() not in ("", "log"):
        return False
    steps = [*pods.filters, source["processors"], *(output["processors"] for output in pods.outputs)]
    words = {word for step in steps for setting in step.walk() for word in re.findall(r"\w+", setting.text().lower())}
    return not words & ({"message", "logtag", "lua", "wasm"} if source["parser"].text() == "cri" else set())


def _let_the_broker_refuse(pods: Pipeline) -> Iterator[Fix]:
    edits: list[ConfigEdit] = []
    for output in _outputs(pods, "kafka"):
        if (limit := output["rdkafka.message.max.bytes"]).number(0) < KAFKA_MESSAGE_BYTES:
            # The old limit has also bounded the batches, and the topic may refuse larger ones.
            batch, old = output["rdkafka.batch.size"], int(limit.number(1_000_000))
            edits += [*limit.set(KAFKA_MESSAGE_BYTES), *batch.set(old, unless=batch.number(1_000_000) <= old)]
    if edits:
        cause = "When librdkafka refuses a line as too large, Fluent Bit drops the rest of that line's chunk."
        note = "The broker then refuses only that line, and no metric counts it."
        yield Fix("let-the-broker-refuse", ("oversized-line",), cause, tuple(edits), note)


def _without_setting(pods: Pipeline) -> Iterator[Fix]:
    if _outputs(pods, "kafka"):
        yield Fix(
            "client-queue",
            UPDATES_IN_OUTAGE[1:],
            "The lines in librdkafka's queue end with the process, and cannot be read again if their file is gone.",
            note="Do not update the shipper during an outage. A smaller queue loses less, but its size is also the most lines a second.",
        )
        yield Fix(
            "unknown-topic",
            ("topic-recreated",),
            "librdkafka discards its queued lines when the topic is gone, and Fluent Bit has already counted them as sent.",
            note="Stop the shipper before you delete a topic, or accept the loss.",
        )
    if _outputs(pods, "es"):
        yield Fix(
            "rejected-items",
            ("bulk-fails-in-part",),
            "The output `es` does not send the rejected items of a bulk request again if the server took others.",
            note="Alert on the server's rejected writes. The output `opensearch` sends the whole request again, and so makes duplicates.",
        )
    if _outputs(pods, "es", "opensearch"):
        yield Fix(
            "field-type",
            ("field-changes-type",),
            "The server rejects a line whose field has another type than in the index, however often it is sent.",
            note="Map such fields as text in the index template, or do not merge the lines' JSON into the record.",
        )
