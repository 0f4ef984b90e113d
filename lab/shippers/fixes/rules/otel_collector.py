"""Finds the fixes for the OpenTelemetry Collector."""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import join_with_and, number
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import LOKI_LIMIT, AddArgument, Choice, Fix, OutageLimit
from lab.shippers.fixes.rules.otel_collector_pipeline import PodLogs, exporters_of, kind, read_pod_logs, signals_of
from lab.shippers.fixes.rules.otel_collector_queue import BLOCKING, BYTE_LIMITS, WITHOUT_DEFAULT_QUEUE, Queue
from lab.shippers.fixes.rules.scenario_groups import FULL_BUFFER, OUTAGES, REJECTIONS, RESTARTS, UPDATES, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.scope import Scope
from lab.shippers.fixes.rules.storage import (
    Storage,
    choose_storage,
    is_on_node,
    storage_as_root,
    unused_name,
)
from lab.shippers.fixes.versions import CONTAINER_OPERATOR, newest

GATE = "stanza.synchronousLogEmitter"
LINE_BYTES = 524_288
"""A line of this size fits into one Kafka message."""
_CHART_LINE_BYTES = 102_400
"""The official chart sets this by default, so it is not a limit that the user chose."""
_REQUESTS_PER_S = 10
"""A receiver passes its lines on every 0.1 s, and sooner if it has 100."""
_GRPC = ("otlp", "otlp_grpc")
_SERVED = ("kafka", *_GRPC, "otlphttp", "otlp_http", *WITHOUT_DEFAULT_QUEUE, "splunk_hec", "loki")
_LOCAL = ("debug", "logging", "nop", "file")
_RETRIES_FIX = "endless-retries"


@dataclass(frozen=True, slots=True)
class _Extension:
    """Holds the name of the storage extension for new state, and the edits that define it if it is new."""

    name: str
    storage: Storage
    edits: tuple[ConfigEdit, ...] = ()

    def provide(self, fix: Fix, *, needed: bool) -> Fix:
        """Return the fix with a new extension and its volume, if it needs them."""
        return self.storage.provide(replace(fix, edits=(*self.edits, *fix.edits))) if needed and self.edits else fix


def find_fixes(scope: Scope) -> Iterator[Fix]:
    """Yield the fixes that this config lacks. A later one overrides the size of a queue or the unit of a batch that an earlier one sets."""
    pods = read_pod_logs(scope)
    storage = choose_storage(scope, image_is_root=False, buffers_bytes=_disk_bytes(pods))
    extension = _choose_extension(pods.root, storage)
    yield from _endless_retries(pods)
    yield from _disk_queue(pods, extension)
    yield from _batch_in_queue(pods)
    yield from _offsets(pods, extension, scope.allowed)
    if not extension.storage.is_on_node and (as_root := storage_as_root(scope)).is_on_node:
        yield from _state_on_node(pods, _choose_extension(pods.root, as_root))
    yield from _join_long_lines(pods)
    yield from _no_topic_ids(pods)
    yield from _without_setting(pods)


def storage_folder(extension: Setting) -> str:
    """Return the folder of a `file_storage` extension."""
    return extension["directory"].state_path() or "/var/lib/otelcol/file_storage"


def _served(pods: PodLogs, kinds: Collection[str] = _SERVED) -> dict[str, Setting]:
    return {name: exporter for name, exporter in pods.exporters.items() if kind(name) in kinds and pods.scope.is_served(name)}


def _is_shared(pods: PodLogs) -> bool:
    """Return whether several servers get the lines. To stop reading for one of them would then stop the others too."""
    return sum(kind(name) not in _LOCAL for name in pods.exporters) > 1


def _queues(pods: PodLogs) -> list[Queue]:
    return [Queue(pods.scope, name, exporter, may_block=not _is_shared(pods)) for name, exporter in _served(pods).items()]


def _disk_bytes(pods: PodLogs) -> float:
    return sum(queue.disk_bytes() * len(signals_of(pods.root, queue.name)) for queue in _queues(pods))


