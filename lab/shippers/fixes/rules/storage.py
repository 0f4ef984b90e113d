"""Chooses the folder in which a fix keeps the shipper's *state*: its offsets and its buffers.

The best place is a folder of the node that the pod already mounts. Next comes a new hostPath, to
which only root can write. The last resort is an emptyDir, which outlasts a crash of the container
but not an update of the pod.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from lab.deployments.formats.settings import Settings
from lab.deployments.formats.text import section
from lab.deployments.inputs.adaptation.pod import state_on_node
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.globs import is_within
from lab.logs.pod_specs import Object
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddVolume, Choice, Fix, PodEdit, SetSecurityContext
from lab.shippers.fixes.rules.node_folder import private_node_folder
from lab.shippers.fixes.rules.scope import EditScope

DISK_BUFFER_BYTES = 1_000_000_000
"""This lasts 2.5 hours at 100 KB a second, and is a small part of a node's disk."""
DISK_BUFFER_BYTES_MIN = 250_000_000
"""The lab suggests raising a smaller limit. The scenario `backlog` needs about 100 MB."""
_EMPTY_DIR_GI_MIN = 2
_FILE_BYTES_PER_CONTENT_BYTE = 2
"""A buffer's files are larger than its content, and a pod that overfills an emptyDir is evicted."""
_FOLDER_TYPES = (None, "", "Directory", "DirectoryOrCreate")  # A hostPath's type is optional.


@dataclass(frozen=True, slots=True)
class Storage:
    """Describes the folder for new state.

    Args:
        folder: the folder's path in the container.
        is_on_node: whether the folder outlasts the pod. Otherwise it is an emptyDir.
        edits: the changes of the pod that provide the folder.
        choices: what the user must allow for these changes.
    """

    container: Container = field(repr=False)
    folder: str
    is_on_node: bool = True
    edits: tuple[PodEdit, ...] = ()
    choices: tuple[Choice, ...] = ()
    note: str = ""

    def is_durable_enough(self, path: str) -> bool:
        """Return whether state at a path lasts at least as long as it would in this folder."""
        if outlasts_pod(self.container, path):
            return True
        return not self.is_on_node and _is_in_writable_volume(self.container, path, "emptyDir")

    def add_to(self, fix: Fix) -> Fix:
        """Return a fix that needs this folder, with the folder's edits, choices and note."""
        return replace(
            fix,
            edits=(*fix.edits, *self.edits),
            choices=(*self.choices, *fix.choices),
            note=f"{fix.note} {self.note}".strip(),
        )


def outlasts_pod(container: Container, path: str) -> bool:
    """Return whether the container can write to a path, and the next pod finds the files there."""
    kinds = ("hostPath", "persistentVolumeClaim")
    return any(_is_in_writable_volume(container, path, kind) for kind in kinds)


def _is_in_writable_volume(container: Container, path: str, kind: str) -> bool:
    mount = container.mount_of(path)
    return bool(path) and kind in mount.volume and not mount.entry.get("readOnly")


def choose_storage(scope: EditScope, *, buffers_bytes: float = DISK_BUFFER_BYTES) -> Storage:
    """Return the best folder for new state. An emptyDir gets room for `buffers_bytes`."""
    config = scope.config
    if reason := _why_not_on_node(scope):
        return _new_empty_dir(config, buffers_bytes, reason)
    if folder := _reusable_folder(config):
        return _existing_folder(config.container, folder)
    if _runs_as_root(config):
        return _new_host_path(config)
    if "root" in scope.allowed:
        return _with_root_user(_new_host_path(config))
    return _new_empty_dir(config, buffers_bytes, "because only root can write to a new hostPath")


def storage_as_root(scope: EditScope) -> Storage:
    """Return the folder that the shipper could have as root, which may still be an emptyDir."""
    return choose_storage(replace(scope, allowed=["root"]))


def _why_not_on_node(scope: EditScope) -> str | None:
    if _has_surge(scope.config.container.workload):
        return (
            "because with `maxSurge` the old and the new pod would open the same files on the node"
        )
    return "because of --empty-dir" if scope.empty_dir else None


def _has_surge(daemon_set: Object) -> bool:
    surge = section(daemon_set, "spec", "updateStrategy", "rollingUpdate").get("maxSurge") or 0
    return str(surge).removesuffix("%") != "0"


