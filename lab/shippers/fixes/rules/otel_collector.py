"""Finds the fixes for the OpenTelemetry Collector."""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import join_with_and
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, Choice, Fix
from lab.shippers.fixes.rules.otel_collector_pipeline import PodLogs, exporters_of, kind, read_pod_logs
from lab.shippers.fixes.rules.scenario_groups import FULL_BUFFER, OUTAGES, RESTARTS, UPDATES, UPDATES_IN_OUTAGE
from lab.shippers.fixes.rules.storage import DISK_BUFFER_BYTES, DISK_BUFFER_BYTES_MIN, Storage, choose_storage, is_on_node, unused_name

GATE = "stanza.synchronousLogEmitter"
MEMORY_QUEUE_BYTES = 64_000_000
"""This was chosen because the lines take three to four times as much memory, and 512 MiB is a usual limit."""
LINE_BYTES = 524_288
"""A line of this size fits into one Kafka message."""
REQUEST_BYTES = 3_000_000
"""gRPC servers and Loki accept 4 MiB by default."""
_GRPC = ("otlp", "otlp_grpc")
_WITHOUT_DEFAULT_QUEUE = ("elasticsearch", "opensearch")
_SERVED = ("kafka", *_GRPC, "otlphttp", "otlp_http", *_WITHOUT_DEFAULT_QUEUE, "splunk_hec", "loki")
_LOCAL = ("debug", "logging", "nop", "file")
_REJECTIONS = ("status-429", "status-500", "status-503", "login-refused", "bulk-fails-in-part")


@dataclass(frozen=True, slots=True)
class _Extension:
    """Holds the name of the storage extension for new state, and the edits that define it if it is new."""

    name: str
    storage: Storage
    edits: tuple[ConfigEdit, ...] = ()

    def provide(self, fix: Fix, *, needed: bool) -> Fix:
        """Return the fix with a new extension and its volume, if it needs them."""
        return self.storage.provide(replace(fix, edits=(*self.edits, *fix.edits))) if needed and self.edits else fix


