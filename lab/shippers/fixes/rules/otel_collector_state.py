"""Finds the fixes that keep the Collector's queues and offsets on disk.

An exporter's queue or a receiver keeps its state in the *storage extension* that its setting
`storage` names. The fixes reuse a `file_storage` extension of the config, or define a new one.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import number
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import AddArgument, Fix, merge_fixes
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute, storage_folder, type_of
from lab.shippers.fixes.rules.otel_collector_queue import (
    editable_queues,
    full_queue_note,
    total_disk_bytes,
)
from lab.shippers.fixes.rules.otel_collector_retries import outage_limits
from lab.shippers.fixes.rules.scenario_groups import (
    FULL_BUFFER,
    RESTARTS,
    UPDATES_IN_OUTAGE,
    UPDATES_WITHOUT_OUTAGE,
)
from lab.shippers.fixes.rules.storage import Storage, outlasts_pod, storage_as_root, unused_name
from lab.shippers.fixes.versions import newest

GATE = "stanza.synchronousLogEmitter"
"""With this feature gate, a receiver passes its lines on before it stores their offset."""
_GATE_VERSION = "0.122.0"
_GATE_FIX = Fix(
    "synchronous-reading",
    RESTARTS,
    cause="The Collector stores a file's offset while the lines of the last 0.1 s are still in "
    "memory.",
    edits=(AddArgument(f"--feature-gates={GATE}"),),
    note=f"The `container` operator obeys the gate `{GATE}` only in versions since May 2026.",
    choices=("alpha-gate",),
)


@dataclass(frozen=True, slots=True)
class Extension:
    """Holds the storage extension for new state. It has `edits` only if the config lacks it."""

    name: str
    storage: Storage
    edits: tuple[ConfigEdit, ...] = ()

    def add_to(self, fix: Fix) -> Fix:
        """Return a fix that needs this extension, with its definition and volume if it is new."""
        if not self.edits:
            return fix
        return self.storage.add_to(replace(fix, edits=(*self.edits, *fix.edits)))


def choose_extension(root: Setting, storage: Storage) -> Extension:
    """Reuse an extension on the node, or else one as durable as `storage`, or else define one."""
    started = root["service"]["extensions"]
    names = [name for name in started.texts() if type_of(name) == "file_storage"]
    for name in names:
        if _outlasts_pod(root, name, storage):
            folder = storage_folder(root["extensions"][name])
            return Extension(name, Storage(storage.container, folder))
    for name in names:
        if _is_durable_enough(root, name, storage):
            return Extension(name, storage)

    name = "file_storage"
    taken_names = [str(key) for key in root["extensions"].children]
    if name in taken_names:
        name = unused_name("file_storage/state", taken_names)

    settings = root["extensions"][name]
    edits = settings["directory"].set(storage.folder)
    # Without fsync, a power loss can damage the file, and the Collector then crashes at each start.
    edits += settings["fsync"].set(True)
    edits.append(ConfigEdit(started.file, "append", started.path, name))
    return Extension(name, storage, tuple(edits))


def _is_durable_enough(root: Setting, extension_name: str, storage: Storage) -> bool:
    """Return whether an extension's state lasts as long as new state. No name means no state."""
    if type_of(extension_name) != "file_storage":
        return bool(extension_name)  # Other types of extension keep their state outside the pod.
    return storage.is_durable_enough(storage_folder(root["extensions"][extension_name]))


def _outlasts_pod(root: Setting, extension_name: str, storage: Storage) -> bool:
    if type_of(extension_name) != "file_storage":
        return bool(extension_name)
    return outlasts_pod(storage.container, storage_folder(root["extensions"][extension_name]))


def disk_queue(route: CollectorRoute, extension: Extension) -> Iterator[Fix]:
    """Yield the fix that puts each exporter's queue on disk, with enough room."""
    queues = editable_queues(route)
    edits = []
    used_names = []
    versions = []
    for queue in queues:
        setting = queue.settings["storage"]
        can_stay = _is_durable_enough(route.root, setting.text(), extension.storage)
        queue_edits = setting.set(extension.name, unless=can_stay)
        queue_edits += queue.enable_with_limit(on_disk=True)
        if not queue_edits:
            continue

        edits += queue_edits
        if queue.settings["wait_for_result"].flag():
            edits += queue.settings["wait_for_result"].set(False)
        used_names.append(setting.text() if can_stay else extension.name)
        versions.append(queue.version_min(on_disk=True))
    if not edits:
        return

    total = number(total_disk_bytes(route), "B")
    notes = [f"Each signal of each exporter has its own queue, and together they can take {total}."]
    for name in dict.fromkeys(used_names):
        if type_of(name) != "file_storage":
            continue
        settings = route.root["extensions"][name]
        edits += _file_storage_edits(settings, extension.storage)
        if settings["fsync"].exists and not settings["fsync"].flag():
            notes.append(
                "Your config turns `fsync` off, so a power loss can damage the file, "
                "and the Collector then does not start."
            )
    notes.append(full_queue_note(route))

    fix = Fix(
        "disk-queue",
        (*FULL_BUFFER, "outage", *RESTARTS),
        cause="The exporter's queue is in memory or small, so a restart empties it, "
        "and a full queue drops lines or stops the reading.",
        edits=tuple(edits),
        note=" ".join(notes),
        buffer_bytes=int(min(queue.disk_bytes() for queue in queues)),
        outage_limits=tuple(limit for queue in queues for limit in outage_limits(queue)),
        version_min=newest(versions),
    )
    yield extension.add_to(fix) if extension.name in used_names else fix