def _runs_as_root(config: ShipperConfig) -> bool:
    context = _security_context(config.container)
    if context.get("runAsUser") is not None:
        return bool(context["runAsUser"] == 0)
    # Of the programs with rules, only Fluent Bit has an image that runs as root by default.
    return config.program == "fluent-bit" and not context.get("runAsNonRoot")


def _with_root_user(storage: Storage) -> Storage:
    edits = [SetSecurityContext("runAsUser", 0)]
    if _security_context(storage.container).get("runAsNonRoot"):
        edits.append(SetSecurityContext("runAsNonRoot", False))
    return replace(storage, edits=(*storage.edits, *edits), choices=("root",))


def _security_context(container: Container) -> Object:
    of_pod = container.pod.get("securityContext") or {}
    of_container = container.spec.get("securityContext") or {}
    return {**of_pod, **of_container}


def _reusable_folder(config: ShipperConfig) -> str | None:
    """Return the path in the container of a folder of the node that the shipper can write to.

    The lab knows that it can if it already keeps state there, or if it runs as root.
    """
    folders = _private_mount_paths(config)
    state_paths = [*config.settings.state_folders, *config.settings.state_files]
    for folder in folders:
        if any(is_within(path, folder) for path in state_paths):
            return folder
    return folders[0] if folders and _runs_as_root(config) else None


def _private_mount_paths(config: ShipperConfig) -> list[str]:
    """Return the writable mounts of the node that hold neither logs nor the node's own files."""
    container = config.container
    private_node_paths = state_on_node(
        container, Settings(state_folders=config.settings.state_folders)
    )

    folders = []
    for mount in container.mounts():
        if container.node_path(mount.path) not in private_node_paths or mount.entry.get("readOnly"):
            continue
        holds_logs = any(is_within(pattern, mount.path) for pattern in config.settings.log_patterns)
        if mount.volume["hostPath"].get("type") in _FOLDER_TYPES and not holds_logs:
            folders.append(mount.path)
    return sorted(folders)


def _existing_folder(container: Container, folder: str) -> Storage:
    is_bare_config = container.draft.kind == "config"
    if not is_bare_config:
        return Storage(container, folder)

    # For a config without manifests, the lab makes up a pod. The real one may lack this mount.
    note = (
        f"Mount a folder of the node at {folder}, which the shipper's user can write to, "
        "and which no other release uses."
    )
    return Storage(container, folder, note=note)


def _new_empty_dir(config: ShipperConfig, buffers_bytes: float, reason: str) -> Storage:
    size_gb = math.ceil(_FILE_BYTES_PER_CONTENT_BYTE * buffers_bytes / 1e9)
    size_gi = max(size_gb, _EMPTY_DIR_GI_MIN)  # A Gi is a little more than a GB.
    volume = _new_volume(config, {"emptyDir": {"sizeLimit": f"{size_gi}Gi"}})
    note = f"The state is in an emptyDir, which outlasts a crash but not an update, {reason}."
    return Storage(
        config.container, volume.mount_path, is_on_node=False, edits=(volume,), note=note
    )


def _new_host_path(config: ShipperConfig) -> Storage:
    on_node = private_node_folder(config)
    source = {"hostPath": {"path": on_node.host_path, "type": "DirectoryOrCreate"}}
    volume = replace(_new_volume(config, source), subfolder=on_node.subfolder)
    note = (
        f"The state is in the node's {on_node.full_path}. "
        "If your cluster forbids a hostPath, use --empty-dir."
    )
    return Storage(
        config.container, volume.mount_path, edits=(*on_node.variables(), volume), note=note
    )


def _new_volume(config: ShipperConfig, source: Object) -> AddVolume:
    container = config.container
    names = [volume["name"] for volume in container.pod.get("volumes") or ()]
    paths = [mount.path for mount in container.mounts()]
    mount_path = unused_name(f"/var/lib/{config.program}", paths)
    return AddVolume(unused_name("shipper-state", names), mount_path, source)


def unused_name(name: str, taken: Iterable[str]) -> str:
    """Return the name if it is free, and else the first free one of `name-2`, `name-3`, ..."""
    taken = set(taken)
    candidate = name
    number = 1
    while candidate in taken:
        number += 1
        candidate = f"{name}-{number}"
    return candidate
