"""Decides which objects of an input are installed, and prepares them for the lab's cluster.

An input often has more than the shipper: a chart's hooks, other workloads, or what `kubectl get`
prints of a cluster. The functions change the `Draft` of the input in place, and tell the user in
its `left_out` why an object is not installed. They must be called in this order:
`remove_generated_objects`, `keep_objects_of` and `installable_objects`.
"""

import re
from collections import defaultdict

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.text import sections
from lab.deployments.inputs.objects.container import projections
from lab.deployments.inputs.objects.draft import (
    Draft,
    containers,
    identity,
    namespace_of,
    new_object,
    pod_spec,
    title,
)
from lab.deployments.inputs.objects.shapes import WORKLOAD_KINDS
from lab.deployments.inputs.objects.variables import references
from lab.deployments.inputs.sources.manifests import with_encoded_values
from lab.deployments.writer_pods import LAB_NAMESPACE
from lab.logs.objects import OWNER_LABEL
from lab.logs.pod_specs import Object

_RBAC_VERSION = "rbac.authorization.k8s.io/v1"
_VERSION_BY_INSTALLED_KIND = {
    "Namespace": "v1",
    "PriorityClass": "scheduling.k8s.io/v1",
    "ClusterRole": _RBAC_VERSION,
    "ClusterRoleBinding": _RBAC_VERSION,
    "ServiceAccount": "v1",
    "Role": _RBAC_VERSION,
    "RoleBinding": _RBAC_VERSION,
    **dict.fromkeys(("LimitRange", "ResourceQuota", "Secret", "ConfigMap", "Service"), "v1"),
    "PodDisruptionBudget": "policy/v1",
    "DaemonSet": "apps/v1",
}
"""The lab installs only these kinds, in this order."""
SERVED_KINDS = tuple(f"{version}/{kind}" for kind, version in _VERSION_BY_INSTALLED_KIND.items())
"""A chart looks for these names in `.Capabilities.APIVersions`."""

CLUSTER_KINDS = ("Namespace", "PriorityClass", "ClusterRole", "ClusterRoleBinding")
_CONTROLLED_KINDS = ("Pod", "ReplicaSet", "ControllerRevision", "EndpointSlice")
_EXISTING_NAMESPACES = {
    "default",
    "kube-system",
    "kube-public",
    "kube-node-lease",
    "local-path-storage",
}
_BUILT_IN_NAME = re.compile(
    r"system[:-].*|kubeadm.*|kubelet-config|kube-(?:root-ca\.crt|proxy|dns)|kubernetes|coredns"
    r"|kindnet|cluster-admin|admin|edit|view|default"
    r"|extension-apiserver-authentication.*|kube-apiserver-.*"
)
"""The lab's own cluster has objects of these names, such as the ClusterRole `system:node`."""
_REASON_BY_KIND = {
    "NetworkPolicy": "its rules name the real brokers, and would block the lab's",
    "PersistentVolumeClaim": "a folder on the node takes its place",
    **dict.fromkeys((*WORKLOAD_KINDS, "Job", "CronJob", "ReplicaSet"), "it is not the shipper"),
}
_DROPPED_ANNOTATION = re.compile(r"last-applied|^deprecated\.|^helm\.sh/")
"""The first is the copy that `kubectl apply` keeps, with the values of a Secret. The others are the
bookkeeping of the user's cluster and of Helm.
"""
_PORTABLE_SERVICE_FIELDS = ("selector", "ports", "type", "externalName", "internalTrafficPolicy")
_NAMES_LISTED_MAX = 5


def remove_generated_objects(draft: Draft) -> None:
    """Leave out the Helm hooks that the lab cannot honour, and what a cluster creates by itself."""
    reasons = {}
    for item in draft.objects:
        if _is_skipped_hook(item):
            reasons[identity(item)] = "the lab runs no Helm hooks"
        elif item["kind"] in _CONTROLLED_KINDS and item["metadata"].get("ownerReferences"):
            reasons[identity(item)] = "a controller creates such objects"
        elif _is_built_in(item):
            reasons[identity(item)] = "the lab's cluster has its own"
    _leave_out(draft, reasons)


def _is_skipped_hook(item: Object) -> bool:
    """Keep only the hooks that an installation creates and that run nothing, such as a Secret."""
    hook = item["metadata"].get("annotations", {}).get("helm.sh/hook", "")
    return bool(hook) and (item["kind"] in ("Pod", "Job") or "install" not in hook)


def _is_built_in(item: Object) -> bool:
    kind, namespace, name = identity(item)
    if kind == "Namespace" or not _BUILT_IN_NAME.fullmatch(name):
        return False
    if (kind, name) in (("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")):
        return True  # Every namespace has these.
    return kind in CLUSTER_KINDS or namespace in _EXISTING_NAMESPACES


def keep_objects_of(draft: Draft, workload: Object) -> None:
    """Leave out other workloads, the kinds that the lab does not install, and unused Secrets."""
    references = referenced_objects(pod_spec(workload))
    used = {(kind, namespace_of(workload), name) for kind, name in references}

    reasons = {}
    for item in draft.objects:
        reason = _reason_to_leave_out(item, is_used=identity(item) in used)
        if reason and item is not workload:
            reasons[identity(item)] = reason
    _leave_out(draft, reasons)


