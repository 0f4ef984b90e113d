"""Checks an existing cluster before the lab injects any fault there. The checks change nothing.

A failed check names the command that fixes the problem.
"""

import contextlib
import json
import re
import shlex
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import NamedTuple

from lab.adapters.kube import NAMESPACE, NAMESPACES, NODES, Object
from lab.adapters.scoped_kube import PATH_BY_KIND, ROLE_LABEL, ScopedKube
from lab.clusters.existing import manifests
from lab.clusters.existing.capacity import DISPLAY_UNITS, Resources, first_unschedulable, free_resources, total_requests
from lab.clusters.existing.objects import RUN_LABEL
from lab.core.errors import Unavailable
from lab.core.formatting import pluralize
from lab.logs.pod_specs import pod_template
from lab.platform.reset import is_ready

NAMESPACE_PATH = f"{NAMESPACES}/{NAMESPACE}"
PART_OF_LABEL = "app.kubernetes.io/part-of"
ZONE_LABEL = "topology.kubernetes.io/zone"
TOLERATE_ANNOTATION = "cascade-lab/tolerate"
"""This annotation of a node lists, separated by commas, the keys of the taints that the lab's pods may tolerate."""
CONDITION_TAINT_PREFIX = "node.kubernetes.io/"
"""Kubernetes itself sets the taints with this prefix, from the conditions of a node."""
SELINUX_SYSTEMS = re.compile("Red Hat|CentOS|Fedora|Rocky|AlmaLinux|Oracle Linux")
SUPPORTED_PLATFORMS = ("linux/amd64", "linux/arm64")
UNHEALTHY_ZONE_PERCENT = 55
"""When this share of a zone is NotReady, Kubernetes slows or stops its evictions (kube-controller-manager --unhealthy-zone-threshold)."""
PARALLEL_REQUESTS = 8
NAMES_SHOWN_MAX = 6


@dataclass(frozen=True, slots=True)
class Check:
    """Holds the result of one check. `fix` is None if the check passed."""

    subject: str
    finding: str
    fix: str | None = None


class Permission(NamedTuple):
    """Describes one RBAC permission. An empty namespace or name stands for all of them."""

    verb: str
    group: str
    resource: str
    namespace: str = ""
    name: str = ""


def node_checks(
    kube: ScopedKube, nodes: Sequence[Object], variants: Sequence[Sequence[Object]], architecture: str | None, kubectl: str
) -> Iterator[Check]:
    """Check the lab's nodes. The other checks are skipped if the nodes are not labelled, or cannot run the lab's pods.

    Args:
        kube: the cluster's API.
        nodes: the nodes that are labelled for the lab.
        variants: the adapted objects of each experiment, with all of its pods.
        architecture: the architecture of the pushed images, if it is known.
        kubectl: the start of a suggested kubectl command.
    """
    yield (labelled := check_labels(nodes, kubectl))
    if labelled.fix:
        return
    if (platform := check_platform(nodes, kubectl)).fix:
        yield platform
        return
    yield check_taints(nodes, tolerated_taints(nodes, [item for objects in variants for item in objects]), kubectl)
    yield check_health(nodes, architecture, kubectl)
    if (network := check_ip_family([node["spec"].get("podCIDR", "") for node in nodes])).fix:
        yield network
    with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
        pods = dict(zip(map(_name_of, nodes), pool.map(lambda node: _list_foreign_pods(kube, _name_of(node)), nodes), strict=True))
    yield check_foreign_pods(pods, kubectl)
    results = [check_capacity(nodes, pods, objects, kubectl) for objects in variants]
    yield next((result for result in results if result.fix), results[-1])
    yield check_zones(kube, nodes, kubectl)


