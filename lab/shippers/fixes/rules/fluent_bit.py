"""Finds the fixes for Fluent Bit."""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace

from lab.core.formatting import join_with_and
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Choice, Fix
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, downstream_of, entries, plugin, pod_log_pipeline, read_pipeline
from lab.shippers.fixes.rules.scenario_groups import FULL_BUFFER, NEW_FILES, OUTAGES, RESTARTS, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN, Storage, choose_storage, is_on_node, unused_name

KAFKA_QUEUE_LINES = 10_000
"""Fluent Bit sleeps for a second when librdkafka's queue is full, so a smaller queue would limit the lines a second."""
MEMORY_BUFFER_MB = 32
"""This was chosen to fit into the usual memory limits of a Fluent Bit pod."""
_SERVED_OUTPUTS = ("kafka", "es", "opensearch", "loki", "splunk", "http", "opentelemetry")
_REJECTIONS = ("status-429", "status-500", "status-503", "login-refused", "bulk-fails-in-part")
_SMALL_QUEUE_NOTE = f"librdkafka's queue holds at most {KAFKA_QUEUE_LINES:,} lines, which a restart during an outage can still lose."
_SHORT_PAUSES_NOTE = "All outputs then retry at least every 10 s, so one with a limited number of retries gives up sooner."