def _full_queue_note(pods: PodLogs) -> str:
    blocking = [queue for queue in _queues(pods) if queue.blocks]
    if not blocking:
        reason = "so that the other exporters go on" if _is_shared(pods) else f"because only versions since {BLOCKING} can stop reading"
        return f"A full queue refuses new lines, {reason}."
    note = "With a full queue the Collector stops reading, and the lines wait until the kubelet removes their files."
    others = sorted({signal for queue in blocking for signal in signals_of(pods.root, queue.name)} - {"logs"})
    return note + (f" The same exporter sends {join_with_and(others)}, whose senders then wait too." if others else "")


def _keeps(root: Setting, name: str, storage: Storage) -> bool:
    """Return whether an extension's state lasts as long as new state would. Other kinds of storage are outside of the pod."""
    return bool(name) and (kind(name) != "file_storage" or storage.keeps(storage_folder(root["extensions"][name])))


def _choose_extension(root: Setting, storage: Storage) -> _Extension:
    started = root["service"]["extensions"]
    names = [name for name in started.texts() if kind(name) == "file_storage"]
    for name in (name for name in names if _is_on_node(root, name, storage)):
        return _Extension(name, Storage(storage.container, storage_folder(root["extensions"][name])))
    for name in (name for name in names if _keeps(root, name, storage)):
        return _Extension(name, storage)
    taken = [str(name) for name in root["extensions"].children]
    name = unused_name("file_storage/state", taken) if "file_storage" in taken else "file_storage"
    settings = root["extensions"][name]
    # Without fsync, a power loss can damage the file, and the Collector then crashes at each start.
    edits = (*settings["directory"].set(storage.folder), *settings["fsync"].set(True))
    return _Extension(name, storage, (*edits, ConfigEdit(started.file, "append", started.path, name)))


def _endless_retry(pods: PodLogs, retry: Setting, *, is_on_by_default: bool) -> list[ConfigEdit]:
    """Return the edits of a `retry_on_failure`. To turn the retries off is a limit too."""
    is_on, limit_s = retry["enabled"].flag(default=is_on_by_default), retry["max_elapsed_time"].seconds(300)
    edits = pods.scope.limit(retry["enabled"], True, unless=is_on, is_default=is_on == is_on_by_default)
    if not is_on and not edits:
        return []
    return edits + pods.scope.limit(retry["max_elapsed_time"], 0, unless=limit_s == 0, is_default=limit_s == 300)


def _elasticsearch_retries(pods: PodLogs, exporter: Setting) -> list[ConfigEdit]:
    """Return the edits of this exporter's own retries, which end with their number, with the time-out, and at any status but 429."""
    scope, retry = pods.scope, exporter["retry"]
    is_on, count, timeout_s = retry["enabled"].flag(default=True), retry["max_retries"].number(2), exporter["timeout"].seconds(90)
    if scope.must_keep(retry["enabled"], is_default=is_on) or scope.must_keep(retry["max_requests"]):
        return []
    edits = retry["enabled"].set(True, unless=is_on) + retry["max_requests"].remove()
    edits += scope.limit(retry["max_retries"], 1_000_000, unless=count >= 1_000_000, is_default=count == 2)
    edits += scope.limit(exporter["timeout"], "1h", unless=timeout_s >= 3600, is_default=timeout_s == 90)
    return edits + retry["retry_on_status"].add([429, 502, 503, 504])


def _retry_edits(pods: PodLogs, queue: Queue) -> list[ConfigEdit]:
    if kind(queue.name) == "elasticsearch":
        return _elasticsearch_retries(pods, queue.exporter)
    return _endless_retry(pods, queue.exporter["retry_on_failure"], is_on_by_default=True)


def _endless_retries(pods: PodLogs) -> Iterator[Fix]:
    edits: list[ConfigEdit] = []
    for queue in _queues(pods):
        if own := _retry_edits(pods, queue):
            edits += own + (queue.limited(on_disk=queue.settings["storage"].exists) if queue.is_enabled else [])
    if not edits:
        return
    for receiver in () if _is_shared(pods) else pods.receivers:  # Its retries would go to the healthy exporters again.
        edits += _endless_retry(pods, receiver["retry_on_failure"], is_on_by_default=False)
    cause = "The exporter drops a batch when its retries end, by default after 300 s, and refuses new ones when its queue is full."
    scenarios = (*OUTAGES, *(REJECTIONS if _served(pods) != _served(pods, ["kafka"]) else ()))
    version = newest(queue.version_min() for queue in _queues(pods) if _retry_edits(pods, queue))
    yield Fix(_RETRIES_FIX, scenarios, cause, tuple(edits), _full_queue_note(pods), version_min=version)


