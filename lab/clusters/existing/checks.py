"""Checks an existing cluster before the lab injects any fault there. The checks change nothing.

The user gives nodes to the lab with a role label and a taint: one *core* node for Kafka, Consul and
Vault, and *app* nodes for the workload. A run can take app nodes down, so the checks make sure that
the lab's pods can run there, and that nothing else would suffer.

A failed check names the command that fixes the problem. The parameter `kubectl` is the start of
such a command, with the options that select the user's cluster.
"""

import json
import re
import shlex
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import chain

from lab.adapters.kube import NAMESPACE, NAMESPACES, NODES, Object
from lab.adapters.scoped_kube import PATH_BY_KIND, ROLE_LABEL, ScopedKube
from lab.clusters.existing import capacity, manifests, rbac
from lab.clusters.existing.objects import RUN_LABEL
from lab.core.errors import Command, Unavailable
from lab.core.formatting import pluralize
from lab.logs.pod_specs import pod_specs, pod_template
from lab.platform.kube_status import is_ready

NAMESPACE_PATH = f"{NAMESPACES}/{NAMESPACE}"
PART_OF_LABEL = "app.kubernetes.io/part-of"
ZONE_LABEL = "topology.kubernetes.io/zone"

TOLERATE_ANNOTATION = "cascade-lab/tolerate"
"""A node's annotation with the comma-separated keys of taints that the lab's pods may tolerate."""

CONDITION_TAINT_PREFIX = "node.kubernetes.io/"
"""Kubernetes itself sets the taints with this prefix, from the conditions of a node."""

UNHEALTHY_ZONE_PERCENT = 55
"""When this share of a zone is NotReady, Kubernetes slows or stops its evictions
(kube-controller-manager --unhealthy-zone-threshold)."""

SELINUX_SYSTEMS = re.compile("Red Hat|CentOS|Fedora|Rocky|AlmaLinux|Oracle Linux")
SUPPORTED_PLATFORMS = ("linux/amd64", "linux/arm64")
PARALLEL_REQUESTS = 8
NAMES_SHOWN_MAX = 6


@dataclass(frozen=True, slots=True)
class Check:
    """Holds what one check has found. `fix` is None if the check passed."""

    subject: str
    finding: str
    fix: str | None = None


@dataclass(frozen=True, slots=True)
class _Taint:
    """Holds a node's taint, which prints in kubectl's notation: `spot:NoSchedule`."""

    key: str
    effect: str

    def __str__(self) -> str:
        return f"{self.key}:{self.effect}"

    @property
    def is_condition(self) -> bool:
        return self.key.startswith(CONDITION_TAINT_PREFIX)


_LAB_TAINT = _Taint(ROLE_LABEL, "NoSchedule")
"""This taint keeps other people's pods off the lab's nodes."""


def node_checks(
    kube: ScopedKube,
    nodes: Sequence[Object],
    variants: Sequence[Sequence[Object]],
    architecture: str | None,
    kubectl: str,
) -> Iterator[Check]:
    """Check the lab's nodes, and stop early if they are not labelled or have a wrong platform.

    The checks of the platform and of the IP family are yielded only if they fail.

    Args:
        kube: the cluster's API.
        nodes: the nodes that are labelled for the lab.
        variants: the adapted objects of each experiment, with all of its pods.
        architecture: the architecture of the pushed images, if it is known.
        kubectl: the start of a suggested command.
    """
    labels = check_labels(nodes, kubectl)
    yield labels
    if labels.fix:
        return

    platform = check_platform(nodes, kubectl)
    if platform.fix:
        yield platform
        return

    all_objects = list(chain.from_iterable(variants))
    yield check_taints(nodes, tolerated_taints(nodes, all_objects), kubectl)
    yield check_health(nodes, architecture, kubectl)

    ip_family = check_ip_family([node["spec"].get("podCIDR", "") for node in nodes])
    if ip_family.fix:
        yield ip_family

    pods_by_node = _list_foreign_pods(kube, nodes)
    yield check_foreign_pods(pods_by_node, kubectl)

    capacities = [check_capacity(nodes, pods_by_node, objects, kubectl) for objects in variants]
    failures = [check for check in capacities if check.fix]
    yield failures[0] if failures else capacities[-1]

    yield check_zones(kube, nodes, kubectl)


