"""Describes a deployment in lines of text, for `--dry-run` and for reports."""

from typing import NamedTuple

from lab.logs.deployment import OTHER_PROGRAM, BrokerAddress, Deployment, HttpAddress, OutputKind
from lab.logs.formats.table import FORMATS

_KINDS = {"chart": "a Helm chart", "manifests": "manifests", "config": "a config file"}
PROTOCOLS: dict[OutputKind, str] = {
    "kafka": "Kafka",
    "opensearch": "bulk API of Elasticsearch and OpenSearch",
    "otlp-grpc": "OTLP over gRPC",
    "otlp-http": "OTLP over HTTP",
    "loki": "Loki's push API",
    "splunk": "Splunk HEC",
    "json": "JSON or text over HTTP",
}
_LOGINS = {"Basic": "password", "Bearer": "bearer token", "Splunk": "HEC token", "ApiKey": "API key"}
LABEL_WIDTH = 13


class Row(NamedTuple):
    """Holds one statement of a plan."""

    label: str
    text: str


def plan_lines(deployment: Deployment, *, coverage: bool = False) -> list[str]:
    """Return the rows of `plan_rows` as lines. A label that repeats is shown once."""
    rows = plan_rows(deployment, coverage=coverage)
    pairs = zip([Row("", ""), *rows], rows, strict=False)
    return [f"{row.label if row.label != before.label else '':<{LABEL_WIDTH}}{row.text}" for before, row in pairs]


def plan_rows(deployment: Deployment, *, coverage: bool = False) -> list[Row]:
    """Return what the lab found in the input, supplies and leaves out, and with `coverage` what is tested. The rows have no secret."""
    workload = deployment.workload
    program = FORMATS[deployment.program].title if deployment.program in FORMATS else deployment.program_title or deployment.program
    is_read = deployment.program != OTHER_PROGRAM
    no_state = (
        "none, so offsets and buffers end with the pod" if is_read else "unknown; only what it writes to a host path outlasts the pod"
    )
    rows = {
        "Shipper": [f"{deployment.name}: {program} from {_KINDS[deployment.kind]} (digest {deployment.digest})"],
        "Runs as": [f"{workload.kind} {workload.name} in the namespace {workload.namespace}"],
        "Images": deployment.images,
        "Config": [name if is_read else f"{name} (not read)" for name in deployment.config_files],
        "Brokers": list(dict.fromkeys(map(_describe_broker, deployment.brokers))),
        "Topics": [topic.removeprefix("(?!__)").replace(".*", "*").replace("\\", "") for topic in deployment.topics],
        "Outputs": [_describe_address(output.kind, address) for output in deployment.outputs for address in output.addresses],
        "Node state": deployment.state_paths or [no_state],
        "Flush": [f"after at most {deployment.flush_s:g} s{'' if is_read else ' (assumed)'}"] if deployment.flush_s else [],
        "Filters": deployment.filters,
        "Tested": deployment.tested if coverage else (),
        "Not tested": deployment.untested if coverage else (),
        "Substituted": deployment.substitutions,
        "Left out": deployment.left_out,
        "Warnings": deployment.warnings,
    }
    shown = ((label, deployment.redact(text)) for label, texts in rows.items() for text in texts)
    return [Row(label, "".join(sign if sign.isprintable() else "?" for sign in text)) for label, text in shown]


def _describe_address(kind: OutputKind, address: HttpAddress) -> str:
    name, value = address.login or ("", "")
    login = _LOGINS.get(value.partition(" ")[0], f"login in the header {name}") if name else "no login is checked"
    details = [PROTOCOLS[kind], "TLS" if address.tls else "no TLS", *["client certificate"] * address.client_certificate, login]
    return f"{address.host}:{address.port} ({', '.join(details)})"


def _describe_broker(broker: BrokerAddress) -> str:
    details = [broker.protocol, *([broker.login.mechanism] if broker.login else []), *["client certificate"] * broker.client_certificate]
    return f"{broker.host}:{broker.port} ({', '.join(details)})"
