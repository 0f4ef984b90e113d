"""Recognises shippers by their images and configs.

The lab parses the configs of the programs in `FORMATS`. Any *other program* runs without its
config being read. The well-known ones are listed here, so that messages can name them.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from lab.deployments.deployment import OTHER_PROGRAM
from lab.deployments.formats.table import FORMATS

UNKNOWN_PROGRAM_PREFIX = "the program in"
"""Messages call an unrecognised program "the program in IMAGE"."""


@dataclass(frozen=True, slots=True)
class _Program:
    """Describes a shipper. `config_pattern` matches text that only its configs have."""

    title: str
    image_pattern: str
    config_pattern: str = ""


_OTHER_PROGRAMS = (
    # Alloy's config has blocks such as `loki.write "default" {`.
    _Program("Alloy", r"\balloy\b", r"(?m)^\s*(?:loki|otelcol)\.[\w.]+ +\"\w+\" *\{"),
    # Promtail's has both of the top-level keys `clients` and `scrape_configs`.
    _Program("Promtail", r"promtail", r"(?ms)\A(?=.*^clients?:)(?=.*^scrape_configs:)"),
    _Program("Grafana Agent", r"grafana[/-]agent"),
    _Program("Datadog Agent", r"datadog\w*/agent"),
    _Program("Elastic Agent", r"elastic-agent"),
    _Program("Logstash", r"logstash"),
)


def other_program_title(name: str) -> str:
    """Return the title, such as "Alloy", for an image or a value of --program, or else ""."""
    if "-operator" in name.rpartition("/")[2]:  # An operator only manages shippers.
        return ""
    for program in _OTHER_PROGRAMS:
        if re.search(program.image_pattern, name):
            return program.title
    return ""


def title_by_config(configs: Iterable[str]) -> str:
    """Return the title of the other program to which one of these configs belongs, or else ""."""
    for text in configs:
        for program in _OTHER_PROGRAMS:
            if program.config_pattern and re.search(program.config_pattern, text):
                return program.title
    return ""


def shipper_title(image: str) -> str:
    """Return the title of any shipper that the lab knows in an image, or an empty text."""
    name = image.rpartition("/")[2]
    for config_format in FORMATS.values():
        if config_format.program_pattern.search(name):
            return config_format.title
    return other_program_title(image)


def is_other_program(option: str) -> bool:
    """Return whether the value of --program asks to run a shipper without reading its config."""
    name = option.strip().lower().replace(" ", "-")
    return name == OTHER_PROGRAM or bool(other_program_title(name))
