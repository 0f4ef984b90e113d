"""Explains why the lab finds no shipper in an input: it needs an operator, or has no DaemonSet that reads logs."""

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.formats.text import section
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import Draft, pod_spec, title
from lab.logs.inputs.log_access import LogAccess, log_access, reads_through_api
from lab.logs.inputs.logs import PODS_FOLDER
from lab.logs.inputs.programs import other_program_title, shipper_title
from lab.logs.inputs.shapes import WORKLOAD_KINDS

_OPERATOR_BY_API_GROUP = {
    **dict.fromkeys(("fluentbit.fluent.io", "fluentd.fluent.io"), "the Fluent Operator"),
    **dict.fromkeys(("logging.openshift.io", "observability.openshift.io"), "OpenShift's logging operator"),
    **dict.fromkeys(("beat.k8s.elastic.co", "agent.k8s.elastic.co"), "Elastic's operator (ECK)"),
    "logging.banzaicloud.io": "the Logging operator",
    "opentelemetry.io": "the OpenTelemetry Operator",
    "monitoring.grafana.com": "the Grafana Agent Operator",
    "observability.kaasops.io": "the Vector Operator",
    "datadoghq.com": "the Datadog Operator",
    "collectors.grafana.com": "the Alloy Operator",
    "operator.victoriametrics.com/VLAgent": "the VictoriaMetrics Operator",
}
_KINDS_WITHOUT_PODS = ("Instrumentation", "PodLogs", "DatadogMetric", "DatadogMonitor")
"""These objects belong to an operator, but say nothing about who runs the shipper."""
_FROM_CLUSTER = "kubectl --namespace NAME get daemonset,configmap,secret -o yaml | lab shipper test -"


def needs_operator(draft: Draft) -> Refused | None:
    """Return the error for objects that need an operator, if they do."""
    for item in draft.objects:
        group = item["apiVersion"].partition("/")[0]
        operator = _OPERATOR_BY_API_GROUP.get(group) or _OPERATOR_BY_API_GROUP.get(f"{group}/{item['kind']}")
        if operator and item["kind"] not in _KINDS_WITHOUT_PODS:
            cause = f"the {title(item)} needs {operator}, and operators are not supported"
            return Refused(f"use {draft.label}", cause, f"give what the operator has created: {_FROM_CLUSTER}")
    return None


def no_shipper(draft: Draft) -> Refused:
    """Return the error for objects without a DaemonSet that reads logs."""
    tried = f"use {draft.label}"
    for item in sorted(draft.objects, key=lambda item: not shipper_title(item["metadata"]["name"])):
        group = item["apiVersion"].partition("/")[0]
        if group == "kustomize.toolkit.fluxcd.io":
            advice = f"give that folder, from the repository's root: lab shipper test {section(item, 'spec').get('path', '.')}"
            return Refused(tried, f"Flux's {title(item)} only points to a folder", advice)
        if (group, item["kind"]) in (("helm.toolkit.fluxcd.io", "HelmRelease"), ("argoproj.io", "Application")):
            advice = f"select it with --release {item['metadata']['name']}"
            return Refused(tried, f"it has no shipper of its own, but the {title(item)} may install one", advice)
    workloads = [item for item in draft.objects if item["kind"] in WORKLOAD_KINDS]
    containers = [Container(draft, item, spec) for item in workloads for spec in pod_spec(item)["containers"]]
    for container in (container for container in containers if container.workload["kind"] != "DaemonSet"):
        program = other_program_title(container.spec["image"])
        if reads_through_api(container):
            cause = (
                f"Alloy runs as the {title(container.workload)} and reads the pods' logs through the API server. That works, but the "
                "lab's scenarios need one shipper on each node, which they kill, update and cut off by itself"
            )
            return Refused(tried, cause, "the lab cannot test this layout; it can test an Alloy that reads the log files of its own node")
        if program and log_access(container) > LogAccess.NONE:
            cause = f"{program} runs as the {title(container.workload)}, so it cannot read the logs on every node"
            return Refused(tried, cause, "deploy it as a DaemonSet")
    if daemon_sets := [item["metadata"]["name"] for item in workloads if item["kind"] == "DaemonSet"]:
        cause = f"no DaemonSet in it ({join_with_and(daemon_sets)}) mounts the node's {PODS_FOLDER} to read it, or gets logs from the API"
        advice = "turn the collection of the pods' logs on in the values" if draft.kind == "chart" else "give the log shipper's DaemonSet"
        return Refused(tried, cause, advice)
    kinds = sorted({item["kind"] for item in draft.objects})
    advice = (
        "turn the DaemonSet on in the values" if draft.kind == "chart" else f"add the shipper's DaemonSet, for example: {_FROM_CLUSTER}"
    )
    return Refused(tried, f"it has no DaemonSet, only {join_with_and(kinds) if kinds else 'hooks'}", advice)
