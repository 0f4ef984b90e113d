"""Knows the oldest version of a shipper that has each setting of the fixes."""

import re
from collections.abc import Iterable, Mapping

from lab.logs.formats.table import FORMATS
from lab.logs.formats.tree import ConfigEdit
from lab.logs.image_versions import Version, image_version, is_lower_bound, parse_version
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, Edit, Fix

CONTAINER_OPERATOR, MULTILINE_PARSER, FILESTREAM_PARSERS = "0.101.0", "1.8.0", "7.17.0"
"""Advice on joining long lines needs these versions of the Collector, Fluent Bit and Filebeat."""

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


def describe_version(config: ShipperConfig) -> str:
    """Return the version in the user's image, which must be known. For an old image of AWS, the lab knows only a lower bound."""
    own = image_version(config.program, config.image)
    if is_lower_bound(config.image):
        return f"at least {_dotted(own)}"
    return _dotted(own)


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
