"""Finds the passwords and tokens in an input, so that no output of the lab shows them.

A value counts as a credential if its setting is named like one, or if it is in an
`Authorization` header or in the login of a URL. `lab.core.redaction` hides them.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Any

from lab.core.redaction import is_ordinary_word, is_secret_name
from lab.core.trees import strings

_SETTING = re.compile(
    r"(?<![\w.-])(?P<name>[\w.-]++)[\"']?"
    r"[ \t]*(?:=>|[:=( \t])[ \t]*"
    r"(?:\"(?P<double>[^\"\n]+)|'(?P<single>[^'\n]+)|(?P<bare>[^\s,}]+))"
)
"""This matches a name and its value in any format: `name: value`, `name("value")` and so on."""
_INDIRECT_PREFIXES = ("$", "#{", "`", "/")
"""A value that starts like this is a variable or a path, and not the credential itself."""
_NO_CREDENTIAL = re.compile(r"(?i)true|false|yes|no|on|off|null|none|[\s\"'|>{}\[\]()~=+-]*")
"""This matches a switch, as in `use_token true`, and the syntax around an empty or a long value."""

_FIRST_KEY_OF_MAPPING = re.compile(r"[\"']?: +\{[\"']?[\w.-]+[\"']?: ")

_SECRET_REFERENCE = re.compile(r"(?i)(?<!client)(?<!client[._-])secret=")

_AUTHORIZATION = re.compile(
    r"(?i)(?:authorization[\"']?[ \t]*(?:=>|[:= \t])[ \t]*[\"']?"  # Either the header's name,
    r"(?:[a-z]{1,12}(?:[ \t]+|%20))?"  # with an optional scheme,
    r"|\bbearer(?:[ \t]+|%20))"  # or only the scheme Bearer,
    r"([\w.~+/=:-]+)"  # and then the token.
)
"""This captures `abc` in `Authorization: Basic abc`, `authorization=abc` and `Bearer%20abc`."""
_AUTHORIZATION_SCHEMES = ("basic", "bearer", "splunk", "apikey", "digest")
"""In "Authorization: Bearer ${TOKEN}", the scheme is captured in place of a token, and must not
be hidden."""
_URL_PASSWORD = re.compile(r"://[^\s/:@]{1,200}:([^\s/@]{1,200})@")  # As in https://me:pw@host.


def inline_credentials(text: str) -> Iterator[str]:
    """Yield the passwords and tokens that are written in a config's text."""
    for line in text.splitlines():
        yield from _credentials_in_settings(line)

        for token in _AUTHORIZATION.findall(line):
            if token.lower() not in _AUTHORIZATION_SCHEMES:
                yield token

        for password in _URL_PASSWORD.findall(line):
            if "$" not in password:
                yield password


def _credentials_in_settings(line: str) -> Iterator[str]:
    position = 0
    while setting := _SETTING.search(line, position):
        value = setting["double"] or setting["single"] or setting["bare"]
        is_credential = is_secret_name(setting["name"]) and not value.startswith(_INDIRECT_PREFIXES)
        if is_credential and not (_is_in_sentence(setting) or _is_mapping(setting)):
            yield from _forms_to_hide(value)

        # The value may be the name of the next setting, as in `Set password hunter2`.
        position = setting.end("name")


def _is_mapping(setting: re.Match[str]) -> bool:
    """Return whether a value only opens a mapping of YAML, as in `secret: {secretName: ca}`."""
    return bool(_FIRST_KEY_OF_MAPPING.match(setting.string, setting.end("name")))


def _is_in_sentence(setting: re.Match[str]) -> bool:
    """Return whether a name and its value are two words of a comment: "the password is set"."""
    words = setting.string[setting.end("name") :].split()
    has_no_separator = words[0] == setting["bare"]
    goes_on = len(words) > 1 and words[1][0].isalpha()
    return has_no_separator and goes_on and is_ordinary_word(words[0])


def _forms_to_hide(credential: str) -> list[str]:
    """Return a credential, and its password if it is USER:PASSWORD."""
    password = credential.partition(":")[2]
    return [form for form in (credential, password) if not _NO_CREDENTIAL.fullmatch(form)]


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
            name = str(tree.get("name") if key == "value" else key)
            if isinstance(value, str | int) and is_secret_name(name):
                yield from _forms_to_hide(str(value))
            elif isinstance(value, str) and name.lower().endswith("authorization"):
                yield from inline_credentials(f"authorization: {value}")

            # Whatever its key is, a value may be a mapping or a whole config with credentials.
            yield from credentials_in_tree(value)


def possible_secrets(values: Any) -> set[str]:
    """Return each text in a chart's values that may be secret, since any may go into a Secret."""
    texts = {text.strip() for text in strings(values)}
    unusual = {text for text in texts if text and not is_ordinary_word(text)}
    return unusual | set(credentials_in_tree(values))


def credentials_in_assignments(assignments: Iterable[str]) -> set[str]:
    """Return the values of `--set` whose names suggest a credential, as in `password=x`."""
    settings = []
    for entry in assignments:
        # A comma may separate two settings, or be a part of one value.
        for assignment in (entry, *entry.split(",")):
            name, _, value = assignment.partition("=")
            settings.append({name: value})
    return set(credentials_in_tree(settings))


def passwords_in_assignments(assignments: Iterable[str]) -> set[str]:
    """Return `credentials_in_assignments`, but not the name of a Secret: `existingSecret=kafka`."""
    return credentials_in_assignments(_SECRET_REFERENCE.sub("=", entry) for entry in assignments)


def without_login(text: str) -> str:
    """Remove the login from each URL in a text: `https://me:pw@host` becomes `https://host`."""
    return re.sub(r"://[^/\s]*@", "://", text)
