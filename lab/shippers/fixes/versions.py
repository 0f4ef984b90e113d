"""Knows since which version a shipper has each setting that the fixes use.

A fix for an image that is too old loses its edits. If the lab cannot tell the user's version, or
has tested another one, the result names the version that the patch needs.
The version that a setting needs is a text, such as "1.8.0". That of an image is a `Version`, a
tuple of numbers, which is empty if the image's tag does not show it.
"""

import re
from collections.abc import Iterable, Mapping

from lab.logs.formats.table import FORMATS
from lab.logs.formats.tree import ConfigEdit
from lab.logs.image_versions import Version, image_version, is_lower_bound, parse_version
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, Edit, Fix

# To join long lines, the Collector, Fluent Bit and Filebeat need these versions.
CONTAINER_OPERATOR = "0.101.0"
MULTILINE_PARSER = "1.8.0"
FILESTREAM_PARSERS = "7.17.0"

_NO_MINIMUM = ""  # As in `Fix.version_min`, any version will do. This sorts before all versions.
_ANY_EDIT = r".*"
_VERSION_BY_PATTERN: Mapping[str, Mapping[str, str]] = {
    "fluent-bit": {
        _ANY_EDIT: "1.6.0",
        r"retry_limit no_limits|multiline\.parser": MULTILINE_PARSER,
        r"scheduler\.cap": "1.8.7",
        r"rdkafka\.batch\.size": "1.9.0",
        r"emitter_storage\.type": "1.9.10",
    },
    "otel-collector": {
        _ANY_EDIT: "0.96.0",
        r"operators": CONTAINER_OPERATOR,
        r"stanza\.synchronouslogemitter": "0.122.0",
        r"block_on_overflow": "0.123.0",
        r"sending_queue\.(?:sizer|batch)": "0.130.0",
    },
    "filebeat": {_ANY_EDIT: FILESTREAM_PARSERS},
}
"""An edit needs a version if the pattern occurs in its `_searchable_text`, taken in lower case.
The version for `_ANY_EDIT` is the oldest one that the lab can patch at all."""


def describe_version(config: ShipperConfig) -> str:
    """Return the version in the user's image, which must be known, such as "3.1.7"."""
    version = _format(image_version(config.program, config.image))
    if is_lower_bound(config.image):  # The lab knows no more about an old image of AWS.
        return f"at least {version}"
    return version


def newest(versions: Iterable[str]) -> str:
    """Return the newest of these versions, or `_NO_MINIMUM` if there is none."""
    return max(versions, key=parse_version, default=_NO_MINIMUM)


def version_needed(program: str, edits: Iterable[Edit], at_least: str = _NO_MINIMUM) -> str:
    """Return the oldest version of a program that understands these edits, from `at_least` on."""
    texts = [_searchable_text(edit).lower() for edit in edits]
    versions = [at_least]
    for pattern, version in _VERSION_BY_PATTERN[program].items():
        if any(re.search(pattern, text) for text in texts):
            versions.append(version)
    return newest(versions)


def _searchable_text(edit: Edit) -> str:
    """Return `path.of.key value`, or an argument. Other edits of the pod name no setting."""
    if isinstance(edit, ConfigEdit):
        key = ".".join(map(str, edit.path))
        return f"{key} {edit.value}"
    return edit.argument if isinstance(edit, AddArgument) else ""


def version_note(config: ShipperConfig, fixes: Iterable[Fix], tested_image: str) -> str:
    """Return a note on the version that the fixes need. It is empty if the lab ran the user's."""
    needed = newest(fix.version_min for fix in fixes if fix.edits)
    deployed = image_version(config.program, config.image)
    tested = image_version(config.program, tested_image)
    if not needed or (deployed and deployed == tested):
        return ""

    if deployed:
        comparison = f"Your image has {describe_version(config)}"
    else:
        comparison = "The input does not say which version you run"
    if tested:
        comparison += f", and the lab's has {_format(tested)}"
    return f"These settings need {FORMATS[config.program].title} {needed} or later. {comparison}."


def _format(version: Version) -> str:
    return ".".join(map(str, version))