def check_permissions(kube: ScopedKube) -> Check:
    """Check that the user has all permissions of manifests/existing/rights.yaml, and may create the namespace if it is missing."""
    required = [
        Permission(verb, group, resource, role["metadata"].get("namespace", ""), next(iter(rule.get("resourceNames", [""]))))
        for role in manifests.read("rights")
        for rule in role.get("rules", ())
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    ]
    denied = _denied_permissions(kube, required)
    if not denied and kube.find(NAMESPACE_PATH) is None:
        denied = _denied_permissions(kube, [Permission(verb, "", "namespaces") for verb in ("create", "delete")])
    user = _current_user(kube)
    if not denied:
        return Check("RBAC", f"{user} has all that the lab needs")
    verbs: dict[str, list[str]] = {}
    for verb, _, resource, scope, _ in denied:
        verbs.setdefault(f"{resource} in {scope}" if scope else resource, []).append(verb)
    commands = (
        f"apply -f {shlex.quote(str(manifests.FOLDER / 'rights.yaml'))}",
        f"create clusterrolebinding cascade-lab --clusterrole cascade-lab --user {shlex.quote(user)}",
        f"create rolebinding cascade-lab --namespace {NAMESPACE} --role cascade-lab --user {shlex.quote(user)}",
    )
    finding = f"{user} may not " + "; ".join(f"{', '.join(names)} {resource}" for resource, names in verbs.items())
    return Check("RBAC", finding, f"as an administrator of this cluster: {' && '.join(f'kubectl {command}' for command in commands)}")


def is_lab_namespace(item: Object) -> bool:
    """Return whether a namespace has the label that marks it as the lab's."""
    return bool(item["metadata"].get("labels", {}).get(PART_OF_LABEL) == "cascade-lab")


def check_namespace(item: Object | None, kubectl: str) -> Check:
    """Check that the lab's namespace either does not exist or has the lab's label."""
    if item is None:
        return Check("namespace", f"{NAMESPACE} will be created")
    if not is_lab_namespace(item):
        fix = f"only if nobody else uses it: {kubectl} label namespace {NAMESPACE} {PART_OF_LABEL}=cascade-lab"
        return Check("namespace", f"{NAMESPACE} exists and is not the lab's", fix)
    if "deletionTimestamp" in item["metadata"]:
        return Check("namespace", f"{NAMESPACE} is being deleted", "lab down")
    return Check("namespace", f"{NAMESPACE} is the lab's")


def check_labels(nodes: Sequence[Object], kubectl: str) -> Check:
    """Check that there is exactly one core node and at least one app node."""
    roles = Counter(map(_node_role, nodes))
    finding = f"{pluralize(roles['core'], 'node')} with {ROLE_LABEL}=core, {roles['app']} with {ROLE_LABEL}=app"
    if roles["core"] == 1 and roles["app"]:
        return Check("label", finding)
    fix = f"{kubectl} label --overwrite node NODE {ROLE_LABEL}=core && {kubectl} label --overwrite node OTHER_NODES {ROLE_LABEL}=app"
    return Check("label", f"{finding}; the lab needs one core node and at least one app node", fix)


def check_platform(nodes: Sequence[Object], kubectl: str) -> Check:
    """Check that all nodes run Linux on the same supported architecture, because the lab's images are built for one platform."""
    by_platform: dict[str, list[str]] = {}
    for node in nodes:
        info = node["status"]["nodeInfo"]
        by_platform.setdefault(f"{info.get('operatingSystem', 'linux')}/{info['architecture']}", []).append(_name_of(node))
    usable = max((name for name in by_platform if name in SUPPORTED_PLATFORMS), key=lambda name: len(by_platform[name]), default=None)
    if not (others := {name: names for name, names in by_platform.items() if name != usable}):
        return Check("platform", f"all are {usable}")
    found = "; ".join(f"{name} on {summarize_names(names)}" for name, names in others.items())
    needed = f"{usable}, like the other nodes" if usable else " or ".join(SUPPORTED_PLATFORMS)
    unusable = " ".join(name for names in others.values() for name in names)
    fix = f"{kubectl} label node {unusable} {ROLE_LABEL}- && {kubectl} taint node {unusable} {ROLE_LABEL}-, and give the lab other nodes"
    return Check("platform", f"{found}, but the lab's pods need {needed}", fix)