def check_permissions(kube: ScopedKube) -> Check:
    """Check the user's RBAC permissions, including those to create a missing namespace."""
    denied = rbac.denied_permissions(kube, rbac.required_permissions())
    if not denied and kube.find(NAMESPACE_PATH) is None:
        denied = rbac.denied_permissions(kube, rbac.NAMESPACE_PERMISSIONS)

    user = rbac.current_user(kube)
    if not denied:
        return Check("RBAC", f"{user} has all that the lab needs")

    rights_file = shlex.quote(str(manifests.FOLDER / "rights.yaml"))
    quoted_user = shlex.quote(user)
    fix = "as an administrator of this cluster: " + Command(
        f"kubectl apply -f {rights_file} && kubectl create clusterrolebinding cascade-lab "
        f"--clusterrole cascade-lab --user {quoted_user} && kubectl create rolebinding cascade-lab "
        f"--namespace {NAMESPACE} --role cascade-lab --user {quoted_user}"
    )
    return Check("RBAC", f"{user} may not {_describe_permissions(denied)}", fix)


def _describe_permissions(permissions: Sequence[rbac.Permission]) -> str:
    """Return a text such as "list, watch nodes; create pods in lab"."""
    verbs_by_target = defaultdict(list)
    for permission in permissions:
        target = permission.resource
        if permission.namespace:
            target += f" in {permission.namespace}"
        verbs_by_target[target].append(permission.verb)
    return "; ".join(f"{', '.join(verbs)} {target}" for target, verbs in verbs_by_target.items())


def is_lab_namespace(namespace: Object) -> bool:
    """Return whether a namespace has the label that marks it as the lab's."""
    labels = namespace["metadata"].get("labels", {})
    return bool(labels.get(PART_OF_LABEL) == "cascade-lab")


def check_namespace(item: Object | None, kubectl: str) -> Check:
    """Check that the lab's namespace, `item`, either does not exist or has the lab's label."""
    if item is None:
        return Check("namespace", f"{NAMESPACE} will be created")

    if not is_lab_namespace(item):
        command = f"{kubectl} label namespace {NAMESPACE} {PART_OF_LABEL}=cascade-lab"
        fix = "only if nobody else uses it: " + Command(command)
        return Check("namespace", f"{NAMESPACE} exists and is not the lab's", fix)

    if "deletionTimestamp" in item["metadata"]:
        return Check("namespace", f"{NAMESPACE} is being deleted", Command("lab down"))
    return Check("namespace", f"{NAMESPACE} is the lab's")


def check_labels(nodes: Sequence[Object], kubectl: str) -> Check:
    """Check that there is exactly one core node and at least one app node."""
    roles = Counter(map(_role_of, nodes))
    core_nodes = pluralize(roles["core"], "node")
    finding = f"{core_nodes} with {ROLE_LABEL}=core, {roles['app']} with {ROLE_LABEL}=app"
    if roles["core"] == 1 and roles["app"]:
        return Check("label", finding)

    fix = Command(
        f"{kubectl} label --overwrite node NODE {ROLE_LABEL}=core"
        f" && {kubectl} label --overwrite node OTHER_NODES {ROLE_LABEL}=app"
    )
    return Check("label", f"{finding}; the lab needs one core node and at least one app node", fix)


def check_platform(nodes: Sequence[Object], kubectl: str) -> Check:
    """Check that all nodes run Linux on the same supported architecture.

    The lab's images are built for one platform. Of several, the one with the most nodes is kept.
    """
    nodes_by_platform = defaultdict(list)
    for node in nodes:
        info = node["status"]["nodeInfo"]
        platform = f"{info.get('operatingSystem', 'linux')}/{info['architecture']}"
        nodes_by_platform[platform].append(_name_of(node))

    supported = [platform for platform in nodes_by_platform if platform in SUPPORTED_PLATFORMS]
    kept = max(supported, key=lambda platform: len(nodes_by_platform[platform]), default=None)
    misfits = {platform: names for platform, names in nodes_by_platform.items() if platform != kept}
    if not misfits:
        return Check("platform", f"all are {kept}")

    places = [f"{platform} on {summarize_names(names)}" for platform, names in misfits.items()]
    needed = f"{kept}, like the other nodes" if kept else " or ".join(SUPPORTED_PLATFORMS)
    misfit_nodes = " ".join(chain.from_iterable(misfits.values()))
    command = Command(
        f"{kubectl} label node {misfit_nodes} {ROLE_LABEL}-"
        f" && {kubectl} taint node {misfit_nodes} {ROLE_LABEL}-"
    )
    fix = command + ", and give the lab other nodes"
    return Check("platform", f"{'; '.join(places)}, but the lab's pods need {needed}", fix)


