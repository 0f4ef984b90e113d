"""Describes a deployment in lines of text, for `--dry-run` and for reports."""

from lab.shippers.deployment import BrokerAddress, Deployment
from lab.shippers.formats.table import FORMATS

_KINDS = {"chart": "a Helm chart", "manifests": "manifests", "config": "a config file"}
_LABEL_WIDTH = 13


def plan_lines(deployment: Deployment, *, coverage: bool = False) -> list[str]:
    """Return what the lab found in the input, supplies and leaves out, and with `coverage` what is tested. The lines have no secret."""
    workload = deployment.workload
    program = FORMATS[deployment.program].title if deployment.program in FORMATS else deployment.program
    rows = {
        "Shipper": [f"{deployment.name}: {program} from {_KINDS[deployment.kind]} (digest {deployment.digest})"],
        "Runs as": [f"{workload.kind} {workload.name} in the namespace {workload.namespace}"],
        "Images": deployment.images,
        "Config": deployment.config_files,
        "Brokers": list(dict.fromkeys(map(_describe_broker, deployment.brokers))),
        "Topics": [topic.removeprefix("(?!__)").replace(".*", "*").replace("\\", "") for topic in deployment.topics],
        "Node state": deployment.state_paths or ["none, so offsets and buffers end with the pod"],
        "Flush": [f"after at most {deployment.flush_s:g} s"] if deployment.flush_s else [],
        "Filters": deployment.filters,
        "Tested": deployment.tested if coverage else (),
        "Not tested": deployment.untested if coverage else (),
        "Substituted": deployment.substitutions,
        "Left out": deployment.left_out,
        "Warnings": deployment.warnings,
    }
    lines = [f"{'' if index else label:<{_LABEL_WIDTH}}{text}" for label, texts in rows.items() for index, text in enumerate(texts)]
    return ["".join(sign if sign.isprintable() else "?" for sign in deployment.redact(line)) for line in lines]


def _describe_broker(broker: BrokerAddress) -> str:
    details = [broker.protocol, *([broker.login.mechanism] if broker.login else []), *["client certificate"] * broker.client_certificate]
    return f"{broker.host}:{broker.port} ({', '.join(details)})"
