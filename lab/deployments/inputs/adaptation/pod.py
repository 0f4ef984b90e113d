"""Adapts the shipper's pod to the lab's nodes.

The lab's cluster lacks production's storage providers, node labels and registries, so whatever
depends on them is replaced. The pod's limits, probes, security context and update strategy stay.

`lab.deployments.load` calls `set_variables`, `skip_init_containers`, `replace_foreign_volumes`,
`supply_missing_objects` and `prepare_for_app_nodes` in this order. `state_on_node` only reads.
"""

import re
from collections.abc import Collection
from itertools import permutations

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.core.image_names import with_default_tag
from lab.core.redaction import CREDENTIAL_NAME
from lab.deployments.formats.settings import Settings
from lab.deployments.inputs.adaptation.selection import referenced_objects
from lab.deployments.inputs.objects.container import Container, node_folder_volume
from lab.deployments.inputs.objects.draft import NODE_STATE_FOLDER, Draft, Key, containers, title
from lab.deployments.inputs.objects.globs import is_within
from lab.deployments.inputs.objects.stand_in_values import lab_password
from lab.deployments.inputs.objects.variables import ContainerVariables
from lab.logs.objects import OWNER_LABEL, SHIPPER_NAME_VARIABLE
from lab.logs.pod_specs import Object

_LOCAL_VOLUMES = ("emptyDir", "configMap", "secret", "projected", "downwardAPI")
"""These kinds of volume need no storage provider."""
_PATHS_ON_EVERY_NODE = (
    "/etc/group",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/machine-id",
    "/etc/os-release",
    "/etc/passwd",
    "/var/log",
    "/var/log/pods",
)
_LENIENT_PATH_TYPES = {"Directory": "DirectoryOrCreate", "File": "FileOrCreate", "Socket": ""}
"""These types of hostPath replace those that must exist. The empty type checks nothing."""
_CLUSTER_FIELDS = ("nodeSelector", "nodeName", "affinity", "runtimeClassName", "imagePullSecrets")
_SYSTEM_FOLDERS = tuple(
    """
    /bin /boot /dev /etc /kind /lib /proc /root /run /sbin /sys /usr /opt/cni /var/run
    /var/lib/cascade-lab /var/lib/cni /var/lib/containerd /var/lib/docker /var/lib/etcd
    /var/lib/kubelet /var/lib/systemd /var/log/containers /var/log/journal /var/log/pods
    """.split()  # noqa: SIM905
)
"""A shipper's state is never in or above one of these folders of a node."""
_SHARED_FOLDERS = {"/tmp", "/var/tmp", "/home", "/mnt"}
"""Other programs use these too, so only a folder below one can be a shipper's state."""


def replace_foreign_volumes(container: Container) -> None:
    """Replace the volumes that need a storage provider, and check that each mount has a volume."""
    draft = container.draft
    volumes = container.pod.get("volumes", [])
    names = {volume["name"] for volume in volumes}
    for spec in containers(container.pod):
        for mount in spec.get("volumeMounts", ()):
            if mount["name"] not in names:
                cause = f"it mounts the volume {mount['name']}, which it does not define"
                raise Refused(f"use the {title(container.workload)}", cause, "add the volume")

    for index, volume in enumerate(volumes):
        name = volume["name"]
        # A volume without a source is an emptyDir.
        kind = next((key for key in volume if key != "name"), "emptyDir")
        if kind == "hostPath":
            _relax_host_path(draft, volume["hostPath"])
        elif kind not in _LOCAL_VOLUMES:
            source, description = _stand_in_volume(draft, name, kind)
            volumes[index] = {"name": name, **source}
            draft.substitutions.append(f"The volume {name} ({kind}) is replaced by {description}.")


