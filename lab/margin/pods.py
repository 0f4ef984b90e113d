"""Finds the log shippers without a CPU limit, the Consul agents inside pods, and the DaemonSets.

A shipper is known by the name of its image or of its container. A Consul agent is *inside a pod* if
it is a client beside another container. One agent for each node, from a DaemonSet, does not count.
"""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Literal

from lab.adapters.kube import Object
from lab.margin.nodes import TRUE_WORDS
from lab.margin.result import Containers, NoMargin, PodFindings

SHIPPER_PATTERN = re.compile(
    r"fluent-?bit|fluentd|filebeat|elastic-agent|promtail|grafana-agent|vlagent|rsyslog"
    r"|syslog-ng|otelcol|(otel|opentelemetry)-collector|^(vector|alloy|logger)$"
    r"|(?<![a-z])(logstash|(sys)?logs?-?(shipper|forwarder|collector|agent))"
)
CONSUL_IMAGES = ("consul", "consul-enterprise")
CONSUL_CALL = re.compile(r"(?<![\w.=-])consul +([a-z]+)")
"""This finds a call of Consul in a command line or a script, and its subcommand."""
SERVER_FLAG = re.compile(rf"(?<!\S)--?(server|dev)(=({'|'.join(TRUE_WORDS)}))?(?![^\s;])")

DAEMONSET_NAMESPACE = "kube-system"
FIX_DAEMONSET = "kubelet-weight"
REPORT_DAEMONSET = "kubelet-report"
"""The two DaemonSets of manifests/margin have these names, and both write reports."""

_ContainerKey = tuple[str, str, str]
"""A container is identified by its namespace, its workload and its name."""


@dataclass(slots=True)
class DaemonSetPods:
    """Describes the pods that the two DaemonSets have on one node.

    Attributes:
        running: the names of those that run.
        has_fix: whether `FIX_DAEMONSET` has a pod there, even one that does not run.
        problem: why there is no report although there is a pod.
    """

    running: list[str] = field(default_factory=list)
    has_fix: bool = False
    is_fix_running: bool = False
    problem: NoMargin | None = None


def daemonset_pods_by_node(pods: Iterable[Object]) -> dict[str, DaemonSetPods]:
    """Find the DaemonSets' pods among those of their namespace."""
    is_fix_by_workload = {
        f"DaemonSet/{FIX_DAEMONSET}": True,
        f"DaemonSet/{REPORT_DAEMONSET}": False,
    }

    by_node: dict[str, DaemonSetPods] = {}
    for pod in pods:
        is_fix = is_fix_by_workload.get(_workload_of(pod))
        if is_fix is None or "deletionTimestamp" in pod["metadata"]:
            continue

        found = by_node.setdefault(_node_of(pod), DaemonSetPods())
        found.has_fix |= is_fix
        if _is_running(pod):
            found.running.append(pod["metadata"]["name"])
            found.is_fix_running |= is_fix
    return by_node


@dataclass(slots=True)
class PodCensus:
    """Counts the containers that matter, and keeps nothing else of the pods."""

    _shippers: Counter[_ContainerKey] = field(default_factory=Counter)
    _consul_agents: Counter[_ContainerKey] = field(default_factory=Counter)
    _possible_agents: Counter[_ContainerKey] = field(default_factory=Counter)

    def add(self, pod: Object) -> None:
        namespace = pod["metadata"]["namespace"]
        workload = _workload_of(pod)
        spec = pod["spec"]

        # An init container that is always restarted is a sidecar.
        sidecars = [item for item in spec.get("initContainers") or () if item.get("restartPolicy")]
        containers = [*spec["containers"], *sidecars]
        can_hold_agent = len(containers) > 1 and not workload.startswith("DaemonSet/")

        for container in containers:
            key = (namespace, workload, container["name"])
            if _is_shipper(container) and not (_has_cpu_limit(container) or _has_cpu_limit(spec)):
                self._shippers[key] += 1

            runs_client = _runs_consul_client(container, pod) if can_hold_agent else "no"
            if runs_client == "yes":
                self._consul_agents[key] += 1
            elif runs_client == "perhaps":
                self._possible_agents[key] += 1

    def findings(self) -> PodFindings:
        return PodFindings(
            shippers_without_cpu_limit=tuple(_most_frequent_first(self._shippers)),
            consul_agents_in_pods=tuple(_most_frequent_first(self._consul_agents)),
            possible_consul_agents=tuple(_most_frequent_first(self._possible_agents)),
        )


def _node_of(daemonset_pod: Object) -> str:
    """Return the pod's node. Until the pod is scheduled, only its affinity names that node."""
    spec = daemonset_pod["spec"]
    if name := spec.get("nodeName"):
        return str(name)
    required = spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    return str(required["nodeSelectorTerms"][0]["matchFields"][0]["values"][0])


def _workload_of(pod: Object) -> str:
    """Return what the user edits to change the pod, such as "Deployment/shop"."""
    metadata = pod["metadata"]
    owner = next(iter(metadata.get("ownerReferences") or ()), None)
    if owner is None:
        return f"Pod/{metadata['name']}"

    template_hash = (metadata.get("labels") or {}).get("pod-template-hash")
    if owner["kind"] == "ReplicaSet" and template_hash:
        return f"Deployment/{owner['name'].removesuffix(f'-{template_hash}')}"
    return f"{owner['kind']}/{owner['name']}"


def _image_name(container: Object) -> str:
    """Return the last part of the image's repository, without its tag or digest."""
    last_part = container.get("image", "").rpartition("/")[2]
    return re.split("[:@]", last_part)[0]


def _is_shipper(container: Object) -> bool:
    names = (_image_name(container), container["name"])
    if any("operator" in name for name in names):
        return False
    return any(SHIPPER_PATTERN.search(name) for name in names)


def _has_cpu_limit(container_or_pod_spec: Object) -> bool:
    limits = (container_or_pod_spec.get("resources") or {}).get("limits") or {}
    return bool(limits.get("cpu", "0") != "0")


def _runs_consul_client(container: Object, pod: Object) -> Literal["yes", "perhaps", "no"]:
    has_consul_image = _image_name(container) in CONSUL_IMAGES
    command = container.get("command") or ()
    arguments = container.get("args") or ()
    line = re.sub(r"[\"'\\]", "", " ".join([*command, *arguments]))

    # HashiCorp's chart makes an agent a server in a config file, and says so only in a label.
    labels = pod["metadata"].get("labels") or {}
    if SERVER_FLAG.search(line) or (has_consul_image and labels.get("component") == "server"):
        return "no"

    subcommands = CONSUL_CALL.findall(line)
    if "agent" in subcommands:
        return "yes"
    if not has_consul_image:
        return "no"

    # The image's entry point passes its arguments to Consul, and starts an agent without any.
    words = line.split()
    if not words or "agent" in words[: len(command) + 1]:
        return "yes"
    is_other_subcommand = not command and words[0].isalpha() and not words[0].endswith("sh")
    return "no" if subcommands or is_other_subcommand else "perhaps"


def _is_running(pod: Object) -> bool:
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    return any("running" in status["state"] for status in statuses)


def _most_frequent_first(counts: Counter[_ContainerKey]) -> Iterable[Containers]:
    for (namespace, workload, container), pods in counts.most_common():
        yield Containers(namespace=namespace, workload=workload, container=container, pods=pods)
