"""What must be true of a team's cluster before the lab breaks anything there. Changes nothing.

Each check that fails names the command that mends it.
"""

import contextlib
import math
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from lab.adapters.kube import NAMESPACE, NAMESPACES, NODES, Object
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import KINDS, ROLE, ScopedKube, quantity
from lab.clusters.existing import manifests
from lab.clusters.existing.objects import RUN, containers, pod_of
from lab.core.errors import Unavailable
from lab.core.words import counted
from lab.platform.reset import is_ready

PART_OF = "app.kubernetes.io/part-of"
ZONE = "topology.kubernetes.io/zone"
ZONE_SHARE = 0.55
"""Once this share of a zone is not Ready, Kubernetes stops evictions in all of it. Source: kube-controller-manager, --unhealthy-zone-threshold."""
AT_ONCE = 8
"""Chosen: requests side by side, as few as kubectl sends."""
NAMED_MAX = 6
AMOUNTS = {"cpu": ("cores", 1), "memory": ("GiB", 2**30), "pods": ("pods", 1)}


@dataclass(frozen=True, slots=True)
class Check:
    """What was seen; `fix` is empty if all is well."""

    subject: str
    saw: str
    fix: str = ""


def before(kube: ScopedKube, context: Context, objects: Sequence[Object], architecture: str = "") -> Iterator[Check]:
    """The checks between `rights` and `admission`. Those that depend on a failed one are left out.

    Args:
        kube: the cluster.
        context: for the commands.
        objects: what the lab will put there, with all pods of the run.
        architecture: of the pushed images; "" if it is not known.
    """
    kubectl = f"kubectl {context.options}"
    yield namespace(kube.find(f"{NAMESPACES}/{NAMESPACE}"), kubectl)
    nodes = kube.nodes()
    yield (there := labels(nodes, kubectl))
    if there.fix:
        return
    yield taints(nodes, kubectl)
    yield health(nodes, architecture, kubectl)
    with ThreadPoolExecutor(AT_ONCE) as pool:
        pods = dict(zip(map(_name, nodes), pool.map(lambda node: _others_pods(kube, _name(node)), nodes), strict=True))
    yield others(pods, kubectl)
    yield capacity(nodes, pods, objects, kubectl)
    yield zones(kube, nodes, kubectl)


def rights(kube: ScopedKube) -> Check:
    """The user may do all that manifests/existing/rights.yaml grants, and create the namespace if it is not there."""
    wanted = [
        (verb, group, resource, role["metadata"].get("namespace", ""), next(iter(rule.get("resourceNames", [""]))))
        for role in manifests.read("rights")
        for rule in role.get("rules", ())
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    ]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        denied = [right for right, may in zip(wanted, pool.map(lambda right: _may(kube, *right), wanted), strict=True) if not may]
    if not denied and kube.find(f"{NAMESPACES}/{NAMESPACE}") is None:
        denied = [right for verb in ("create", "delete") if not _may(kube, *(right := (verb, "", "namespaces", "", "")))]
    user = _user(kube)
    if not denied:
        return Check("rights", f"{user} has all that the lab needs")
    verbs: dict[str, list[str]] = {}
    for verb, _, resource, within, _ in denied:
        verbs.setdefault(f"{resource} in {within}" if within else resource, []).append(verb)
    commands = (
        f"apply -f {shlex.quote(str(manifests.FOLDER / 'rights.yaml'))}",
        f"create clusterrolebinding cascade-lab --clusterrole cascade-lab --user {shlex.quote(user)}",
        f"create rolebinding cascade-lab --namespace {NAMESPACE} --role cascade-lab --user {shlex.quote(user)}",
    )
    saw = f"{user} may not " + "; ".join(f"{', '.join(some)} {what}" for what, some in verbs.items())
    return Check("rights", saw, f"as an administrator of this cluster: {' && '.join(f'kubectl {command}' for command in commands)}")


