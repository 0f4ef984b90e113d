"""Chooses the folder in which a fix keeps offsets and buffers, and the volume for it."""

import itertools
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace

from lab.logs.formats.settings import Settings
from lab.logs.inputs.container import Container
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.pod import state_on_node
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddVolume, Choice, Fix, PodEdit, SetSecurityContext

DISK_BUFFER_BYTES = 1_000_000_000
"""This was chosen because it lasts 2.5 hours at 100 KB a second, and is a small part of a node's disk."""
DISK_BUFFER_BYTES_MIN = 250_000_000
"""A user's own limit stays if it is at least this large. The scenario `backlog` needs about 100 MB."""


@dataclass(frozen=True, slots=True)
class Storage:
    """Describes the folder for new state.

    Args:
        container: the shipper's container.
        folder: the folder's path in the container.
        is_on_node: whether it outlasts the pod. Otherwise it is an emptyDir, which only outlasts the container.
        edits: the changes of the pod that provide it.
        choices: what the user must allow for them.
        note: what the user must know about it.
    """

    container: Container = field(repr=False)
    folder: str
    is_on_node: bool = True
    edits: tuple[PodEdit, ...] = ()
    choices: tuple[Choice, ...] = ()
    note: str = ""

    def keeps(self, path: str) -> bool:
        """Return whether state at this path lasts at least as long as it would in this folder."""
        return is_on_node(self.container, path) or (not self.is_on_node and _is_in_volume(self.container, path, "emptyDir"))

    def provide(self, fix: Fix, *, needed: bool = True) -> Fix:
        """Return the fix with the volume and its cost, if it needs this folder."""
        if not needed:
            return fix
        note = f"{fix.note} {self.note}".strip()
        return replace(fix, edits=(*fix.edits, *self.edits), choices=(*self.choices, *fix.choices), note=note)


def is_on_node(container: Container, path: str) -> bool:
    """Return whether the container can write to this path, and what it writes outlasts the pod."""
    return any(_is_in_volume(container, path, kind) for kind in ("hostPath", "persistentVolumeClaim"))


def choose_storage(config: ShipperConfig, allowed: Collection[Choice], *, image_is_root: bool, buffers: int = 1) -> Storage:
    """Return a folder of the node that the shipper can write to, or else an emptyDir with room for this many buffers."""
    container = config.container
    context = {**(container.pod.get("securityContext") or {}), **(container.spec.get("securityContext") or {})}
    is_root = context.get("runAsUser") == 0 or (context.get("runAsUser") is None and image_is_root and not context.get("runAsNonRoot"))
    state = [*config.settings.state_folders, *config.settings.state_files]
    own = _own_node_folders(config)
    used = [folder for folder in own if any(is_within(path, folder) for path in state)]
    if reusable := used or (own if is_root else []):
        note = f"Mount a folder of the node at {reusable[0]}, which the shipper's user can write to."
        return Storage(container, reusable[0], note=note if container.draft.kind == "config" else "")
    name = unused_name("shipper-state", (volume["name"] for volume in container.pod.get("volumes") or ()))
    folder = unused_name(f"/var/lib/{config.program}", (path for path, _, _ in container.mounts()))
    if not is_root and "root" not in allowed:
        # The kubelet evicts a pod whose emptyDir exceeds its limit, and a buffer's files are larger than its content.
        volume = AddVolume(name, folder, {"emptyDir": {"sizeLimit": f"{2 * max(buffers, 1)}Gi"}})
        note = "The state is in an emptyDir, which outlasts a crash but not an update, because only root can write to a new hostPath."
        return Storage(container, folder, is_on_node=False, edits=(volume,), note=note)
    on_node = f"/var/lib/{container.workload['metadata']['name']}-state"
    edits: list[PodEdit] = [AddVolume(name, folder, {"hostPath": {"path": on_node, "type": "DirectoryOrCreate"}})]
    if not is_root:
        edits += [SetSecurityContext("runAsUser", 0), *([SetSecurityContext("runAsNonRoot", False)] if context.get("runAsNonRoot") else [])]
    return Storage(
        container, folder, edits=tuple(edits), choices=() if is_root else ("root",), note=f"The state is in the node's {on_node}."
    )


def _is_in_volume(container: Container, path: str, kind: str) -> bool:
    _, mount, volume = container.mount_of(path)
    return bool(path) and kind in volume and not mount.get("readOnly")


def _own_node_folders(config: ShipperConfig) -> list[str]:
    """Return where the container mounts writable folders of the node that hold neither logs nor the node's own files."""
    container = config.container
    private = state_on_node(container, Settings(state_folders=config.settings.state_folders))
    return sorted(
        path
        for path, mount, volume in container.mounts()
        if container.node_path(path) in private
        and not mount.get("readOnly")
        and volume["hostPath"].get("type") in (None, "", "Directory", "DirectoryOrCreate")
        and not any(is_within(pattern, path) for pattern in config.settings.log_patterns)
    )


def unused_name(name: str, taken: Iterable[str]) -> str:
    """Return the name, with a number if it is taken."""
    names = set(taken)
    return next(one for one in itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2))) if one not in names)
