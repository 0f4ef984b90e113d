"""Chooses the folder in which a fix keeps its *state*, which is the offsets and the buffers.

The best place is a folder of the node that the pod already has. Next comes a new hostPath, to
which only root can write. The last resort is an emptyDir, which outlasts a crash of the container
but not an update of the pod.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from lab.logs.deployment import Object
from lab.logs.formats.settings import Settings
from lab.logs.formats.text import section
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import dns_label
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.pod import state_on_node
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import (
    AddVariable,
    AddVolume,
    Choice,
    Fix,
    PodEdit,
    SetSecurityContext,
)
from lab.shippers.fixes.rules.scope import EditScope

DISK_BUFFER_BYTES = 1_000_000_000
"""Chosen: this lasts 2.5 hours at 100 KB a second, and is a small part of a node's disk."""
DISK_BUFFER_BYTES_MIN = 250_000_000
"""The lab suggests raising a smaller limit. The scenario `backlog` needs about 100 MB."""
STATE_ON_NODE = "/var/lib/log-shipper"
_RELEASE_LABEL = "app.kubernetes.io/instance"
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
    _, mount, volume = container.mount_of(path)
    return bool(path) and kind in volume and not mount.get("readOnly")


def choose_storage(
    scope: EditScope, *, image_is_root: bool, buffers_bytes: float = DISK_BUFFER_BYTES
) -> Storage:
    """Return the best folder for new state. An emptyDir gets room for `buffers_bytes`."""
    config = scope.config
    container = config.container
    context = _security_context(container)
    if context.get("runAsUser") is None:
        is_root = image_is_root and not context.get("runAsNonRoot")
    else:
        is_root = context["runAsUser"] == 0

    obstacle = _why_not_on_node(scope)
    if not obstacle and (folder := _reusable_folder(config, is_root=is_root)):
        if container.draft.kind != "config":
            return Storage(container, folder)
        # For a config alone, the pod is the lab's. The user's own may lack this mount.
        note = (
            f"Mount a folder of the node at {folder}, which the shipper's user can write to, "
            "and which no other release uses."
        )
        return Storage(container, folder, note=note)

    volumes = container.pod.get("volumes") or ()
    name = unused_name("shipper-state", [volume["name"] for volume in volumes])
    folder = unused_name(f"/var/lib/{config.program}", [path for path, _, _ in container.mounts()])
    if obstacle or not (is_root or "root" in scope.allowed):
        reason = obstacle or "only root can write to a new hostPath"
        return _new_empty_dir(container, name, folder, buffers_bytes, reason)

    storage = _new_host_path(config, name, folder)
    if is_root:
        return storage
    root_edits = [SetSecurityContext("runAsUser", 0)]
    if context.get("runAsNonRoot"):
        root_edits.append(SetSecurityContext("runAsNonRoot", False))
    return replace(storage, edits=(*storage.edits, *root_edits), choices=("root",))


def storage_as_root(scope: EditScope) -> Storage:
    """Return the folder that the shipper could have as root, which may still be an emptyDir."""
    image_is_root = scope.config.program == "fluent-bit"
    return choose_storage(replace(scope, allowed=["root"]), image_is_root=image_is_root)


def _security_context(container: Container) -> Object:
    of_pod = container.pod.get("securityContext") or {}
    of_container = container.spec.get("securityContext") or {}
    return {**of_pod, **of_container}


def _why_not_on_node(scope: EditScope) -> str:
    """Return the words after "because" if new state must not be on the node, or an empty text."""
    update = section(scope.config.container.workload, "spec", "updateStrategy", "rollingUpdate")
    surge = update.get("maxSurge") or 0
    if str(surge).removesuffix("%") != "0":
        return "with `maxSurge` the old and the new pod would open the same files on the node"
    return "of --empty-dir" if scope.empty_dir else ""