def tolerated_taints(nodes: Sequence[Object], objects: Sequence[Object]) -> tuple[str, ...]:
    """Return the sorted keys of the nodes' taints that all of the lab's pods will tolerate.

    The user allows a taint with `TOLERATE_ANNOTATION`, or with a toleration in a component.
    """
    allowed_keys: set[str] = set()
    for node in nodes:
        annotation = node["metadata"].get("annotations", {}).get(TOLERATE_ANNOTATION, "")
        allowed_keys.update(key.strip() for key in annotation.split(","))
    for spec in pod_specs(objects):
        allowed_keys.update(toleration.get("key") for toleration in spec.get("tolerations", ()))

    present_keys = set()
    for node in nodes:
        for taint in _blocking_taints(node):
            if taint.key != ROLE_LABEL and not taint.is_condition:
                present_keys.add(taint.key)

    return tuple(sorted(present_keys & allowed_keys))


def check_taints(nodes: Sequence[Object], tolerated: Collection[str], kubectl: str) -> Check:
    """Check that every node has the lab's taint, and no other that keeps the lab's pods away."""
    untainted = [_name_of(node) for node in nodes if _LAB_TAINT not in _blocking_taints(node)]
    if untainted:
        fix = Command(f"{kubectl} taint node {' '.join(untainted)} {_LAB_TAINT}")
        return Check("taint", f"other pods can be scheduled on {summarize_names(untainted)}", fix)

    # The taints of conditions are left to `check_health`.
    nodes_by_taint = defaultdict(list)
    for node in nodes:
        for taint in _blocking_taints(node):
            if taint != _LAB_TAINT and taint.key not in tolerated and not taint.is_condition:
                nodes_by_taint[taint].append(_name_of(node))
    if nodes_by_taint:
        return _failed_taint_check(nodes_by_taint, tolerated, kubectl)

    finding = f"all have {_LAB_TAINT}"
    if tolerated:
        finding += f"; the lab's pods tolerate {', '.join(tolerated)}"
    return Check("taint", finding)


def _failed_taint_check(
    nodes_by_taint: Mapping[_Taint, Sequence[str]], tolerated: Collection[str], kubectl: str
) -> Check:
    """Name the taints that keep the lab's pods away, and say how to tolerate or remove them."""
    findings = []
    removals = []
    for taint, names in nodes_by_taint.items():
        findings.append(f"{taint} keeps the lab's pods off {summarize_names(names)}")
        removals.append(f"{kubectl} taint node {' '.join(names)} {taint}-")
    finding = "; ".join(findings)
    remove = Command(" && ".join(removals))

    # `tolerated_taints` ignores the lab's own key, so the annotation would not help.
    blocking_keys = [taint.key for taint in nodes_by_taint]
    if ROLE_LABEL in blocking_keys:
        return Check("taint", finding, remove)

    tainted_nodes = " ".join(dict.fromkeys(chain.from_iterable(nodes_by_taint.values())))
    keys = ",".join(dict.fromkeys([*tolerated, *blocking_keys]))
    annotate = f"{kubectl} annotate --overwrite node {tainted_nodes} {TOLERATE_ANNOTATION}={keys}"
    fix = "to tolerate: " + Command(annotate) + "; or to remove: " + remove
    return Check("taint", finding, fix)


def check_health(nodes: Sequence[Object], architecture: str | None, kubectl: str) -> Check:
    """Check that the nodes accept pods, and can run images of this architecture."""
    unready = [_name_of(node) for node in nodes if not _accepts_pods(node)]
    if unready:
        finding = f"NotReady or cordoned: {summarize_names(unready)}"
        return Check("nodes", finding, f"{kubectl} describe node {unready[0]}")

    unhealthy = []
    conditions = []
    for node in nodes:
        for taint in _blocking_taints(node):
            if taint.is_condition:
                condition = taint.key.removeprefix(CONDITION_TAINT_PREFIX)
                unhealthy.append(_name_of(node))
                conditions.append(f"{_name_of(node)} has {condition}")
    if unhealthy:
        fix = f"{kubectl} describe node {unhealthy[0]}"
        return Check("nodes", summarize_names(conditions), fix)

    node_architectures = architectures(nodes)
    listed = " and ".join(node_architectures)
    if architecture and node_architectures != [architecture]:
        fix = (
            f"on a machine with {node_architectures[0]}: "
            + Command("lab images push OTHER_REGISTRY")
            + "; then add --images-from OTHER_REGISTRY here"
        )
        return Check("nodes", f"they are {listed}, but the pushed images are {architecture}", fix)
    return Check("nodes", f"all are Ready, {listed}")


