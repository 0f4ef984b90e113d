"""Checks that the shipper's service account may do what its config needs, and grants what is missing."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from lab.core.formatting import join_with_and
from lab.logs.deployment import Object
from lab.logs.formats.text import listed, section, sections
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import METADATA_RULES, cluster_role, new_object
from lab.logs.inputs.log_access import THROUGH_API, settings_text


class _Permission(NamedTuple):
    """Names a verb on a resource of the core API group, in all namespaces."""

    verb: str
    resource: str


def _watch(*resources: str) -> list[_Permission]:
    return [_Permission(verb, resource) for resource in resources for verb in ("list", "watch")]


_VECTOR_SOURCE = r"\btype\W+kubernetes_logs\b"
_NEEDS: dict[str, list[_Permission]] = {
    r"(?im)\bname\W+kubernetes[\"']?\s*(?:$|[,}#])": [_Permission("get", "pods")],  # Fluent Bit
    r"(?i)\buse_?kubelet\W+(?:on|true|yes)\b": [_Permission("get", "nodes/proxy")],
    _VECTOR_SOURCE: _watch("pods", "nodes"),
    rf"(?s)\A(?!.*\binsert_namespace_fields\W+false).*{_VECTOR_SOURCE}": _watch("namespaces"),
    r"(?s)\A(?!.*\bpassthrough\W+true).*\bk8s_?attributes\b|\bk8s_observer\b": _watch("pods"),  # the Collector
    r"\badd_kubernetes_metadata\b|\btype\W+kubernetes(?![\w./-])": _watch("pods"),  # Filebeat
    r"@type\s+kubernetes_metadata\b": [_Permission("get", "pods"), _Permission("get", "namespaces")],  # Fluentd
    r"\bdiscovery\.kubernetes\s|\bkubernetes_sd_configs\b|-kubernetesCollector\b": _watch("pods"),  # Alloy, Promtail, vlagent
    THROUGH_API.pattern: [_Permission("get", "pods"), _Permission("get", "pods/log")],
}
"""This has the permissions that a part of a config cannot work without, by a pattern for that part."""
_SECRET_THROUGH_API = re.compile(r'(?m)^\s*remote\.kubernetes\.secret +"\w+" *\{([^}]*)')
_VIEW_RULE = {"apiGroups": [""], "resources": ["pods", "pods/log", "namespaces"], "verbs": ["get", "list", "watch"]}
_BUILT_IN_RULES: dict[str, Object] = {
    "cluster-admin": {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
    **dict.fromkeys(("admin", "edit", "view"), _VIEW_RULE),
}


def grant_permissions(container: Container) -> list[str]:
    """Create a missing service account, and grant what the input's bindings do not. Return a warning for each gap in the input."""
    draft, pod, namespace = container.draft, container.pod, container.namespace
    name = pod.get("serviceAccountName") or pod.get("serviceAccount") or "default"
    text, account = settings_text(container), draft.find("ServiceAccount", namespace, name)
    needed = list(dict.fromkeys(one for pattern, permissions in _NEEDS.items() if re.search(pattern, text) for one in permissions))
    needed += [_Permission("get", "secrets")] * (_supply_secrets_for_api(container, text) and account is None)
    rules, warnings = list(_bound_rules(container, name)), []
    if needed and not _has_token(pod, account or {}):
        warnings.append("The config needs the Kubernetes API, but automountServiceAccountToken is false, so its requests fail.")
    is_created = account is None and name != "default"
    if is_created:
        draft.objects.append(new_object("ServiceAccount", namespace, name))
        draft.substitutions.append(f"The input has no ServiceAccount {name}, so the lab creates it, with permission to read pods.")
    missing = [one for one in needed if not any(_allows(rule, one) for rule in [*rules, *(METADATA_RULES if is_created else ())])]
    if missing or is_created:
        own = [{"apiGroups": [""], "resources": [one.resource], "verbs": [one.verb]} for one in missing]
        draft.objects += cluster_role(f"shipper-{draft.name}-lab", [*METADATA_RULES, *own], namespace, name)
    if missing and (is_created or draft.kind == "config"):
        draft.substitutions.append(f"The ServiceAccount {name} may also {_describe(missing)}, which its config needs.")
    elif missing:
        warnings.append(
            f"The config needs permission to {_describe(missing)}, and no ClusterRoleBinding in the input gives it to the "
            f"ServiceAccount {name} in the namespace {namespace}. The lab grants it; check that your cluster does too."
        )
    return warnings


def _supply_secrets_for_api(container: Container, text: str) -> bool:
    """Create the Secrets that Alloy reads through the API, because it does not start without them. Return whether there are any."""
    blocks = [dict(re.findall(r'(\w+)\s*=\s*"([a-z0-9.-]+)"', block)) for block in _SECRET_THROUGH_API.findall(text)]
    for block in (block for block in blocks if "name" in block):
        place = "Secret", block.get("namespace", container.namespace), block["name"]
        if container.draft.find(*place) is None:
            container.draft.objects.append(new_object(*place))
            container.draft.substitutions.append(f"The config reads the Secret {block['name']} through the API, and gets an empty one.")
    return bool(blocks)


def _bound_rules(container: Container, account: str) -> Iterator[Object]:
    """Yield the rules that reach the account in all namespaces. A RoleBinding does not reach the pods of other namespaces."""
    draft, namespace = container.draft, container.namespace
    subjects = {("ServiceAccount", account, namespace), ("User", f"system:serviceaccount:{namespace}:{account}", "")}
    subjects |= {("Group", f"system:{group}", "") for group in ("authenticated", "serviceaccounts", f"serviceaccounts:{namespace}")}
    for binding in (item for item in draft.objects if item["kind"] == "ClusterRoleBinding"):
        if any((str(one.get("kind")), one["name"], one.get("namespace", "")) in subjects for one in binding.get("subjects", ())):
            name = str(section(binding, "roleRef").get("name"))
            yield from sections((draft.find("ClusterRole", "", name) or {"rules": _BUILT_IN_RULES.get(name)}).get("rules"))


def _allows(rule: Object, permission: _Permission) -> bool:
    wanted = {"apiGroups": "", "resources": permission.resource, "verbs": permission.verb}
    return not rule.get("resourceNames") and all(any(one in (value, "*") for one in listed(rule.get(key))) for key, value in wanted.items())


def _has_token(pod: Object, account: Object) -> bool:
    is_mounted = pod.get("automountServiceAccountToken", account.get("automountServiceAccountToken", True))
    return bool(is_mounted) or "serviceAccountToken" in str(pod.get("volumes"))


def _describe(permissions: list[_Permission]) -> str:
    """Return a phrase such as `list and watch pods and nodes`."""
    resources_by_verbs: dict[str, list[str]] = {}
    for resource in dict.fromkeys(one.resource for one in permissions):
        verbs = join_with_and([one.verb for one in permissions if one.resource == resource])
        resources_by_verbs.setdefault(verbs, []).append(resource)
    return ", and to ".join(f"{verbs} {join_with_and(resources)}" for verbs, resources in resources_by_verbs.items())
