"""Explains why the lab finds no shipper in an input: the program or the operator is not supported, or the DaemonSet is missing."""

import re
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.shippers.formats.outputs import host_of
from lab.shippers.formats.table import FORMATS
from lab.shippers.formats.text import section
from lab.shippers.inputs.container import Container
from lab.shippers.inputs.draft import Draft, pod_spec, title
from lab.shippers.inputs.shapes import WORKLOAD_KINDS


@dataclass(frozen=True, slots=True)
class _Program:
    """Describes a shipper whose config the lab does not read.

    Args:
        title: its name in sentences.
        image: matches the name of its image.
        config: matches text that only its configs have.
        output: matches its first output, with the group `url` and optionally `kind`.
    """

    title: str
    image: str
    config: str = "(?!)"
    output: str = "(?!)"


_PROGRAMS = (
    _Program(
        "Alloy",
        r"\balloy\b",
        r"(?m)^\s*(?:loki|otelcol)\.[\w.]+ +\"\w+\" *\{",
        r"(?ms)^\s*(?P<kind>loki\.write|otelcol\.exporter\.otlp\w*) +\".{0,2000}?\b(?:url|endpoint) *= *\"(?P<url>[^\"\s]+)",
    ),
    _Program(
        "Promtail",
        r"promtail",
        r"(?ms)\A(?=.*^clients?:)(?=.*^scrape_configs:)",
        r"(?ms)^clients?:.{0,2000}?\burl: *[\"']?(?P<url>[^\"'\s]+)",
    ),
    _Program("Grafana Agent", r"grafana[/-]agent"),
    _Program("Datadog Agent", r"datadog\w*/agent"),
    _Program("Elastic Agent", r"elastic-agent"),
    _Program("Logstash", r"logstash"),
)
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


def unsupported_config(label: str, text: str) -> Refused | None:
    """Return the error for a config file of a program that the lab does not support, if it is one."""
    return next(
        (_unsupported(label, f"it is a config of {each.title}", each, [text]) for each in _PROGRAMS if re.search(each.config, text)), None
    )


def unsupported_shipper(draft: Draft) -> Refused | None:
    """Return the error for objects that run a program or need an operator that the lab does not support, if they do."""
    workloads = [item for item in draft.objects if item["kind"] in WORKLOAD_KINDS]
    for workload in sorted(workloads, key=lambda item: item["kind"] != "DaemonSet"):
        for spec in pod_spec(workload)["containers"]:
            configs = [file.text for file in Container(draft, workload, spec).find("/**")]
            for program in _PROGRAMS:
                if re.search(program.image, spec["image"]) or any(re.search(program.config, text) for text in configs):
                    return _unsupported(draft.label, f"the {title(workload)} runs {program.title}", program, configs)
    for item in draft.objects:
        if operator := _OPERATOR_BY_API_GROUP.get(item["apiVersion"].partition("/")[0]):
            cause = f"the {title(item)} needs {operator}, and operators are not supported"
            return Refused(
                f"use {draft.label}", cause, f"if the shipper writes to Kafka, give what the operator has created: {_FROM_CLUSTER}"
            )
    return None


def no_shipper(draft: Draft) -> Refused:
    """Return the error for objects among which no container runs a program that the lab knows."""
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
    if "DaemonSet" in kinds:
        images = [spec["image"] for item in draft.objects if item["kind"] == "DaemonSet" for spec in pod_spec(item)["containers"]]
        cause = f"the lab does not recognise the program in {join_with_and(images[:3])}"
        return Refused(tried, cause, f"if it is one of {', '.join(FORMATS)}, name it with --program; other programs are not supported")
    advice = (
        "turn the DaemonSet on in the values" if draft.kind == "chart" else f"add the shipper's DaemonSet, for example: {_FROM_CLUSTER}"
    )
    return Refused(tried, f"it has no DaemonSet, only {join_with_and(kinds) if kinds else 'hooks'}", advice)


def _unsupported(label: str, start: str, program: _Program, configs: list[str]) -> Refused:
    output = next(filter(None, (re.search(program.output, text) for text in configs)), None)
    sends = f"; it sends to {host_of(output['url'])} with {output.groupdict().get('kind', 'its Loki client')}" if output else ""
    advice = (
        f"the lab can only test one of these programs, and only with a Kafka output: {', '.join(each.title for each in FORMATS.values())}"
    )
    return Refused(f"use {label}", f"{start}, which is not supported{sends}", advice)
