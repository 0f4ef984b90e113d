"""Checks that the shipper's service account may do what its config needs, and grants the rest.

The needs are found by searching the config's text, so this works for every program. They are
compared with the RBAC rules that the input binds to the account. A gap is closed for the test, and
reported, because production may have it too.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

from lab.core.formatting import join_with_and
from lab.logs.deployment import Object
from lab.logs.formats.text import listed, section, sections
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import METADATA_RULES, cluster_role, new_object, service_account_name
from lab.logs.inputs.log_access import THROUGH_API, settings_text


class _Permission(NamedTuple):
    """Names a verb on a resource of the core API group, in all namespaces."""

    verb: str
    resource: str

    def as_rule(self) -> Object:
        return {"apiGroups": [""], "resources": [self.resource], "verbs": [self.verb]}

    def is_allowed_by(self, rule: Object) -> bool:
        if rule.get("resourceNames"):  # Such a rule covers only the objects that it names.
            return False
        for key, (needed,) in self.as_rule().items():
            allowed = listed(rule.get(key))
            if needed not in allowed and "*" not in allowed:
                return False
        return True


def _get(*resources: str) -> list[_Permission]:
    return [_Permission("get", resource) for resource in resources]


def _watch(*resources: str) -> list[_Permission]:
    return [_Permission(verb, resource) for resource in resources for verb in ("list", "watch")]


_VECTOR_SOURCE = r"\btype\W+kubernetes_logs\b"
_NEEDS_BY_PATTERN = {
    # Fluent Bit
    r"(?im)\bname\W+kubernetes[\"']?\s*(?:$|[,}#])": _get("pods"),
    r"(?i)\buse_?kubelet\W+(?:on|true|yes)\b": _get("nodes/proxy"),
    # Vector
    _VECTOR_SOURCE: _watch("pods", "nodes"),
    rf"(?s)\A(?!.*\binsert_namespace_fields\W+false).*{_VECTOR_SOURCE}": _watch("namespaces"),
    # the Collector
    r"(?s)\A(?!.*\bpassthrough\W+true).*\bk8s_?attributes\b|\bk8s_observer\b": _watch("pods"),
    # Filebeat
    r"\badd_kubernetes_metadata\b|\btype\W+kubernetes(?![\w./-])": _watch("pods"),
    # Fluentd
    r"@type\s+kubernetes_metadata\b": _get("pods", "namespaces"),
    # Alloy, Promtail and vlagent
    r"\bdiscovery\.kubernetes\s|\bkubernetes_sd_configs\b|-kubernetesCollector\b": _watch("pods"),
    THROUGH_API.pattern: _get("pods", "pods/log"),
}
"""A config whose text matches a pattern needs the permissions beside it."""

_SECRET_THROUGH_API = re.compile(r'(?m)^\s*remote\.kubernetes\.secret +"\w+" *\{([^}]*)')
_VIEW_RULE = {
    "apiGroups": [""],
    "resources": ["pods", "pods/log", "namespaces"],
    "verbs": ["get", "list", "watch"],
}
_RULE_BY_BUILT_IN_ROLE: dict[str, Object] = {
    "cluster-admin": {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
    **dict.fromkeys(("admin", "edit", "view"), _VIEW_RULE),
}


def grant_permissions(container: Container) -> list[str]:
    """Create a missing service account, grant what it lacks, and return a warning for each gap."""
    draft = container.draft
    namespace = container.namespace
    name = service_account_name(container.pod)
    account = draft.find("ServiceAccount", namespace, name)

    text = settings_text(container)
    needed = _needed_permissions(text)
    reads_secrets = _supply_secrets_for_api(container, text)
    if reads_secrets and account is None:
        needed += _get("secrets")

    warnings = []
    if needed and not _has_token(container.pod, account or {}):
        warnings.append(
            "The config needs the Kubernetes API, but automountServiceAccountToken is false, "
            "so its requests fail."
        )

    rules = list(_bound_rules(container, name))
    is_created = account is None and name != "default"
    if is_created:
        rules += METADATA_RULES
        draft.objects.append(new_object("ServiceAccount", namespace, name))
        draft.substitutions.append(
            f"The input has no ServiceAccount {name}, so the lab creates it, "
            "with permission to read pods."
        )

    missing = [need for need in needed if not any(map(need.is_allowed_by, rules))]
    if missing or is_created:
        granted = [*METADATA_RULES, *(permission.as_rule() for permission in missing)]
        draft.objects += cluster_role(f"shipper-{draft.name}-lab", granted, namespace, name)

    # If the account is the lab's own, a missing permission is no mistake of the input.
    if missing and (is_created or draft.kind == "config"):
        draft.substitutions.append(
            f"The ServiceAccount {name} may also {_describe(missing)}, which its config needs."
        )
    elif missing:
        warnings.append(
            f"The config needs permission to {_describe(missing)}, and no ClusterRoleBinding in "
            f"the input gives it to the ServiceAccount {name} in the namespace {namespace}. "
            "The lab grants it; check that your cluster does too."
        )
    return warnings


def _needed_permissions(text: str) -> list[_Permission]:
    needed = []
    for pattern, permissions in _NEEDS_BY_PATTERN.items():
        if re.search(pattern, text):
            needed += permissions
    return list(dict.fromkeys(needed))


def _supply_secrets_for_api(container: Container, text: str) -> bool:
    """Create the Secrets that Alloy needs to start. Return whether it reads any through the API."""
    draft = container.draft
    blocks = _SECRET_THROUGH_API.findall(text)
    for block in blocks:
        arguments = dict(re.findall(r'(\w+)\s*=\s*"([a-z0-9.-]+)"', block))
        name = arguments.get("name")
        namespace = arguments.get("namespace", container.namespace)
        if name and draft.find("Secret", namespace, name) is None:
            draft.objects.append(new_object("Secret", namespace, name))
            draft.substitutions.append(
                f"The config reads the Secret {name} through the API, and gets an empty one."
            )
    return bool(blocks)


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
            yield from sections(role.get("rules") if role else _RULE_BY_BUILT_IN_ROLE.get(name))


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