def namespace(there: Object | None, kubectl: str) -> Check:
    """The lab's namespace is not there, or has the lab's label."""
    if there is None:
        return Check("namespace", f"{NAMESPACE} will be created")
    if there["metadata"].get("labels", {}).get(PART_OF) != "cascade-lab":
        fix = f"only if nothing of others is in it: {kubectl} label namespace {NAMESPACE} {PART_OF}=cascade-lab"
        return Check("namespace", f"{NAMESPACE} exists and is not the lab's", fix)
    if "deletionTimestamp" in there["metadata"]:
        return Check("namespace", f"{NAMESPACE} is being deleted", "lab down")
    return Check("namespace", f"{NAMESPACE} is the lab's")


def labels(nodes: Sequence[Object], kubectl: str) -> Check:
    """One core node, and app nodes."""
    roles = Counter(map(_role, nodes))
    saw = f"{counted(roles['core'], 'node')} with {ROLE}=core, {roles['app']} with {ROLE}=app"
    if roles["core"] == 1 and roles["app"]:
        return Check("label", saw)
    fix = f"{kubectl} label --overwrite node NODE {ROLE}=core && {kubectl} label --overwrite node OTHER_NODES {ROLE}=app"
    return Check("label", f"{saw}; the lab needs one core node and at least one app node", fix)


def taints(nodes: Sequence[Object], kubectl: str) -> Check:
    """Each keeps other pods away, and has no taint that keeps the lab's away."""
    hard = {_name(node): [taint for taint in node["spec"].get("taints", ()) if taint["effect"] != "PreferNoSchedule"] for node in nodes}
    own = {node: [taint for taint in some if (taint["key"], taint["effect"]) == (ROLE, "NoSchedule")] for node, some in hard.items()}
    if bare := [node for node in own if not own[node]]:
        return Check("taint", f"others' pods may come to {_some(bare)}", f"{kubectl} taint node {' '.join(bare)} {ROLE}:NoSchedule")
    for node, some in hard.items():
        if other := next((taint for taint in some if taint not in own[node] and not taint["key"].startswith("node.kubernetes.io/")), None):
            words = f"{other['key']}:{other['effect']}"
            return Check("taint", f"{node} also has {words}, which keeps the lab's pods away", f"{kubectl} taint node {node} {words}-")
    return Check("taint", f"all have {ROLE}:NoSchedule")


def health(nodes: Sequence[Object], architecture: str, kubectl: str) -> Check:
    """They take pods, and can run the images."""
    if bad := [_name(node) for node in nodes if not is_ready(node) or node["spec"].get("unschedulable")]:
        return Check("nodes", f"not Ready, or cordoned: {_some(bad)}", f"{kubectl} describe node {bad[0]}")
    theirs = sorted({node["status"]["nodeInfo"]["architecture"] for node in nodes})
    if architecture and theirs != [architecture]:
        fix = f"on a machine with {theirs[0]}: lab images push REGISTRY"
        return Check("nodes", f"they are {' and '.join(theirs)}, the pushed images {architecture}", fix)
    return Check("nodes", f"all are Ready, {' and '.join(theirs)}")


def others(pods: Mapping[str, Sequence[Object]], kubectl: str) -> Check:
    """No pods of others but those of DaemonSets: the pods of a lost node are deleted, whatever their disruption budget says."""
    at_risk = {node: [pod for pod in some if not _belongs_to_node(pod)] for node, some in pods.items()}
    if not (used := [node for node in at_risk if at_risk[node]]):
        return Check("other pods", f"none, but {counted(sum(map(len, pods.values())), 'pod')} of DaemonSets, which starve with their node")
    names = [f"{pod['metadata']['namespace']}/{_name(pod)}" for node in used for pod in at_risk[node]]
    fix = f"{kubectl} drain --ignore-daemonsets {' '.join(used)} && {kubectl} uncordon {' '.join(used)}"
    return Check("other pods", f"would be deleted with a lost node: {_some(names)}", fix)


def capacity(nodes: Sequence[Object], pods: Mapping[str, Sequence[Object]], objects: Sequence[Object], kubectl: str) -> Check:
    """The nodes of each role have room for what the lab's pods request."""
    seen = []
    for role in ("core", "app"):
        some = [node for node in nodes if _role(node) == role]
        for amount, (unit, size) in AMOUNTS.items():
            free = sum(max(0.0, _free(node, pods[_name(node)], amount)) for node in some)
            needed = sum(_requested(pod, amount) * _copies(item, pod, role, len(some)) for item in objects if (pod := pod_of(item)))
            words = f"{needed / size:.3g} of {free / size:.3g} free {unit}"
            if needed > free:
                fix = f"{kubectl} describe node {_name(some[0])} shows what takes it; or use larger nodes"
                return Check("capacity", f"on the {role} nodes the lab needs {words}", fix + ", or --set workload.pods=N" * (role == "app"))
            seen += [f"{role} {words}"] * (amount != "pods")
    return Check("capacity", ", ".join(seen))


