"""Names the purposes that a variable can have in a shipper's config.

A config often uses variables that the user's manifests leave unset. The lab then chooses a value,
and the variable's *role* tells it what kind of value fits: a `port` needs a number, for example.
"""

import re
from typing import Literal, get_args

# A server's base URL, the whole URL for Loki's pushes or for OTLP logs, and a host name
AddressRole = Literal["url", "loki_url", "otlp_url", "host"]
# Such as kafka:9092, logs, SCRAM-SHA-256 and SASL_SSL
_KafkaRole = Literal["brokers", "topic", "mechanism", "protocol"]
# A pattern of log files, their folder, a place for offsets and buffers, and a certificate's path
_PathRole = Literal["logs", "log_folder", "state", "file"]
# A part of a host name or topic, a certificate's text, and an option such as a time-out or a switch
_OtherRole = Literal["name_part", "pem", "tuning"]
Role = AddressRole | _KafkaRole | _PathRole | _OtherRole | Literal["port", "user", "password", ""]
_UNKNOWN_ROLE: Role = ""
ADDRESS_ROLES: tuple[Role, ...] = get_args(AddressRole)

# A setting can be a list such as `a,b` or `["a", "b"]`. These characters surround its entries, and
# "" stands for the start or the end of the setting.
_BEFORE_ENTRY = ("", ",", " ", '"', "'", "[")
_AFTER_ENTRY = ("", ",", " ", '"', "'", "]")


def role_at(match: re.Match[str], role: Role) -> Role:
    """Return the role of the variable that `match` has found in a setting with this role.

    A variable that is only a part of the setting can have another role:

        url    http://user:${A}@${B}:${C}   A is a password, B a name_part, and C a port
        url    ${A}/_bulk                   A is a url
        topic  logs-${A}                    A is a name_part
        logs   ${A}/*.log                   A is a log_folder
        state  /var/lib/${A}                the role of A is unknown
    """
    start, end = match.span()
    before = match.string[start - 1] if start else ""
    after = match.string[end : end + 1]
    if before in _BEFORE_ENTRY and after in _AFTER_ENTRY:
        return role

    if role in ADDRESS_ROLES:
        return _role_in_address(before, after)
    if role in ("brokers", "topic"):
        return "name_part"
    if role in get_args(_PathRole) and before not in _BEFORE_ENTRY:
        return _UNKNOWN_ROLE  # Only the start of a path decides what kind of place it is.
    return "log_folder" if role == "logs" else role


def _role_in_address(before: str, after: str) -> Role:
    if after == "@":
        return "password"
    if before == ":" and (after == "/" or after in _AFTER_ENTRY):
        return "port"
    return "url" if before in _BEFORE_ENTRY and after == "/" else "name_part"
