"""Finds the fixes against lost lines that a Fluent Bit config lacks.

`find_fixes` lists all rules. This module has those for how files are read and how large a line may
be. A *chunk* is a batch of lines, and librdkafka is the Kafka client inside Fluent Bit.

The rules edit only `route.tested`, the sections that the logs of the lab's test pods pass. A
`Setting` is never changed: its `set` and `remove` return lists of edits.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from lab.deployments.formats.tree import Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.fluent_bit_buffers import disk_buffer, endless_retries
from lab.shippers.fixes.rules.fluent_bit_pipeline import Pipeline, entries_of
from lab.shippers.fixes.rules.fluent_bit_restarts import restart_fixes
from lab.shippers.fixes.rules.fluent_bit_route import find_route
from lab.shippers.fixes.rules.scenario_groups import NEW_FILES, UPDATES_WITH_DELETED_LOGS
from lab.shippers.fixes.rules.scope import EditScope
from lab.shippers.fixes.rules.storage import choose_storage
from lab.shippers.fixes.versions import MULTILINE_PARSER_VERSION

KAFKA_MESSAGE_BYTES = 50_000_000
"""With this limit in librdkafka, it is the broker that refuses a large line."""
_LIBRDKAFKA_DEFAULT_BYTES = 1_000_000  # This limits both a message and a batch.
_DEFAULT_SCAN_S = 60


def find_fixes(scope: EditScope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks, in the order in which they must be applied."""
    route = find_route(scope)
    storage = choose_storage(scope, buffers_bytes=route.disk_bytes_max())

    yield from endless_retries(route)
    yield from restart_fixes(route, storage)
    yield from disk_buffer(route, storage)
    yield from _frequent_scan(route.tested)
    yield from _join_long_lines(route.tested)
    yield from _let_the_broker_refuse(route.tested)
    yield from _losses_without_setting(route.tested)


def _frequent_scan(pipeline: Pipeline) -> Iterator[Fix]:
    intervals = [source["refresh_interval"] for source in pipeline.inputs]
    edits = []
    for interval in intervals:
        if interval.seconds(_DEFAULT_SCAN_S) > 1:
            edits += interval.set(1)
    if not edits:
        return

    longest_s = max(interval.seconds(_DEFAULT_SCAN_S) for interval in intervals)
    yield Fix(
        "frequent-scan",
        NEW_FILES,
        cause=f"Fluent Bit looks for new files every {longest_s:g} s, "
        "and a log that is deleted or rotated sooner is gone before that.",
        edits=tuple(edits),
        note="A log that exists for less than a second can still be missed.",
    )


def _join_long_lines(pipeline: Pipeline) -> Iterator[Fix]:
    inputs = [source for source in pipeline.inputs if "cri" not in _multiline_parsers(source)]
    if not inputs:
        return
    fix = Fix(
        "join-long-lines",
        ("long-lines",),
        cause="The runtime splits a line every 16 KB, "
        "and only the multiline parser `cri` joins the pieces.",
    )

    if not all(_can_take_cri_parser(source, pipeline) for source in inputs):
        note = (
            "Your own parsing depends on today's fields. "
            "Add `multiline.parser docker, cri`, and adapt the later steps to the field `log`."
        )
        yield replace(fix, note=note, version_min=MULTILINE_PARSER_VERSION, is_manual=True)
        return

    edits = []
    for source in inputs:
        edits += source["multiline.parser"].set("docker, cri")
        edits += source["parser"].remove()
        # Without this, one line that exceeds the input's buffer ends the reading of its file.
        if not source["skip_long_lines"].flag():
            edits += source["skip_long_lines"].set("on")
    note = "The line is then in the field `log`, without the runtime's prefix. Check what reads it."
    yield replace(fix, edits=tuple(edits), note=note)


def _multiline_parsers(source: Setting) -> set[str]:
    return set(entries_of(source["multiline.parser"]))


def _can_take_cri_parser(source: Setting, pipeline: Pipeline) -> bool:
    """Return whether the later steps still work if an input gets the multiline parser `cri`."""
    uses_older_multiline_mode = source["multiline"].flag() or source["docker_mode"].flag()
    has_own_multiline_parser = bool(_multiline_parsers(source) - {"docker"})
    renames_log_field = source["key"].text() not in ("", "log")
    if uses_older_multiline_mode or has_own_multiline_parser or renames_log_field:
        return False

    parser = source["parser"].text()
    if parser == "cri":
        return not _may_use_cri_fields(source, pipeline)
    return parser in ("", "docker")  # With either, the line is already in the field `log`.


def _may_use_cri_fields(source: Setting, pipeline: Pipeline) -> bool:
    """Return whether a step names a field of the plain parser `cri`, or runs a script.

    These fields would be gone, so a step that masks secrets in `message` would let them through.
    """
    steps = [*pipeline.filters, source["processors"]]
    steps += [output["processors"] for output in pipeline.outputs]
    words = set()
    for step in steps:
        for setting in step.walk():
            words.update(re.findall(r"\w+", setting.text().lower()))
    return not words.isdisjoint({"message", "logtag", "lua", "wasm"})


def _let_the_broker_refuse(pipeline: Pipeline) -> Iterator[Fix]:
    edits = []
    for output in pipeline.outputs_of("kafka"):
        limit = output["rdkafka.message.max.bytes"]
        old_bytes = int(limit.number(_LIBRDKAFKA_DEFAULT_BYTES))
        if old_bytes >= KAFKA_MESSAGE_BYTES:
            continue
        edits += limit.set(KAFKA_MESSAGE_BYTES)

        # The old limit has also bounded the batches, and the topic may refuse larger ones.
        batch_size = output["rdkafka.batch.size"]
        if batch_size.number(_LIBRDKAFKA_DEFAULT_BYTES) > old_bytes:
            edits += batch_size.set(old_bytes)

    if edits:
        yield Fix(
            "let-the-broker-refuse",
            ("oversized-line",),
            cause="When librdkafka refuses a line as too large, "
            "Fluent Bit drops the rest of that line's chunk.",
            edits=tuple(edits),
            note="The broker then refuses only that line, and no metric counts it.",
        )


def _losses_without_setting(pipeline: Pipeline) -> Iterator[Fix]:
    """Yield a fix without edits, but with advice, for each loss that no setting prevents."""
    if pipeline.outputs_of("kafka"):
        yield Fix(
            "client-queue",
            UPDATES_WITH_DELETED_LOGS,
            cause="The lines in librdkafka's queue end with the process, "
            "and cannot be read again if their file is gone.",
            note="Do not update the shipper during an outage. "
            "A smaller queue loses less, but its size is also the most lines a second.",
        )
        yield Fix(
            "unknown-topic",
            ("topic-recreated",),
            cause="librdkafka discards its queued lines when the topic is gone, "
            "and Fluent Bit has already counted them as sent.",
            note="Stop the shipper before you delete a topic, or accept the loss.",
        )
    if pipeline.outputs_of("es"):
        yield Fix(
            "rejected-items",
            ("bulk-fails-in-part",),
            cause="The output `es` does not send the rejected items of a bulk request again "
            "if the server took others.",
            note="Alert on the server's rejected writes. "
            "The output `opensearch` sends the whole request again, and so makes duplicates.",
        )
    if pipeline.outputs_of("es", "opensearch"):
        yield Fix(
            "field-type",
            ("field-changes-type",),
            cause="The server rejects a line whose field has another type than in the index, "
            "however often it is sent.",
            note="Map such fields as text in the index template, "
            "or do not merge the lines' JSON into the record.",
        )