def architectures(nodes: Sequence[Object]) -> list[str]:
    """Return the distinct CPU architectures of the nodes, sorted."""
    return sorted({node["status"]["nodeInfo"]["architecture"] for node in nodes})


def has_selinux(nodes: Sequence[Object]) -> bool:
    """Return whether any node has Red Hat's SELinux policy, as the nodes of OpenShift do."""
    systems = (node["status"]["nodeInfo"].get("osImage", "") for node in nodes)
    return any(SELINUX_SYSTEMS.search(system) for system in systems)


def check_ip_family(pod_addresses: Sequence[str]) -> Check:
    """Check that the pods' primary addresses or ranges are IPv4, on which the services listen."""
    for address in pod_addresses:
        if ":" in address:
            fix = "use a cluster whose primary IP family is IPv4"
            return Check("network", f"pods get IPv6 addresses ({address})", fix)
    return Check("network", "pods get IPv4 addresses")


def check_foreign_pods(pods_by_node: Mapping[str, Sequence[Object]], kubectl: str) -> Check:
    """Check that the nodes run no foreign pods except those of DaemonSets and static pods.

    Any other pod would be deleted with a lost node, despite a disruption budget.
    """
    shared_nodes = []
    endangered: list[str] = []
    for node, pods in pods_by_node.items():
        evictable = [pod for pod in pods if not _is_bound_to_node(pod)]
        if evictable:
            shared_nodes.append(node)
            endangered += [f"{pod['metadata']['namespace']}/{_name_of(pod)}" for pod in evictable]

    if not endangered:
        daemon_pods = pluralize(sum(map(len, pods_by_node.values())), "pod")
        finding = f"only {daemon_pods} of DaemonSets, which starve with their node"
        return Check("other pods", finding)

    names = " ".join(shared_nodes)
    finding = f"would be deleted with a lost node: {summarize_names(endangered)}"
    fix = f"{kubectl} drain --ignore-daemonsets {names} && {kubectl} uncordon {names}"
    return Check("other pods", finding, fix)


def check_capacity(
    nodes: Sequence[Object],
    pods_by_node: Mapping[str, Sequence[Object]],
    objects: Sequence[Object],
    kubectl: str,
) -> Check:
    """Check that the pods of the lab's `objects` fit beside those that the nodes already run."""
    free_by_node = {
        _name_of(node): capacity.free_resources(node, pods_by_node[_name_of(node)])
        for node in nodes
    }

    usages = []
    for role in ("core", "app"):
        role_nodes = [node for node in nodes if _role_of(node) == role]
        needed = capacity.total_requests(objects, role_nodes)
        free = sum((free_by_node[_name_of(node)] for node in role_nodes), capacity.Resources())

        for resource, (unit, size) in capacity.DISPLAY_UNITS.items():
            usage = f"{needed[resource] / size:.4g} of {free[resource] / size:.4g} free {unit}"
            if needed[resource] > free[resource]:
                command = f"{kubectl} describe node {_name_of(role_nodes[0])}"
                fix = f"{command} shows what uses it; use larger nodes"
                if role == "app":
                    fix += ", or --set workload.pods=N"
                return Check("capacity", f"on the {role} nodes the lab needs {usage}", fix)
            if resource != "pods":
                usages.append(f"{role} {usage}")

    # The totals are enough, but a pod cannot be split between two nodes.
    unschedulable = capacity.first_unschedulable(objects, nodes, free_by_node)
    if unschedulable:
        pods = pluralize(unschedulable.pending_pods, "pod")
        owner = f"{unschedulable.item['kind']} {_name_of(unschedulable.item)}"
        fix = (
            "use larger nodes, smaller requests or --set workload.pods=N, "
            "and check the pod's nodeSelector"
        )
        return Check("capacity", f"no node has room for {pods} of {owner}", fix)
    return Check("capacity", ", ".join(usages))


