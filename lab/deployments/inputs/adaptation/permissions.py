"""Checks that the shipper's service account may do what its config needs, and grants the rest.

The needs are found by searching the config's text, so this works for every program. They are
compared with the RBAC rules that the input binds to the account. A gap is closed for the test, and
reported, because production may have it too.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from lab.core.formatting import join_with_and
from lab.deployments.formats.text import listed, section, sections
from lab.deployments.inputs.discovery.log_access import ALLOY_API_SOURCE, settings_text
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.draft import new_object, service_account_name
from lab.logs.pod_specs import Object

_READ = ["get", "list", "watch"]
METADATA_RULES = (
    {"apiGroups": [""], "resources": ["pods", "namespaces", "nodes"], "verbs": [*_READ]},
    {"apiGroups": ["apps"], "resources": ["replicasets", "deployments"], "verbs": [*_READ]},
    {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": [*_READ]},
)
"""These RBAC rules let a shipper look up the metadata of pods, as the shippers' charts do."""


class _Permission(NamedTuple):
    """Names a verb on a resource of the core API group, in all namespaces."""

    verb: str
    resource: str

    def as_rule(self) -> Object:
        return {"apiGroups": [""], "resources": [self.resource], "verbs": [self.verb]}

    def is_allowed_by(self, rule: Object) -> bool:
        if rule.get("resourceNames"):  # Such a rule covers only the objects that it names.
            return False

        def allows(key: str, needed: str) -> bool:
            return needed in listed(rule.get(key)) or "*" in listed(rule.get(key))

        in_core_group = allows("apiGroups", "")
        return in_core_group and allows("resources", self.resource) and allows("verbs", self.verb)


def _needs_get(*resources: str) -> list[_Permission]:
    return [_Permission("get", resource) for resource in resources]


def _needs_watch(*resources: str) -> list[_Permission]:
    """Return the permissions for a watch, which begins with a list."""
    return [_Permission(verb, resource) for resource in resources for verb in ("list", "watch")]


class _Feature(NamedTuple):
    """Says what a config `needs` if its text matches `when`, and does not match `unless`."""

    when: str
    needs: list[_Permission]
    unless: str | None = None


_VECTOR_SOURCE = r"\btype\W+kubernetes_logs\b"
_FEATURES = (
    # Fluent Bit: "Name kubernetes", and "Use_Kubelet On"
    _Feature(r"(?im)\bname\W+kubernetes[\"']?\s*(?:$|[,}#])", _needs_get("pods")),
    _Feature(r"(?i)\buse_?kubelet\W+(?:on|true|yes)\b", _needs_get("nodes/proxy")),
    # Vector
    _Feature(_VECTOR_SOURCE, _needs_watch("pods", "nodes")),
    _Feature(
        _VECTOR_SOURCE, _needs_watch("namespaces"), unless=r"\binsert_namespace_fields\W+false"
    ),
    # The OpenTelemetry Collector
    _Feature(r"\bk8s_?attributes\b", _needs_watch("pods"), unless=r"\bpassthrough\W+true"),
    _Feature(r"\bk8s_observer\b", _needs_watch("pods")),
    # Filebeat: "add_kubernetes_metadata", or "type: kubernetes"
    _Feature(r"\badd_kubernetes_metadata\b|\btype\W+kubernetes(?![\w./-])", _needs_watch("pods")),
    # Fluentd
    _Feature(r"@type\s+kubernetes_metadata\b", _needs_get("pods", "namespaces")),
    # Alloy, Promtail and vlagent
    _Feature(r"\bdiscovery\.kubernetes\s|\bkubernetes_sd_configs\b", _needs_watch("pods")),
    _Feature(r"-kubernetesCollector\b", _needs_watch("pods")),
    _Feature(ALLOY_API_SOURCE.pattern, _needs_get("pods", "pods/log")),
)

