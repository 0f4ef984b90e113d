"""Lists the programs whose configs the lab reads.

To add a program, write a module with its `Format`, and add that to `FORMATS`.
"""

from collections.abc import Mapping

from lab.core.errors import Refused
from lab.deployments.formats.filebeat import FILEBEAT
from lab.deployments.formats.fluent_bit import FLUENT_BIT
from lab.deployments.formats.fluentd import FLUENTD
from lab.deployments.formats.format import Format
from lab.deployments.formats.otel_collector import OTEL_COLLECTOR
from lab.deployments.formats.rsyslog import RSYSLOG
from lab.deployments.formats.syslog_ng import SYSLOG_NG
from lab.deployments.formats.vector import VECTOR

FORMATS: Mapping[str, Format] = {
    config_format.name: config_format
    for config_format in (FLUENT_BIT, OTEL_COLLECTOR, FILEBEAT, SYSLOG_NG, VECTOR, FLUENTD, RSYSLOG)
}


def format_named(program: str) -> Format:
    """Return the format of a program, which a user may call "Fluent Bit" or "otelcol".

    Raises:
        Refused: the lab does not know the program.
    """
    name = program.strip().lower().replace(" ", "-").replace("_", "-")
    for config_format in FORMATS.values():
        if name == config_format.name or config_format.program_pattern.search(name):
            return config_format

    advice = f"use one of {', '.join(FORMATS)}, or other"
    raise Refused(f"use the program {program}", "the lab does not know its config format", advice)


def formats_of_config(text: str) -> list[Format]:
    """Return the formats that a config could have, judged by its text alone."""
    return [candidate for candidate in FORMATS.values() if candidate.config_pattern.search(text)]