def check_zones(kube: ScopedKube, nodes: Sequence[Object], kubectl: str) -> Check:
    """Check that the lab's nodes are less than `UNHEALTHY_ZONE_PERCENT` of each zone."""
    lab_nodes_by_zone = Counter(node["metadata"]["labels"].get(ZONE_LABEL) for node in nodes)
    for zone, lab_nodes in lab_nodes_by_zone.items():
        required = 100 * lab_nodes // UNHEALTHY_ZONE_PERCENT + 1

        # The cluster may be large, so list no more nodes than the answer takes.
        selector = f"{ZONE_LABEL}={zone}" if zone else f"!{ZONE_LABEL}"
        total = len(kube.get(NODES, {"labelSelector": selector, "limit": str(required)})["items"])
        if total >= required:
            continue

        where = f"in {zone}" if zone else "without a zone"
        finding = (
            f"the lab has {lab_nodes} of {total} nodes {where}: "
            "losing them stops all evictions there"
        )
        fix = f"add {pluralize(required - total, 'node')} there, or give the lab fewer: " + Command(
            f"{kubectl} label node NODE {ROLE_LABEL}-"
        )
        return Check("zone", finding, fix)
    return Check("zone", f"the lab's nodes are less than {UNHEALTHY_ZONE_PERCENT}% of each")


def check_admission(kube: ScopedKube, objects: Sequence[Object]) -> Check:
    """Check that the cluster admits each of the lab's pods, by creating it in a dry run.

    Policies apply to pods and not to controllers, so the namespace must exist.
    """
    distinct_objects = {json.dumps(item): item for item in objects}
    for item in distinct_objects.values():
        template = pod_template(item)
        if not template:
            continue

        metadata = {**template["metadata"], "name": f"{_name_of(item)}-trial"}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}
        try:
            kube.create(PATH_BY_KIND["Pod"], pod, dry_run=True)
        except Unavailable as error:
            finding = f"the pods of {_name_of(item)} are refused: {error.cause}"
            fix = (
                f"have the namespace {NAMESPACE} exempted from that policy; "
                "the node agent needs a privileged pod with hostPID"
            )
            return Check("admission", finding, fix)
    return Check("admission", "privileged pods with hostPID are admitted")


def why_policy_is_bypassed(objects: Sequence[Object]) -> str | None:
    """Name the pods that use their node's network, which no NetworkPolicy restricts, if any do."""
    names = []
    for item in objects:
        pod = pod_template(item)
        if pod and pod["spec"].get("hostNetwork") and _name_of(item) not in names:
            names.append(_name_of(item))

    if not names:
        return None
    owners = summarize_names(names)
    return f"no NetworkPolicy applies to the pods of {owners}, which use hostNetwork"


def summarize_names(names: Sequence[str]) -> str:
    """Join the first few names, and say how many more there are."""
    shown = ", ".join(names[:NAMES_SHOWN_MAX])
    if len(names) > NAMES_SHOWN_MAX:
        return f"{shown} and {len(names) - NAMES_SHOWN_MAX} more"
    return shown


def _list_foreign_pods(kube: ScopedKube, nodes: Sequence[Object]) -> dict[str, list[Object]]:
    """Return the unfinished pods that are not the lab's, by the name of their node."""

    def list_pods_on(name: str) -> list[Object]:
        unfinished = f"spec.nodeName={name},status.phase!=Succeeded,status.phase!=Failed"
        query = {"fieldSelector": unfinished, "labelSelector": f"!{RUN_LABEL}"}
        return list(kube.get("/api/v1/pods", query)["items"])

    names = [_name_of(node) for node in nodes]
    with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
        return dict(zip(names, pool.map(list_pods_on, names), strict=True))


def _is_bound_to_node(pod: Object) -> bool:
    """Return whether the pod belongs to a DaemonSet, or is a static pod, which its node owns."""
    owners = pod["metadata"].get("ownerReferences", ())
    return any(owner["kind"] in ("DaemonSet", "Node") for owner in owners)


def _accepts_pods(node: Object) -> bool:
    return is_ready(node) and not node["spec"].get("unschedulable")


def _blocking_taints(node: Object) -> list[_Taint]:
    """Return the taints that keep pods off the node, and do not merely discourage them."""
    taints = [_Taint(taint["key"], taint["effect"]) for taint in node["spec"].get("taints", ())]
    return [taint for taint in taints if taint.effect != "PreferNoSchedule"]


def _name_of(item: Object) -> str:
    return str(item["metadata"]["name"])


def _role_of(node: Object) -> str:
    return str(node["metadata"]["labels"][ROLE_LABEL])
