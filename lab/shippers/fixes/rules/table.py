"""Lists the programs that have rules. To add one, write its `find_fixes` and add a line here."""

from collections.abc import Callable, Collection, Iterable, Mapping

from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Choice, Fix
from lab.shippers.fixes.rules import filebeat, fluent_bit, otel_collector

RULES: Mapping[str, Callable[[ShipperConfig, Collection[Choice]], Iterable[Fix]]] = {
    "fluent-bit": fluent_bit.find_fixes,
    "otel-collector": otel_collector.find_fixes,
    "filebeat": filebeat.find_fixes,
}


def find_fixes(config: ShipperConfig, allowed: Collection[Choice]) -> list[Fix]:
    """Return the fixes that a deployment lacks.

    Any subset of the allowed ones is a valid config if it is applied in this order, because a later fix may raise an earlier one's limit.
    The list also has the fixes that need a choice which is not allowed, and fixes without edits for losses that no setting prevents.
    """
    return list(RULES[config.program](config, allowed)) if config.program in RULES else []
