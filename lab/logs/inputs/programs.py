"""Names the shippers whose configs the lab does not read."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from lab.logs.deployment import OTHER_PROGRAM
from lab.logs.formats.table import FORMATS

UNKNOWN_PROGRAM = "the program in"
"""This and its image name a program that the lab does not recognise."""


@dataclass(frozen=True, slots=True)
class _Program:
    """Describes a shipper by its name in sentences, a pattern for its image, and a pattern for text that only its configs have."""

    title: str
    image: str
    config: str = "(?!)"


_PROGRAMS = (
    _Program("Alloy", r"\balloy\b", r"(?m)^\s*(?:loki|otelcol)\.[\w.]+ +\"\w+\" *\{"),
    _Program("Promtail", r"promtail", r"(?ms)\A(?=.*^clients?:)(?=.*^scrape_configs:)"),
    _Program("Grafana Agent", r"grafana[/-]agent"),
    _Program("Datadog Agent", r"datadog\w*/agent"),
    _Program("Elastic Agent", r"elastic-agent"),
    _Program("Logstash", r"logstash"),
)


def other_program_title(image: str, configs: Iterable[str] = ()) -> str:
    """Return the name of a well-known shipper whose config the lab does not read, or an empty text."""
    by_image = (each.title for each in _PROGRAMS if re.search(each.image, image) and "-operator" not in image.rpartition("/")[2])
    by_config = (each.title for text in configs for each in _PROGRAMS if re.search(each.config, text))
    return next(by_image, "") or next(by_config, "")


def shipper_title(image: str) -> str:
    """Return the name of the shipper in an image, or an empty text if the lab knows none in it."""
    name = image.rpartition("/")[2]
    return next((each.title for each in FORMATS.values() if each.program_pattern.search(name)), other_program_title(image))


def is_other_program(option: str) -> bool:
    """Return whether the value of --program asks for a shipper to be run without reading its config."""
    name = option.strip().lower().replace(" ", "-")
    return name == OTHER_PROGRAM or bool(other_program_title(name))