def _file_storage_edits(settings: Setting, storage: Storage) -> list[ConfigEdit]:
    """Return the edits that prepare a `file_storage` extension to hold a queue."""
    is_in_config = bool(settings.places)
    edits = []

    # Without compaction, the file would keep its largest size.
    compaction = settings["compaction"]
    if not compaction["on_rebound"].flag() and not settings["max_size"].exists:
        default_folder = storage_folder(settings) if is_in_config else storage.folder
        edits += compaction["on_rebound"].set(True)
        edits += compaction["directory"].add(settings["directory"].value or default_folder)

    if is_in_config:
        edits += settings["fsync"].add(True)
    return edits


def restart_fixes(route: CollectorRoute, extension: Extension) -> Iterator[Fix]:
    """Yield the fixes for what a new process reads.

    There are up to three parts: offsets, sending whole files again, and the feature gate. The
    parts that the user allows become one fix, and each other part is a fix of its own.
    """
    scope = route.scope
    arguments = route.root.syntax.reader.arguments
    has_gate = any(re.search(rf"(?:^|[=,+]){GATE}", argument) for argument in arguments)
    can_add_gate = not has_gate and scope.has_version(_GATE_VERSION)
    will_have_gate = has_gate or (can_add_gate and "alpha-gate" in scope.allowed)

    forgetful = _receivers_that_forget(route, extension.storage)
    parts = [
        *_keep_offsets(route, extension, forgetful, will_have_gate=will_have_gate),
        *_resend_after_restart(forgetful),
    ]
    if route.receivers and can_add_gate:
        parts.append(_GATE_FIX)

    allowed_parts = [part for part in parts if set(part.choices) <= set(scope.allowed)]
    if allowed_parts:
        yield merge_fixes(allowed_parts)
    yield from (part for part in parts if part not in allowed_parts)


def _receivers_that_forget(route: CollectorRoute, storage: Storage) -> list[Setting]:
    """Return the receivers whose offsets will end with the pod, even after the fixes."""
    if storage.is_on_node:
        return []
    return [
        receiver
        for receiver in route.receivers
        if not _outlasts_pod(route.root, receiver["storage"].text(), storage)
    ]


def _starts_at_beginning(receiver: Setting) -> bool:
    return receiver["start_at"].text() == "beginning"


def _keep_offsets(
    route: CollectorRoute, extension: Extension, forgetful: list[Setting], *, will_have_gate: bool
) -> Iterator[Fix]:
    storage = extension.storage
    edits = []
    for receiver in route.receivers:
        if _is_durable_enough(route.root, receiver["storage"].text(), storage):
            continue

        # A receiver that reads whole files again loses nothing in a crash. With offsets it would,
        # unless the gate is on.
        gets_resend_fix = receiver in forgetful and "resend" in route.scope.allowed
        resends = _starts_at_beginning(receiver) or gets_resend_fix
        if resends and not will_have_gate:
            continue

        edits += receiver["storage"].set(extension.name)
        if storage.is_on_node and not resends:
            edits += receiver["start_at"].set("beginning")
    if not edits:
        return

    fix = Fix(
        "keep-offsets",
        RESTARTS,
        cause="The offsets do not outlast the process, "
        "so a new one does not go on where the old one stopped.",
        edits=tuple(edits),
        note="The first start sends the current log files once more." if storage.is_on_node else "",
    )
    yield extension.add_to(fix)


def _resend_after_restart(receivers: list[Setting]) -> Iterator[Fix]:
    edits = []
    for receiver in receivers:
        edits += receiver["start_at"].set("beginning", unless=_starts_at_beginning(receiver))
    if edits:
        yield Fix(
            "resend-after-restart",
            RESTARTS,
            cause="A new pod has no offsets, so it skips to the end of each file.",
            edits=tuple(edits),
            note="Each update then sends the current log files again. "
            "Lines whose file is gone are still lost.",
            choices=("resend",),
        )


def state_as_root(route: CollectorRoute) -> Iterator[Fix]:
    """Yield what running as root would add to the fixes that use an emptyDir."""
    storage = storage_as_root(route.scope)
    if not storage.is_on_node:
        return
    extension = choose_extension(route.root, storage)

    settings = [receiver["storage"] for receiver in route.receivers]
    settings += [queue.settings["storage"] for queue in editable_queues(route)]
    edits = []
    for setting in settings:
        if not _is_durable_enough(route.root, setting.text(), extension.storage):
            edits += setting.set(extension.name)

    if edits:
        cause = (
            "The offsets and the queue end with the pod, "
            "so an update loses the waiting lines and skips to the end of each file."
        )
        fix = Fix("state-on-node", UPDATES_WITHOUT_OUTAGE + UPDATES_IN_OUTAGE, cause, tuple(edits))
        yield extension.add_to(fix)