def _stand_in_volume(draft: Draft, name: str, kind: str) -> tuple[Object, str]:
    if kind == "ephemeral":
        return {"emptyDir": {}}, "an emptyDir"
    if kind == "csi":  # It usually mounts secrets. `supply_missing_objects` creates the Secret.
        return {"secret": {"secretName": f"{draft.name}-{name}"}}, "a Secret"
    return node_folder_volume(f"{NODE_STATE_FOLDER}/{draft.name}/{name}"), "a folder on each node"


def _relax_host_path(draft: Draft, source: Object) -> None:
    """Let the kubelet create a path that the nodes may lack, or the pod would wait forever."""
    path = source["path"]
    if str(source.get("type")) in _LENIENT_PATH_TYPES and path not in _PATHS_ON_EVERY_NODE:
        source["type"] = _LENIENT_PATH_TYPES[source["type"]]
        draft.substitutions.append(
            f"The host path {path} may be missing on the lab's nodes, "
            "so the pod does not wait for it."
        )


def skip_init_containers(container: Container, skipped: Collection[str], servers: str) -> list[str]:
    """Remove the `skipped` init containers. Return warnings for others that delay the shipper.

    `servers` is the warning's word for what the lab runs, such as "Kafka".
    """
    pod = container.pod
    specs = pod.get("initContainers", [])
    names = [spec["name"] for spec in specs]
    for name in skipped:
        if name not in names:
            existing = f"only {join_with_and(names)}" if names else "no init containers"
            raise Refused(
                f"skip the init container {name}",
                f"the {title(container.workload)} has {existing}",
                "correct the name, or leave the option out",
            )
        container.draft.left_out.append(f"The init container {name} is left out, as requested.")

    kept = [spec for spec in specs if spec["name"] not in skipped]
    if skipped:
        pod["initContainers"] = kept

    # A native sidecar keeps running, and holds up the shipper only if it has a startup probe.
    warnings = []
    for spec in kept:
        name = spec["name"]
        if spec.get("restartPolicy") != "Always" or "startupProbe" in spec:
            warnings.append(
                f"The init container {name} runs before the shipper, and reaches no service but "
                f"the lab's {servers} and Kubernetes API. If it waits for another one, the shipper "
                f"never starts; leave it out with --skip-init-container {name}."
            )
    return warnings


def set_variables(container: Container, entries: list[str]) -> None:
    """Set variables that are given as NAME=VALUE."""
    for entry in entries:
        name, equals, value = entry.partition("=")
        if not equals or not name:
            cause = "without a chart it sets a variable, and needs NAME=VALUE"
            raise Refused("use --set", cause, "write it like --set STAGE=prod")
        _set_variable(container, name, value)


def _set_variable(container: Container, name: str, value: str) -> None:
    container.spec["env"] = [{"name": name, "value": value}, *container.env_without(name)]


def supply_missing_objects(container: Container) -> None:
    """Create missing Secrets, ConfigMaps and keys, and replace the user's remaining passwords."""
    draft = container.draft
    for spec in containers(container.pod):
        # Fill in the keys that the other containers' variables read. The shipper's are done.
        if spec is not container.spec:
            ContainerVariables(Container(draft, container.workload, spec)).apply()

    for (kind, name), required_keys in referenced_objects(container.pod).items():
        if name == "kube-root-ca.crt":  # Kubernetes creates this in every namespace.
            continue

        entries = draft.ensure_entries(kind, container.namespace, name)
        item = draft.find(kind, container.namespace, name) or {}
        stored_keys = {*item.get("data", ()), *item.get("binaryData", ())}
        for key in required_keys - stored_keys:
            entries.setdefault(key, "")
        if kind == "Secret":
            _replace_passwords(draft, name, entries)


def _replace_passwords(draft: Draft, secret: str, entries: dict[str, str]) -> None:
    for key, value in entries.items():
        is_password = CREDENTIAL_NAME.search(key) and "-----BEGIN" not in value
        if is_password and Key("Secret", secret, key) not in draft.supplied:
            entries[key] = lab_password()
            draft.substitutions.append(
                f"The key {key} of the Secret {secret} gets a password of the lab."
            )


