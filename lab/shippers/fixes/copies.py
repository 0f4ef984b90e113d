"""Makes copies of a deployment that can run side by side on the same nodes.

To prove a patch, the lab runs the original shipper, the patched one, and one variant without each
fix, all at once. A copy with the name "patched" gets its own:

- Kafka topics: `logs` becomes `patched.logs`.
- State on the node: the hostPath /var/lib/agent becomes /var/lib/agent-patched.
- Cluster-wide objects: the ClusterRole `agent` becomes `agent-patched`.
- Namespace: `shipper-patched`.
"""

from dataclasses import replace

from lab.deployments.inputs.adaptation.pod import state_on_node
from lab.deployments.inputs.objects.draft import Draft, containers
from lab.deployments.inputs.objects.globs import is_within
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.rules.state import separate_state
from lab.shippers.fixes.rules.topics import prefix_topics

_CLUSTER_WIDE_KINDS = ("ClusterRole", "ClusterRoleBinding", "PriorityClass")
_FOLDERS_OF_THE_NODE = ("/var/log/pods", "/var/lib/kubelet")
"""A volume that contains one of these folders is not the shipper's own."""


def separate_copy(draft: Draft, source: ShipperInput, name: str) -> Draft:
    """Return a copy of the rendered input that shares nothing with a copy of another name.

    Raises:
        Refused: the topics cannot be told from those of another copy.
    """
    original = read_config(draft, source)
    edits = prefix_topics(original, f"{name}.") + separate_state(original, name)
    config = read_config(apply_edits(draft, source, edits), source)

    # `config` is private to this call, and `pod` is a part of `copy`. All are changed in place.
    copy = config.container.draft
    pod = config.container.pod
    _rename_state_volumes(config, name)
    if _remove_host_ports(pod):
        copy.substitutions.append("Its pods use no port of the node.")
    _rename_cluster_objects(copy.objects, pod, name)
    _rename_namespaces(copy.objects, config.container.namespace, name)

    copy.substitutions.append(
        "It has its own namespace, topics and folders on the nodes, "
        "because its other versions run beside it."
    )
    return replace(copy, name=name, namespace="")  # Each object now names its own namespace.


def _rename_state_volumes(config: ShipperConfig, name: str) -> None:
    state_paths = state_on_node(config.container, config.settings)
    for volume in config.container.pod.get("volumes", ()):
        if "hostPath" not in volume:
            continue
        path = volume["hostPath"]["path"].rstrip("/")
        has_state = any(is_within(state, path) or is_within(path, state) for state in state_paths)
        has_node_files = any(is_within(folder, path) for folder in _FOLDERS_OF_THE_NODE)
        if has_state and not has_node_files:
            volume["hostPath"]["path"] = f"{path}-{name}"


def _remove_host_ports(pod: Object) -> bool:
    """Remove the node's ports, which only one copy could have. Return whether the pod used any."""
    used_any = bool(pod.pop("hostNetwork", None))
    for spec in containers(pod):
        for port in spec.get("ports", ()):
            if port.pop("hostPort", None):
                used_any = True
    return used_any


def _rename_cluster_objects(objects: list[Object], pod: Object, name: str) -> None:
    """Add the copy's name to each cluster-wide object, and to the references to that object."""
    new_names = {}
    for item in objects:
        if item["kind"] in _CLUSTER_WIDE_KINDS:
            old_name = item["metadata"]["name"]
            item["metadata"]["name"] = f"{old_name}-{name}"
            new_names[item["kind"], old_name] = item["metadata"]["name"]

    for binding in _role_bindings(objects):
        if "roleRef" in binding:
            role = binding["roleRef"]
            role["name"] = new_names.get((role.get("kind"), role["name"]), role["name"])
    if priority_class := new_names.get(("PriorityClass", pod.get("priorityClassName"))):
        pod["priorityClassName"] = priority_class


def _rename_namespaces(objects: list[Object], shipper_namespace: str, name: str) -> None:
    """Rename the shipper's namespace to `shipper-NAME`, and others to `shipper-NAME-1`, etc."""
    new_names = {shipper_namespace: f"shipper-{name}"}

    def renamed(namespace: str) -> str:
        if namespace not in new_names:
            new_names[namespace] = f"shipper-{name}-{len(new_names)}"
        return new_names[namespace]

    subjects = [item for binding in _role_bindings(objects) for item in binding.get("subjects", ())]
    for holder in [item["metadata"] for item in objects] + subjects:
        if holder.get("namespace"):
            holder["namespace"] = renamed(holder["namespace"])
    for item in objects:
        if item["kind"] == "Namespace":
            item["metadata"]["name"] = renamed(item["metadata"]["name"])


def _role_bindings(objects: list[Object]) -> list[Object]:
    return [item for item in objects if item["kind"].endswith("RoleBinding")]
