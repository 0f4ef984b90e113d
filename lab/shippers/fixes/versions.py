"""Reads a shipper's version from its image, and knows the oldest version that has each setting of the fixes."""

import re
from collections.abc import Iterable, Mapping

from lab.logs.formats.table import FORMATS
from lab.logs.formats.tree import ConfigEdit
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, Edit, Fix

Version = tuple[int, ...]
"""This has three numbers, or none if the version is unknown."""

CONTAINER_OPERATOR, MULTILINE_PARSER, FILESTREAM_PARSERS = "0.101.0", "1.8.0", "7.17.0"
"""Advice on joining long lines needs these versions of the Collector, Fluent Bit and Filebeat."""

_TAGS = {
    "fluent-bit": r"fluent-bit:v?([1-9](?:\.\d+){0,2})",
    "otel-collector": r"(?:opentelemetry-collector|otel-collector|otelcol)(?:-contrib|-k8s)?:v?(0\.\d{2,3}(?:\.\d+)?)",
    "filebeat": r"filebeat(?:-oss|-wolfi|-ubi\d*)?:v?((?:[6-9]|\d\d)(?:\.\d+){1,2})",
}
_AWS_TAG = r"aws-for-fluent-bit:(?:init-)?(?:debug-)?(2\.\d+)(?:[.-][\w.-]*)?"
_FLUENT_BIT_BY_AWS_VERSION = {"2.29": "1.9.10", "2.24": "1.9.3", "2.20": "1.8.7", "2.17": "1.8.1", "2.8": "1.6.0", "2.0": "1.3.3"}
"""AWS's image has its own version numbers. These are the releases in its changelog that gained a setting of the fixes, newest first."""
_SINCE: Mapping[str, Mapping[str, str]] = {
    "fluent-bit": {
        "": "1.6.0",
        r"retry_limit no_limits|multiline\.parser": MULTILINE_PARSER,
        r"scheduler\.cap": "1.8.7",
        r"rdkafka\.batch\.size": "1.9.0",
        r"emitter_storage\.type": "1.9.10",
    },
    "otel-collector": {
        "": "0.96.0",
        r"operators": CONTAINER_OPERATOR,
        r"stanza\.synchronouslogemitter": "0.122.0",
        r"block_on_overflow": "0.123.0",
        r"sending_queue\.(?:sizer|batch)": "0.130.0",
    },
    "filebeat": {"": FILESTREAM_PARSERS},
}
"""Each pattern matches edits in the form `path.of.key value`. The empty one has the oldest version for which the rules are written."""


def parse_version(text: str) -> Version:
    """Return a version such as `3.2`, with zeros for its missing parts."""
    return (*map(int, text.split(".")), 0, 0)[:3] if text else ()


def image_version(program: str, image: str) -> Version:
    """Return the program's version in an image of its makers or of AWS, or in a mirror of one."""
    name = image.partition("@")[0].rpartition("/")[2]
    if program == "fluent-bit" and (aws := re.fullmatch(_AWS_TAG, name, re.ASCII)):
        known = (own for since, own in _FLUENT_BIT_BY_AWS_VERSION.items() if parse_version(aws[1]) >= parse_version(since))
        return parse_version(next(known))
    match = re.fullmatch(_TAGS.get(program, "(?!)") + r"(?:[-_][\w.-]*)?", name, re.ASCII)
    return parse_version(match[1]) if match else ()


def describe_version(config: ShipperConfig) -> str:
    """Return the version in the user's image, which must be known. For an old image of AWS, the lab knows only a lower bound."""
    own = image_version(config.program, config.image)
    is_bound = re.search(_AWS_TAG, config.image) and _dotted(own) != _FLUENT_BIT_BY_AWS_VERSION["2.29"]
    return f"{'at least ' if is_bound else ''}{_dotted(own)}"


def newest(versions: Iterable[str]) -> str:
    """Return the newest of these versions, or an empty text if there is none."""
    return max(versions, key=parse_version, default="")


def version_needed(program: str, edits: Iterable[Edit], at_least: str = "") -> str:
    """Return the oldest version that has all these edits."""
    texts = [_as_text(edit).lower() for edit in edits]
    versions = [version for pattern, version in _SINCE[program].items() if any(re.search(pattern, text) for text in texts)]
    return newest([at_least, *versions])


def _as_text(edit: Edit) -> str:
    if isinstance(edit, ConfigEdit):
        return f"{'.'.join(map(str, edit.path))} {edit.value}"
    return edit.argument if isinstance(edit, AddArgument) else ""


def version_note(config: ShipperConfig, fixes: Iterable[Fix], tested_image: str) -> str:
    """Return a sentence with the version that these fixes need, unless the lab has run the version that the user deploys."""
    needed = newest(fix.version_min for fix in fixes if fix.edits)
    own, tested = image_version(config.program, config.image), image_version(config.program, tested_image)
    if not needed or (own and own == tested):
        return ""
    yours = f"Your image has {describe_version(config)}" if own else "The input does not say which version you run"
    lab = f", and the lab's has {_dotted(tested)}" if tested else ""
    return f"These settings need {FORMATS[config.program].title} {needed} or later. {yours}{lab}."


def _dotted(version: Version) -> str:
    return ".".join(map(str, version))
