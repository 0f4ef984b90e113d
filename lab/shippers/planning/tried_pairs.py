"""Lists the pairs of program and destination that have run in the lab.

With any other pair, a failure may be the lab's and not the shipper's, so the plan warns of it. The
table in docs/shippers/results.md is generated from this list.
"""

from collections.abc import Mapping
from typing import Literal

from lab.core.image_names import split_image_name
from lab.deployments.deployment import OTHER_PROGRAM, Deployment, OutputKind
from lab.deployments.formats.table import FORMATS
from lab.deployments.inputs.discovery.programs import UNKNOWN_PROGRAM_PREFIX
from lab.deployments.plan import PROTOCOLS

TRIED_PAIRS: Mapping[tuple[str, OutputKind], Literal["with faults", "without faults"]] = {
    ("Fluent Bit", "kafka"): "with faults",
    ("Fluent Bit", "opensearch"): "with faults",
    ("Fluent Bit", "loki"): "with faults",
    ("Fluent Bit", "splunk"): "without faults",
    ("Fluent Bit", "json"): "with faults",
    ("OpenTelemetry Collector", "kafka"): "with faults",
    ("OpenTelemetry Collector", "otlp-grpc"): "with faults",
    ("OpenTelemetry Collector", "otlp-http"): "with faults",
    ("Filebeat", "kafka"): "with faults",
    ("Filebeat", "opensearch"): "with faults",
    ("syslog-ng", "kafka"): "with faults",
    ("Vector", "opensearch"): "with faults",
    ("vlagent", "json"): "with faults",
    ("Alloy", "loki"): "with faults",
}
"""A key has the program's display name (or else the last part of its image's name) and the kind of
its output. Add a pair once it has run on a cluster."""


def untried_pair_warnings(deployment: Deployment) -> list[str]:
    """Return a sentence for each destination with which the program has not run under faults."""
    if deployment.cannot_start:  # A warning already names the cause of the failure.
        return []

    program = _program_name(deployment)
    sentences = []
    for kind in dict.fromkeys(output.kind for output in deployment.outputs):
        tried = TRIED_PAIRS.get((program, kind))
        if tried != "with faults":
            record = "run in the lab only without faults" if tried else "never run in the lab"
            sentences.append(
                f"{program} has {record} with this destination ({PROTOCOLS[kind]}), "
                "so a failure may be the lab's."
            )
    return sentences


def _program_name(deployment: Deployment) -> str:
    """Return the title of a program that the lab reads or recognizes, or else its image's name."""
    if deployment.program != OTHER_PROGRAM:
        return FORMATS[deployment.program].title
    if not deployment.program_title.startswith(UNKNOWN_PROGRAM_PREFIX):
        return deployment.program_title

    _registry, repository, _tag = split_image_name(deployment.images[0])
    return repository.split("/")[-1]
