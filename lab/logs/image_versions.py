"""Reads a shipper's version from the name of its image."""

import re

Version = tuple[int, ...]
"""This has three numbers, or none if the version is unknown."""

_TAGS = {
    "fluent-bit": r"fluent-bit:v?([1-9](?:\.\d+){0,2})",
    "otel-collector": r"(?:opentelemetry-collector|otel-collector|otelcol)(?:-contrib|-k8s)?:v?(0\.\d{2,3}(?:\.\d+)?)",
    "filebeat": r"filebeat(?:-oss|-wolfi|-ubi\d*)?:v?((?:[6-9]|\d\d)(?:\.\d+){1,2})",
}
_AWS_TAG = r"aws-for-fluent-bit:(?:init-)?(?:debug-)?(2\.\d+)(?:[.-][\w.-]*)?"
_FLUENT_BIT_BY_AWS_VERSION = {"2.29": "1.9.10", "2.24": "1.9.3", "2.20": "1.8.7", "2.17": "1.8.1", "2.8": "1.6.0", "2.0": "1.3.3"}
"""AWS's image has its own version numbers. These are the releases in its changelog that gained a setting of the fixes, newest first."""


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


def is_lower_bound(image: str) -> bool:
    """Return whether Fluent Bit may be newer than `image_version` says, as in AWS's old images."""
    newest = parse_version(_FLUENT_BIT_BY_AWS_VERSION["2.29"])
    return bool(re.search(_AWS_TAG, image)) and image_version("fluent-bit", image) != newest
