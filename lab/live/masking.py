"""Hides passwords in the arguments of `lab shipper`, before they are logged or stored."""

import re
from collections.abc import Sequence
from itertools import pairwise

_DESTINATION_LOGIN = re.compile(
    r"""
    ^(?P<before_login>
        (?:[\w-]+=)?    # the kind of destination, such as "loki="
        (?:\w+://)?     # the scheme
    )
    .*@                 # the login, up to the last "@", since a password can contain any character
    """,
    re.VERBOSE | re.DOTALL,
)
_URL_PASSWORD = re.compile(
    r"""
    (?P<before_password>://[^/:@]*:)    # the user, such as "://me:"
    [^/]*@                              # the password, up to the last "@" before the path
    """,
    re.VERBOSE,
)


def mask_secrets(arguments: Sequence[str]) -> list[str]:
    """Return the arguments with `***` in place of whatever can be a password.

    Argument                                Result
    --set token=abc                         --set token=***
    --destination loki=http://me:pw@a?k=1   --destination loki=http://***@a?***
    oci://me:pw@host/chart                  oci://me:***@host/chart
    """
    return [_mask_argument(argument, previous) for previous, argument in pairwise(["", *arguments])]


def _mask_argument(argument: str, previous: str) -> str:
    """Mask one argument. An option's value follows either an "=" or the `previous` argument."""
    match argument.split("=", maxsplit=1):
        case ["--destination", value]:
            return f"--destination={_mask_destination(value)}"
        case ["--set", value]:
            return f"--set={_mask_assignment(value)}" if "=" in value else "--set=***"

    if previous == "--destination":
        return _mask_destination(argument)
    if previous == "--set":
        return _mask_assignment(argument)
    return _mask_url_password(argument)


def _mask_destination(destination: str) -> str:
    # The login goes first, so that a "?" in the password is not taken for the start of the query.
    without_login = _DESTINATION_LOGIN.sub(r"\g<before_login>***@", destination)
    address, question_mark, _query = without_login.partition("?")
    return f"{address}?***" if question_mark else address


def _mask_assignment(assignment: str) -> str:
    # A URL's password goes first, so that an "=" in it is not taken for the end of the key.
    key, equals_sign, _value = _mask_url_password(assignment).partition("=")
    return f"{key}=***" if equals_sign else key


def _mask_url_password(text: str) -> str:
    return _URL_PASSWORD.sub(r"\g<before_password>***@", text)
