"""Knows since which version a shipper has each setting that the fixes use.

A fix for an image that is too old loses its edits. If the lab cannot tell the user's version, or
has tested another one, the result names the version that the patch needs.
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

_ANY_EDIT = ""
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
"""Each pattern is searched in an edit of the form `path.of.key value`, in lower case. `_ANY_EDIT`
has the oldest version for which the rules are written."""


def describe_version(config: ShipperConfig) -> str:
    """Return the version in the user's image, which must be known, such as "3.1.7"."""
    version = _format(image_version(config.program, config.image))
    if is_lower_bound(config.image):  # The lab knows no more about an old image of AWS.
        return f"at least {version}"
    return version


def newest(versions: Iterable[str]) -> str:
    """Return the newest of these versions, or an empty text if there is none."""
    return max(versions, key=parse_version, default="")


def version_needed(program: str, edits: Iterable[Edit], at_least: str = "") -> str:
    """Return the oldest version of a program that understands all these edits."""
    texts = [_searchable_text(edit).lower() for edit in edits]
    versions = [at_least]
    for pattern, version in _VERSION_BY_PATTERN[program].items():
        if any(re.search(pattern, text) for text in texts):
            versions.append(version)
    return newest(versions)


def _searchable_text(edit: Edit) -> str:
    if isinstance(edit, ConfigEdit):
        key = ".".join(map(str, edit.path))
        return f"{key} {edit.value}"
    return edit.argument if isinstance(edit, AddArgument) else ""


def version_note(config: ShipperConfig, fixes: Iterable[Fix], tested_image: str) -> str:
    """Return a note on the version that the fixes need, unless the lab has run the user's own."""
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
