"""Shows a container's files as its program would see them, and adds the files of the lab.

No container runs while an input is read. The files are worked out from the pod's mounts and
volumes, and from the ConfigMaps and Secrets in the *draft*, which holds the user's objects and is
changed in place. The files of the image are unknown.

A `Key` names one entry of a ConfigMap or a Secret, by the object's `kind` and `name` and its `key`.
"""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from lab.deployments.formats.text import TextFile
from lab.deployments.inputs.objects.draft import Draft, Key, pod_spec, text_field
from lab.deployments.inputs.objects.globs import is_within, matches
from lab.logs.pod_specs import Object

SERVICE_ACCOUNT_FILES = "/secrets/kubernetes.io/"
"""This is a part of each path at which Kubernetes mounts its own token and CA certificate."""


class Mount(NamedTuple):
    """Holds a mount's path in the container, its entry in `volumeMounts`, and its volume."""

    path: str
    entry: Object
    volume: Object

    @property
    def sub_path(self) -> str:
        """Return the part of the volume that is mounted, or an empty text for all of it."""
        return str(self.entry.get("subPath", ""))

    def path_in_volume(self, path: str) -> str:
        """Translate a path in the container: with a mount at /etc/app, /etc/app/a/b gives a/b."""
        below_mount = posixpath.relpath(path, self.path or "/")
        return posixpath.normpath(posixpath.join(self.sub_path, below_mount))

    def path_in_container(self, file: str) -> str | None:
        """Return where a file of the volume appears, or None if it is outside the `sub_path`.

        With the sub-path `a` at /etc/app, the file a/b appears as /etc/app/b.
        """
        if not is_within(f"/{file}", f"/{self.sub_path}"):
            return None
        return posixpath.normpath(f"{self.path}/{file.removeprefix(self.sub_path)}")


_NO_MOUNT = Mount(path="", entry={}, volume={})
"""This stands for the image's own file system, which has no volume."""


class Projection(NamedTuple):
    """Names a Secret or a ConfigMap in a volume.

    `keys_by_file` has the volume's `items`, such as `{"tls/ca.pem": "ca"}`. Without any, each key
    is mounted as a file of the same name.
    """

    kind: str
    name: str
    keys_by_file: dict[str, str]


@dataclass(slots=True, repr=False)
class Container:
    """Gives access to one container of a workload. `spec` is the container's entry in the pod."""

    draft: Draft
    workload: Object
    spec: Object

    @property
    def namespace(self) -> str:
        return str(self.workload["metadata"]["namespace"])

    @property
    def pod(self) -> Object:
        return pod_spec(self.workload)

    @property
    def is_in_daemon_set(self) -> bool:
        return bool(self.workload["kind"] == "DaemonSet")

    @property
    def command_line(self) -> list[str]:
        return [*self.spec.get("command", ()), *self.spec.get("args", ())]

    def env_without(self, *names: str) -> list[Object]:
        return [entry for entry in self.spec.get("env", ()) if entry["name"] not in names]

    def entries(self, kind: str, name: str) -> dict[str, str]:
        """Return a copy of the text values of a Secret or a ConfigMap. A missing one has none."""
        item = self.draft.find(kind, self.namespace, name) or {}
        return dict(item.get(text_field(kind), {}))

    def text_of(self, key: Key) -> str:
        return self.entries(key.kind, key.name).get(key.key, "")

    def store(self, key: Key, value: str) -> None:
        """Set a value of a Secret or a ConfigMap, and note that the lab has supplied it."""
        self.draft.ensure_entries(key.kind, self.namespace, key.name)[key.key] = value
        self.draft.supplied.add(key)

    def mounts(self) -> list[Mount]:
        """Return the mounts, beginning with the deepest path."""
        volumes = {volume["name"]: volume for volume in self.pod.get("volumes", ())}
        mounts = [
            Mount(posixpath.normpath(entry["mountPath"]), entry, volumes.get(entry["name"], {}))
            for entry in self.spec.get("volumeMounts", ())
        ]
        return sorted(mounts, key=lambda mount: -len(mount.path))

    def mount_of(self, path: str) -> Mount:
        """Return the deepest mount that holds a path. If there is none, return `_NO_MOUNT`."""
        for mount in self.mounts():
            if is_within(path, mount.path):
                return mount
        return _NO_MOUNT

    def node_path(self, path: str) -> str | None:
        """Return the path on the node that a path in the container leads to, if there is one."""
        mount = self.mount_of(path)
        if "hostPath" not in mount.volume:
            return None

        node_folder = mount.volume["hostPath"]["path"]
        return posixpath.normpath(posixpath.join(node_folder, mount.path_in_volume(path)))

    def add_mount(self, path: str, source: Object, **options: str | bool) -> None:
        """Mount a new volume, such as `{"emptyDir": {}}`, in place of any mount at this path."""
        volumes = self.pod.setdefault("volumes", [])
        name = f"lab-{len(volumes)}"
        volumes.append({"name": name, **source})

        # A folder is listed before the mounts inside it.
        kept = [mount.entry for mount in reversed(self.mounts()) if mount.path != path]
        self.spec["volumeMounts"] = [*kept, {"name": name, "mountPath": path, **options}]

    def keys_by_path(self) -> dict[str, Key]:
        """Return the key behind each file from a Secret or a ConfigMap, by the file's path."""
        keys = {}
        # The deepest mount comes last, because its files hide those of the mounts above it.
        for mount in reversed(self.mounts()):
            for file, key in self._files_of(mount.volume):
                if path := mount.path_in_container(file):
                    keys[path] = key
        return keys

    def _files_of(self, volume: Object) -> Iterator[tuple[str, Key]]:
        for kind, name, items in projections(volume):
            keys_by_file = items or {key: key for key in self.entries(kind, name)}
            for file, key in keys_by_file.items():
                yield file, Key(kind, name, key)

    def find(self, pattern: str) -> list[TextFile]:
        """Return the files from Secrets and ConfigMaps that match a path or a glob pattern."""
        files = []
        for path, key in sorted(self.keys_by_path().items()):
            if not matches(pattern, path):
                continue
            text = self.entries(key.kind, key.name).get(key.key)
            if text is not None:
                label = self.draft.file_labels.get(path, f"{key.key} in the {key.kind} {key.name}")
                files.append(TextFile(path, label, text))
        return files

    def files(self) -> list[TextFile]:
        return self.find("/**")

    def may_be_in_image(self, path: str) -> bool:
        """Return whether no Secret or ConfigMap hides the image's own file at this path."""
        return not projections(self.mount_of(path).volume)

    def missing_object(self, path: str) -> str:
        """Name the object that is mounted at a path but not in the input ("Secret tls"), or ""."""
        for kind, name, _ in projections(self.mount_of(path).volume):
            if self.draft.find(kind, self.namespace, name) is None:
                return f"{kind} {name}"
        return ""

    def provide_file(self, path: str, content: str) -> None:
        """Let the container find this content at a path.

        The content goes into the Secret or ConfigMap that is mounted there, if it can. Otherwise it
        goes into the lab's own Secret, which joins the volume around the path or gets a new mount.
        """
        mount = self.mount_of(path)
        path_in_volume = mount.path_in_volume(path)
        if key := self.keys_by_path().get(path) or _key_for_new_file(mount.volume, path_in_volume):
            self.store(key, content)
            return

        path_as_key = re.sub(r"[^\w.-]", "-", path, flags=re.ASCII)[-200:]  # A key's limit is 253.
        lab_key = Key("Secret", self.draft.lab_secret_name, f"file{path_as_key}")
        self.store(lab_key, content)

        is_inside_mount = mount.path != path  # Otherwise the new mount replaces the old one.
        if is_inside_mount and _may_replace_with_projected(mount):
            # A file cannot be mounted inside a read-only volume, so the volume gets the file.
            _add_to_volume(mount.volume, lab_key, path_in_volume)
        else:
            source = {"secret": {"secretName": lab_key.name}}
            self.add_mount(path, source, subPath=lab_key.key, readOnly=True)


