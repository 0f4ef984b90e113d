"""Shows the files that a container gets from ConfigMaps and Secrets, and adds the files that the lab supplies."""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass

from lab.logs.deployment import Object
from lab.logs.formats.text import TextFile
from lab.logs.inputs.draft import Draft, pod_spec, text_field
from lab.logs.inputs.globs import is_within, matches


@dataclass(frozen=True, slots=True)
class Key:
    """Names one value of a Secret or a ConfigMap."""

    kind: str
    name: str
    key: str


@dataclass(slots=True, repr=False)
class Container:
    """Gives access to one container of a workload. `spec` is the container's entry in the pod."""

    draft: Draft
    workload: Object
    spec: Object

    @property
    def namespace(self) -> str:
        """Return the namespace of its pod."""
        return str(self.workload["metadata"]["namespace"])

    @property
    def pod(self) -> Object:
        """Return the spec of its pod."""
        return pod_spec(self.workload)

    def entries(self, kind: str, name: str) -> dict[str, str]:
        """Return the text values of a Secret or a ConfigMap, or none if it is missing."""
        return dict((self.draft.find(kind, self.namespace, name) or {}).get(text_field(kind), {}))

    def store(self, key: Key, value: str) -> None:
        """Set a value of a Secret or a ConfigMap."""
        self.draft.entries(key.kind, self.namespace, key.name)[key.key] = value
        self.draft.supplied.add((key.kind, key.name, key.key))

    def mounts(self) -> Iterator[tuple[str, Object, Object]]:
        """Yield the path, the entry and the volume of each mount, beginning with the deepest path."""
        volumes = {volume["name"]: volume for volume in self.pod.get("volumes", ())}
        found = [(posixpath.normpath(mount["mountPath"]), mount) for mount in self.spec.get("volumeMounts", ())]
        for path, mount in sorted(found, key=lambda entry: -len(entry[0])):
            yield path, mount, volumes.get(mount["name"], {})

    def mount_of(self, path: str) -> tuple[str, Object, Object]:
        """Return the mount that holds a path, or empty values."""
        return next((entry for entry in self.mounts() if is_within(path, entry[0])), ("", {}, {}))

    def node_path(self, path: str) -> str | None:
        """Return the path on the node that a path in the container leads to, if there is one."""
        start, mount, volume = self.mount_of(path)
        if "hostPath" not in volume:
            return None
        return posixpath.normpath(posixpath.join(volume["hostPath"]["path"], mount.get("subPath", ""), posixpath.relpath(path, start)))

    def add_mount(self, path: str, source: Object, **options: str | bool) -> None:
        """Mount a new volume, in place of any mount at the same path."""
        volumes = self.pod.setdefault("volumes", [])
        volumes.append({"name": f"lab-{len(volumes)}", **source})
        others = [mount for start, mount, _ in reversed([*self.mounts()]) if start != path]
        self.spec["volumeMounts"] = [*others, {"name": volumes[-1]["name"], "mountPath": path, **options}]

    def keys(self) -> dict[str, Key]:
        """Return the value behind each file that comes from a Secret or a ConfigMap, by the file's path."""
        found = {}
        for start, mount, volume in reversed([*self.mounts()]):
            for kind, name, items in projections(volume):
                for relative, key in (items or {key: key for key in self.entries(kind, name)}).items():
                    if is_within(f"/{relative}", f"/{mount.get('subPath', '')}"):
                        found[posixpath.normpath(f"{start}/{relative.removeprefix(mount.get('subPath', ''))}")] = Key(kind, name, key)
        return found

    def find(self, pattern: str) -> list[TextFile]:
        """Return the files from Secrets and ConfigMaps that match a path or a glob pattern."""
        files = []
        for path, key in sorted(self.keys().items()):
            if matches(pattern, path) and (text := self.entries(key.kind, key.name).get(key.key)) is not None:
                files.append(TextFile(path, self.draft.file_labels.get(path, f"{key.key} in the {key.kind} {key.name}"), text))
        return files

    def may_be_in_image(self, path: str) -> bool:
        """Return whether no Secret or ConfigMap hides the image's own file at this path."""
        return not any(projections(self.mount_of(path)[2]))

    def missing_object(self, path: str) -> str:
        """Return the kind and name of the Secret or ConfigMap that is mounted at a path but is not in the input, or an empty text."""
        mounted = projections(self.mount_of(path)[2])
        return next((f"{kind} {name}" for kind, name, _ in mounted if self.draft.find(kind, self.namespace, name) is None), "")

    def provide_file(self, path: str, content: str) -> None:
        """Let the container find this content at a path. It goes into the Secret or ConfigMap that is mounted there, if any."""
        start, mount, volume = self.mount_of(path)
        relative = posixpath.normpath(posixpath.join(mount.get("subPath", ""), posixpath.relpath(path, start or "/")))
        whole = [Key(kind, name, relative) for kind, name, items in projections(volume) if not items and "/" not in relative]
        if key := self.keys().get(path) or next((key for key in whole if key.key != "."), None):
            self.store(key, content)
            return
        own = Key("Secret", self.draft.own_secret, "file" + re.sub(r"[^\w.-]", "-", path, flags=re.ASCII)[-200:])
        self.store(own, content)
        node_folder = volume.get("hostPath", {}).get("path", "/")
        only_certificates = mount.get("readOnly") and not is_within("/var/log", node_folder) and not is_within(node_folder, "/var/log")
        if start != path and (any(projections(volume)) or only_certificates):
            # A file cannot be mounted inside a read-only volume, so the volume itself gets the file.
            sources = [*_as_sources(volume), {"secret": {"name": own.name, "items": [{"key": own.key, "path": relative}]}}]
            name = volume["name"]
            volume.clear()
            volume.update(name=name, projected={"sources": sources})
        else:
            self.add_mount(path, {"secret": {"secretName": own.name}}, subPath=own.key, readOnly=True)


def projections(volume: Object) -> Iterator[tuple[str, str, dict[str, str]]]:
    """Yield the kind and name of each Secret and ConfigMap in a volume, and its keys by file name if the volume selects some."""
    for source in _as_sources(volume):
        for field, kind in (("secret", "Secret"), ("configMap", "ConfigMap")):
            if field in source:
                yield kind, source[field]["name"], {item["path"]: item["key"] for item in source[field].get("items", ())}


def _as_sources(volume: Object) -> list[Object]:
    """Return the content of a volume as the sources of a projected volume."""
    for field, name in (("secret", "secretName"), ("configMap", "name")):
        if field in volume:
            return [
                {field: {"name": volume[field][name]} | {key: volume[field][key] for key in ("items", "optional") if key in volume[field]}}
            ]
    return list(volume.get("projected", {}).get("sources", ()))