def why_policy_is_bypassed(objects: Sequence[Object]) -> str | None:
    """Name the pods that use their node's network, which no NetworkPolicy restricts. Return None if there are none."""
    names = dict.fromkeys(_name_of(item) for item in objects if (pod := pod_template(item)) and pod["spec"].get("hostNetwork"))
    return f"no NetworkPolicy applies to the pods of {summarize_names(list(names))}, which use hostNetwork" if names else None


def tolerated_taints(nodes: Sequence[Object], objects: Sequence[Object]) -> tuple[str, ...]:
    """Return the keys of the nodes' taints that all of the lab's pods will tolerate.

    The user allows a taint with `TOLERATE_ANNOTATION`, or with a toleration in a component.
    """
    annotations = (node["metadata"].get("annotations", {}).get(TOLERATE_ANNOTATION, "") for node in nodes)
    allowed = {key.strip() for annotation in annotations for key in annotation.split(",")}
    allowed |= {entry.get("key") for pod in filter(None, map(pod_template, objects)) for entry in pod["spec"].get("tolerations", ())}
    present = {
        key for node in nodes for key, _ in _blocking_taints(node) if key != ROLE_LABEL and not key.startswith(CONDITION_TAINT_PREFIX)
    }
    return tuple(sorted(present & allowed))


def check_taints(nodes: Sequence[Object], tolerated: Collection[str], kubectl: str) -> Check:
    """Check that every node has the lab's taint, and no other taint that keeps the lab's pods away."""
    own = (ROLE_LABEL, "NoSchedule")
    if untainted := [_name_of(node) for node in nodes if own not in _blocking_taints(node)]:
        fix = f"{kubectl} taint node {' '.join(untainted)} {ROLE_LABEL}:NoSchedule"
        return Check("taint", f"other pods can be scheduled on {summarize_names(untainted)}", fix)
    blocked: dict[tuple[str, str], list[str]] = {}
    for node in nodes:
        for key, effect in _blocking_taints(node):
            if (key, effect) != own and key not in tolerated and not key.startswith(CONDITION_TAINT_PREFIX):
                blocked.setdefault((key, effect), []).append(_name_of(node))
    if not blocked:
        return Check(
            "taint", f"all have {ROLE_LABEL}:NoSchedule" + (f"; the lab's pods tolerate {', '.join(tolerated)}" if tolerated else "")
        )
    finding = "; ".join(f"{key}:{effect} keeps the lab's pods off {summarize_names(names)}" for (key, effect), names in blocked.items())
    fix = " && ".join(f"{kubectl} taint node {' '.join(names)} {key}:{effect}-" for (key, effect), names in blocked.items())
    if all(key != ROLE_LABEL for key, _ in blocked):
        affected = " ".join(dict.fromkeys(name for names in blocked.values() for name in names))
        keys = ",".join(dict.fromkeys([*tolerated, *(key for key, _ in blocked)]))
        fix = f"to tolerate: {kubectl} annotate --overwrite node {affected} {TOLERATE_ANNOTATION}={keys}; or to remove: {fix}"
    return Check("taint", finding, fix)


def check_health(nodes: Sequence[Object], architecture: str | None, kubectl: str) -> Check:
    """Check that the nodes accept pods and can run the images."""
    if unready := [_name_of(node) for node in nodes if not is_ready(node) or node["spec"].get("unschedulable")]:
        return Check("nodes", f"NotReady or cordoned: {summarize_names(unready)}", f"{kubectl} describe node {unready[0]}")
    conditions = [(_name_of(node), key) for node in nodes for key, _ in _blocking_taints(node) if key.startswith(CONDITION_TAINT_PREFIX)]
    if conditions:
        finding = summarize_names([f"{name} has {key.removeprefix(CONDITION_TAINT_PREFIX)}" for name, key in conditions])
        return Check("nodes", finding, f"{kubectl} describe node {conditions[0][0]}")
    found = architectures(nodes)
    if architecture and found != [architecture]:
        fix = f"on a machine with {found[0]}: lab images push OTHER_REGISTRY; then add --images-from OTHER_REGISTRY here"
        return Check("nodes", f"they are {' and '.join(found)}, but the pushed images are {architecture}", fix)
    return Check("nodes", f"all are Ready, {' and '.join(found)}")


