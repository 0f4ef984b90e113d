"""Hides passwords in the arguments of `lab shipper`, before they are logged or stored."""

import re
from collections.abc import Sequence
from itertools import pairwise


def mask_secrets(arguments: Sequence[str]) -> list[str]:
    """Return the arguments with `***` in place of whatever can be a password.

    This hides the value of each `--set`, the login and the query of each `--destination`, and the
    password in any URL, such as a chart's. For example, `--set token=abc` becomes
    `--set token=***`. An option may also be written as `--set=token=abc`.
    """
    masked_arguments = []
    for previous, argument in pairwise(["", *arguments]):
        masked = argument
        if previous == "--destination" or masked.startswith("--destination="):
            masked = _hide_login_and_query(masked)
        masked = _hide_url_password(masked)
        if previous == "--set" or masked.startswith("--set="):
            masked = _hide_assigned_value(masked)
        masked_arguments.append(masked)
    return masked_arguments


def _hide_login_and_query(destination: str) -> str:
    """Turn `loki=https://me:pw@host/push?key=1` into `loki=https://***@host/push?***`."""
    before_login = r"(?:--destination=)?(?:[\w-]+=)?(?:\w+://)?"  # The option, a name, the scheme
    # Everything from there to the last "@" counts as the login.
    without_login = re.sub(rf"(?s)^({before_login}).*@", r"\1***@", destination)
    return re.sub(r"(?s)\?.*", "?***", without_login)


def _hide_url_password(argument: str) -> str:
    """Turn `oci://me:pw@host/chart` into `oci://me:***@host/chart`."""
    return re.sub(r"(://[^/:@]*:)[^/]*@", r"\1***@", argument)


def _hide_assigned_value(assignment: str) -> str:
    """Turn `key=value` into `key=***`, also after `--set=`."""
    return re.sub(r"(?s)^((?:--set=)?[^=]*=).*", r"\1***", assignment)