def _removable_batch_steps(pods: PodLogs) -> Iterator[tuple[Setting, str]]:
    """Yield the pipeline and name of each batch processor whose work the exporters' queues can take over.

    With several servers it stays, because it keeps the error of one full queue from the receiver, which would retry for all.
    """
    if _is_shared(pods) or any(queue.keeps_request_limit for queue in _queues(pods)):
        return
    for pipeline in pods.pipelines:
        if all(name in _served(pods) or kind(name) in _LOCAL for name in exporters_of([pipeline], pods.root)):
            names = [name for name in pipeline["processors"].texts() if kind(name) == "batch"]
            yield from ((pipeline, name) for name in names if not pods.root["processors"][name]["metadata_keys"].exists)


def _batch_in_queue(pods: PodLogs) -> Iterator[Fix]:
    steps = list(_removable_batch_steps(pods))
    behind = exporters_of([pipeline for pipeline, _ in steps], pods.root)
    processor = pods.root["processors"][steps[0][1]] if steps else None
    edits = [ConfigEdit(pipeline["processors"].file, "drop", pipeline["processors"].path, name) for pipeline, name in steps]
    queues = [queue for queue in _queues(pods) if queue.name in behind or kind(queue.name) in ("kafka", *_GRPC)]
    for queue in queues:
        edits += queue.batching(processor) + ([] if queue.is_enabled else queue.turned_on())
    notes = ["The exporter's queue forms the batches, and splits those that are too large."]
    if kafka := [queue for queue in _queues(pods) if kind(queue.name) == "kafka"]:
        bytes_max = max(min(queue.batch_bytes() for queue in kafka), LINE_BYTES)
        for size in (operator["max_log_size"] for operator in _container_operators(pods)):
            edits += pods.scope.limit(size, LINE_BYTES, unless=0 < size.number(0) <= bytes_max)
        notes.append("A line above the operator's `max_log_size` arrives in pieces.")
    if steps:
        names = join_with_and(
            [f"`{name}` from the pipeline `{pipeline.path[-1] if pipeline.path else 'logs'}`" for pipeline, name in steps]
        )
        notes.insert(0, f"This removes the processor {names}, which holds lines in memory. All other processors stay.")
    if edits:
        cause = "A batch is dropped as a whole if it exceeds the destination's limit, or if it is not yet in the queue at a crash."
        scenarios = ("oversized-line", "large-batch", *RESTARTS)
        version = newest([BYTE_LIMITS, *(queue.version_min() for queue in queues)])
        yield Fix("batch-in-queue", scenarios, cause, tuple(dict.fromkeys(edits)), " ".join(notes), version_min=version)


def _outage_limits(pods: PodLogs, queue: Queue) -> Iterator[OutageLimit]:
    """Yield what ends the outage that a queue on disk can hold, apart from a size in bytes."""
    unit, size = queue.on_disk()
    if unit == "requests":
        yield OutageLimit(size / _REQUESTS_PER_S, f"the queue of {size:,.0f} requests is full, at {_REQUESTS_PER_S} a second")
    edited = {edit.path[-1] for edit in _retry_edits(pods, queue)}
    is_own = kind(queue.name) == "elasticsearch"
    limit, default_s = (queue.exporter["timeout"], 90) if is_own else (queue.exporter["retry_on_failure"]["max_elapsed_time"], 300)
    reason = f"the exporter `{queue.name}` reaches its `{limit.path[-1]}`, and drops the batch"
    if limit.seconds(default_s):
        yield OutageLimit(limit.seconds(default_s), reason, _RETRIES_FIX if limit.path[-1] in edited else "")
    if "timeout" in edited:
        yield OutageLimit(3600, reason)
    retry = queue.exporter["retry" if is_own else "retry_on_failure"]
    if not retry["enabled"].flag(default=True) or (is_own and retry["max_retries"].number(2) < 1_000_000):
        yield OutageLimit(
            0, f"the exporter `{queue.name}` has few retries or none", _RETRIES_FIX if edited & {"enabled", "max_retries"} else ""
        )
    urls = queue.exporter["endpoint"].text() + queue.exporter["logs_endpoint"].text()
    if "loki" in f"{queue.name} {urls}".lower():
        yield LOKI_LIMIT