def architectures(nodes: Sequence[Object]) -> list[str]:
    """Return the CPU architectures of the nodes, sorted."""
    return sorted({node["status"]["nodeInfo"]["architecture"] for node in nodes})


def has_selinux(nodes: Sequence[Object]) -> bool:
    """Return whether a node runs a system with Red Hat's SELinux policy, as those of OpenShift do."""
    return any(SELINUX_SYSTEMS.search(node["status"]["nodeInfo"].get("osImage", "")) for node in nodes)


def check_ip_family(pod_addresses: Sequence[str]) -> Check:
    """Check that the primary addresses or address ranges of pods are IPv4, the only family on which the lab's services listen."""
    if ipv6 := next((address for address in pod_addresses if ":" in address), None):
        return Check("network", f"pods get IPv6 addresses ({ipv6})", "use a cluster whose primary IP family is IPv4")
    return Check("network", "pods get IPv4 addresses")


def check_foreign_pods(pods: Mapping[str, Sequence[Object]], kubectl: str) -> Check:
    """Check that the nodes run only DaemonSets and static pods. Other pods are deleted with a lost node, despite a disruption budget."""
    at_risk = {node: [pod for pod in node_pods if not _belongs_to_node(pod)] for node, node_pods in pods.items()}
    if not (used := [node for node in at_risk if at_risk[node]]):
        return Check("other pods", f"only {pluralize(sum(map(len, pods.values())), 'pod')} of DaemonSets, which starve with their node")
    names = [f"{pod['metadata']['namespace']}/{_name_of(pod)}" for node in used for pod in at_risk[node]]
    fix = f"{kubectl} drain --ignore-daemonsets {' '.join(used)} && {kubectl} uncordon {' '.join(used)}"
    return Check("other pods", f"would be deleted with a lost node: {summarize_names(names)}", fix)


def check_capacity(nodes: Sequence[Object], pods: Mapping[str, Sequence[Object]], objects: Sequence[Object], kubectl: str) -> Check:
    """Check that the lab's pods fit on the nodes beside the `pods` that each node already runs."""
    free = {_name_of(node): free_resources(node, pods[_name_of(node)]) for node in nodes}
    findings = []
    for role in ("core", "app"):
        role_nodes = [node for node in nodes if _node_role(node) == role]
        needed, available = total_requests(objects, role_nodes), sum((free[_name_of(node)] for node in role_nodes), Resources())
        for resource, (unit, size) in DISPLAY_UNITS.items():
            usage = f"{needed[resource] / size:.4g} of {available[resource] / size:.4g} free {unit}"
            if needed[resource] > available[resource]:
                fewer = ", or --set workload.pods=N" if role == "app" else ""
                fix = f"{kubectl} describe node {_name_of(role_nodes[0])} shows what uses it; use larger nodes{fewer}"
                return Check("capacity", f"on the {role} nodes the lab needs {usage}", fix)
            if resource != "pods":
                findings.append(f"{role} {usage}")
    if unschedulable := first_unschedulable(objects, nodes, free):
        item, count = unschedulable
        fix = "use larger nodes, smaller requests or --set workload.pods=N, and check the pod's nodeSelector"
        return Check("capacity", f"no node has room for {pluralize(count, 'pod')} of {item['kind']} {_name_of(item)}", fix)
    return Check("capacity", ", ".join(findings))


