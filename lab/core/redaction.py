"""Hides secrets in text, without giving them away by what is hidden.

Most secrets look like nothing else, and are hidden wherever they occur. But a password can also be
an *ordinary word*, such as `elastic`, `password` or `1234`. Anyone could guess it from
`docker.***.co`, so such a word is hidden only where it stands as a value, as in `password: ***`.
The length of a secret never decides whether it is hidden.
"""

import re
from collections.abc import Callable, Iterable

HIDDEN = "***"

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

_ORDINARY_WORD = re.compile(
    r"[A-Z]?[a-z]{1,13}|[A-Z]{1,13}"  # A word up to the length of "elasticsearch",
    r"|fluent-bit|syslog-ng"  # a program whose name has two parts,
    r"|\d{1,5}"  # a number up to the length of a port,
    r"|.{1,3}"  # or anything as short as "k8s".
)
UNIQUE_LENGTH_MIN = 6
"""Chosen: a shorter text can be a part of a hash or of a longer word by chance."""

_LOGIN_START = re.compile(r"(?:://|\S:)$")  # As in https://TOKEN@host and me:PASSWORD@host.
_COMPONENT_KEY = re.compile(r"(?i)(?<![\w.-])(?:name|type|kind)[\"']?[ \t:=]+[\"']?$")
"""The value of such a key names a plugin or an object, as in `name: kafka`."""
_ASSIGNMENT = re.compile(r"(?:=|=>[ \t]*|= )[\"']?$")
_VALUE_START = re.compile(
    r"(?::[ \t]+|[\"'`]"  # A value follows a key of YAML or a quote,
    r"|^[ \t]+(?:[\w.-]+[ \t]+){0,2})$"  # or ends a short, indented line of a config.
)
_VALUE_END = re.compile(r"[\"'`,;)}\]]|\s*$|\s+#")
_LINE_END = re.compile(r"[\"'`]|\s*$|\s+#")
_LAST_WORD = re.compile(r"([\w.-]+)[\"']?(?:[ \t:]+|%20)$")
_SCHEMES = ("bearer", "basic", "splunk", "apikey", "authorization")
_NAME_CONTINUES_BEFORE = re.compile(r"(?:\w[.-]|_)$")
_NAME_CONTINUES_AFTER = re.compile(r"[./:-]\w|_")
_CONTEXT_CHARACTERS = 100
"""Chosen: this holds the longest key with its indentation, and keeps a long line fast."""

_URL_PASSWORD = re.compile(
    r"""
    (?P<before_password>://[^/:@]*:)    # the user, such as "://me:"
    [^/]*@                              # the password, up to the last "@" before the path
    """,
    re.VERBOSE,
)
_SHIPPER_OPTIONS = re.compile(r"(?i)(?:set[_-]?values?|destination)[^\s=:]*[=:]")
_NAMED_VALUE = re.compile(r"(?<![\w.-])([\w.-]++)=")


def redact(text: str, secrets: Iterable[str]) -> str:
    """Return a sentence of the lab, a command or a config with `***` in place of each secret."""
    return _replace_secrets(text, secrets, _stands_as_value)


def redact_log(text: str, secrets: Iterable[str]) -> str:
    """Return the output of another program with `***` in place of each secret.

    That program may print a password anywhere in a sentence. So an ordinary word is hidden also
    where it stands alone, but not within a name such as `docker.elastic.co`.
    """
    return _replace_secrets(text, secrets, _may_be_value)


def redact_argument(argument: str) -> str:
    """Hide whatever can be a password in a command's argument, before its secrets are known.

    Argument                                    Result
    workload.deployment.set_values=[a=b]        workload.deployment.set_values=***
    kafka.password=abc                          kafka.password=***
    oci://me:pw@host/chart                      oci://me:***@host/chart
    workload.pods=40                            workload.pods=40
    """
    # A URL's password goes first, so that an "=" in it is not taken for the end of a name.
    argument = redact_url_passwords(argument)

    # A password can contain any character, so all that follows its start is hidden.
    starts = [found.end() for found in _SHIPPER_OPTIONS.finditer(argument)]
    starts += [found.end() for found in _NAMED_VALUE.finditer(argument) if is_secret_name(found[1])]
    if not starts:
        return argument
    return argument[: min(starts)] + HIDDEN


def redact_url_passwords(text: str) -> str:
    """Turn `https://me:pw@host` into `https://me:***@host`."""
    return _URL_PASSWORD.sub(rf"\g<before_password>{HIDDEN}@", text)


def is_secret_name(name: str) -> bool:
    """Return whether a setting or a variable with this name holds a secret."""
    return bool(CREDENTIAL_NAME.search(name) or _OTHER_SECRET_NAME.search(name))


def is_ordinary_word(text: str) -> bool:
    """Return whether a text is likely to occur in a message by chance."""
    return bool(_ORDINARY_WORD.fullmatch(text))


def as_whole_word(secret: str) -> re.Pattern[str]:
    """Return a pattern that finds `elastic` in `me:elastic`, but not in `elasticsearch`."""
    return re.compile(rf"(?:(?<![A-Za-z0-9])|(?<=%20)){re.escape(secret)}(?![A-Za-z0-9])")


_WordRule = Callable[[str, str, str], bool]
"""Decides whether to hide a word, given the text before it, the word, and the text after it."""


def _replace_secrets(text: str, secrets: Iterable[str], hides_word: _WordRule) -> str:
    def replacement(found: re.Match[str]) -> str:
        start, end = found.span()
        before = found.string[max(0, start - _CONTEXT_CHARACTERS) : start].rpartition("\n")[2]
        after = found.string[end : end + _CONTEXT_CHARACTERS].partition("\n")[0]
        return HIDDEN if hides_word(before, found[0], after) else found[0]

    # The longest secret goes first, because it may contain a shorter one.
    for secret in sorted(filter(None, secrets), key=lambda secret: (-len(secret), secret)):
        if secret not in text:
            continue
        if is_ordinary_word(secret):
            text = as_whole_word(secret).sub(replacement, text)
        elif len(secret) < UNIQUE_LENGTH_MIN:
            text = as_whole_word(secret).sub(HIDDEN, text)
        else:
            text = text.replace(secret, HIDDEN)
    return text


def _stands_as_value(before: str, _word: str, after: str) -> bool:
    if after.startswith("@") and _LOGIN_START.search(before):
        return True
    is_key = re.match(r"[\"']?[ \t]*[:=]", after)
    if is_key or _NAME_CONTINUES_AFTER.match(after) or _COMPONENT_KEY.search(before):
        return False
    if _ASSIGNMENT.search(before):
        return True
    if _VALUE_START.search(before) and _VALUE_END.match(after):
        return True

    # A classic config has only a space after a key. So has a sentence, but that goes on.
    return _ends_with_secret_name(before) and bool(_LINE_END.match(after))


def _may_be_value(before: str, word: str, after: str) -> bool:
    if _stands_as_value(before, word, after):
        return True
    if is_secret_name(word):  # "wrong *** for me" would give the password `password` away.
        return _ends_with_secret_name(before)
    return not (_NAME_CONTINUES_BEFORE.search(before) or _NAME_CONTINUES_AFTER.match(after))


def _ends_with_secret_name(text: str) -> bool:
    last = _LAST_WORD.search(text)
    return last is not None and (is_secret_name(last[1]) or last[1].lower() in _SCHEMES)
