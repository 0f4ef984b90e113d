"""Decides which objects of an input are installed, and in which namespace.

An input often has more than the shipper: a chart's hooks, other workloads, or what `kubectl get`
prints of a cluster. The functions change the `Draft` of the input in place, and tell the user in
its `left_out` why an object is not installed.
"""

import re
from collections import defaultdict

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OWNER_LABEL, Object
from lab.logs.formats.text import section, sections
from lab.logs.inputs.container import projections
from lab.logs.inputs.draft import (
    Draft,
    containers,
    identity,
    namespace_of,
    new_object,
    pod_spec,
    service_account_name,
    title,
)
from lab.logs.inputs.manifests import with_encoded_values
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.variables import references
from lab.logs.writer_pods import LAB_NAMESPACE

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

_CLUSTER_KINDS = ("Namespace", "PriorityClass", "ClusterRole", "ClusterRoleBinding")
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
_REASON_BY_KIND = {
    "NetworkPolicy": "its rules name the real brokers, and would block the lab's",
    "PersistentVolumeClaim": "a folder on the node takes its place",
    **dict.fromkeys((*WORKLOAD_KINDS, "Job", "CronJob", "ReplicaSet"), "it is not the shipper"),
}
_DROPPED_ANNOTATION = re.compile(r"last-applied|^deprecated\.|^helm\.sh/")
"""The annotation of `kubectl apply` has a copy of the object, with the values of a Secret."""
_PORTABLE_SERVICE_FIELDS = ("selector", "ports", "type", "externalName", "internalTrafficPolicy")
_NAMES_LISTED_MAX = 5


def remove_generated_objects(draft: Draft) -> None:
    """Leave out hooks that run pods, and what a cluster creates by itself."""
    reasons = {}
    for item in draft.objects:
        hook = item["metadata"].get("annotations", {}).get("helm.sh/hook", "")
        if hook and (item["kind"] in ("Pod", "Job") or "install" not in hook):
            reasons[identity(item)] = "the lab runs no Helm hooks"
        elif item["kind"] in _CONTROLLED_KINDS and item["metadata"].get("ownerReferences"):
            reasons[identity(item)] = "a controller creates such objects"
        elif _is_built_in(item):
            reasons[identity(item)] = "the lab's cluster has its own"
    _leave_out(draft, reasons)


def _is_built_in(item: Object) -> bool:
    kind, namespace, name = identity(item)
    if kind == "Namespace" or not _BUILT_IN_NAME.fullmatch(name):
        return False
    if (kind, name) in (("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")):
        return True  # Every namespace has these.
    return kind in _CLUSTER_KINDS or namespace in _EXISTING_NAMESPACES


def keep_objects_of(draft: Draft, workload: Object) -> None:
    """Leave out other workloads, the kinds that the lab does not install, and unused Secrets."""
    used = referenced_objects(pod_spec(workload))
    reasons = {}
    for item in draft.objects:
        if item is workload:
            continue

        kind, namespace, name = identity(item)
        is_used = (kind, name) in used and namespace == namespace_of(workload)
        if kind in _REASON_BY_KIND:
            reason = _REASON_BY_KIND[kind]
        elif kind not in _VERSION_BY_INSTALLED_KIND:
            reason = "the shipper runs without it, and the lab has no controller for it"
        elif kind == "Secret" and not is_used:
            reason = "the shipper's pods do not read it"
        elif kind == "Namespace" and name in (*_EXISTING_NAMESPACES, LAB_NAMESPACE):
            reason = "the lab's cluster has its own"
        elif kind in ("LimitRange", "ResourceQuota") and namespace in _EXISTING_NAMESPACES:
            reason = "it would also limit the cluster's own pods"
        else:
            continue
        reasons[identity(item)] = reason
    _leave_out(draft, reasons)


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
    sub_paths = defaultdict(set)
    variable_sources = []
    for spec in containers(pod):
        for mount in spec.get("volumeMounts", ()):
            if mount.get("subPath"):
                sub_paths[mount["name"]].add(mount["subPath"])
        variable_sources += spec.get("envFrom", ())
        variable_sources += [entry.get("valueFrom", {}) for entry in spec.get("env", ())]

    required_keys: dict[tuple[str, str], set[str]] = defaultdict(set)
    for volume in pod.get("volumes", ()):
        # In a projected volume, a mounted file may come from any of the sources.
        mounted_keys = set() if "projected" in volume else sub_paths[volume["name"]]
        for kind, name, keys_by_file in projections(volume):
            required_keys[kind, name] |= set(keys_by_file.values()) or mounted_keys
    for source in variable_sources:
        for kind, reference in references(source):
            required_keys.setdefault((kind, reference["name"]), set())
    return required_keys