def containers_of(draft: Draft, *kinds: str) -> list[Container]:
    """Return the containers of all workloads of these kinds, without their init containers."""
    return [
        Container(draft, workload, spec)
        for workload in draft.of_kind(*kinds)
        for spec in pod_spec(workload)["containers"]
    ]


def node_folder_volume(path: str) -> Object:
    """Return the source of a volume for a folder of the node, which is created if it is missing."""
    return {"hostPath": {"path": path, "type": "DirectoryOrCreate"}}


def projections(volume: Object) -> list[Projection]:
    """Return the Secrets and ConfigMaps whose values are the files of a volume."""
    projected = []
    for source in _as_sources(volume):
        for field, kind in (("secret", "Secret"), ("configMap", "ConfigMap")):
            if field in source:
                keys = {item["path"]: item["key"] for item in source[field].get("items", ())}
                projected.append(Projection(kind, source[field]["name"], keys))
    return projected


def _as_sources(volume: Object) -> list[Object]:
    """Return the content of any volume as the sources of a projected volume.

    For example, `{"secret": {"secretName": "tls"}}` gives `[{"secret": {"name": "tls"}}]`.
    """
    for field, name_field in (("secret", "secretName"), ("configMap", "name")):
        if field in volume:
            source = volume[field]
            options = {key: source[key] for key in ("items", "optional") if key in source}
            return [{field: {"name": source[name_field], **options}}]
    return list(volume.get("projected", {}).get("sources", ()))


def _key_for_new_file(volume: Object, file: str) -> Key | None:
    """Return the key that would appear as this file of a volume, if adding a key is enough."""
    if file == "." or "/" in file:  # A key can be neither the volume itself nor in a subfolder.
        return None
    for kind, name, items in projections(volume):
        if not items:
            return Key(kind, name, file)
    return None


def _may_replace_with_projected(mount: Mount) -> bool:
    """Return whether a projected volume can take a mount's place. A host path loses its files."""
    if projections(mount.volume):
        return True
    if "hostPath" not in mount.volume or not mount.entry.get("readOnly"):
        return False

    # A read-only folder without logs is taken to hold only certificates.
    node_folder = mount.volume["hostPath"]["path"]
    has_logs = is_within("/var/log", node_folder) or is_within(node_folder, "/var/log")
    return not has_logs


def _add_to_volume(volume: Object, key: Key, file: str) -> None:
    """Turn a volume into a projected one that also has this key of a Secret as a file."""
    added = {"secret": {"name": key.name, "items": [{"key": key.key, "path": file}]}}
    sources = [*_as_sources(volume), added]
    name = volume["name"]

    volume.clear()
    volume.update(name=name, projected={"sources": sources})
