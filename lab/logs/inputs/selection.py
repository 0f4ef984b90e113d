"""Decides which objects of an input are installed, and in which namespace."""

import re
from collections import defaultdict

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OWNER_LABEL, Object
from lab.logs.formats.text import section, sections
from lab.logs.inputs.container import projections
from lab.logs.inputs.draft import Draft, containers, identity, new_object, pod_spec, title
from lab.logs.inputs.manifests import with_encoded_values
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.variables import references

_CLUSTER_KINDS = ("Namespace", "PriorityClass", "ClusterRole", "ClusterRoleBinding")
_INSTALLED_KINDS = (
    *_CLUSTER_KINDS,
    *("ServiceAccount", "Role", "RoleBinding", "LimitRange", "ResourceQuota", "Secret", "ConfigMap", "Service", "PodDisruptionBudget"),
    "DaemonSet",
)
"""The objects are applied in this order."""
_API_VERSIONS = {
    **dict.fromkeys(("ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"), "rbac.authorization.k8s.io/v1"),
    "PriorityClass": "scheduling.k8s.io/v1",
    "PodDisruptionBudget": "policy/v1",
    "DaemonSet": "apps/v1",
}
"""The other installed kinds have the version v1."""
SERVED_KINDS = tuple(f"{_API_VERSIONS.get(kind, 'v1')}/{kind}" for kind in _INSTALLED_KINDS)
"""A chart looks for these names in `.Capabilities.APIVersions`."""
_LAB_NAMESPACE = "lab"
_EXISTING_NAMESPACES = ("default", "kube-system", "kube-public", "kube-node-lease", "local-path-storage")
_CLUSTER_OWN_NAME = re.compile(
    r"system[:-].*|kubeadm.*|kubelet-config|kube-(?:root-ca\.crt|proxy|dns)|kubernetes|coredns|kindnet|cluster-admin|admin|edit|view|default"
    r"|extension-apiserver-authentication.*|kube-apiserver-.*"
)
_REASON_BY_KIND = {
    "NetworkPolicy": "its rules name the real brokers, and would block the lab's",
    "PersistentVolumeClaim": "a folder on the node takes its place",
    **dict.fromkeys((*WORKLOAD_KINDS, "Job", "CronJob", "ReplicaSet"), "it is not the shipper"),
}
_NAMES_LISTED_MAX = 5


def remove_generated_objects(draft: Draft) -> None:
    """Leave out hooks that run pods, and what a cluster creates by itself, as in the output of `kubectl get`."""
    reasons = {}
    for item in draft.objects:
        hook = item["metadata"].get("annotations", {}).get("helm.sh/hook", "")
        if hook and (item["kind"] in ("Pod", "Job") or "install" not in hook):
            reasons[identity(item)] = "the lab runs no Helm hooks"
        elif item["kind"] in ("Pod", "ReplicaSet", "ControllerRevision", "EndpointSlice") and item["metadata"].get("ownerReferences"):
            reasons[identity(item)] = "a controller creates such objects"
        elif item["kind"] != "Namespace" and _CLUSTER_OWN_NAME.fullmatch(item["metadata"]["name"]) and _is_cluster_own(item):
            reasons[identity(item)] = "the lab's cluster has its own"
    _leave_out(draft, reasons)