def prepare_for_app_nodes(container: Container) -> None:
    """Run the pods on the nodes where the test's lines are written, with local images."""
    _schedule_on_app_nodes(container)

    draft = container.draft
    for spec in containers(container.pod):
        spec.update(image=_loadable_image(draft, spec["image"]), imagePullPolicy="IfNotPresent")
    container.spec["terminationMessagePolicy"] = "FallbackToLogsOnError"

    # The lab finds the shipper's container by this variable, and its pods by this label.
    _set_variable(container, SHIPPER_NAME_VARIABLE, draft.name)
    metadata = container.workload["spec"]["template"]["metadata"]
    metadata.setdefault("labels", {})[OWNER_LABEL] = draft.name


def _schedule_on_app_nodes(container: Container) -> None:
    draft = container.draft
    pod = container.pod
    removed = _remove_cluster_fields(draft, pod)
    pod["nodeSelector"] = {"lab.role": "app"}
    if draft.kind != "config":
        without = f", without their {', '.join(removed)}" if removed else ""
        draft.substitutions.append(
            f"The pods run on the lab's app nodes{without}, "
            "and use the images that the lab copies there."
        )


def _remove_cluster_fields(draft: Draft, pod: Object) -> list[str]:
    """Remove the fields that refer to parts of the user's cluster, and return their names."""
    removed = [field for field in _CLUSTER_FIELDS if pod.get(field)]
    for field in _CLUSTER_FIELDS:
        pod.pop(field, None)

    if pod.pop("schedulerName", "default-scheduler") != "default-scheduler":
        removed.append("schedulerName")

    priority = pod.get("priorityClassName", "")
    is_custom = priority and not priority.startswith("system-")
    if is_custom and draft.find("PriorityClass", "", priority) is None:
        del pod["priorityClassName"]
        removed.append("priorityClassName")
    return removed


def _loadable_image(draft: Draft, image: str) -> str:
    """Return an image's name with a tag and without a digest, which a copy into the nodes loses."""
    name = image.partition("@")[0]
    if not name or re.search(r"^:|:$|\s", name):  # As in `:3.2` or `fluent-bit:`.
        cause = f"the image {image!r} is not a valid name"
        raise Refused(f"use {draft.label}", cause, "set the image, or give one: --image NAME:TAG")
    if "@" not in image:
        return with_default_tag(name)

    has_tag = with_default_tag(name) == name
    if not has_tag:
        raise Refused(
            f"use the image {image}",
            "it has no tag, and the lab copies images from Docker into the nodes, "
            "which loses their digests",
            f"docker pull {image} && docker tag {image} {name}:test, then add --image {name}:test",
        )
    draft.substitutions.append(
        f"The image {name} is used by its tag, because a copy into the nodes loses its digest."
    )
    return name


def state_on_node(container: Container, settings: Settings) -> tuple[str, ...]:
    """Return the topmost paths on a node in which the shipper, and nothing else, keeps state."""
    container_paths = [*settings.state_folders, *settings.state_files, *_state_mounts(container)]
    node_paths = filter(None, map(container.node_path, container_paths))
    private = {path for path in node_paths if not _is_shared(path)}
    nested = {path for path, other in permutations(private, 2) if is_within(path, other)}
    return tuple(sorted(private - nested))


def _state_mounts(container: Container) -> list[str]:
    """Return the container's paths of writable node folders, except those in /var/log.

    A mount of the logs may hold state, but only in the files that the config names.
    """
    paths = []
    for mount in container.mounts():
        node_path = container.node_path(mount.path)
        if node_path and not is_within(node_path, "/var/log") and not mount.entry.get("readOnly"):
            paths.append(mount.path)
    return paths


def _is_shared(path: str) -> bool:
    if path in _SHARED_FOLDERS:
        return True
    return any(is_within(path, folder) or is_within(folder, path) for folder in _SYSTEM_FOLDERS)