def _disk_queue(pods: PodLogs, extension: _Extension) -> Iterator[Fix]:
    edits: list[ConfigEdit] = []
    used, versions, queues = [], [], _queues(pods)
    for queue in queues:
        storage, waits = queue.settings["storage"], queue.settings["wait_for_result"]
        is_kept = _keeps(pods.root, storage.text(), extension.storage)
        if own := storage.set(extension.name, unless=is_kept) + queue.limited(on_disk=True):
            edits += own + waits.set(False, unless=not waits.flag())
            used.append(storage.text() if is_kept else extension.name)
            versions.append(queue.version_min(on_disk=True))
    if not edits:
        return
    notes = [f"Each signal of each exporter has its own queue, and together they can take {number(_disk_bytes(pods), 'B')}."]
    for name in (name for name in dict.fromkeys(used) if kind(name) == "file_storage"):
        settings = pods.root["extensions"][name]
        if not settings["compaction"]["on_rebound"].flag() and not settings["max_size"].exists:  # The file would keep its largest size.
            folder = settings["directory"].value or (storage_folder(settings) if settings.places else extension.storage.folder)
            edits += [*settings["compaction"]["on_rebound"].set(True), *settings["compaction"]["directory"].add(folder)]
        if settings.places:
            edits += settings["fsync"].add(True)
        if settings["fsync"].exists and not settings["fsync"].flag():
            notes.append("Your config turns `fsync` off, so a power loss can damage the file, and the Collector then does not start.")
    cause = "The exporter's queue is in memory or small, so a restart empties it, and a full queue drops lines or stops the reading."
    fix = Fix("disk-queue", (*FULL_BUFFER, "outage", *RESTARTS), cause, tuple(edits), " ".join([*notes, _full_queue_note(pods)]))
    limits = tuple(limit for queue in queues for limit in _outage_limits(pods, queue))
    fix = replace(fix, buffer_bytes=int(min(queue.disk_bytes() for queue in queues)), outage_limits=limits, version_min=newest(versions))
    yield extension.provide(fix, needed=extension.name in used)


def _starts_at_beginning(receiver: Setting) -> bool:
    return receiver["start_at"].text() == "beginning"


