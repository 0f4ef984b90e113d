"""Chooses the folder in which a fix keeps offsets and buffers, and the volume for it."""

import itertools
import math
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from lab.logs.formats.settings import Settings
from lab.logs.formats.text import section
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import dns_label
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.pod import state_on_node
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddVariable, AddVolume, Choice, Fix, PodEdit, SetSecurityContext
from lab.shippers.fixes.rules.scope import Scope

DISK_BUFFER_BYTES = 1_000_000_000
"""This was chosen because it lasts 2.5 hours at 100 KB a second, and is a small part of a node's disk."""
DISK_BUFFER_BYTES_MIN = 250_000_000
"""The lab suggests raising a user's own limit if it is below this. The scenario `backlog` needs about 100 MB."""
STATE_ON_NODE = "/var/lib/log-shipper"
_RELEASE_LABEL = "app.kubernetes.io/instance"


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


def choose_storage(scope: Scope, *, image_is_root: bool, buffers_bytes: float = DISK_BUFFER_BYTES) -> Storage:
    """Return a folder of the node that the shipper can write to, or else an emptyDir with room for buffers of this total size."""
    config, container = scope.config, scope.config.container
    context = {**(container.pod.get("securityContext") or {}), **(container.spec.get("securityContext") or {})}
    is_root = context.get("runAsUser") == 0 or (context.get("runAsUser") is None and image_is_root and not context.get("runAsNonRoot"))
    state = [*config.settings.state_folders, *config.settings.state_files]
    own, obstacle = _own_node_folders(config), _obstacle(scope)
    used = [folder for folder in own if any(is_within(path, folder) for path in state)]
    if not obstacle and (reusable := used or (own if is_root else [])):
        note = f"Mount a folder of the node at {reusable[0]}, which the shipper's user can write to, and which no other release uses."
        return Storage(container, reusable[0], note=note if container.draft.kind == "config" else "")
    name = unused_name("shipper-state", (volume["name"] for volume in container.pod.get("volumes") or ()))
    folder = unused_name(f"/var/lib/{config.program}", (path for path, _, _ in container.mounts()))
    if obstacle or (not is_root and "root" not in scope.allowed):
        # The kubelet evicts a pod whose emptyDir exceeds its limit, and a buffer's files are larger than its content.
        volume = AddVolume(name, folder, {"emptyDir": {"sizeLimit": f"{max(math.ceil(2 * buffers_bytes / 1e9), 2)}Gi"}})
        reason = obstacle or "only root can write to a new hostPath"
        note = f"The state is in an emptyDir, which outlasts a crash but not an update, because {reason}."
        return Storage(container, folder, is_on_node=False, edits=(volume,), note=note)
    edits, note = _private_folder(config, name, folder)
    if not is_root:
        edits += [SetSecurityContext("runAsUser", 0), *([SetSecurityContext("runAsNonRoot", False)] if context.get("runAsNonRoot") else [])]
    return Storage(container, folder, edits=tuple(edits), choices=() if is_root else ("root",), note=note)


def storage_as_root(scope: Scope) -> Storage:
    """Return the folder that the shipper could have as root. It is still an emptyDir if something else rules out the node."""
    return choose_storage(replace(scope, allowed=["root"]), image_is_root=scope.config.program == "fluent-bit")


def _obstacle(scope: Scope) -> str:
    """Return a clause that says why new state must not be on the node, or an empty text."""
    surge = section(scope.config.container.workload, "spec", "updateStrategy", "rollingUpdate").get("maxSurge") or 0
    if str(surge).removesuffix("%") != "0":
        return "with `maxSurge` the old and the new pod would open the same files on the node"
    return "of --empty-dir" if scope.empty_dir else ""


def _private_folder(config: ShipperConfig, name: str, mount_path: str) -> tuple[list[PodEdit], str]:
    """Return the edits and the note for a folder that no other release has. A shipper sends all lines that it finds in its buffer."""
    container = config.container
    workload = container.workload["metadata"]["name"]
    if config.is_named:
        path, fields = f"{STATE_ON_NODE}/{container.namespace}/{workload}", {}
    else:  # The same values may be installed several times, so the kubelet fills in the names.
        release = container.draft.release
        guess = release.name if release and release.is_name_guessed else ""
        folder = dns_label(f"{config.program}-{workload.replace(guess, '')}") if guess else workload
        path, fields = f"{STATE_ON_NODE}/{folder}", {"STATE_NAMESPACE": "metadata.namespace"}
        if label := _release_label(container, guess):
            fields["STATE_RELEASE"] = f"metadata.labels['{label}']"
    subfolder = "/".join(f"$({variable})" for variable in fields)
    edits: list[PodEdit] = [AddVariable({"name": key, "valueFrom": {"fieldRef": {"fieldPath": value}}}) for key, value in fields.items()]
    edits.append(AddVolume(name, mount_path, {"hostPath": {"path": path, "type": "DirectoryOrCreate"}}, subfolder))
    return edits, f"The state is in the node's {f'{path}/{subfolder}'.rstrip('/')}. If your cluster forbids a hostPath, use --empty-dir."


def _release_label(container: Container, guessed_name: str) -> str:
    """Return the key of a label of the pod that tells one release from another, or an empty text."""
    if _RELEASE_LABEL in section(container.workload, "spec", "template", "metadata", "labels"):
        return _RELEASE_LABEL
    labels = section(container.workload, "spec", "selector", "matchLabels")
    return max((key for key in labels if guessed_name and guessed_name in str(labels[key])), key=lambda key: "release" in key, default="")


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
