"""Hides passwords in the arguments of `lab shipper`, before they are logged or stored."""

import re
from collections.abc import Sequence
from itertools import pairwise

_DESTINATION_LOGIN = re.compile(
    r"""
    ^(?P<before_login>
        (?:--destination=)?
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
_SET_VALUE = re.compile(r"^(?P<key>(?:--set=)?[^=]*=).*", re.DOTALL)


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
    if previous == "--destination" or argument.startswith("--destination="):
        argument = _mask_destination(argument)

    # A URL's password goes first, so that an "=" in it is not taken for the end of a key.
    argument = _URL_PASSWORD.sub(r"\g<before_password>***@", argument)

    if previous == "--set" or argument.startswith("--set="):
        argument = _SET_VALUE.sub(r"\g<key>***", argument)
    return argument


def _mask_destination(destination: str) -> str:
    # The login goes first, so that a "?" in the password is not taken for the start of the query.
    without_login = _DESTINATION_LOGIN.sub(r"\g<before_login>***@", destination)
    address, question_mark, _query = without_login.partition("?")
    return f"{address}?***" if question_mark else address
