"""Asks an existing cluster which of the RBAC permissions that the lab needs the user lacks.

manifests/existing/rights.yaml lists those permissions, except `NAMESPACE_PERMISSIONS`. An
administrator applies that file, and this module turns its rules into one access review for each
permission.
"""

import contextlib
import itertools
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from lab.adapters.scoped_kube import ScopedKube
from lab.clusters.existing import manifests
from lab.core.errors import Unavailable

ACCESS_REVIEWS_PATH = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
SUBJECT_REVIEWS_PATH = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
PARALLEL_REVIEWS = 8


@dataclass(frozen=True, slots=True)
class Permission:
    """Describes one RBAC permission, such as `Permission("create", "", "pods/exec", "lab")`.

    An empty group is the core API group. An empty namespace or name stands for all of them.
    """

    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""


NAMESPACE_PERMISSIONS = (
    Permission("create", "", "namespaces"),
    Permission("delete", "", "namespaces"),
)
"""The user also needs these permissions, unless an administrator has created the namespace."""


def required_permissions() -> list[Permission]:
    """Return every permission that the roles of rights.yaml grant."""
    permissions = []
    for role in manifests.read("rights"):
        namespace = role["metadata"].get("namespace", "")
        for rule in role.get("rules", ()):
            name = rule.get("resourceNames", [""])[0]
            combinations = itertools.product(rule["apiGroups"], rule["resources"], rule["verbs"])
            for group, resource, verb in combinations:
                permissions.append(Permission(verb, group, resource, namespace, name))
    return permissions


def denied_permissions(kube: ScopedKube, wanted: Sequence[Permission]) -> list[Permission]:
    """Return the wanted permissions that the user does not have, in their order."""
    with ThreadPoolExecutor(PARALLEL_REVIEWS) as pool:
        answers = zip(wanted, pool.map(partial(_is_allowed, kube), wanted), strict=True)
        return [permission for permission, is_allowed in answers if not is_allowed]


def current_user(kube: ScopedKube) -> str:
    """Return the user's name on the cluster, or the placeholder "USER"."""
    with contextlib.suppress(Unavailable):  # Kubernetes before 1.28 does not have this API.
        review = kube.create(SUBJECT_REVIEWS_PATH, {})
        return str(review["status"]["userInfo"]["username"])
    return "USER"


def _is_allowed(kube: ScopedKube, permission: Permission) -> bool:
    # A role writes "pods/exec", but a review takes the two parts in separate fields.
    resource, _, subresource = permission.resource.partition("/")
    attributes = {
        "verb": permission.verb,
        "group": permission.group,
        "resource": resource,
        "namespace": permission.namespace,
        "name": permission.name,
        "subresource": subresource,
    }
    review = kube.create(ACCESS_REVIEWS_PATH, {"spec": {"resourceAttributes": attributes}})
    return bool(review["status"]["allowed"])
