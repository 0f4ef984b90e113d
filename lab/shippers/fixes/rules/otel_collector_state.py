"""Finds the fixes that keep the Collector's queues on disk, and chooses where its state goes.

An exporter's queue or a receiver keeps its state in the *storage extension* that its setting
`storage` names. The fixes reuse a `file_storage` extension of the config, or define a new one.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial

from lab.core.formatting import number
from lab.deployments.formats.tree import ConfigEdit, Setting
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

_FSYNC_NOTE = (
    "Your config turns `fsync` off, so a power loss can damage the file, "
    "and the Collector then does not start."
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
    started_names = root["service"]["extensions"].texts()
    names = [name for name in started_names if type_of(name) == "file_storage"]
    for name in names:
        if extension_outlasts_pod(root, name, storage):
            folder = storage_folder(root["extensions"][name])
            return Extension(name, Storage(storage.container, folder, is_on_node=True))
    for name in names:
        if extension_is_as_durable(root, name, storage):
            return Extension(name, storage)
    return _new_extension(root, storage)


def _new_extension(root: Setting, storage: Storage) -> Extension:
    name = "file_storage"
    taken_names = [str(key) for key in root["extensions"].children]
    if name in taken_names:
        name = unused_name("file_storage/state", taken_names)

    settings = root["extensions"][name]
    edits = settings["directory"].set(storage.folder)
    # Without fsync, a power loss can damage the file, and the Collector then crashes at each start.
    edits += settings["fsync"].set(True)
    started = root["service"]["extensions"]
    edits.append(ConfigEdit(started.file, "append", started.path, name))
    return Extension(name, storage, tuple(edits))


def extension_is_as_durable(root: Setting, name: str, storage: Storage) -> bool:
    """Return whether an extension's state lasts at least as long as it would in `storage`."""
    return _keeps_state(root, name, storage.is_durable_enough)


def extension_outlasts_pod(root: Setting, name: str, storage: Storage) -> bool:
    """Return whether the next pod finds an extension's state."""
    return _keeps_state(root, name, partial(outlasts_pod, storage.container))


def _keeps_state(root: Setting, name: str, is_safe_folder: Callable[[str], bool]) -> bool:
    if not name:  # The component has no `storage`.
        return False
    if type_of(name) != "file_storage":  # Other types keep their state outside the pod.
        return True
    return is_safe_folder(storage_folder(root["extensions"][name]))


def disk_queue(route: CollectorRoute, extension: Extension) -> Iterator[Fix]:
    """Yield the fix that puts each exporter's queue on disk, with enough room."""
    queues = editable_queues(route)
    edits = []
    edited_queues = []
    for queue in queues:
        if queue_edits := _queue_edits(queue, extension):
            edits += queue_edits
            edited_queues.append(queue)
    if not edits:
        return

    used_names = dict.fromkeys(_extension_name_for(queue, extension) for queue in edited_queues)
    file_storages = [
        route.root["extensions"][name] for name in used_names if type_of(name) == "file_storage"
    ]
    for settings in file_storages:
        edits += _file_storage_edits(settings, extension.storage)

    # A queue that needs no edit can still be the first to lose lines, so the limits cover all.
    fix = Fix(
        "disk-queue",
        (*FULL_BUFFER, "outage", *RESTARTS),
        cause="The exporter's queue is in memory or small, so a restart empties it, "
        "and a full queue drops lines or stops the reading.",
        edits=tuple(edits),
        note=_disk_queue_note(route, file_storages),
        buffer_bytes=int(min(queue.disk_bytes() for queue in queues)),
        outage_limits=tuple(limit for queue in queues for limit in outage_limits(queue)),
        version_min=newest(queue.version_min(on_disk=True) for queue in edited_queues),
    )
    yield extension.add_to(fix) if extension.name in used_names else fix


def _disk_queue_note(route: CollectorRoute, file_storages: list[Setting]) -> str:
    room = number(total_disk_bytes(route), "B")
    notes = [f"Each signal of each exporter has its own queue, and together they can take {room}."]
    notes += [_FSYNC_NOTE for item in file_storages if _turns_fsync_off(item)]
    return " ".join([*notes, full_queue_note(route)])


def _turns_fsync_off(settings: Setting) -> bool:
    return settings["fsync"].exists and not settings["fsync"].flag()


def _queue_edits(queue: Queue, extension: Extension) -> list[ConfigEdit]:
    edits = queue.settings["storage"].set(
        extension.name, unless=_keeps_its_extension(queue, extension)
    )
    edits += queue.enable_edits() + queue.size_edits(on_disk=True)
    # The Collector does not support `wait_for_result` for a queue on disk.
    if edits and queue.settings["wait_for_result"].flag():
        edits += queue.settings["wait_for_result"].set(False)
    return edits


def _extension_name_for(queue: Queue, extension: Extension) -> str:
    return (
        queue.settings["storage"].text()
        if _keeps_its_extension(queue, extension)
        else extension.name
    )


def _keeps_its_extension(queue: Queue, extension: Extension) -> bool:
    """Return whether a queue already has a storage extension that is as durable as this one."""
    name = queue.settings["storage"].text()
    return extension_is_as_durable(queue.scope.config.root, name, extension.storage)


def _file_storage_edits(settings: Setting, storage: Storage) -> list[ConfigEdit]:
    """Return the edits that prepare a `file_storage` extension to hold a queue."""
    is_new = not settings.places  # No file defines this extension yet.
    edits = []

    # Without compaction, the file would keep its largest size.
    compaction = settings["compaction"]
    if not compaction["on_rebound"].flag() and not settings["max_size"].exists:
        default_folder = storage.folder if is_new else storage_folder(settings)
        edits += compaction["on_rebound"].set(True)
        edits += compaction["directory"].add(settings["directory"].value or default_folder)

    # A new extension has `fsync` from its definition, and a user's own value stays.
    if not is_new and not settings["fsync"].exists:
        edits += settings["fsync"].set(True)
    return edits


def state_as_root(route: CollectorRoute) -> Iterator[Fix]:
    """Yield the fix that moves the state from an emptyDir to the node, which needs root."""
    storage = storage_as_root(route.scope)
    if not storage.is_on_node:
        return
    extension = choose_extension(route.root, storage)

    settings = [receiver["storage"] for receiver in route.receivers]
    settings += [queue.settings["storage"] for queue in editable_queues(route)]
    edits = []
    for setting in settings:
        if not extension_is_as_durable(route.root, setting.text(), extension.storage):
            edits += setting.set(extension.name)

    if edits:
        cause = (
            "The offsets and the queue end with the pod, "
            "so an update loses the waiting lines and skips to the end of each file."
        )
        fix = Fix("state-on-node", UPDATES_WITHOUT_OUTAGE + UPDATES_IN_OUTAGE, cause, tuple(edits))
        yield extension.add_to(fix)