def check_zones(kube: ScopedKube, nodes: Sequence[Object], kubectl: str) -> Check:
    """Check that the lab's nodes are less than `UNHEALTHY_ZONE_PERCENT` of each zone, and list no more nodes than that takes."""
    for zone, lab_nodes in Counter(node["metadata"]["labels"].get(ZONE_LABEL) for node in nodes).items():
        required = 100 * lab_nodes // UNHEALTHY_ZONE_PERCENT + 1
        selector = f"{ZONE_LABEL}={zone}" if zone else f"!{ZONE_LABEL}"
        total = len(kube.get(NODES, {"labelSelector": selector, "limit": str(required)})["items"])
        if total < required:
            where = f"in {zone}" if zone else "without a zone"
            fix = f"add {pluralize(required - total, 'node')} there, or give the lab fewer: {kubectl} label node NODE {ROLE_LABEL}-"
            return Check("zone", f"the lab has {lab_nodes} of {total} nodes {where}: losing them stops all evictions there", fix)
    return Check("zone", f"the lab's nodes are less than {UNHEALTHY_ZONE_PERCENT}% of each")


def check_admission(kube: ScopedKube, objects: Sequence[Object]) -> Check:
    """Check that the cluster admits each of the lab's pods. Policies apply to pods and not to controllers, so the namespace must exist."""
    for item in {json.dumps(item): item for item in objects}.values():
        if pod := pod_template(item):
            metadata = {**pod["metadata"], "name": f"{_name_of(item)}-trial"}
            try:
                kube.create(
                    PATH_BY_KIND["Pod"], {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod["spec"]}, dry_run=True
                )
            except Unavailable as error:
                fix = f"have the namespace {NAMESPACE} exempted from that policy; the node agent needs a privileged pod with hostPID"
                return Check("admission", f"the pods of {_name_of(item)} are refused: {error.cause}", fix)
    return Check("admission", "privileged pods with hostPID are admitted")


def _denied_permissions(kube: ScopedKube, required: Sequence[Permission]) -> list[Permission]:
    def is_allowed(permission: Permission) -> bool:
        resource, _, subresource = permission.resource.partition("/")
        attributes = {**permission._asdict(), "resource": resource, "subresource": subresource}
        review = kube.create("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {"spec": {"resourceAttributes": attributes}})
        return bool(review["status"]["allowed"])

    with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
        return [permission for permission, allowed in zip(required, pool.map(is_allowed, required), strict=True) if not allowed]


def _current_user(kube: ScopedKube) -> str:
    with contextlib.suppress(Unavailable):  # Kubernetes before 1.28 does not have this API.
        return str(kube.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", {})["status"]["userInfo"]["username"])
    return "USER"


def _list_foreign_pods(kube: ScopedKube, node: str) -> list[Object]:
    running = f"spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed"
    return list(kube.get("/api/v1/pods", {"fieldSelector": running, "labelSelector": f"!{RUN_LABEL}"})["items"])


def _belongs_to_node(pod: Object) -> bool:
    return any(owner["kind"] in ("DaemonSet", "Node") for owner in pod["metadata"].get("ownerReferences", ()))


def _blocking_taints(node: Object) -> list[tuple[str, str]]:
    """Return the key and the effect of each taint that keeps pods off the node."""
    return [(taint["key"], taint["effect"]) for taint in node["spec"].get("taints", ()) if taint["effect"] != "PreferNoSchedule"]


def _name_of(item: Object) -> str:
    return str(item["metadata"]["name"])


def _node_role(node: Object) -> str:
    return str(node["metadata"]["labels"][ROLE_LABEL])


def summarize_names(names: Sequence[str]) -> str:
    """Join the first few names, and say how many more there are."""
    return ", ".join(names[:NAMES_SHOWN_MAX]) + (f" and {len(names) - NAMES_SHOWN_MAX} more" if len(names) > NAMES_SHOWN_MAX else "")
