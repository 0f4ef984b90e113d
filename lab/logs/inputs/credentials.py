"""Finds the values in an input that must not appear in any output."""

import base64
import re
from collections.abc import Iterator
from typing import Any

from lab.logs.formats.text import strings
from lab.logs.inputs.draft import Draft

CREDENTIAL_NAME = re.compile(r"(?i)(?:pass(?:w(?:or)?d|phrase)?|pwd|secret|token|(?:api|access|private|shared|secret)[._-]?key)$")
"""This matches the name of a setting, a variable or a key that holds a credential."""
_HIDDEN_NAME = re.compile(CREDENTIAL_NAME.pattern + r"|(?:licen[cs]e|account|master|app)[._-]?key$|cloud[._-]?auth$|credentials?$")
"""The values of these are hidden. The lab makes up a value only for the names of `CREDENTIAL_NAME`."""
SECRET_LENGTH_MIN = 6
"""Hiding shorter values, such as `true` or `9092`, would garble all output. The password of a Kafka output is hidden at any length."""
_SETTING = re.compile(
    r"(?<![\w.-])(?P<name>[\w.-]++)[\"']?[ \t]*(?:=>|[:=( \t])[ \t]*(?:\"(?P<double>[^\"\n]+)|'(?P<single>[^'\n]+)|(?P<bare>[^\s,}]+))"
)
_AUTHORIZATION = re.compile(
    r"(?i)(?:authorization[\"']?[ \t]*(?:=>|[:= \t])[ \t]*[\"']?(?:[a-z]{1,12}(?:[ \t]+|%20))?|\bbearer(?:[ \t]+|%20))([\w.~+/=:-]+)"
)
"""This matches the credential in an HTTP header, after a scheme such as Bearer, Basic or Splunk if there is one."""
_SCHEMES = ("bearer", "splunk", "apikey", "digest")
"""One of these is all that `_AUTHORIZATION` finds if the credential itself is a variable."""
_URL_PASSWORD = re.compile(r"://[^\s/:@]{1,200}:([^\s/@]{1,200})@")


def inline_credentials(text: str) -> Iterator[str]:
    """Yield the passwords and tokens that are written in a config's text."""
    for line in text.splitlines():
        position = 0
        while match := _SETTING.search(line, position):
            position = match.end("name")
            value = match["double"] or match["single"] or match["bare"]
            if _HIDDEN_NAME.search(match["name"]) and not value.startswith(("$", "#{", "`", "/")):
                yield from _long_forms(value)
        yield from (value for value in _AUTHORIZATION.findall(line) if len(value) >= SECRET_LENGTH_MIN and value.lower() not in _SCHEMES)
        yield from (password for password in _URL_PASSWORD.findall(line) if len(password) >= SECRET_LENGTH_MIN and "$" not in password)


def _long_forms(value: str) -> list[str]:
    """Return a credential, and its password if it is USER:PASSWORD, unless they are too short to be hidden."""
    return [form for form in (value, value.partition(":")[2]) if len(form) >= SECRET_LENGTH_MIN]


def credentials_in_tree(tree: Any) -> Iterator[str]:
    """Yield the credentials in a chart's values or in a pod's spec."""
    if isinstance(tree, list):
        yield from (value for item in tree for value in credentials_in_tree(item))
    elif isinstance(tree, str):
        yield from inline_credentials(tree)
    elif isinstance(tree, dict):
        for key, item in tree.items():
            name = str(tree.get("name")) if key == "value" else key
            if isinstance(item, str | int) and _HIDDEN_NAME.search(name):
                yield from _long_forms(str(item))
            elif isinstance(item, str) and name.lower().endswith("authorization"):
                yield from inline_credentials(f"authorization: {item}")
            yield from credentials_in_tree(item)


def secret_values(draft: Draft) -> set[str]:
    """Return the values of the Secrets, also in base64. A value that is also an object's name, as a user often is, is no secret."""
    names = {text for item in draft.objects for key in ("name", "namespace") for text in strings(item["metadata"].get(key))}
    values = {text for item in draft.objects if item["kind"] == "Secret" for text in item.get("stringData", {}).values()}
    hidden = {value for value in values - names if len(value.strip()) >= SECRET_LENGTH_MIN}
    return {form for value in hidden for form in (value.strip(), base64.b64encode(value.encode()).decode())}
