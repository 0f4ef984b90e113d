"""Tells which version of a shipper a fix needs, and compares it with the version of an image.

Versions are strings such as "1.8.0". For example, a fix that sets Fluent Bit's `scheduler.cap`
needs "1.8.7", so it is not offered for the image `fluent/fluent-bit:1.8.1`.
"""

import re
from collections.abc import Iterable

from lab.deployments.formats.table import FORMATS
from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.image_versions import image_version, is_lower_bound, parse_version
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, Edit, Fix

# These versions can join the pieces of a long line.
CONTAINER_OPERATOR_VERSION = "0.101.0"  # The OpenTelemetry Collector.
MULTILINE_PARSER_VERSION = "1.8.0"  # Fluent Bit.
FILESTREAM_PARSERS_VERSION = "7.17.0"  # Filebeat.

_OLDEST_VERSION_BY_PROGRAM = {
    "fluent-bit": "1.6.0",
    "otel-collector": "0.96.0",
    "filebeat": "7.17.0",
}
"""The lab patches no older version."""

# An edit needs a later version if a pattern occurs in its lower-case text. That is a command-line
# argument, or a path and a value such as "pipeline.outputs.0.retry_limit no_limits".
_VERSION_BY_PATTERN = {
    "fluent-bit": {
        r"retry_limit no_limits": "1.8.0",
        r"multiline\.parser": MULTILINE_PARSER_VERSION,
        r"scheduler\.cap": "1.8.7",
        r"rdkafka\.batch\.size": "1.9.0",
        r"emitter_storage\.type": "1.9.10",
    },
    "otel-collector": {
        r"operators": CONTAINER_OPERATOR_VERSION,  # The fixes edit no other type of operator.
        r"stanza\.synchronouslogemitter": "0.122.0",
        r"block_on_overflow": "0.123.0",
        r"sending_queue\.(?:sizer|batch)": "0.130.0",
    },
    "filebeat": {},
}


def version_needed(program: str, fix: Fix) -> str | None:
    """Return the oldest version that supports a fix. Only a fix without edits can give None."""
    versions = [fix.version_min]
    for edit in fix.edits:
        versions += _versions_for(program, edit)
    return newest(versions)


def _versions_for(program: str, edit: Edit) -> list[str]:
    versions = [_OLDEST_VERSION_BY_PROGRAM[program]]
    match edit:
        case ConfigEdit():
            key = ".".join(map(str, edit.path))
            text = f"{key} {edit.value}"
        case AddArgument():
            text = edit.argument
        case _:
            return versions

    for pattern, version in _VERSION_BY_PATTERN[program].items():
        if re.search(pattern, text.lower()):
            versions.append(version)
    return versions


def newest(requirements: Iterable[str | None]) -> str | None:
    """Return the newest of some minimum versions. None stands for no minimum, also as a result."""
    return max(filter(None, requirements), key=parse_version, default=None)


def version_note(config: ShipperConfig, fixes: Iterable[Fix], tested_image: str) -> str:
    """Return a note on the version that the fixes need, unless the lab tested the user's version.

    Each fix's `version_min` must already be the result of `version_needed`. The note is also empty
    if no fix has edits.
    """
    needed = newest(fix.version_min for fix in fixes if fix.edits)
    deployed = _version_in(config.program, config.image)
    tested = _version_in(config.program, tested_image)
    if not needed or (deployed and deployed == tested):
        return ""

    if deployed:
        comparison = f"Your image has {describe_version(config)}"
    else:
        comparison = "The input does not say which version you run"
    if tested:
        comparison += f", and the lab's has {tested}"
    return f"These settings need {FORMATS[config.program].title} {needed} or later. {comparison}."


def describe_version(config: ShipperConfig) -> str:
    """Return the version of the user's image, which must be known, such as "3.1.7"."""
    version = _version_in(config.program, config.image)
    assert version is not None
    # The old images of AWS have their own numbering, which gives only a lower bound.
    return f"at least {version}" if is_lower_bound(config.image) else version


def _version_in(program: str, image: str) -> str | None:
    """Return "3.1.0" for `fluent-bit:3.1`, and None for a tag such as `latest`."""
    numbers = image_version(program, image)
    return ".".join(map(str, numbers)) if numbers else None
