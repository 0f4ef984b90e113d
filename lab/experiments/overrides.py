"""Parses overrides, the `a.b=value` of each `--set`.

Their scalars stay text. So this module refuses only an override that it cannot parse, and a wrong
value is reported later, by the validation.
"""

from collections.abc import Sequence
from typing import Any

from lab.core.errors import Refused
from lab.core.redaction import redact_argument
from lab.experiments.draft import Assignment
from lab.experiments.fields import allowed_values_at, is_text_field
from lab.experiments.locations import DEPLOYMENT, Location, is_within, parse_location
from lab.experiments.remedies import REPLACED
from lab.experiments.yaml_source import (
    PARSER_ERRORS,
    refuse_excessive_aliases,
    scalars_as_text_parser,
    to_plain_data,
)

_SET_ADVICE = "write it as --set workload.pods=40"


def parse_override(override: str) -> Assignment:
    """Return the location and the value of one `a.b=value`.

    Raises:
        Refused: the override is not FIELD=VALUE.
    """
    field, equals, text = override.partition("=")
    location = _location_of(override)
    if not equals or not field.strip():
        cause = f"it is not FIELD=VALUE{_allowed_values_hint(location)}"
        raise Refused(_use(override), cause, _SET_ADVICE)

    if location[0] == "extends":
        raise Refused(_use(override), "only a file can extend another", "write it in the file")
    if location[0] == "remedies":
        advice = "write it as --set runbook=[] or --set runbook.0.key=unchanged"
        raise Refused(_use(override), REPLACED, advice)

    value = to_plain_data(_parse_value(text, location, override))
    return Assignment(location, value, f"--set {redact_argument(override)}")


def overridden_by(overrides: Sequence[str], stronger: Sequence[str]) -> list[str]:
    """Return both lists as one, in which `stronger` wins, as an arm does over a sweep's `--set`.

    For example, `faults=[]` in `stronger` removes `faults.0.heal_at_s=30` from `overrides`.
    """
    groups = [_location_of(override) for override in stronger]
    kept = [
        override
        for override in overrides
        if not any(is_within(_location_of(override)[:-1], group) for group in groups)
    ]
    return [*kept, *stronger]


def _location_of(override: str) -> Location:
    field, _, text = override.partition("=")
    location = parse_location(field)
    is_short_deployment = location == DEPLOYMENT and not text.lstrip().startswith("{")
    return (*location, "path") if is_short_deployment else location


def _parse_value(text: str, location: Location, override: str) -> Any:
    """Parse the value of an override as YAML."""
    stripped = text.strip()

    # Unquoted text is taken literally, because YAML would misread its colons and hashes.
    if is_text_field(location) and not stripped.startswith(("'", '"')):
        return stripped

    problem = "the value is missing"
    if stripped:
        try:
            refuse_excessive_aliases(text, f"{_use(override):.70}")
            return scalars_as_text_parser().load(text)
        except PARSER_ERRORS:
            if is_text_field(location):  # Only the first word of the text is in quotes.
                return stripped
            shown = redact_argument(override).partition("=")[2]
            problem = f"{shown:.60} is not YAML"

    field, _, _ = override.partition("=")
    cause = f"{field}: {problem}{_allowed_values_hint(location)}"
    raise Refused(_use(override), cause, _SET_ADVICE)


def _use(override: str) -> str:
    """Return what an error says was tried."""
    return f"use --set {redact_argument(override)}"


def _allowed_values_hint(location: Location) -> str:
    allowed = allowed_values_at(location)
    return f"; allowed: {allowed}" if allowed else ""
