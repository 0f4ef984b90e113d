"""Hides passwords in the arguments of `lab shipper`, before they are logged or stored."""

import re
from collections.abc import Sequence
from itertools import pairwise

from lab.core.redaction import redact_argument, redact_url_passwords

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
    is_destination = previous == "--destination" or argument.startswith("--destination=")
    if is_destination:
        argument = _mask_destination(argument)

    # A URL's password goes first, so that an "=" in it is not taken for the end of a key.
    argument = redact_url_passwords(argument)

    if previous == "--set" or argument.startswith("--set="):
        return _SET_VALUE.sub(r"\g<key>***", argument)
    if is_destination:
        return argument
    return redact_argument(argument)  # A mistyped option, such as --set-string, can have one too.


def _mask_destination(destination: str) -> str:
    # The login goes first, so that a "?" in the password is not taken for the start of the query.
    without_login = _DESTINATION_LOGIN.sub(r"\g<before_login>***@", destination)
    address, question_mark, _query = without_login.partition("?")
    return f"{address}?***" if question_mark else address