def assign_namespaces(draft: Draft, chosen: str) -> None:
    """Give each object a namespace, and move those from the lab's own namespace to another."""
    own = f"shipper-{draft.name}"
    subjects = [subject for item in draft.objects if item["kind"].endswith("RoleBinding") for subject in item.get("subjects", ())]
    default = chosen or (draft.namespace if draft.namespace != own else "") or _implied_namespace(draft, subjects) or own
    _refuse_same_names(draft, default)
    for item in draft.objects:
        if item["kind"] in _CLUSTER_KINDS:
            item["metadata"].pop("namespace", None)
        elif not item["metadata"].get("namespace"):
            item["metadata"]["namespace"] = default
    moved = [holder for holder in [*(item["metadata"] for item in draft.objects), *subjects] if holder.get("namespace") == _LAB_NAMESPACE]
    for holder in moved:
        holder["namespace"] = own
    if moved:
        draft.substitutions.append(f"The namespace {_LAB_NAMESPACE} is the lab's own, so the objects go into {own}.")
    for namespace in {identity(item)[1] for item in draft.objects} - {""}:
        if not re.fullmatch(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?", namespace):
            raise Refused(f"use the namespace {namespace}", "it is not a valid name", "use lower-case letters, digits and hyphens")


def keep_objects_of(draft: Draft, workload: Object) -> None:
    """Leave out the other workloads, the kinds that the lab does not install, and the Secrets that the shipper does not use."""
    used = referenced_objects(pod_spec(workload))
    reasons = {}
    for item in draft.objects:
        kind, namespace, name = identity(item)
        if item is workload:
            continue
        if kind == "DaemonSet" or kind not in _INSTALLED_KINDS:
            reasons[kind, namespace, name] = _REASON_BY_KIND.get(kind, "the shipper runs without it, and the lab has no controller for it")
        elif kind == "Secret" and ((kind, name) not in used or namespace != identity(workload)[1]):
            reasons[kind, namespace, name] = "the shipper's pods do not read it"
        elif kind == "Namespace" and name in (*_EXISTING_NAMESPACES, _LAB_NAMESPACE):
            reasons[kind, namespace, name] = "the lab's cluster has its own"
        elif kind in ("LimitRange", "ResourceQuota") and namespace in _EXISTING_NAMESPACES:
            reasons[kind, namespace, name] = "it would also limit the cluster's own pods"
    _leave_out(draft, reasons)


def referenced_objects(pod: Object) -> dict[tuple[str, str], set[str]]:
    """Return the Secrets and ConfigMaps that a pod reads, by kind and name, with the keys that its volumes require."""
    found: dict[tuple[str, str], set[str]] = defaultdict(set)
    mounts = [mount for container in containers(pod) for mount in container.get("volumeMounts", ())]
    for volume in pod.get("volumes", ()):
        single_files = {mount["subPath"] for mount in mounts if mount["name"] == volume["name"] and mount.get("subPath")}
        for kind, name, items in projections(volume):
            found[kind, name] |= set(items.values()) or (set() if "projected" in volume else single_files)
    for container in containers(pod):
        for source in [*container.get("envFrom", ()), *(entry.get("valueFrom", {}) for entry in container.get("env", ()))]:
            for kind, reference in references(source):
                found[kind, reference["name"]] |= set()
    return found


def installable_objects(draft: Draft) -> tuple[Object, ...]:
    """Return the objects in the order of installation, with their namespaces and the lab's labels, and without a cluster's own fields."""
    for namespace in sorted({identity(item)[1] for item in draft.objects} - {"", *_EXISTING_NAMESPACES}):
        if draft.find("Namespace", "", namespace) is None:
            draft.objects.append(new_object("Namespace", "", namespace))
    objects = [_relabel_for_lab(draft, item) for item in draft.objects]
    return tuple(sorted(objects, key=lambda item: _INSTALLED_KINDS.index(item["kind"])))


def _implied_namespace(draft: Draft, subjects: list[Object]) -> str:
    """Return the namespace that the input expects for the objects without one: by a binding, an Application, or the other objects."""
    pods = [pod_spec(item) for item in draft.objects if item["kind"] == "DaemonSet" and not item["metadata"].get("namespace")]
    accounts = {pod.get("serviceAccountName") or pod.get("serviceAccount") or "default" for pod in pods}
    applications = [item for item in draft.objects if item["apiVersion"].startswith("argoproj.io/")]
    holders = (
        [subject for subject in subjects if subject.get("kind") == "ServiceAccount" and subject["name"] in accounts],
        [*(item["metadata"] for item in draft.objects if item not in applications), *subjects],
        [section(item, "spec", "destination") for item in applications],
    )
    named = ({str(holder["namespace"]) for holder in group if holder.get("namespace")} for group in holders)
    foreign = _namespaces_with_same_names(draft)
    return next((names.pop() for names in named if len(names) == 1 and not names & foreign), "")


def _namespaces_with_same_names(draft: Draft) -> set[str]:
    """Return the namespaces in which an object without a namespace would replace another one."""
    identities = [identity(item) for item in draft.objects if item["kind"] not in _CLUSTER_KINDS]
    unplaced = {(kind, name) for kind, namespace, name in identities if not namespace}
    namespaces = {namespace for kind, namespace, name in identities if (kind, name) in unplaced}
    return namespaces - {""}


def _refuse_same_names(draft: Draft, namespace: str) -> None:
    """Refuse to put a part of the shipper into a namespace that has another object of its name."""
    parts: set[tuple[str, str]] = set()
    for item in draft.objects:
        if item["kind"] == "DaemonSet":
            parts.add(("DaemonSet", item["metadata"]["name"]))
            parts.update(referenced_objects(pod_spec(item)))

    for kind, name in sorted(parts):
        unplaced = draft.find(kind, "", name)
        placed = draft.find(kind, namespace, name)
        if unplaced is None or placed is None:
            continue
        if unplaced | {"metadata": None} != placed | {"metadata": None}:
            raise Refused(
                f"use {draft.label}",
                f"it has two different objects for the {kind} {name} in the namespace "
                f"{namespace}: one names that namespace, and one names none",
                "remove one of them, or name the shipper's own namespace with --namespace",
            )


def _is_cluster_own(item: Object) -> bool:
    kind, namespace, name = identity(item)
    in_every_namespace = (kind, name) in (("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt"))
    return in_every_namespace or kind in _CLUSTER_KINDS or namespace in _EXISTING_NAMESPACES


def _leave_out(draft: Draft, reasons: dict[tuple[str, str, str], str]) -> None:
    groups = defaultdict(list)
    for (kind, _, name), reason in reasons.items():
        groups[kind, reason].append(name)
    for (kind, reason), names in groups.items():
        if len(names) > _NAMES_LISTED_MAX:
            listed = join_with_and([*names[:_NAMES_LISTED_MAX], f"{len(names) - _NAMES_LISTED_MAX} more"])
            draft.left_out.append(f"Each {kind} among {listed} is left out, because {reason}.")
        else:
            draft.left_out += [f"The {kind} {name} is left out, because {reason}." for name in names]
    draft.objects = [item for item in draft.objects if identity(item) not in reasons]


def _relabel_for_lab(draft: Draft, item: Object) -> Object:
    old = item["metadata"]
    if item["apiVersion"] != (served := _API_VERSIONS.get(item["kind"], "v1")):
        raise Refused(f"use the {title(item)}", f"the lab's cluster does not serve {item['apiVersion']}", f"write apiVersion: {served}")
    metadata = {key: old[key] for key in ("name", "namespace") if key in old}
    metadata["labels"] = old.get("labels", {}) | {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: draft.name}
    # The annotation of `kubectl apply` has a copy of the object, with the values of a Secret.
    annotations = {
        key: text for key, text in old.get("annotations", {}).items() if not re.search(r"last-applied|^deprecated\.|^helm\.sh/", key)
    }
    cleaned = {key: value for key, value in item.items() if key != "status"} | {"metadata": metadata | {"annotations": annotations}}
    if item["kind"] == "Service":
        cleaned["spec"] = _internal_service(draft, item)
    if item["kind"] == "Namespace":
        cleaned.pop("spec", None)
    if item["kind"] == "PriorityClass" and cleaned.pop("globalDefault", False):
        draft.substitutions.append(f"The PriorityClass {old['name']} is not the cluster's default, so the lab's pods keep their priority.")
    return with_encoded_values(cleaned) if item["kind"] == "Secret" else cleaned


def _internal_service(draft: Draft, service: Object) -> Object:
    """Return a Service's spec without the addresses that it has in the user's cluster."""
    spec = {
        key: value
        for key, value in service["spec"].items()
        if key in ("selector", "ports", "type", "externalName", "internalTrafficPolicy")
    }
    if service["spec"].get("clusterIP") == "None":
        spec["clusterIP"] = "None"
    if spec.get("type") in ("NodePort", "LoadBalancer"):
        draft.substitutions.append(f"The Service {service['metadata']['name']} gets the type ClusterIP instead of {spec['type']}.")
        ports = [{key: value for key, value in port.items() if key != "nodePort"} for port in sections(spec.get("ports"))]
        spec |= {"type": "ClusterIP", "ports": ports}
    return spec