def assign_namespaces(draft: Draft, chosen: str) -> None:
    """Give each object a namespace, and move those from the lab's own namespace to another.

    The default is the `chosen` one, or else the release's, or else the one that the objects imply.
    """
    fallback = f"shipper-{draft.name}"
    bindings = [item for item in draft.objects if item["kind"].endswith("RoleBinding")]
    subjects = [subject for binding in bindings for subject in binding.get("subjects", ())]
    of_release = "" if draft.namespace == fallback else draft.namespace
    default = chosen or of_release or _implied_namespace(draft, subjects) or fallback
    _refuse_same_names(draft, default)

    for item in draft.objects:
        if item["kind"] in _CLUSTER_KINDS:
            item["metadata"].pop("namespace", None)
        elif not namespace_of(item):
            item["metadata"]["namespace"] = default

    holders = [*(item["metadata"] for item in draft.objects), *subjects]
    in_lab = [holder for holder in holders if holder.get("namespace") == LAB_NAMESPACE]
    if in_lab:
        for holder in in_lab:
            holder["namespace"] = fallback
        draft.substitutions.append(
            f"The namespace {LAB_NAMESPACE} is the lab's own, so the objects go into {fallback}."
        )

    for namespace in _namespaces(draft):
        if not re.fullmatch(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?", namespace):
            advice = "use lower-case letters, digits and hyphens"
            raise Refused(f"use the namespace {namespace}", "it is not a valid name", advice)


def _namespaces(draft: Draft) -> set[str]:
    return {namespace_of(item) for item in draft.objects} - {""}


def _implied_namespace(draft: Draft, subjects: list[Object]) -> str:
    """Return the namespace that the input expects for the objects without one, or an empty text.

    The first of these hints that names exactly one namespace decides: the bindings of the
    DaemonSet's account, all objects and bindings, and the destinations of Argo CD's Applications.
    """
    unplaced = [item for item in draft.of_kind("DaemonSet") if not namespace_of(item)]
    accounts = {service_account_name(pod_spec(item)) for item in unplaced}
    bound_accounts = [subject for subject in subjects if subject.get("kind") == "ServiceAccount"]
    applications = [item for item in draft.objects if item["apiVersion"].startswith("argoproj.io/")]
    others = [item["metadata"] for item in draft.objects if item not in applications]
    hints = (
        [subject for subject in bound_accounts if subject["name"] in accounts],
        others + subjects,
        [section(item, "spec", "destination") for item in applications],
    )

    taken = _namespaces_with_same_names(draft)
    for holders in hints:
        namespaces = {str(holder["namespace"]) for holder in holders if holder.get("namespace")}
        if len(namespaces) == 1 and not namespaces & taken:
            return namespaces.pop()
    return ""


def _namespaces_with_same_names(draft: Draft) -> set[str]:
    """Return the namespaces in which an object without a namespace would replace another one."""
    identities = [identity(item) for item in draft.objects if item["kind"] not in _CLUSTER_KINDS]
    unplaced = {(kind, name) for kind, namespace, name in identities if not namespace}
    namespaces = {namespace for kind, namespace, name in identities if (kind, name) in unplaced}
    return namespaces - {""}


def _refuse_same_names(draft: Draft, namespace: str) -> None:
    """Refuse to put a part of the shipper into a namespace that has another object of its name."""
    parts: set[tuple[str, str]] = set()
    for item in draft.of_kind("DaemonSet"):
        parts.add(("DaemonSet", item["metadata"]["name"]))
        parts.update(referenced_objects(pod_spec(item)))

    for kind, name in sorted(parts):
        unplaced = draft.find(kind, "", name)
        placed = draft.find(kind, namespace, name)
        if unplaced is None or placed is None:
            continue
        if unplaced | {"metadata": None} != placed | {"metadata": None}:  # Ignore the metadata.
            raise Refused(
                f"use {draft.label}",
                f"it has two different objects for the {kind} {name} in the namespace "
                f"{namespace}: one names that namespace, and one names none",
                "remove one of them, or name the shipper's own namespace with --namespace",
            )


def installable_objects(draft: Draft) -> tuple[Object, ...]:
    """Add missing Namespaces to the draft, and return its objects ready to apply, in order."""
    for namespace in sorted(_namespaces(draft) - _EXISTING_NAMESPACES):
        if draft.find("Namespace", "", namespace) is None:
            draft.objects.append(new_object("Namespace", "", namespace))

    objects = [_as_installed(draft, item) for item in draft.objects]
    order = list(_VERSION_BY_INSTALLED_KIND)
    return tuple(sorted(objects, key=lambda item: order.index(item["kind"])))


def _as_installed(draft: Draft, item: Object) -> Object:
    """Return an object with the lab's labels, and without the fields of the user's cluster."""
    kind = item["kind"]
    served = _VERSION_BY_INSTALLED_KIND[kind]
    if item["apiVersion"] != served:
        cause = f"the lab's cluster does not serve {item['apiVersion']}"
        raise Refused(f"use the {title(item)}", cause, f"write apiVersion: {served}")

    written = item["metadata"]
    metadata = {key: written[key] for key in ("name", "namespace") if key in written}
    lab_labels = {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: draft.name}
    metadata["labels"] = written.get("labels", {}) | lab_labels
    annotations = written.get("annotations", {}).items()
    metadata["annotations"] = {
        key: text for key, text in annotations if not _DROPPED_ANNOTATION.search(key)
    }

    installed = item | {"metadata": metadata}
    installed.pop("status", None)
    if kind == "Secret":
        return with_encoded_values(installed)
    if kind == "Service":
        installed["spec"] = _internal_service_spec(draft, item)
    elif kind == "Namespace":
        installed.pop("spec", None)
    elif kind == "PriorityClass" and installed.pop("globalDefault", False):
        draft.substitutions.append(
            f"The {title(item)} is not the cluster's default, "
            "so the lab's pods keep their priority."
        )
    return installed


def _internal_service_spec(draft: Draft, service: Object) -> Object:
    """Return a Service's spec without the addresses that it has in the user's cluster."""
    written = service["spec"]
    spec = {key: value for key, value in written.items() if key in _PORTABLE_SERVICE_FIELDS}
    if written.get("clusterIP") == "None":  # A headless Service stays headless.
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
