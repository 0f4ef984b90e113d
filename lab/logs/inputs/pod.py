"""Adapts the shipper's pod to the lab's nodes. Its limits, probes, security context and update strategy stay as they are."""

import posixpath
from collections.abc import Collection

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.core.image_names import with_default_tag
from lab.logs.deployment import OWNER_LABEL, Object
from lab.logs.formats.settings import Settings
from lab.logs.inputs.container import Container
from lab.logs.inputs.credentials import CREDENTIAL_NAME
from lab.logs.inputs.draft import NODE_STATE_FOLDER, Draft, containers, title
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.selection import referenced_objects
from lab.logs.inputs.variables import ContainerVariables, lab_password
from lab.logs.objects import SHIPPER_NAME_VARIABLE

_LOCAL_VOLUMES = ("hostPath", "emptyDir", "configMap", "secret", "projected", "downwardAPI")
_FILES_ON_NODES = ("/etc/machine-id", "/etc/hosts", "/etc/hostname", "/etc/os-release", "/etc/passwd", "/etc/group")
_SYSTEM_FOLDERS = (
    *(
        f"/{name}"
        for name in ("bin", "boot", "dev", "etc", "kind", "lib", "proc", "root", "run", "sbin", "sys", "usr", "opt/cni", "var/run")
    ),
    *(f"/var/lib/{name}" for name in ("cascade-lab", "cni", "containerd", "docker", "etcd", "kubelet", "systemd")),
    *(f"/var/log/{name}" for name in ("containers", "journal", "pods")),
)
"""A shipper's state is never in or above one of these folders of a node."""


def replace_foreign_volumes(container: Container) -> None:
    """Replace the volumes that need a storage provider, and check that each mount has its volume."""
    draft, pod = container.draft, container.pod
    names = {volume["name"] for volume in pod.get("volumes", ())}
    for mount in (mount for spec in containers(pod) for mount in spec.get("volumeMounts", ()) if mount["name"] not in names):
        raise Refused(
            f"use the {title(container.workload)}", f"it mounts the volume {mount['name']}, which it does not define", "add the volume"
        )
    for index, volume in enumerate(pod.get("volumes", ())):
        name, kind = volume["name"], next((key for key in volume if key != "name"), "emptyDir")
        if kind == "hostPath":
            _adapt_host_path(draft, volume)
        elif kind not in _LOCAL_VOLUMES:
            folder = {"hostPath": {"path": f"{NODE_STATE_FOLDER}/{draft.name}/{name}", "type": "DirectoryOrCreate"}}
            stand_ins: dict[str, tuple[Object, str]] = {
                "ephemeral": ({"emptyDir": {}}, "an emptyDir"),
                "csi": ({"secret": {"secretName": f"{draft.name}-{name}"}}, "a Secret"),
            }
            source, text = stand_ins.get(kind, (folder, "a folder on each node"))
            pod["volumes"][index] = {"name": name, **source}
            draft.substitutions.append(f"The volume {name} ({kind}) is replaced by {text}.")


def skip_init_containers(container: Container, skipped: Collection[str], servers: str) -> list[str]:
    """Leave out these init containers, and return a warning for each other one that must end before the shipper starts."""
    draft, pod = container.draft, container.pod
    names = [spec["name"] for spec in pod.get("initContainers", ())]
    for name in skipped:
        if name not in names:
            cause = f"the {title(container.workload)} has {f'only {join_with_and(names)}' if names else 'no init containers'}"
            raise Refused(f"skip the init container {name}", cause, "correct the name, or leave the option out")
        draft.left_out.append(f"The init container {name} is left out, as requested.")
    if skipped:
        pod["initContainers"] = [spec for spec in pod["initContainers"] if spec["name"] not in skipped]
    return [
        f"The init container {spec['name']} runs before the shipper, and reaches no service but the lab's {servers} and Kubernetes API. "
        f"If it waits for another one, the shipper never starts; leave it out with --skip-init-container {spec['name']}."
        for spec in pod.get("initContainers", ())
        if spec.get("restartPolicy") != "Always" or "startupProbe" in spec
    ]


def set_variables(container: Container, entries: list[str]) -> None:
    """Set variables that the user gives as NAME=VALUE."""
    for name, equals, value in (entry.partition("=") for entry in entries):
        if not equals or not name:
            raise Refused("use --set", "without a chart it sets a variable, and needs NAME=VALUE", "write it like --set STAGE=prod")
        others = [entry for entry in container.spec.get("env", ()) if entry["name"] != name]
        container.spec["env"] = [{"name": name, "value": value}, *others]