def _reusable_folder(config: ShipperConfig, *, is_root: bool) -> str | None:
    """Return a mounted folder of the node to which the shipper is known to be able to write."""
    folders = _private_node_folders(config)
    state_paths = [*config.settings.state_folders, *config.settings.state_files]
    for folder in folders:
        if any(is_within(path, folder) for path in state_paths):
            return folder
    return folders[0] if is_root and folders else None


def _private_node_folders(config: ShipperConfig) -> list[str]:
    """Return the writable mounts of the node that hold neither logs nor the node's own files."""
    container = config.container
    private_paths = state_on_node(container, Settings(state_folders=config.settings.state_folders))

    folders = []
    for path, mount, volume in container.mounts():
        if container.node_path(path) not in private_paths or mount.get("readOnly"):
            continue
        holds_logs = any(is_within(pattern, path) for pattern in config.settings.log_patterns)
        if volume["hostPath"].get("type") in _FOLDER_TYPES and not holds_logs:
            folders.append(path)
    return sorted(folders)


def _new_empty_dir(
    container: Container, name: str, folder: str, buffers_bytes: float, reason: str
) -> Storage:
    # The kubelet evicts a pod whose emptyDir exceeds its limit, and a buffer's files are larger
    # than its content.
    size_gi = max(math.ceil(2 * buffers_bytes / 1e9), 2)
    volume = AddVolume(name, folder, {"emptyDir": {"sizeLimit": f"{size_gi}Gi"}})
    note = (
        f"The state is in an emptyDir, which outlasts a crash but not an update, because {reason}."
    )
    return Storage(container, folder, is_on_node=False, edits=(volume,), note=note)


def _new_host_path(config: ShipperConfig, name: str, folder: str) -> Storage:
    """Return a folder for this release alone, since a shipper sends any buffer that it finds."""
    container = config.container
    workload = container.workload["metadata"]["name"]
    pod_field_by_variable = {}
    if config.is_named:
        node_path = f"{STATE_ON_NODE}/{container.namespace}/{workload}"
    else:
        # The same values may be installed several times, so the kubelet fills in the names.
        release = container.draft.release
        guessed_name = release.name if release and release.is_name_guessed else ""
        if guessed_name:
            workload = dns_label(f"{config.program}-{workload.replace(guessed_name, '')}")
        node_path = f"{STATE_ON_NODE}/{workload}"

        pod_field_by_variable["STATE_NAMESPACE"] = "metadata.namespace"
        if label := _release_label_key(container, guessed_name):
            pod_field_by_variable["STATE_RELEASE"] = f"metadata.labels['{label}']"

    variables = [
        AddVariable({"name": variable, "valueFrom": {"fieldRef": {"fieldPath": pod_field}}})
        for variable, pod_field in pod_field_by_variable.items()
    ]
    subfolder = "/".join(f"$({variable})" for variable in pod_field_by_variable)
    source = {"hostPath": {"path": node_path, "type": "DirectoryOrCreate"}}
    volume = AddVolume(name, folder, source, subfolder)

    full_path = f"{node_path}/{subfolder}".rstrip("/")
    note = (
        f"The state is in the node's {full_path}. "
        "If your cluster forbids a hostPath, use --empty-dir."
    )
    return Storage(container, folder, edits=(*variables, volume), note=note)


def _release_label_key(container: Container, guessed_name: str) -> str:
    """Return the key of a pod's label that tells one release from another, or an empty text."""
    if _RELEASE_LABEL in section(container.workload, "spec", "template", "metadata", "labels"):
        return _RELEASE_LABEL
    if not guessed_name:
        return ""

    selector = section(container.workload, "spec", "selector", "matchLabels")
    keys = [key for key, value in selector.items() if guessed_name in str(value)]
    return max(keys, key=lambda key: "release" in key, default="")


def unused_name(name: str, taken: Iterable[str]) -> str:
    """Return the name if it is free, and else the first free one of `name-2`, `name-3`, ..."""
    taken = set(taken)
    candidate = name
    number = 1
    while candidate in taken:
        number += 1
        candidate = f"{name}-{number}"
    return candidate
