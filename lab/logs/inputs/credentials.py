"""Finds the passwords and tokens in an input, so that no output of the lab shows them.

A value counts as a credential if it is in a Secret, if its setting is named like one, or if it
is in an `Authorization` header or in the login of a URL. `lab.logs.deployment.redact` hides them.
"""

import base64
import re
from collections.abc import Iterator
from typing import Any

from lab.logs.formats.text import strings
from lab.logs.inputs.draft import Draft

SECRET_LENGTH_MIN = 6
"""Hiding shorter values, such as `true`, would garble messages."""

CREDENTIAL_NAME = re.compile(
    r"(?i)(?:pass(?:w(?:or)?d|phrase)?|pwd|secret|token"
    r"|(?:api|access|private|shared|secret)[._-]?key)$"
)
"""This matches a name that holds a credential, such as sasl.password or API_KEY."""
_OTHER_SECRET_NAME = re.compile(
    r"(?i)(?:(?:licen[cs]e|account|master|app)[._-]?key|cloud[._-]?auth|credentials?)$"
)
"""These values are hidden too. They are listed apart, because other modules replace the value of a
`CREDENTIAL_NAME` by a password of the lab."""
_PLAIN_WORD = re.compile(r"[a-z]{1,11}")  # As in "enabled". A longer word may be a password.

_SETTING = re.compile(
    r"(?<![\w.-])(?P<name>[\w.-]++)[\"']?"
    r"[ \t]*(?:=>|[:=( \t])[ \t]*"
    r"(?:\"(?P<double>[^\"\n]+)|'(?P<single>[^'\n]+)|(?P<bare>[^\s,}]+))"
)
"""This matches a name and its value in any format: `name: value`, `name("value")` and so on."""
_INDIRECT_PREFIXES = ("$", "#{", "`", "/")
"""A value that starts like this is a variable or a path, and not the credential itself."""

_AUTHORIZATION = re.compile(
    r"(?i)(?:authorization[\"']?[ \t]*(?:=>|[:= \t])[ \t]*[\"']?"  # Either the header's name,
    r"(?:[a-z]{1,12}(?:[ \t]+|%20))?"  # with an optional scheme,
    r"|\bbearer(?:[ \t]+|%20))"  # or only the scheme Bearer,
    r"([\w.~+/=:-]+)"  # and then the token.
)
"""This captures `abc` in `Authorization: Basic abc`, `authorization=abc` and `Bearer%20abc`."""
_AUTHORIZATION_SCHEMES = ("bearer", "splunk", "apikey", "digest")
"""In "Authorization: Bearer ${TOKEN}", the scheme is captured in place of a token, and must not
be hidden. "Basic" is shorter than `SECRET_LENGTH_MIN` anyway.
"""
_URL_PASSWORD = re.compile(r"://[^\s/:@]{1,200}:([^\s/@]{1,200})@")  # As in https://me:pw@host.


def inline_credentials(text: str) -> Iterator[str]:
    """Yield the passwords and tokens that are written in a config's text."""
    for line in text.splitlines():
        yield from _credentials_in_settings(line)

        for token in _AUTHORIZATION.findall(line):
            if len(token) >= SECRET_LENGTH_MIN and token.lower() not in _AUTHORIZATION_SCHEMES:
                yield token

        for password in _URL_PASSWORD.findall(line):
            if len(password) >= SECRET_LENGTH_MIN and "$" not in password:
                yield password


def _credentials_in_settings(line: str) -> Iterator[str]:
    position = 0
    while setting := _SETTING.search(line, position):
        value = setting["double"] or setting["single"] or setting["bare"]
        if _is_secret_name(setting["name"]) and not value.startswith(_INDIRECT_PREFIXES):
            yield from _forms_to_hide(value)

        # The value may be the name of the next setting, as in `Set password hunter2`.
        position = setting.end("name")


def _is_secret_name(name: str) -> bool:
    return bool(CREDENTIAL_NAME.search(name) or _OTHER_SECRET_NAME.search(name))


def _forms_to_hide(credential: str) -> list[str]:
    """Return a credential, and its password if it is USER:PASSWORD, unless they are too short."""
    password = credential.partition(":")[2]
    return [form for form in (credential, password) if len(form) >= SECRET_LENGTH_MIN]


def credentials_in_tree(tree: Any) -> Iterator[str]:
    """Yield the credentials in a chart's values or in a pod's spec."""
    if isinstance(tree, str):
        yield from inline_credentials(tree)
    elif isinstance(tree, list):
        for item in tree:
            yield from credentials_in_tree(item)
    elif isinstance(tree, dict):
        for key, value in tree.items():
            # A variable or a header is written as `{name: API_KEY, value: ...}`.
            name = str(tree.get("name")) if key == "value" else key
            if isinstance(value, str | int) and _is_secret_name(name):
                yield from _forms_to_hide(str(value))
            elif isinstance(value, str) and name.lower().endswith("authorization"):
                yield from inline_credentials(f"authorization: {value}")

            # Whatever its key is, a value may be a mapping or a whole config with credentials.
            yield from credentials_in_tree(value)


def secret_values(draft: Draft) -> set[str]:
    """Return the values of the draft's Secrets, both as text and in base64."""
    values: set[str] = set()
    for secret in draft.of_kind("Secret"):
        # A draft has decoded all text from `data` into `stringData`.
        values.update(secret.get("stringData", {}).values())

    # A value that is also the name of an object, as a user's name often is, is no secret.
    for item in draft.objects:
        metadata = item["metadata"]
        values -= set(strings([metadata.get("name"), metadata.get("namespace")]))

    hidden = set()
    for value in values:
        if len(value.strip()) >= SECRET_LENGTH_MIN:
            hidden |= {value.strip(), base64.b64encode(value.encode()).decode()}
    return hidden


def possible_secrets(values: Any) -> set[str]:
    """Return each text in a chart's values that may be secret, since any may go into a Secret."""
    texts = {text.strip() for text in strings(values)}
    long_texts = {text for text in texts if len(text) >= SECRET_LENGTH_MIN}
    return {text for text in long_texts if not _PLAIN_WORD.fullmatch(text)}


def without_login(text: str) -> str:
    """Remove the login from each URL in a text: `https://me:pw@host` becomes `https://host`."""
    return re.sub(r"://[^/\s]*@", "://", text)
