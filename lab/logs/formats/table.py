"""Lists the programs whose configs the lab reads. To add one, write a module with its `Format` and add it here."""

from collections.abc import Mapping

from lab.core.errors import Refused
from lab.logs.formats.filebeat import FILEBEAT
from lab.logs.formats.fluent_bit import FLUENT_BIT
from lab.logs.formats.fluentd import FLUENTD
from lab.logs.formats.format import Format
from lab.logs.formats.otel_collector import OTEL_COLLECTOR
from lab.logs.formats.rsyslog import RSYSLOG
from lab.logs.formats.syslog_ng import SYSLOG_NG
from lab.logs.formats.vector import VECTOR

FORMATS: Mapping[str, Format] = {each.name: each for each in (FLUENT_BIT, OTEL_COLLECTOR, FILEBEAT, SYSLOG_NG, VECTOR, FLUENTD, RSYSLOG)}


def format_named(program: str) -> Format:
    """Return the format of a program, by its name in the table or by its usual name."""
    name = program.strip().lower().replace(" ", "-").replace("_", "-")
    for each in FORMATS.values():
        if name == each.name or each.program_pattern.search(name):
            return each
    raise Refused(f"use the program {program}", "the lab does not know its config format", f"use one of {', '.join(FORMATS)}, or other")


def formats_of_config(text: str) -> list[Format]:
    """Return the formats that a config's text could have."""
    return [each for each in FORMATS.values() if each.config_pattern.search(text)]
