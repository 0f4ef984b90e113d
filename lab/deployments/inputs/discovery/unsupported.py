"""Explains why the lab finds no shipper in an input, and what to give it instead.

The lab tests a DaemonSet that reads the logs of its own node. An input may leave that DaemonSet to
an operator or to Flux, or run its shipper in another kind of workload.
"""

from lab.core.errors import Command, Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.text import section
from lab.deployments.inputs.coverage.writer_logs import PODS_FOLDER
from lab.deployments.inputs.discovery.log_access import LogAccess, log_access, reads_through_api
from lab.deployments.inputs.discovery.programs import other_program_title, shipper_title
from lab.deployments.inputs.objects.container import containers_of
from lab.deployments.inputs.objects.draft import Draft, title
from lab.deployments.inputs.objects.shapes import WORKLOAD_KINDS
from lab.logs.pod_specs import Object

_OPERATOR_BY_API_GROUP = {
    "fluentbit.fluent.io": "the Fluent Operator",
    "fluentd.fluent.io": "the Fluent Operator",
    "logging.openshift.io": "OpenShift's logging operator",
    "observability.openshift.io": "OpenShift's logging operator",
    "beat.k8s.elastic.co": "Elastic's operator (ECK)",
    "agent.k8s.elastic.co": "Elastic's operator (ECK)",
    "logging.banzaicloud.io": "the Logging operator",
    "opentelemetry.io": "the OpenTelemetry Operator",
    "monitoring.grafana.com": "the Grafana Agent Operator",
    "observability.kaasops.io": "the Vector Operator",
    "datadoghq.com": "the Datadog Operator",
    "collectors.grafana.com": "the Alloy Operator",
    # A key with a kind applies to only that kind of its group.
    "operator.victoriametrics.com/VLAgent": "the VictoriaMetrics Operator",
}
_KINDS_WITHOUT_PODS = ("Instrumentation", "PodLogs", "DatadogMetric", "DatadogMonitor")
"""These objects belong to an operator, but say nothing about who runs the shipper."""
_WRAPPER_KINDS = (("helm.toolkit.fluxcd.io", "HelmRelease"), ("argoproj.io", "Application"))
_EXPORT_COMMAND = Command(
    "kubectl --namespace NAME get daemonset,configmap,secret -o yaml | lab shipper test -"
)


def operator_error(draft: Draft) -> Refused | None:
    """Return the error for the first object that needs an operator, if there is one."""
    for item in draft.objects:
        group = _api_group(item)
        group_and_kind = f"{group}/{item['kind']}"
        operator = _OPERATOR_BY_API_GROUP.get(group) or _OPERATOR_BY_API_GROUP.get(group_and_kind)
        if operator and item["kind"] not in _KINDS_WITHOUT_PODS:
            cause = f"the {title(item)} needs {operator}, and operators are not supported"
            advice = "give what the operator has created: " + _EXPORT_COMMAND
            return Refused(f"use {draft.label}", cause, advice)
    return None


def no_shipper_error(draft: Draft) -> Refused:
    """Return the error for objects without a DaemonSet that reads logs."""
    cause, advice = _explain_wrapper(draft) or _explain_layout(draft) or _explain_absence(draft)
    return Refused(f"use {draft.label}", cause, advice)


def _api_group(item: Object) -> str:
    return str(item["apiVersion"].partition("/")[0])


def _explain_wrapper(draft: Draft) -> tuple[str, str] | None:
    """Return a cause and advice if an object of Flux or Argo CD may install the shipper."""
    named_like_shipper = [item for item in draft.objects if shipper_title(item["metadata"]["name"])]
    for item in (*named_like_shipper, *draft.objects):
        if _api_group(item) == "kustomize.toolkit.fluxcd.io":
            folder = section(item, "spec").get("path", ".")
            command = Command(f"lab shipper test {folder}")
            advice = "give that folder, from the repository's root: " + command
            return f"Flux's {title(item)} only points to a folder", advice
        if (_api_group(item), item["kind"]) in _WRAPPER_KINDS:
            cause = f"it has no shipper of its own, but the {title(item)} may install one"
            return cause, f"select it with --release {item['metadata']['name']}"
    return None


def _explain_layout(draft: Draft) -> tuple[str, str] | None:
    """Return a cause and advice if a shipper runs in another workload than a DaemonSet."""
    for container in containers_of(draft, *WORKLOAD_KINDS):
        if container.is_in_daemon_set:
            continue

        workload = title(container.workload)
        if reads_through_api(container):  # The lab recognises this only in Alloy's configs.
            cause = (
                f"Alloy runs as the {workload} and reads the pods' logs through the API server. "
                "That works, but the lab's scenarios need one shipper on each node, which they "
                "kill, update and cut off by itself"
            )
            advice = (
                "the lab cannot test this layout; "
                "it can test an Alloy that reads the log files of its own node"
            )
            return cause, advice

        program = other_program_title(container.spec["image"])
        if program and log_access(container) > LogAccess.NONE:
            cause = f"{program} runs as the {workload}, so it cannot read the logs on every node"
            return cause, "deploy it as a DaemonSet"
    return None


def _explain_absence(draft: Draft) -> tuple[str, str]:
    if names := [item["metadata"]["name"] for item in draft.of_kind("DaemonSet")]:
        cause = (
            f"no DaemonSet in it ({join_with_and(names)}) mounts the node's {PODS_FOLDER} "
            "to read it, or gets logs from the API"
        )
        if draft.kind == "chart":
            return cause, "turn the collection of the pods' logs on in the values"
        return cause, "give the log shipper's DaemonSet"

    # If no object remains, the input had only Helm hooks, which an earlier step has removed.
    kinds = sorted({item["kind"] for item in draft.objects}) or ["hooks"]
    cause = f"it has no DaemonSet, only {join_with_and(kinds)}"
    if draft.kind == "chart":
        return cause, "turn the DaemonSet on in the values"
    return cause, "add the shipper's DaemonSet, for example: " + _EXPORT_COMMAND
