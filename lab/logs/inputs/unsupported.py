"""Explains why the lab finds no shipper in an input: it needs an operator, or the DaemonSet is missing."""

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.formats.text import section
from lab.logs.inputs.draft import Draft, pod_spec, title
from lab.logs.inputs.programs import other_program_title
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
}
_FROM_CLUSTER = "kubectl --namespace NAME get daemonset,configmap,secret -o yaml | lab shipper test -"


def needs_operator(draft: Draft) -> Refused | None:
    """Return the error for objects that need an operator, if they do."""
    for item in draft.objects:
        if operator := _OPERATOR_BY_API_GROUP.get(item["apiVersion"].partition("/")[0]):
            cause = f"the {title(item)} needs {operator}, and operators are not supported"
            return Refused(f"use {draft.label}", cause, f"give what the operator has created: {_FROM_CLUSTER}")
    return None


def no_shipper(draft: Draft) -> Refused:
    """Return the error for objects without a DaemonSet."""
    tried = f"use {draft.label}"
    for item in draft.objects:
        group = item["apiVersion"].partition("/")[0]
        if group == "kustomize.toolkit.fluxcd.io":
            advice = f"give that folder, from the repository's root: lab shipper test {section(item, 'spec').get('path', '.')}"
            return Refused(tried, f"Flux's {title(item)} only points to a folder", advice)
        if (group, item["kind"]) in (("helm.toolkit.fluxcd.io", "HelmRelease"), ("argoproj.io", "Application")):
            advice = f"select it with --release {item['metadata']['name']}; if another chart or Application generates it, give it alone"
            return Refused(tried, f"it has no shipper of its own, but the {title(item)} may install one", advice)
    kinds = sorted({item["kind"] for item in draft.objects})
    for workload in (item for item in draft.objects if item["kind"] in WORKLOAD_KINDS):
        for program in filter(None, (other_program_title(spec["image"]) for spec in pod_spec(workload)["containers"])):
            cause = f"{program} runs as the {title(workload)}, so it cannot read the logs on every node"
            return Refused(tried, cause, "deploy it as a DaemonSet")
    advice = (
        "turn the DaemonSet on in the values" if draft.kind == "chart" else f"add the shipper's DaemonSet, for example: {_FROM_CLUSTER}"
    )
    return Refused(tried, f"it has no DaemonSet, only {join_with_and(kinds) if kinds else 'hooks'}", advice)
