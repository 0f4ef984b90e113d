"""Reads a shipper's version from the name of its image.

The version tells which settings a config, or a fix for it, may use.
"""

import re

Version = tuple[int, ...]
"""A version has three numbers, such as `(3, 2, 0)`. The empty tuple means that it is unknown."""

_PATTERN_BY_PROGRAM = {
    "fluent-bit": r"fluent-bit:v?([1-9](?:\.\d+){0,2})",
    "otel-collector": (
        r"(?:opentelemetry-collector|otel-collector|otelcol)(?:-contrib|-k8s)?"
        r":v?(0\.\d{2,3}(?:\.\d+)?)"
    ),
    "filebeat": r"filebeat(?:-oss|-wolfi|-ubi\d*)?:v?((?:[6-9]|\d\d)(?:\.\d+){1,2})",
}
"""Each pattern captures the version in a name such as `fluent-bit:3.2` or `otelcol-k8s:0.120.0`."""
_TAG_SUFFIX = r"(?:[-_][\w.-]*)?"  # As in `3.2.1-debug`.

# This captures 2.31 in `aws-for-fluent-bit:init-2.31.12`.
_AWS_TAG = r"aws-for-fluent-bit:(?:init-)?(?:debug-)?(2\.\d+)(?:[.-][\w.-]*)?"
_FLUENT_BIT_BY_AWS_VERSION = {
    "2.29": "1.9.10",
    "2.24": "1.9.3",
    "2.20": "1.8.7",
    "2.17": "1.8.1",
    "2.8": "1.6.0",
    "2.0": "1.3.3",
}
"""AWS numbers its image differently. These releases from its changelog, newest first, are those
that added a setting which `lab shipper fix` uses."""


def parse_version(text: str) -> Version:
    """Parse a version, with zeros for its missing parts: `3.2` becomes `(3, 2, 0)`."""
    if not text:
        return ()
    numbers = [int(part) for part in text.split(".")]
    return (*numbers, 0, 0)[:3]


def image_version(program: str, image: str) -> Version:
    """Return the program's version in an official image or in AWS's, from any registry.

    For example, `mirror.example.com/fluent/fluent-bit:3.2` gives `(3, 2, 0)`, and `:latest` `()`.
    """
    without_digest = image.partition("@")[0]
    name = without_digest.rpartition("/")[2]

    if program == "fluent-bit" and (match := re.fullmatch(_AWS_TAG, name, re.ASCII)):
        return _fluent_bit_in_aws_image(parse_version(match[1]))

    if program not in _PATTERN_BY_PROGRAM:
        return ()
    match = re.fullmatch(_PATTERN_BY_PROGRAM[program] + _TAG_SUFFIX, name, re.ASCII)
    return parse_version(match[1]) if match else ()


def _fluent_bit_in_aws_image(aws_version: Version) -> Version:
    for since, fluent_bit_version in _FLUENT_BIT_BY_AWS_VERSION.items():
        if aws_version >= parse_version(since):
            return parse_version(fluent_bit_version)
    return ()


def is_lower_bound(image: str) -> bool:
    """Return whether the image may have a newer Fluent Bit than `image_version` says.

    This is so for AWS's images before 2.29, because the table above skips most of their releases.
    """
    newest = parse_version(_FLUENT_BIT_BY_AWS_VERSION["2.29"])
    return bool(re.search(_AWS_TAG, image)) and image_version("fluent-bit", image) != newest
