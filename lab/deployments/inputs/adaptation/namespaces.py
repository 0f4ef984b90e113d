"""Gives a namespace to each object of an input that names none.

Manifests often leave the namespace to `kubectl --namespace`, although their role bindings or other
objects expect a certain one. The lab infers that namespace, so that these references keep working.
"""

import re

from lab.core.errors import Refused
from lab.deployments.formats.text import section
from lab.deployments.inputs.adaptation.selection import CLUSTER_KINDS, referenced_objects
from lab.deployments.inputs.objects.draft import (
    Draft,
    identity,
    namespace_of,
    pod_spec,
    service_account_name,
)
from lab.deployments.writer_pods import DNS_LABEL, LAB_NAMESPACE
from lab.logs.pod_specs import Object


def assign_namespaces(draft: Draft, chosen: str) -> None:
    """Give each object a namespace, and move those from the lab's own namespace to another.

    The default is the `chosen` one, or else the release's, or else the one that the objects imply,
    or else shipper-NAME.
    """
    fallback = f"shipper-{draft.name}"
    # A release that names no namespace has been rendered for the same fallback.
    of_release = "" if draft.namespace == fallback else draft.namespace
    default = chosen or of_release or _implied_namespace(draft) or fallback
    _refuse_same_names(draft, default)

    for item in draft.objects:
        if item["kind"] in CLUSTER_KINDS:
            item["metadata"].pop("namespace", None)
        elif not namespace_of(item):
            item["metadata"]["namespace"] = default
    _move_out_of_lab_namespace(draft, fallback)

    for namespace in draft.namespaces():
        if not re.fullmatch(DNS_LABEL, namespace):
            advice = "use lower-case letters, digits and hyphens"
            raise Refused(f"use the namespace {namespace}", "it is not a valid name", advice)


def _move_out_of_lab_namespace(draft: Draft, target: str) -> None:
    references = [item["metadata"] for item in draft.objects] + _binding_subjects(draft)
    in_lab = [reference for reference in references if reference.get("namespace") == LAB_NAMESPACE]
    for reference in in_lab:
        reference["namespace"] = target
    if in_lab:
        draft.substitutions.append(
            f"The namespace {LAB_NAMESPACE} is the lab's own, so the objects go into {target}."
        )


def _binding_subjects(draft: Draft) -> list[Object]:
    bindings = [item for item in draft.objects if item["kind"].endswith("RoleBinding")]
    return [subject for binding in bindings for subject in binding.get("subjects", ())]


def _implied_namespace(draft: Draft) -> str | None:
    """Return the namespace that the input expects for the objects without one, if that is clear.

    The first hint that names exactly one namespace decides, unless objects would collide there.
    """
    colliding = _namespaces_with_collisions(draft)
    for hint in (_bound_shipper_accounts, _all_references, _argo_destinations):
        namespaces = {str(entry["namespace"]) for entry in hint(draft) if entry.get("namespace")}
        if len(namespaces) == 1 and not namespaces & colliding:
            return namespaces.pop()
    return None


def _bound_shipper_accounts(draft: Draft) -> list[Object]:
    """Return the role bindings' subjects for the accounts of DaemonSets without a namespace."""
    unplaced = [item for item in draft.of_kind("DaemonSet") if not namespace_of(item)]
    names = {service_account_name(pod_spec(item)) for item in unplaced}
    accounts = [item for item in _binding_subjects(draft) if item.get("kind") == "ServiceAccount"]
    return [account for account in accounts if account["name"] in names]


def _all_references(draft: Draft) -> list[Object]:
    """Return all subjects and metadata, except Argo CD's, which has a namespace of its own."""
    metadata = [item["metadata"] for item in draft.objects if not _is_of_argo(item)]
    return metadata + _binding_subjects(draft)


def _argo_destinations(draft: Draft) -> list[Object]:
    return [section(item, "spec", "destination") for item in draft.objects if _is_of_argo(item)]


def _is_of_argo(item: Object) -> bool:
    return str(item["apiVersion"]).startswith("argoproj.io/")


def _namespaces_with_collisions(draft: Draft) -> set[str]:
    """Return the namespaces in which an object without a namespace would replace another one."""
    identities = [identity(item) for item in draft.objects if item["kind"] not in CLUSTER_KINDS]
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
        has_same_content = {**unplaced, "metadata": None} == {**placed, "metadata": None}
        if not has_same_content:
            raise Refused(
                f"use {draft.label}",
                f"it has two different objects for the {kind} {name} in the namespace "
                f"{namespace}: one names that namespace, and one names none",
                "remove one of them, or name the shipper's own namespace with --namespace",
            )