def _reason_to_leave_out(item: Object, *, is_used: bool) -> str | None:
    kind, namespace, name = identity(item)
    if kind in _REASON_BY_KIND:
        return _REASON_BY_KIND[kind]
    if kind not in _VERSION_BY_INSTALLED_KIND:
        return "the shipper runs without it, and the lab has no controller for it"
    if kind == "Secret" and not is_used:
        return "the shipper's pods do not read it"
    if kind == "Namespace" and name in (*_EXISTING_NAMESPACES, LAB_NAMESPACE):
        return "the lab's cluster has its own"
    if kind in ("LimitRange", "ResourceQuota") and namespace in _EXISTING_NAMESPACES:
        return "it would also limit the cluster's own pods"
    return None


def _leave_out(draft: Draft, reasons: dict[tuple[str, str, str], str]) -> None:
    """Remove the objects with these identities. Many with the same reason share one sentence."""
    groups = defaultdict(list)
    for (kind, _, name), reason in reasons.items():
        groups[kind, reason].append(name)

    for (kind, reason), names in groups.items():
        unlisted = len(names) - _NAMES_LISTED_MAX
        if unlisted > 0:
            listed = join_with_and([*names[:_NAMES_LISTED_MAX], f"{unlisted} more"])
            draft.left_out.append(f"Each {kind} among {listed} is left out, because {reason}.")
        else:
            for name in names:
                draft.left_out.append(f"The {kind} {name} is left out, because {reason}.")
    draft.objects = [item for item in draft.objects if identity(item) not in reasons]


def referenced_objects(pod: Object) -> dict[tuple[str, str], set[str]]:
    """Return the Secrets and ConfigMaps that a pod reads, with the keys that its volumes require.

    For example: `{("Secret", "tls"): {"ca.crt"}, ("ConfigMap", "env"): set()}`.
    """
    required_keys = _volume_references(pod)
    for spec in containers(pod):
        values_from = [entry.get("valueFrom", {}) for entry in spec.get("env", ())]
        for source in (*spec.get("envFrom", ()), *values_from):
            for kind, reference in references(source):
                required_keys.setdefault((kind, reference["name"]), set())
    return required_keys


def _volume_references(pod: Object) -> dict[tuple[str, str], set[str]]:
    sub_paths = defaultdict(set)
    for spec in containers(pod):
        for mount in spec.get("volumeMounts", ()):
            if mount.get("subPath"):
                sub_paths[mount["name"]].add(mount["subPath"])

    required_keys: dict[tuple[str, str], set[str]] = defaultdict(set)
    for volume in pod.get("volumes", ()):
        for kind, name, items in projections(volume):
            keys = required_keys[kind, name]
            if items:
                keys.update(items.values())
            elif "projected" not in volume:  # There, a `subPath` may come from any of the sources.
                keys.update(sub_paths[volume["name"]])
    return required_keys


def installable_objects(draft: Draft) -> tuple[Object, ...]:
    """Add missing Namespaces to the draft, and return its objects ready to apply, in order."""
    for namespace in sorted(draft.namespaces() - _EXISTING_NAMESPACES):
        if draft.find("Namespace", "", namespace) is None:
            draft.objects.append(new_object("Namespace", "", namespace))

    objects = [_prepare_object(draft, item) for item in draft.objects]
    order = list(_VERSION_BY_INSTALLED_KIND)
    return tuple(sorted(objects, key=lambda item: order.index(item["kind"])))


def _prepare_object(draft: Draft, item: Object) -> Object:
    """Return an object with the lab's labels, and without the fields of the user's cluster."""
    kind = item["kind"]
    served = _VERSION_BY_INSTALLED_KIND[kind]
    if item["apiVersion"] != served:
        cause = f"the lab's cluster does not serve {item['apiVersion']}"
        raise Refused(f"use the {title(item)}", cause, f"write apiVersion: {served}")

    installed = item | {"metadata": _installed_metadata(item["metadata"], draft.name)}
    installed.pop("status", None)
    if kind == "Secret":
        return with_encoded_values(installed)
    if kind == "Service":
        installed["spec"] = _internal_service_spec(draft, item)
    elif kind == "Namespace":
        installed.pop("spec", None)
    elif kind == "PriorityClass":
        was_default = installed.pop("globalDefault", False)
        if was_default:
            draft.substitutions.append(
                f"The {title(item)} is not the cluster's default, "
                "so the lab's pods keep their priority."
            )
    return installed


def _installed_metadata(original: Object, owner: str) -> Object:
    metadata: Object = {key: original[key] for key in ("name", "namespace") if key in original}
    lab_labels = {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: owner}
    metadata["labels"] = original.get("labels", {}) | lab_labels

    annotations = original.get("annotations", {}).items()
    metadata["annotations"] = {
        key: text for key, text in annotations if not _DROPPED_ANNOTATION.search(key)
    }
    return metadata


def _internal_service_spec(draft: Draft, service: Object) -> Object:
    """Return a Service's spec without the addresses that it has in the user's cluster."""
    original = service["spec"]
    spec = {key: value for key, value in original.items() if key in _PORTABLE_SERVICE_FIELDS}
    if original.get("clusterIP") == "None":  # A headless Service stays headless.
        spec["clusterIP"] = "None"

    if spec.get("type") in ("NodePort", "LoadBalancer"):
        draft.substitutions.append(
            f"The {title(service)} gets the type ClusterIP instead of {spec['type']}."
        )
        spec["type"] = "ClusterIP"
        spec["ports"] = [dict(port) for port in sections(spec.get("ports"))]
        for port in spec["ports"]:
            port.pop("nodePort", None)
    return spec