_SECRET_THROUGH_API = re.compile(r'(?m)^\s*remote\.kubernetes\.secret +"\w+" *\{([^}]*)')
"""This captures the body of Alloy's block `remote.kubernetes.secret "loki" { name = "login" }`."""
_VIEW_RULE = {"apiGroups": [""], "resources": ["pods", "pods/log", "namespaces"], "verbs": _READ}
_RULE_BY_BUILT_IN_ROLE: dict[str, Object] = {
    "cluster-admin": {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
    **dict.fromkeys(("admin", "edit", "view"), _VIEW_RULE),
}


def grant_permissions(container: Container) -> list[str]:
    """Create a missing service account, grant what it lacks, and return a warning for each gap."""
    draft = container.draft
    name = service_account_name(container.pod)
    account = draft.find("ServiceAccount", container.namespace, name)

    text = settings_text(container)
    needed = _needed_permissions(text)
    secret_blocks = _SECRET_THROUGH_API.findall(text)
    for block in secret_blocks:
        _supply_secret(container, block)

    # The input's own account may read its Secret through a Role, which this check cannot see.
    if secret_blocks and account is None:
        needed += _needs_get("secrets")

    warnings = []
    if needed and not _has_token(container.pod, account or {}):
        warnings.append(
            "The config needs the Kubernetes API, but automountServiceAccountToken is false, "
            "so its requests fail."
        )

    if account is None and name != "default":
        _create_account(container, name, needed)
        return warnings
    return warnings + _complete_account(container, name, needed)


def cluster_role(name: str, rules: Sequence[Object], namespace: str, account: str) -> list[Object]:
    """Return a ClusterRole with these rules, and its binding to a service account."""
    group = "rbac.authorization.k8s.io"
    role = new_object("ClusterRole", "", name, f"{group}/v1")
    role["rules"] = list(rules)

    binding = new_object("ClusterRoleBinding", "", name, f"{group}/v1")
    binding["roleRef"] = {"apiGroup": group, "kind": "ClusterRole", "name": name}
    binding["subjects"] = [{"kind": "ServiceAccount", "name": account, "namespace": namespace}]
    return [role, binding]


def _needed_permissions(text: str) -> list[_Permission]:
    needed = []
    for feature in _FEATURES:
        is_turned_off = feature.unless and re.search(feature.unless, text)
        if re.search(feature.when, text) and not is_turned_off:
            needed += feature.needs
    return list(dict.fromkeys(needed))


def _supply_secret(container: Container, block: str) -> None:
    """Create the Secret that a block of Alloy reads through the API. Alloy needs it to start."""
    draft = container.draft
    arguments = dict(re.findall(r'(\w+)\s*=\s*"([a-z0-9.-]+)"', block))
    name = arguments.get("name")
    namespace = arguments.get("namespace", container.namespace)
    if name and draft.find("Secret", namespace, name) is None:
        draft.objects.append(new_object("Secret", namespace, name))
        draft.substitutions.append(
            f"The config reads the Secret {name} through the API, and gets an empty one."
        )


def _create_account(container: Container, name: str, needed: Sequence[_Permission]) -> None:
    """Create an account that may read the pods' metadata, and do whatever else is needed."""
    draft = container.draft
    draft.objects.append(new_object("ServiceAccount", container.namespace, name))
    draft.substitutions.append(
        f"The input has no ServiceAccount {name}, so the lab creates it, "
        "with permission to read pods."
    )

    missing = _not_allowed(needed, [*_bound_rules(container, name), *METADATA_RULES])
    _grant(container, name, missing)
    if missing:
        draft.substitutions.append(_granted_sentence(name, missing))


def _complete_account(container: Container, name: str, needed: Sequence[_Permission]) -> list[str]:
    """Grant an existing account what it lacks. Return a warning if that is the input's mistake."""
    missing = _not_allowed(needed, list(_bound_rules(container, name)))
    if not missing:
        return []

    _grant(container, name, missing)
    if container.draft.kind == "config":  # A bare config runs under an account of the lab.
        container.draft.substitutions.append(_granted_sentence(name, missing))
        return []

    warning = (
        f"The config needs permission to {_describe(missing)}, and no ClusterRoleBinding in "
        f"the input gives it to the ServiceAccount {name} in the namespace "
        f"{container.namespace}. The lab grants it; check that your cluster does too."
    )
    return [warning]


def _not_allowed(needed: Sequence[_Permission], rules: Sequence[Object]) -> list[_Permission]:
    return [permission for permission in needed if not any(map(permission.is_allowed_by, rules))]


def _grant(container: Container, account: str, permissions: Sequence[_Permission]) -> None:
    draft = container.draft
    rules = [*METADATA_RULES, *(permission.as_rule() for permission in permissions)]
    draft.objects += cluster_role(f"shipper-{draft.name}-lab", rules, container.namespace, account)


def _granted_sentence(account: str, granted: list[_Permission]) -> str:
    return f"The ServiceAccount {account} may also {_describe(granted)}, which its config needs."


def _bound_rules(container: Container, account: str) -> Iterator[Object]:
    """Yield the rules that the input gives to an account in all namespaces."""
    namespace = container.namespace
    identities = {
        ("ServiceAccount", account, namespace),
        ("User", f"system:serviceaccount:{namespace}:{account}", ""),
        ("Group", "system:authenticated", ""),
        ("Group", "system:serviceaccounts", ""),
        ("Group", f"system:serviceaccounts:{namespace}", ""),
    }

    # A RoleBinding does not count, because it does not reach the pods of other namespaces.
    for binding in container.draft.of_kind("ClusterRoleBinding"):
        subjects = {
            (str(subject.get("kind")), subject["name"], subject.get("namespace", ""))
            for subject in binding.get("subjects", ())
        }
        if subjects & identities:
            name = str(section(binding, "roleRef").get("name"))
            role = container.draft.find("ClusterRole", "", name)
            if role:
                yield from sections(role.get("rules"))
            elif name in _RULE_BY_BUILT_IN_ROLE:
                yield _RULE_BY_BUILT_IN_ROLE[name]


def _has_token(pod: Object, account: Object) -> bool:
    key = "automountServiceAccountToken"
    is_automounted = pod.get(key, account.get(key, True))
    return bool(is_automounted) or "serviceAccountToken" in str(pod.get("volumes"))


def _describe(permissions: list[_Permission]) -> str:
    """Return a phrase such as "get secrets, and to list and watch pods and nodes"."""
    verbs_by_resource: dict[str, list[str]] = {}
    for verb, resource in permissions:
        verbs_by_resource.setdefault(resource, []).append(verb)

    resources_by_verbs: dict[str, list[str]] = {}
    for resource, verbs in verbs_by_resource.items():
        resources_by_verbs.setdefault(join_with_and(verbs), []).append(resource)

    phrases = [f"{verbs} {join_with_and(names)}" for verbs, names in resources_by_verbs.items()]
    return ", and to ".join(phrases)