def _offsets(pods: PodLogs, extension: _Extension, allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield one allowed fix for what a new process reads, and one fix for each part of it that the user does not allow."""
    storage, root = extension.storage, pods.root
    has_gate = any(re.search(rf"(?:^|[=,+]){GATE}", word) for word in root.syntax.reader.arguments)
    can_have_gate = pods.scope.has_version("0.122.0")
    gate = Fix(
        "synchronous-reading",
        RESTARTS,
        "The Collector stores a file's offset while the lines of the last 0.1 s are still in memory.",
        (AddArgument(f"--feature-gates={GATE}"),),
        f"The `container` operator obeys the gate `{GATE}` only in versions since May 2026.",
        ("alpha-gate",),
    )
    passing = [] if storage.is_on_node else [one for one in pods.receivers if not _is_on_node(root, one["storage"].text(), storage)]
    resend = Fix(
        "resend-after-restart",
        RESTARTS,
        "A new pod has no offsets, so it skips to the end of each file.",
        tuple(edit for one in passing for edit in one["start_at"].set("beginning", unless=_starts_at_beginning(one))),
        "Each update then sends the current log files again. Lines whose file is gone are still lost.",
        ("resend",),
    )
    edits: list[ConfigEdit] = []
    for receiver in (one for one in pods.receivers if not _keeps(root, one["storage"].text(), storage)):
        # A receiver that reads whole files again loses nothing in a crash, and with offsets it would, unless the gate is on.
        resends = _starts_at_beginning(receiver) or (receiver in passing and "resend" in allowed)
        if not resends or has_gate or ("alpha-gate" in allowed and can_have_gate):
            edits += receiver["storage"].set(extension.name)
            edits += receiver["start_at"].set("beginning", unless=resends or not storage.is_on_node)
    cause = "The offsets do not outlast the process, so a new one does not go on where the old one stopped."
    note = "The first start sends the current log files once more." if storage.is_on_node else ""
    parts = [extension.provide(Fix("keep-offsets", RESTARTS, cause, tuple(edits), note), needed=True)] if edits else []
    parts += [*([resend] if resend.edits else []), *([gate] if pods.receivers and not has_gate and can_have_gate else [])]
    if joined := [part for part in parts if set(part.choices) <= set(allowed)]:
        yield replace(
            joined[0],
            edits=tuple(edit for part in joined for edit in part.edits),
            note=" ".join(part.note for part in joined if part.note),
            choices=tuple(choice for part in joined for choice in part.choices),
        )
    yield from (part for part in parts if part not in joined)


def _is_on_node(root: Setting, name: str, storage: Storage) -> bool:
    return bool(name) and (kind(name) != "file_storage" or is_on_node(storage.container, storage_folder(root["extensions"][name])))


def _state_on_node(pods: PodLogs, extension: _Extension) -> Iterator[Fix]:
    """Yield what running as root would add to the fixes that use an emptyDir."""
    names = [*(one["storage"] for one in pods.receivers), *(one["sending_queue"]["storage"] for one in _served(pods).values())]
    edits = [edit for name in names for edit in name.set(extension.name, unless=_keeps(pods.root, name.text(), extension.storage))]
    if edits:
        cause = "The offsets and the queue end with the pod, so an update loses the waiting lines and skips to the end of each file."
        yield extension.provide(Fix("state-on-node", (*UPDATES, *UPDATES_IN_OUTAGE), cause, tuple(edits)), needed=True)


def _container_operators(pods: PodLogs) -> list[Setting]:
    return [operator for receiver in pods.receivers for operator in receiver["operators"] if operator["type"].text() == "container"]


def _join_long_lines(pods: PodLogs) -> Iterator[Fix]:
    sizes = [operator["max_log_size"] for operator in _container_operators(pods)]
    edits = []
    for size in (size for size in sizes if 0 < size.number(0) < LINE_BYTES):
        edits += size.set(LINE_BYTES) if size.number(0) == _CHART_LINE_BYTES else pods.scope.limit(size, LINE_BYTES)
    notes = ["A line above 512 KiB arrives in pieces."]
    if plain := [receiver for receiver in pods.receivers if not receiver["operators"].children and not receiver["multiline"].exists]:
        notes.append("The body is then the line without the runtime's prefix. Check what reads it.")
    for receiver in plain:
        edits += receiver["include_file_path"].set(True, unless=receiver["include_file_path"].flag())
        edits += receiver["operators"].set([{"type": "container", "add_metadata_from_filepath": False, "max_log_size": LINE_BYTES}])
    cause = "The runtime splits a line every 16 KB, and only the `container` operator joins the pieces, up to its `max_log_size`."
    if edits:
        yield Fix("join-long-lines", ("long-lines",), cause, tuple(edits), " ".join(notes))
    elif any(all(operator["type"].text() != "container" for operator in receiver["operators"]) for receiver in pods.receivers):
        note = "The receiver parses lines in its own way. Put the `container` operator first, and adapt the later operators to it."
        yield Fix("join-long-lines", ("long-lines",), cause, note=note, version_min=CONTAINER_OPERATOR, is_manual=True)


def _no_topic_ids(pods: PodLogs) -> Iterator[Fix]:
    edits = []
    for version in (exporter["protocol_version"] for exporter in _served(pods, ["kafka"]).values()):
        numbers = [int(number) for number in re.findall(r"[0-9]{1,9}", version.text())]
        edits += version.set("2.7.0", unless=bool(numbers) and numbers < [2, 8])
    if edits:
        cause = "The Kafka client refuses a topic whose ID has changed, until the Collector is restarted."
        note = "Topic IDs came with version 2.8 of the protocol, so an older version identifies a topic by its name."
        yield Fix("no-topic-ids", ("topic-recreated",), cause, tuple(edits), note, ("old-protocol",))


def _without_setting(pods: PodLogs) -> Iterator[Fix]:
    if _served(pods, (*_GRPC, "otlphttp", "otlp_http")):
        yield Fix(
            "permanent-errors",
            ("status-500", "login-refused"),
            "OTLP defines an internal error and a refused login as permanent, so the exporter drops the batch without a retry.",
            note="Let the server or its proxy answer 503 while it cannot work, and accept an old login until no shipper uses it.",
        )
