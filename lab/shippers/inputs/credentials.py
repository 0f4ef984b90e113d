"""Finds the values in an input that must not appear in any output."""

import base64
import re
from collections.abc import Iterator
from typing import Any

from lab.shippers.formats.text import strings
from lab.shippers.inputs.draft import Draft

CREDENTIAL_NAME = re.compile(r"(?i)(?:pass(?:w(?:or)?d|phrase)?|pwd|secret|token|(?:api|access|private|shared|secret)[._-]?key)$")
"""This matches the name of a setting, a variable or a key that holds a credential."""
SECRET_LENGTH_MIN = 6
"""Hiding shorter values, such as `true` or `9092`, would garble all output. The password of a Kafka output is hidden at any length."""
_SETTING = re.compile(
    r"(?<![\w.-])(?P<name>[\w.-]++)[\"']?[ \t]*(?:=>|[:=( \t])[ \t]*(?:\"(?P<double>[^\"\n]+)|'(?P<single>[^'\n]+)|(?P<bare>[^\s,}]+))"
)
_URL_PASSWORD = re.compile(r"://[^\s/:@]{1,200}:([^\s/@]{1,200})@")


def inline_credentials(text: str) -> Iterator[str]:
    """Yield the passwords and tokens that are written in a config's text."""
    for line in text.splitlines():
        position = 0
        while match := _SETTING.search(line, position):
            position = match.end("name")
            value = match["double"] or match["single"] or match["bare"]
            if CREDENTIAL_NAME.search(match["name"]) and len(value) >= SECRET_LENGTH_MIN and not value.startswith(("$", "#{", "`", "/")):
                yield value
        yield from (password for password in _URL_PASSWORD.findall(line) if len(password) >= SECRET_LENGTH_MIN and "$" not in password)


def credentials_in_tree(tree: Any) -> Iterator[str]:
    """Yield the credentials in a chart's values or in a pod's spec."""
    if isinstance(tree, list):
        yield from (value for item in tree for value in credentials_in_tree(item))
    elif isinstance(tree, str):
        yield from inline_credentials(tree)
    elif isinstance(tree, dict):
        for key, item in tree.items():
            name = str(tree.get("name")) if key == "value" else key
            if isinstance(item, str | int) and CREDENTIAL_NAME.search(name) and len(str(item)) >= SECRET_LENGTH_MIN:
                yield str(item)
            yield from credentials_in_tree(item)


def secret_values(draft: Draft) -> set[str]:
    """Return the values of the Secrets, also in base64. A value that is also an object's name, as a user often is, is no secret."""
    names = {text for item in draft.objects for key in ("name", "namespace") for text in strings(item["metadata"].get(key))}
    values = {text for item in draft.objects if item["kind"] == "Secret" for text in item.get("stringData", {}).values()}
    hidden = {value for value in values - names if len(value.strip()) >= SECRET_LENGTH_MIN}
    return {form for value in hidden for form in (value.strip(), base64.b64encode(value.encode()).decode())}