def find_fixes(config: ShipperConfig, allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield the fixes that this config lacks. The queue on disk comes after the fixes that give a queue in memory a smaller limit."""
    pods = read_pod_logs(config)
    storage = choose_storage(config, allowed, image_is_root=False, buffers=len(_served(pods)))
    extension = _choose_extension(pods.root, storage)
    yield from _endless_retries(pods)
    yield from _batch_in_queue(pods)
    yield from _disk_queue(pods, extension)
    yield from _offsets(pods, extension, allowed)
    if not extension.storage.is_on_node:
        yield from _state_on_node(pods, _choose_extension(pods.root, choose_storage(config, ["root"], image_is_root=False)))
    yield from _join_long_lines(pods)
    yield from _no_topic_ids(pods)
    yield from _without_setting(pods)


def storage_folder(extension: Setting) -> str:
    """Return the folder of a `file_storage` extension."""
    return extension["directory"].state_path() or "/var/lib/otelcol/file_storage"


def _served(pods: PodLogs, kinds: Collection[str] = _SERVED) -> dict[str, Setting]:
    return {name: exporter for name, exporter in pods.exporters.items() if kind(name) in kinds}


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
    edits = (*root["extensions"][name]["directory"].set(storage.folder), ConfigEdit(started.file, "append", started.path, name))
    return _Extension(name, storage, edits)


def _has_queue(name: str, exporter: Setting) -> bool:
    return exporter["sending_queue"]["enabled"].flag(default=kind(name) not in _WITHOUT_DEFAULT_QUEUE)


def _blocking_queue(name: str, exporter: Setting, *, on_disk: bool) -> list[ConfigEdit]:
    """Return the edits that give a queue a limit in bytes, at which the Collector stops reading."""
    queue = exporter["sending_queue"]
    edits = queue["enabled"].set(True, unless=_has_queue(name, exporter))
    edits += queue["block_on_overflow"].set(True, unless=queue["block_on_overflow"].flag())
    in_bytes = queue["sizer"].text() == "bytes"
    if not in_bytes or queue["queue_size"].number(0) < (DISK_BUFFER_BYTES_MIN if on_disk else REQUEST_BYTES):
        edits += [
            *queue["sizer"].set("bytes", unless=in_bytes),
            *queue["queue_size"].set(DISK_BUFFER_BYTES if on_disk else MEMORY_QUEUE_BYTES),
        ]
    if not in_bytes and queue["batch"].exists and not queue["batch"]["sizer"].exists:  # The batch would take the queue's new unit.
        edits += _batch_limit(name, exporter)
    return edits


def _endless_retry(retry: Setting, *, is_default: bool) -> list[ConfigEdit]:
    edits = retry["enabled"].set(True, unless=retry["enabled"].flag(default=is_default))
    return edits + retry["max_elapsed_time"].set(0, unless=retry["max_elapsed_time"].seconds(300) == 0)


def _endless_retries(pods: PodLogs) -> Iterator[Fix]:
    edits: list[ConfigEdit] = []
    for name, exporter in _served(pods).items():
        if kind(name) == "elasticsearch":  # It has its own retries, which are limited by number.
            retry = exporter["retry"]
            own = retry["enabled"].set(True, unless=retry["enabled"].flag(default=True)) + retry["max_requests"].remove()
            own += retry["max_retries"].set(1_000_000, unless=retry["max_retries"].number(2) >= 1_000_000)
        else:
            retry = exporter["retry_on_failure"]
            own = _endless_retry(retry, is_default=True)
        if own:
            edits += own + retry["max_interval"].set("10s", unless=retry["max_interval"].seconds(30) <= 10)
            on_disk = exporter["sending_queue"]["storage"].exists
            edits += _blocking_queue(name, exporter, on_disk=on_disk) if _has_queue(name, exporter) else []
    if edits:
        edits += [edit for receiver in pods.receivers for edit in _endless_retry(receiver["retry_on_failure"], is_default=False)]
        cause = "The exporter drops a batch when its retries end, by default after 300 s, and refuses new ones when its queue is full."
        note = "With a full queue the Collector stops reading, for all exporters, and the lines wait until the kubelet removes their files."
        scenarios = (*OUTAGES, *(_REJECTIONS if _served(pods) != _served(pods, ["kafka"]) else ()))
        yield Fix("endless-retries", scenarios, cause, tuple(edits), note)


def _batch_bytes(name: str, exporter: Setting) -> int:
    """Return the largest batch that the destination takes. The Collector measures it as protobuf, and JSON is larger."""
    is_json = "json" in (exporter["logs"]["encoding"].text() or exporter["encoding"].text())
    if kind(name) == "kafka":
        return int(exporter["producer"]["max_message_bytes"].number(1_000_000) * (0.6 if is_json else 0.9))
    return REQUEST_BYTES // 2 if is_json else REQUEST_BYTES


def _has_batch_limit(name: str, exporter: Setting) -> bool:
    queue = exporter["sending_queue"]
    in_bytes = (queue["batch"]["sizer"].text() or queue["sizer"].text()) == "bytes"
    return in_bytes and 0 < queue["batch"]["max_size"].number(0) <= _batch_bytes(name, exporter)


def _batch_limit(name: str, exporter: Setting) -> list[ConfigEdit]:
    """Return the edits that let the queue form batches. Kafka's client joins small messages by itself."""
    batch, size = exporter["sending_queue"]["batch"], _batch_bytes(name, exporter)
    return [*batch["sizer"].set("bytes"), *batch["min_size"].set(1 if kind(name) == "kafka" else size // 3), *batch["max_size"].set(size)]


def _removable_batch_steps(pods: PodLogs) -> Iterator[tuple[Setting, str]]:
    """Yield the pipeline and name of each batch processor whose work the exporters' queues can take over."""
    for pipeline in pods.pipelines:
        if all(kind(name) in (*_SERVED, *_LOCAL) for name in exporters_of([pipeline], pods.root)):
            names = [name for name in pipeline["processors"].texts() if kind(name) == "batch"]
            yield from ((pipeline, name) for name in names if not pods.root["processors"][name]["metadata_keys"].exists)


def _batch_in_queue(pods: PodLogs) -> Iterator[Fix]:
    steps = list(_removable_batch_steps(pods))
    behind = exporters_of([pipeline for pipeline, _ in steps], pods.root)
    edits = [ConfigEdit(pipeline["processors"].file, "drop", pipeline["processors"].path, name) for pipeline, name in steps]
    for name, exporter in _served(pods).items():
        if name in behind or kind(name) in ("kafka", *_GRPC):
            edits += [] if _has_batch_limit(name, exporter) else _batch_limit(name, exporter)
            on_disk = exporter["sending_queue"]["storage"].exists
            edits += [] if _has_queue(name, exporter) else _blocking_queue(name, exporter, on_disk=on_disk)
    notes = ["The exporter's queue forms the batches, and splits those that are too large."]
    if kafka := _served(pods, ["kafka"]):
        bytes_max = max(min(_batch_bytes(name, exporter) for name, exporter in kafka.items()), LINE_BYTES)
        for size in (operator["max_log_size"] for operator in _container_operators(pods)):
            edits += size.set(LINE_BYTES, unless=0 < size.number(0) <= bytes_max)
        notes.append("A line above the operator's `max_log_size` arrives in pieces.")
    if steps:
        names = join_with_and(
            [f"`{name}` from the pipeline `{pipeline.path[-1] if pipeline.path else 'logs'}`" for pipeline, name in steps]
        )
        notes.insert(0, f"This removes the processor {names}, which holds lines in memory. All other processors stay.")
    if edits:
        cause = "A batch is dropped as a whole if it exceeds the destination's limit, or if it is not yet in the queue at a crash."
        yield Fix("batch-in-queue", ("oversized-line", "large-batch", *RESTARTS), cause, tuple(dict.fromkeys(edits)), " ".join(notes))


def _disk_queue(pods: PodLogs, extension: _Extension) -> Iterator[Fix]:
    edits: list[ConfigEdit] = []
    used, sizes = [], []
    for name, exporter in _served(pods).items():
        queue = exporter["sending_queue"]
        is_kept = _keeps(pods.root, queue["storage"].text(), extension.storage)
        own = queue["storage"].set(extension.name, unless=is_kept) + _blocking_queue(name, exporter, on_disk=True)
        if own:
            edits += own + queue["wait_for_result"].set(False, unless=not queue["wait_for_result"].flag())
            used.append(queue["storage"].text() if is_kept else extension.name)
            sizes.append(DISK_BUFFER_BYTES if queue["queue_size"].set(DISK_BUFFER_BYTES)[0] in own else int(queue["queue_size"].number(0)))
    for name in (name for name in dict.fromkeys(used) if kind(name) == "file_storage"):
        settings = pods.root["extensions"][name]
        if not settings["compaction"]["on_rebound"].flag() and not settings["max_size"].exists:  # The file would keep its largest size.
            folder = settings["directory"].value or (storage_folder(settings) if settings.places else extension.storage.folder)
            edits += [*settings["compaction"]["on_rebound"].set(True), *settings["compaction"]["directory"].add(folder)]
    if edits:
        cause = "The exporter's queue is in memory or small, so a restart empties it, and a full queue drops lines or stops the reading."
        note = "Each exporter has its own queue. When one is full, the Collector stops reading."
        fix = Fix("disk-queue", (*FULL_BUFFER, "outage", *RESTARTS), cause, tuple(edits), note, buffer_bytes=min(sizes))
        yield extension.provide(fix, needed=extension.name in used)


def _starts_at_beginning(receiver: Setting) -> bool:
    return receiver["start_at"].text() == "beginning"


def _offsets(pods: PodLogs, extension: _Extension, allowed: Collection[Choice]) -> Iterator[Fix]:
    """Yield one allowed fix for what a new process reads, and one fix for each part of it that the user does not allow."""
    storage, root = extension.storage, pods.root
    has_gate = any(re.search(rf"(?:^|[=,+]){GATE}", word) for word in root.syntax.reader.arguments)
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
        if not resends or has_gate or "alpha-gate" in allowed:
            edits += receiver["storage"].set(extension.name)
            edits += receiver["start_at"].set("beginning", unless=resends or not storage.is_on_node)
    cause = "The offsets do not outlast the process, so a new one does not go on where the old one stopped."
    note = "The first start sends the current log files once more." if storage.is_on_node else ""
    parts = [extension.provide(Fix("keep-offsets", RESTARTS, cause, tuple(edits), note), needed=True)] if edits else []
    parts += [*([resend] if resend.edits else []), *([gate] if pods.receivers and not has_gate else [])]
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
    edits = [edit for size in sizes for edit in size.set(LINE_BYTES, unless=not 0 < size.number(0) < LINE_BYTES)]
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
        yield Fix("join-long-lines", ("long-lines",), cause, note=note)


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
