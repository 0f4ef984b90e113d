"""Describes a user's shipper in labelled rows of text, the *plan*, for `--dry-run` and reports.

The rows tell the user what the lab found in the input, what it supplies, and what it leaves out:

    Runs as      DaemonSet fluent-bit in the namespace logging
    Brokers      kafka.example.com:9093 (SASL_SSL, PLAIN)
"""

from typing import NamedTuple

from lab.deployments.deployment import (
    OTHER_PROGRAM,
    BrokerAddress,
    Deployment,
    HttpAddress,
    OutputKind,
)
from lab.deployments.formats.table import FORMATS

_INPUT_KINDS = {"chart": "a Helm chart", "manifests": "manifests", "config": "a config file"}
PROTOCOLS: dict[OutputKind, str] = {
    "kafka": "Kafka",
    "opensearch": "bulk API of Elasticsearch and OpenSearch",
    "otlp-grpc": "OTLP over gRPC",
    "otlp-http": "OTLP over HTTP",
    "loki": "Loki's push API",
    "splunk": "Splunk HEC",
    "json": "JSON or text over HTTP",
}
_LOGINS_BY_SCHEME = {
    "Basic": "password",
    "Bearer": "bearer token",
    "Splunk": "HEC token",
    "ApiKey": "API key",
}
LABEL_WIDTH = 13


class PlanRow(NamedTuple):
    """Holds one statement of a plan."""

    label: str
    text: str


def plan_lines(deployment: Deployment, *, coverage: bool = False) -> list[str]:
    """Return the rows of `plan_rows` as lines. A label that repeats is shown once."""
    lines = []
    previous_label = ""
    for row in plan_rows(deployment, coverage=coverage):
        label = "" if row.label == previous_label else row.label
        lines.append(label.ljust(LABEL_WIDTH) + row.text)
        previous_label = row.label
    return lines


def plan_rows(deployment: Deployment, *, coverage: bool = False) -> list[PlanRow]:
    """Return the rows without secrets. `coverage` adds the rows "Tested" and "Not tested"."""
    workload = deployment.workload
    unread = " (not read)" if deployment.program == OTHER_PROGRAM else ""
    texts_by_label = {
        "Shipper": [_describe_shipper(deployment)],
        "Runs as": [f"{workload.kind} {workload.name} in the namespace {workload.namespace}"],
        "Images": deployment.images,
        "Config": [name + unread for name in deployment.config_files],
        "Brokers": list(dict.fromkeys(map(_describe_broker, deployment.brokers))),
        "Topics": [_readable_topic(pattern) for pattern in deployment.topics],
        "Outputs": _describe_http_outputs(deployment),
        "Node state": _describe_state(deployment),
        "Flush": _describe_flush(deployment),
        "Filters": deployment.filters,
        "Tested": deployment.tested if coverage else (),
        "Not tested": deployment.untested if coverage else (),
        "Substituted": deployment.substitutions,
        "Left out": deployment.left_out,
        "Warnings": deployment.warnings,
    }

    rows = []
    for label, texts in texts_by_label.items():
        for text in map(deployment.redact, texts):
            printable = "".join(char if char.isprintable() else "?" for char in text)
            rows.append(PlanRow(label, printable))
    return rows


def _describe_shipper(deployment: Deployment) -> str:
    if deployment.program in FORMATS:
        program = FORMATS[deployment.program].title
    else:
        program = deployment.program_title or deployment.program

    source = _INPUT_KINDS[deployment.kind]
    return f"{deployment.name}: {program} from {source} (digest {deployment.digest})"


def _describe_broker(broker: BrokerAddress) -> str:
    details: list[str] = [broker.protocol]
    if broker.login:
        details.append(broker.login.mechanism)
    if broker.client_certificate:
        details.append("client certificate")
    return f"{broker.host}:{broker.port} ({', '.join(details)})"


def _readable_topic(pattern: str) -> str:
    r"""Undo `lab.deployments.topics.topic_pattern`: `logs\-.*` becomes `logs-*`."""
    pattern = pattern.removeprefix("(?!__)")  # This only excludes Kafka's internal topics.
    return pattern.replace(".*", "*").replace("\\", "")


def _describe_http_outputs(deployment: Deployment) -> list[str]:
    return [
        _describe_address(output.kind, address)
        for output in deployment.outputs
        for address in output.addresses
    ]


def _describe_address(kind: OutputKind, address: HttpAddress) -> str:
    details = [PROTOCOLS[kind], "TLS" if address.tls else "no TLS"]
    if address.client_certificate:
        details.append("client certificate")

    if address.login:
        header, value = address.login
        scheme = value.partition(" ")[0]  # As in "Bearer abc".
        details.append(_LOGINS_BY_SCHEME.get(scheme, f"login in the header {header}"))
    else:
        details.append("no login is checked")
    return f"{address.host}:{address.port} ({', '.join(details)})"


def _describe_state(deployment: Deployment) -> list[str]:
    if deployment.state_paths:
        return list(deployment.state_paths)
    if deployment.program == OTHER_PROGRAM:
        return ["unknown; only what it writes to a host path outlasts the pod"]
    return ["none, so offsets and buffers end with the pod"]


def _describe_flush(deployment: Deployment) -> list[str]:
    if not deployment.flush_s:
        return []
    if deployment.program == OTHER_PROGRAM:
        return [f"after at most {deployment.flush_s:g} s (assumed)"]
    return [f"after at most {deployment.flush_s:g} s"]