def supply_missing_objects(container: Container) -> None:
    """Create what the pod refers to and the input lacks, and replace the remaining credentials in its Secrets."""
    draft, pod, namespace = container.draft, container.pod, container.namespace
    for spec in containers(pod):
        if spec is not container.spec:
            ContainerVariables(Container(draft, container.workload, spec)).apply()
    for (kind, name), keys in referenced_objects(pod).items():
        if name == "kube-root-ca.crt":
            continue
        entries, item = draft.entries(kind, namespace, name), draft.find(kind, namespace, name) or {}
        entries |= dict.fromkeys(keys - {*entries, *item.get("data", ()), *item.get("binaryData", ())}, "")
        for key, value in entries.items():
            if kind == "Secret" and CREDENTIAL_NAME.search(key) and (kind, name, key) not in draft.supplied and "-----BEGIN" not in value:
                entries[key] = lab_password()
                draft.substitutions.append(f"The key {key} of the Secret {name} gets a password of the lab.")


def place_on_app_nodes(container: Container) -> None:
    """Let the pods run on the nodes of the lab's workload, with the images that the lab copies there."""
    draft, pod = container.draft, container.pod
    removed = [key for key in ("nodeSelector", "nodeName", "affinity", "runtimeClassName", "imagePullSecrets") if pod.pop(key, None)]
    if pod.pop("schedulerName", "default-scheduler") != "default-scheduler":
        removed.append("schedulerName")
    priority = pod.get("priorityClassName", "")
    if priority and not priority.startswith("system-") and draft.find("PriorityClass", "", priority) is None:
        del pod["priorityClassName"]
        removed.append("priorityClassName")
    pod["nodeSelector"] = {"lab.role": "app"}
    if draft.kind != "config":
        without = f", without their {', '.join(removed)}" if removed else ""
        draft.substitutions.append(f"The pods run on the lab's app nodes{without}, and use the images that the lab copies there.")
    for spec in containers(pod):
        spec.update(image=_loadable_image(draft, spec["image"]), imagePullPolicy="IfNotPresent")
    container.spec["terminationMessagePolicy"] = "FallbackToLogsOnError"
    set_variables(container, [f"{SHIPPER_NAME_VARIABLE}={draft.name}"])
    container.workload["spec"]["template"]["metadata"].setdefault("labels", {})[OWNER_LABEL] = draft.name


def state_on_node(container: Container, settings: Settings) -> tuple[str, ...]:
    """Return the paths on a node in which the shipper keeps state. The node's own folders are never among them."""
    writable = [path for path, mount, _ in container.mounts() if not mount.get("readOnly")]
    own = [path for path in writable if not is_within(container.node_path(path) or "/", "/var/log")]
    on_node = {container.node_path(path) or "/" for path in [*own, *settings.state_folders, *settings.state_files]}
    private = {path for path in on_node if not any(is_within(path, system) or is_within(system, path) for system in _SYSTEM_FOLDERS)}
    private -= {"/tmp", "/var/tmp", "/home", "/mnt"}
    return tuple(sorted(path for path in private if not any(is_within(posixpath.dirname(path), other) for other in private)))


def _adapt_host_path(draft: Draft, volume: Object) -> None:
    """Let the kubelet create a path that the lab's nodes lack. With the original type, the pod would wait for it forever."""
    source = volume["hostPath"]
    if source.get("type") in ("Directory", "File", "Socket") and source["path"] not in (*_FILES_ON_NODES, "/var/log", "/var/log/pods"):
        source["type"] = {"Directory": "DirectoryOrCreate", "File": "FileOrCreate"}.get(source["type"], "")
        draft.substitutions.append(f"The host path {source['path']} may be missing on the lab's nodes, so the pod does not wait for it.")


def _loadable_image(draft: Draft, image: str) -> str:
    """Return an image's name without its digest, which is lost when the lab copies the image from Docker into the nodes."""
    name, pinned, _ = image.partition("@")
    if not name or name.startswith(":") or name.endswith(":") or any(sign.isspace() for sign in name):
        raise Refused(f"use {draft.label}", f"the image {image!r} is not a valid name", "set the image, or give one: --image NAME:TAG")
    if pinned and with_default_tag(name) != name:
        cause = "it has no tag, and the lab copies images from Docker into the nodes, which loses their digests"
        raise Refused(
            f"use the image {image}", cause, f"docker pull {image} && docker tag {image} {name}:test, then add --image {name}:test"
        )
    if pinned:
        draft.substitutions.append(f"The image {name} is used by its tag, because a copy into the nodes loses its digest.")
    return with_default_tag(name)
