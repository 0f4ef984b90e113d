"""Finds the fixes that keep the Collector's queues on disk, and chooses where its state goes.

An exporter's queue or a receiver keeps its state in the *storage extension* that its setting
`storage` names. The fixes reuse a `file_storage` extension of the config, or define a new one.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from lab.core.formatting import number
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.otel_collector_pipeline import CollectorRoute, storage_folder, type_of
from lab.shippers.fixes.rules.otel_collector_queue import (
    Queue,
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
        if extension_outlasts_pod(root, name, storage):
            folder = storage_folder(root["extensions"][name])
            return Extension(name, Storage(storage.container, folder))
    for name in names:
        if is_durable_enough(root, name, storage):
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


def is_durable_enough(root: Setting, extension_name: str, storage: Storage) -> bool:
    """Return whether an extension's state lasts as long as new state. No name means no state."""
    if type_of(extension_name) != "file_storage":
        return bool(extension_name)  # Other types of extension keep their state outside the pod.
    return storage.is_durable_enough(storage_folder(root["extensions"][extension_name]))


def extension_outlasts_pod(root: Setting, extension_name: str, storage: Storage) -> bool:
    """Return whether the next pod finds an extension's state. No name means no state."""
    if type_of(extension_name) != "file_storage":
        return bool(extension_name)
    return outlasts_pod(storage.container, storage_folder(root["extensions"][extension_name]))


def disk_queue(route: CollectorRoute, extension: Extension) -> Iterator[Fix]:
    """Yield the fix that puts each exporter's queue on disk, with enough room."""
    queues = editable_queues(route)
    edited_queues = [queue for queue in queues if _queue_edits(queue, extension)]
    if not edited_queues:
        return
    edits = [edit for queue in edited_queues for edit in _queue_edits(queue, extension)]
    used_names = dict.fromkeys(_extension_name_for(queue, extension) for queue in edited_queues)

    total = number(total_disk_bytes(route), "B")
    notes = [f"Each signal of each exporter has its own queue, and together they can take {total}."]
    for name in used_names:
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
        version_min=newest(queue.version_min(on_disk=True) for queue in edited_queues),
    )
    yield extension.add_to(fix) if extension.name in used_names else fix


def _queue_edits(queue: Queue, extension: Extension) -> list[ConfigEdit]:
    edits = queue.settings["storage"].set(extension.name, unless=_can_stay(queue, extension))
    edits += queue.enable_edits() + queue.size_edits(on_disk=True)
    if edits and queue.settings["wait_for_result"].flag():
        edits += queue.settings["wait_for_result"].set(False)
    return edits


def _extension_name_for(queue: Queue, extension: Extension) -> str:
    return queue.settings["storage"].text() if _can_stay(queue, extension) else extension.name


def _can_stay(queue: Queue, extension: Extension) -> bool:
    """Return whether a queue already has a storage extension that is as durable as this one."""
    name = queue.settings["storage"].text()
    return is_durable_enough(queue.scope.config.root, name, extension.storage)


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
        if not is_durable_enough(route.root, setting.text(), extension.storage):
            edits += setting.set(extension.name)

    if edits:
        cause = (
            "The offsets and the queue end with the pod, "
            "so an update loses the waiting lines and skips to the end of each file."
        )
        fix = Fix("state-on-node", UPDATES_WITHOUT_OUTAGE + UPDATES_IN_OUTAGE, cause, tuple(edits))
        yield extension.add_to(fix)
