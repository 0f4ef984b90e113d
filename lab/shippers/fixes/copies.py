"""Gives a deployment its own names, topics and state on the nodes, so that several versions of it can run side by side."""

from dataclasses import replace

from lab.logs.deployment import Object, ShipperInput
from lab.logs.inputs.draft import Draft, containers
from lab.logs.inputs.globs import is_within
from lab.logs.inputs.pod import state_on_node
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.rules.state import separate_state
from lab.shippers.fixes.rules.topics import prefix_topics

_RENAMED_KINDS = ("ClusterRole", "ClusterRoleBinding", "PriorityClass")
_FOLDERS_OF_THE_NODE = ("/var/log/pods", "/var/lib/kubelet")
"""A volume that contains one of these is not the shipper's own."""


def separate_copy(draft: Draft, source: ShipperInput, name: str) -> Draft:
    """Return a copy of a draft from `read_input` that shares nothing with a copy of another name.

    Raises:
        Refused: the topics cannot be told from those of another copy.
    """
    config = read_config(draft, source)
    config = read_config(apply_edits(draft, source, [*prefix_topics(config, f"{name}."), *separate_state(config, name)]), source)
    copy = config.container.draft
    _separate_host_paths(config, name)
    _leave_host_network(config.container.pod, copy.substitutions)
    _rename_cluster_objects(copy.objects, config.container.pod, name)
    _move_to_own_namespaces(copy.objects, config.container.namespace, name)
    copy.substitutions.append("It has its own namespace, topics and folders on the nodes, because its other versions run beside it.")
    return replace(copy, name=name, namespace="")


def _separate_host_paths(config: ShipperConfig, name: str) -> None:
    state = state_on_node(config.container, config.settings)
    for volume in (volume["hostPath"] for volume in config.container.pod.get("volumes", ()) if "hostPath" in volume):
        path = volume["path"].rstrip("/")
        is_state = any(is_within(one, path) or is_within(path, one) for one in state)
        if is_state and not any(is_within(one, path) for one in _FOLDERS_OF_THE_NODE):
            volume["path"] = f"{path}-{name}"


def _leave_host_network(pod: Object, substitutions: list[str]) -> None:
    """Free the node's ports, which only one copy could have."""
    host_ports = [port.pop("hostPort", None) for spec in containers(pod) for port in spec.get("ports", ())]
    if pod.pop("hostNetwork", False) or any(host_ports):
        substitutions.append("Its pods use no port of the node.")


def _rename_cluster_objects(objects: list[Object], pod: Object, name: str) -> None:
    new_names = {}
    for item in (item for item in objects if item["kind"] in _RENAMED_KINDS):
        old = item["metadata"]["name"]
        new_names[item["kind"], old] = item["metadata"]["name"] = f"{old}-{name}"
    for role in (item["roleRef"] for item in objects if item["kind"].endswith("RoleBinding") and "roleRef" in item):
        role["name"] = new_names.get((role.get("kind"), role["name"]), role["name"])
    if priority := new_names.get(("PriorityClass", pod.get("priorityClassName"))):
        pod["priorityClassName"] = priority


def _move_to_own_namespaces(objects: list[Object], main: str, name: str) -> None:
    subjects = [subject for item in objects if item["kind"].endswith("RoleBinding") for subject in item.get("subjects", ())]
    places = [(holder, "namespace") for holder in [*(item["metadata"] for item in objects), *subjects] if holder.get("namespace")]
    places += [(item["metadata"], "name") for item in objects if item["kind"] == "Namespace"]
    new_names = {main: f"shipper-{name}"}
    for holder, key in places:
        holder[key] = new_names.setdefault(holder[key], f"shipper-{name}-{len(new_names)}")