def find_fixes(config: ShipperConfig, allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield the fixes that this config lacks."""
    whole = read_pipeline(config)
    pods = pod_log_pipeline(config, whole)
    storage = choose_storage(config, allowed, image_is_root=True, buffers=len(pods.outputs))
    yield from _endless_retries(pods, whole)
    yield from _offsets(config, pods, storage, allowed)
    yield from _disk_buffer(pods, storage)
    yield from _frequent_scan(pods)
    yield from _join_long_lines(pods)
    yield from _let_the_broker_refuse(pods)
    yield from _without_setting(pods)


def _outputs(pods: Pipeline, *plugins: str) -> list[Setting]:
    return [output for output in pods.outputs if plugin(output) in plugins]


def _is_endless(limit: Setting) -> bool:
    return limit.text().lower() in ("no_limits", "false", "off")


def _buffers_on_disk(source: Setting, service: Setting) -> bool:
    inherited = service["storage.type"].text() if service["storage.inherit"].flag() else ""
    return (source["storage.type"].text() or inherited).lower() == "filesystem" and service["storage.path"].exists


def _short_pauses(service: Setting) -> list[ConfigEdit]:
    """Return the edits that shorten the pause between retries, which by default grows to 2,000 s."""
    if service["scheduler.cap"].seconds(2000) <= 10:
        return []
    return [*service["scheduler.base"].set(1, unless=service["scheduler.base"].seconds(5) <= 1), *service["scheduler.cap"].set(10)]


def _small_queue(pods: Pipeline) -> list[ConfigEdit]:
    sizes = [output["rdkafka.queue.buffering.max.messages"] for output in _outputs(pods, "kafka")]
    return [edit for size in sizes for edit in size.set(KAFKA_QUEUE_LINES, unless=0 < size.number(0) <= KAFKA_QUEUE_LINES)]


def _disk_limits(pods: Pipeline, bytes_min: int) -> list[ConfigEdit]:
    limits = [output["storage.total_limit_size"] for output in pods.outputs]
    return [edit for limit in limits for edit in limit.set("1G", unless=limit.number(0) >= bytes_min)]


def _endless_retries(pods: Pipeline, whole: Pipeline) -> Iterator[Fix]:
    served, kafka = _outputs(pods, *_SERVED_OUTPUTS), _outputs(pods, "kafka")
    edits = [edit for output in served for edit in output["retry_limit"].set("no_limits", unless=_is_endless(output["retry_limit"]))]
    for output in kafka:
        alias = output["rdkafka.delivery.timeout.ms"]
        timeout = alias if alias.exists else output["rdkafka.message.timeout.ms"]
        edits += timeout.set(0, unless=timeout.text() == "0")
    if not edits:
        return
    for retries in (output["queue_full_retries"] for output in kafka):  # After its last try, Fluent Bit sends the whole chunk again.
        edits += retries.set(0, unless=retries.text().lower() in ("0", "false"))
    in_memory = [source for source in pods.inputs if not _buffers_on_disk(source, pods.service)]
    for limit in (source["mem_buf_limit"] for source in in_memory):
        edits += limit.set(f"{MEMORY_BUFFER_MB}M", unless=limit.number(0) > 0)
    disk_limits, pauses = _disk_limits(pods, 1) if in_memory != pods.inputs else [], _short_pauses(pods.service)
    notes = ["When a buffer in memory is full, Fluent Bit stops reading. When one on disk is full, it drops the oldest lines."]
    notes += [_SHORT_PAUSES_NOTE] if pauses else []
    if any(not output["generate_id"].flag() and not output["id_key"].exists for output in _outputs(pods, "opensearch")):
        notes.append("If the server never takes one line, its whole chunk is sent again and again. `generate_id on` prevents duplicates.")
    others = [one for one in whole.inputs if one not in pods.inputs and set(downstream_of([one], whole).outputs) & set(served)]
    if unlimited := [plugin(one) for one in others if not one["mem_buf_limit"].exists and not _buffers_on_disk(one, pods.service)]:
        notes.append(f"Other inputs ({join_with_and(unlimited)}) use the same output, so give them a `mem_buf_limit` too.")
    cause = "Fluent Bit drops a chunk after its last retry, which by default is the first."
    if kafka:
        cause = "Fluent Bit counts a line as sent once librdkafka has it, which drops it after 300 s, and it retries a chunk only once."
    yield Fix(
        "endless-retries",
        (*OUTAGES, *(_REJECTIONS if served != kafka else ())),
        cause,
        (*edits, *disk_limits, *pauses),
        " ".join(notes),
        buffer_bytes=DISK_BUFFER_BYTES if disk_limits else 0,
    )


def _offsets(config: ShipperConfig, pods: Pipeline, storage: Storage, allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield the fix with offsets, or the one that sends whole files again, or both if the user does not allow the second."""
    has_kafka = bool(_outputs(pods, "kafka"))
    if has_kafka or not storage.is_on_node:
        for fix in _resend(config, pods, has_kafka=has_kafka):
            yield fix
            if "resend" in allowed:
                return
    if not storage.is_on_node:
        storage = choose_storage(config, ["root"], image_is_root=True)
    edits: list[ConfigEdit] = []
    taken = [path.removesuffix(".db") for path in config.settings.state_files]
    moved = False
    for source in (source for source in pods.inputs if not source["read_from_head"].flag()):
        edits += source["read_from_head"].set(True)
        if not storage.keeps(source["db"].state_path()):
            taken.append(unused_name(f"{storage.folder}/tail", taken))
            edits += source["db"].set(f"{taken[-1]}.db")
            moved = True
    if edits:
        cause = "A new process starts at the end of each file that it has no offset for, and so skips the lines that were not yet read."
        note = "The first start sends the current log files once more." + (f" {_SMALL_QUEUE_NOTE}" if has_kafka else "")
        fix = Fix("keep-offsets", RESTARTS, cause, (*edits, *_small_queue(pods)), note)
        yield storage.provide(fix, needed=moved)


def _resend(config: ShipperConfig, pods: Pipeline, *, has_kafka: bool) -> Iterator[Fix]:
    inputs = [source for source in pods.inputs if has_kafka or not is_on_node(config.container, source["db"].state_path())]
    edits = [edit for source in inputs for edit in source["read_from_head"].set(True, unless=source["read_from_head"].flag())]
    edits += [edit for source in inputs if has_kafka for edit in source["db"].remove()]
    if edits:
        cause = "A new process does not read the lines again that the old one had not read, or had not yet delivered."
        note = "Without `db`, each restart of a crash loop sends the current files again. Lines whose file is gone are still lost."
        yield Fix("resend-after-restart", RESTARTS, cause, (*edits, *_small_queue(pods)), note, ("resend",))


def _disk_buffer(pods: Pipeline, storage: Storage) -> Iterator[Fix]:
    service = pods.service
    moved = not storage.keeps(service["storage.path"].state_path())
    edits = service["storage.path"].set(f"{storage.folder}/buffer", unless=not moved)
    for source in pods.inputs:
        edits += source["storage.type"].set("filesystem", unless=_buffers_on_disk(source, service))
    for step in pods.filters:  # These filters put their lines into a buffer of their own.
        if plugin(step) == "rewrite_tag" or (plugin(step) == "multiline" and step["buffer"].flag(default=True)):
            edits += step["emitter_storage.type"].set("filesystem", unless=step["emitter_storage.type"].text().lower() == "filesystem")
    limits = [output["storage.total_limit_size"].number(0) for output in _outputs(pods, *_SERVED_OUTPUTS)]
    cause = "Lines wait in memory, so a restart loses them, and a full buffer stops the reading until the kubelet has removed the file."
    if not edits and not _small_queue(pods) and not any(0 < limit < DISK_BUFFER_BYTES_MIN for limit in limits):
        return
    if not edits:
        cause = "Too few of the waiting lines are kept on disk, because librdkafka holds them in memory or the buffer is small."
    edits += [*_small_queue(pods), *_disk_limits(pods, DISK_BUFFER_BYTES_MIN), *service["storage.max_chunks_up"].add(32)]
    edits += [edit for source in pods.inputs for edit in source["rotate_wait"].set(60, unless=source["rotate_wait"].seconds(5) >= 60)]
    notes = ["At the buffer's limit, Fluent Bit drops the oldest lines. Each output has its own limit."]
    notes += [_SMALL_QUEUE_NOTE] if _outputs(pods, "kafka") else []
    if all(_is_endless(output["retry_limit"]) for output in _outputs(pods, *_SERVED_OUTPUTS)) and _short_pauses(service):
        edits += _short_pauses(service)
        notes.append(_SHORT_PAUSES_NOTE)
    size = min((int(limit) if limit >= DISK_BUFFER_BYTES_MIN else DISK_BUFFER_BYTES for limit in limits), default=DISK_BUFFER_BYTES)
    fix = Fix("disk-buffer", (*FULL_BUFFER, "outage", *RESTARTS), cause, tuple(edits), " ".join(notes), buffer_bytes=size)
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
        yield replace(fix, note=note)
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
    limits = [output["rdkafka.message.max.bytes"] for output in _outputs(pods, "kafka")]
    if edits := [edit for limit in limits for edit in limit.set(50_000_000, unless=limit.number(0) >= 50_000_000)]:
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
