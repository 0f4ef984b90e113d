"""Warns of components that the official images of the OpenTelemetry Collector no longer have.

This is only a warning, because a team can build an image of the same name with any components.
"""

import re
from collections.abc import Iterator
from typing import Any

from lab.deployments.formats.text import section, where
from lab.deployments.image_versions import image_version, parse_version

_REMOVED_IN = {
    "receivers": {
        "opencensus": "0.132.0",
        "sapm": "0.133.0",
        "bigip": "0.146.0",
        "jmx": "0.154.0",
        "signalfx": "0.157.0",
    },
    "processors": {
        "datadog": "0.94.0",
        "servicegraph": "0.94.0",
        "spanmetrics": "0.96.0",
        "routing": "0.120.0",
    },
    "exporters": {
        "jaeger": "0.85.0",
        "jaeger_thrift": "0.85.0",
        "parquet": "0.87.0",
        "tanzuobservability": "0.92.0",
        "f5cloud": "0.96.0",
        "dynatrace": "0.99.0",
        "skywalking": "0.105.0",
        "instana": "0.110.0",
        "logging": "0.111.0",
        "loki": "0.131.0",
        "opencensus": "0.132.0",
        "carbon": "0.141.0",
        "sapm": "0.147.0",
    },
    "extensions": {
        "memory_ballast": "0.108.0",
        "ecs_task_observer": "0.139.0",
        "kafkatopics_observer": "0.159.0",
    },
}
"""This has the first release without each component. The source is the file
distributions/otelcol-contrib/manifest.yaml of opentelemetry-collector-releases, up to 0.159.0."""

_LATEST_IMAGE = re.compile(r"(?:.*/)?opentelemetry-collector(?:-contrib|-k8s)?(?::latest)?")


def removed_component_warnings(config: dict[str, Any], image: str) -> Iterator[str]:
    """Yield a warning for each configured component that was removed before the image's version."""
    for group in _REMOVED_IN:
        # The Collector also rejects an unknown type that no pipeline uses.
        for name in section(config, group):
            kind = name.partition("/")[0]
            if version := removal_version(f"{group}.{kind}", image):
                yield (
                    f"The {group.removesuffix('s')} {name} ({where(name)}) was removed from the "
                    f"official Collector in {version}, so {image} cannot start with this config. "
                    "Give an older version with --image, or an older chart with --version."
                )


def removal_version(component: str, image: str) -> str | None:
    """Return "0.131.0" for "exporters.loki", or None if the image may still have the component."""
    group, _, kind = component.partition(".")
    removed_in = _REMOVED_IN.get(group, {}).get(kind)
    if removed_in is None:
        return None

    if _LATEST_IMAGE.fullmatch(image):  # This is the official image without a version.
        return removed_in
    # An unknown version is the empty tuple. It is less than any release, so the result is None.
    if image_version("otel-collector", image) >= parse_version(removed_in):
        return removed_in
    return None
