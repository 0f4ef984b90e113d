"""Knows which components the lab's own builds of the OpenTelemetry Collector and Filebeat have.

These builds stand in for the makers' images when no registry answers. They have fewer components,
so a config that needs a missing one is refused before the run. A component is named
`SECTION.TYPE`, such as `receivers.filelog`.
"""

from collections.abc import Iterable

_COLLECTOR_TYPES_BY_SECTION = {
    "receivers": (
        "file_log filelog host_metrics hostmetrics jaeger kubelet_stats kubeletstats otlp "
        "prometheus zipkin"
    ),
    "processors": (
        "attributes batch filter groupbyattrs k8s_attributes k8sattributes memory_limiter "
        "probabilistic_sampler resource transform"
    ),
    "exporters": "debug kafka nop otlp otlp_grpc otlp_http otlphttp",
    "connectors": "forward",
    "extensions": "file_storage health_check",
}
"""images/otel-collector/main.go has these components. Some have an old and a new name."""

_FILEBEAT_INPUTS = frozenset(["container", "filestream", "log", "stdin", "syslog"])
"""The lab's Filebeat has only these inputs."""

_FILEBEAT_LEFT_OUT = frozenset(
    [
        # `lab.images.slim` removes these.
        "providers.jolokia",
        "processors.add_cloud_metadata",
        "processors.dns",
        "processors.script",
        "processors.translate_ldap_attribute",
        "processors.translate_sid",
        # Only the edition under the Elastic License has these.
        "processors.add_cloudfoundry_metadata",
        "processors.add_nomad_metadata",
        "processors.decode_cef",
        "processors.parse_aws_vpc_flow_log",
        "providers.aws_ec2",
        "providers.nomad",
    ]
)
"""Outside the section `inputs`, the lab's Filebeat has all components except these."""


def missing_components(part: str, needed: Iterable[str]) -> list[str]:
    """Return the needed components that the lab's build of this part lacks, sorted."""
    return sorted({component for component in needed if not _has_component(part, component)})


def _has_component(part: str, component: str) -> bool:
    section, _, component_type = component.partition(".")

    if part == "otel-collector":
        return component_type in _COLLECTOR_TYPES_BY_SECTION.get(section, "").split()

    if part == "filebeat":
        if section == "inputs":
            return component_type in _FILEBEAT_INPUTS
        return component not in _FILEBEAT_LEFT_OUT

    return True  # The lab keeps no such list for other programs.