def zones(kube: ScopedKube, nodes: Sequence[Object], kubectl: str) -> Check:
    """The lab's nodes are less than `ZONE_SHARE` of each zone. Lists no more nodes than that takes."""
    for zone, ours in Counter(node["metadata"]["labels"].get(ZONE, "") for node in nodes).items():
        enough = math.floor(ours / ZONE_SHARE) + 1
        total = len(kube.get(NODES, {"labelSelector": f"{ZONE}={zone}" if zone else f"!{ZONE}", "limit": str(enough)})["items"])
        if total < enough:
            saw = f"the lab has {ours} of {total} nodes {f'in {zone}' if zone else 'without a zone'}: losing them stops all evictions there"
            return Check(
                "zone", saw, f"add {counted(enough - total, 'node')} there, or give the lab fewer: {kubectl} label node NODE {ROLE}-"
            )
    return Check("zone", f"the lab's nodes are less than {ZONE_SHARE:.0%} of each")


def admission(kube: ScopedKube, objects: Sequence[Object]) -> Check:
    """The cluster would take each of the lab's pods. Policies look at pods, not at what makes them, so this needs the namespace."""
    for item in objects:
        if pod := pod_of(item):
            about = {**pod["metadata"], "name": f"{_name(item)}-trial"}
            try:
                kube.create(KINDS["Pod"], {"apiVersion": "v1", "kind": "Pod", "metadata": about, "spec": pod["spec"]}, dry_run=True)
            except Unavailable as error:
                fix = (
                    f"have the namespace {NAMESPACE} exempted from that policy; the agent needs a privileged pod with the node's processes"
                )
                return Check("admission", f"the pods of {_name(item)} are refused: {error.cause}", fix)
    return Check("admission", "privileged pods with the node's processes are admitted")


def _may(kube: ScopedKube, verb: str, group: str, resource: str, within: str, name: str) -> bool:
    resource, _, part = resource.partition("/")
    asked = {"verb": verb, "group": group, "resource": resource, "subresource": part, "namespace": within, "name": name}
    review = kube.create("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {"spec": {"resourceAttributes": asked}})
    return bool(review["status"]["allowed"])


def _user(kube: ScopedKube) -> str:
    with contextlib.suppress(Unavailable):  # before Kubernetes 1.28
        return str(kube.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", {})["status"]["userInfo"]["username"])
    return "USER"


def _others_pods(kube: ScopedKube, node: str) -> list[Object]:
    running = f"spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed"
    return list(kube.get("/api/v1/pods", {"fieldSelector": running, "labelSelector": f"!{RUN}"})["items"])


def _belongs_to_node(pod: Object) -> bool:
    return any(owner["kind"] in ("DaemonSet", "Node") for owner in pod["metadata"].get("ownerReferences", ()))


def _free(node: Object, pods: Sequence[Object], amount: str) -> float:
    return quantity(node["status"]["allocatable"][amount]) - sum(_requested(pod, amount) for pod in pods)


def _requested(pod: Object, amount: str) -> float:
    if amount == "pods":
        return 1.0
    return sum(quantity(one.get("resources", {}).get("requests", {}).get(amount, 0)) for one in containers(pod))


def _copies(item: Object, pod: Object, role: str, nodes: int) -> int:
    """How many of its pods the nodes of this role get."""
    if pod["spec"].get("nodeSelector", {}).get(ROLE, role) != role:
        return 0
    return nodes if item["kind"] == "DaemonSet" else int(item["spec"].get("replicas", 1))


def _name(item: Object) -> str:
    return str(item["metadata"]["name"])


def _role(node: Object) -> str:
    return str(node["metadata"]["labels"][ROLE])


def _some(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMED_MAX]) + (f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else "")
