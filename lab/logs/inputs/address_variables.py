"""Finds the unset variables that hold a server's address, in a config that the lab cannot parse.

Such a config often has `url: ${LOKI_URL}`, with a value that is not a part of the input. The text
around the variable tells which part of a URL it is, and sometimes the kind of server. With that,
`other_program.py` can give it a value that leads to a server of the lab.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.core.formatting import join_with_and
from lab.logs.deployment import OutputKind
from lab.logs.formats.roles import Role
from lab.logs.formats.text import Text, mistake
from lab.logs.formats.urls import Url
from lab.logs.inputs.variables import ContainerVariables

VARIABLE = re.compile(
    r"\$\{(?:env:)?(?P<braces>\w+)(?::-?(?P<default>[^}]*))?\}"
    r"|`(?P<backticks>\w+)`|\$\((?P<parentheses>\w+)\)|%\{(?P<percent>\w+)\}"
)
"""This matches a variable as ${A}, ${env:A}, ${A:-default}, $(A), %{A}, or in backticks."""
_ADDRESS_NAME = re.compile(r"(?i)(?:URL|URI|ENDPOINT)$")

# Before a variable, this matches `url: "` or `endpoints = ["`, but not `proxy_url: `.
_ADDRESS_KEY = re.compile(r"(?i)(?<!proxy_)(?:url|uri|endpoint|address)s?[\"']?\s*[:=]\s*[\"'\[]*$")
# After a variable, these match `:3100/loki/api/v1/push`.
_END_OF_HOST = re.compile(r":[0-9]|[/\"'\s]|$")
_PORT_AND_PATH = re.compile(r"(?::[0-9]+)?(?P<path>/[^\s\"']*)?")

_LOKI_CLIENT = re.compile(r"loki\.write\s|clients?:|--?client\.url")
"""Alloy and Promtail send to Loki in these blocks, or with this option."""
_DEFAULT_PATH_BY_KIND: dict[OutputKind, str] = {"loki": "/loki/api/v1/push"}


@dataclass(frozen=True, slots=True)
class AddressVariable:
    """Describes an unset variable that stands for a part of a server's address.

    In the `url` https://loki:3100/push, the `base` is https://loki:3100, the `authority` is
    loki:3100, and the `host` is loki.
    """

    name: Text
    part: Literal["url", "base", "authority", "host"]
    kind: OutputKind | None = None  # The kind of server, if the config shows it.

    @property
    def role(self) -> Role:
        """Return the sort of value that the lab must make up. A whole URL is taken for Loki's."""
        if self.part == "url":
            return "loki_url"
        return "url" if self.part == "base" else "host"

    def value_for(self, url: Url, kind: OutputKind) -> str:
        """Return the value with which the config reaches this server."""
        scheme = "https" if url.tls else "http"
        authority = f"{url.host}:{url.port}" if url.port else url.host
        base = f"{scheme}://{authority}"
        path = url.path.partition("?")[0].rstrip("/") or _DEFAULT_PATH_BY_KIND.get(kind, "")

        parts = {"url": base + path, "base": base, "authority": authority, "host": url.host}
        return parts[self.part]


def variable_name(match: re.Match[str]) -> str:
    """Return the name in a match of `VARIABLE`, such as "HOST" for `${HOST:-loki}`."""
    return match["braces"] or match["backticks"] or match["parentheses"] or match["percent"]


def unset_addresses(lines: Sequence[Text], variables: ContainerVariables) -> list[AddressVariable]:
    """Return the unset variables that the lines use in an address.

    A variable from a missing Secret also counts if it is only named like an address.
    """
    by_name = {}
    for name in variables.missing():
        if _ADDRESS_NAME.search(name):
            by_name[name] = AddressVariable(Text(name, f"the variable {name}"), "url")

    for line, kind_of_block in with_kind_of_block(lines):
        for match in VARIABLE.finditer(line):
            name = Text(variable_name(match), line.where)
            is_unset = match["default"] is None and variables.is_unset(name)
            if is_unset and (address := _as_address(name, match, kind_of_block)):
                by_name[name] = address
    return list(by_name.values())


def _as_address(
    name: Text, match: re.Match[str], kind_of_block: OutputKind | None
) -> AddressVariable | None:
    """Describe a variable by the text around it. Return None if it is not in an address."""
    before = match.string[: match.start()][-60:]
    after = match.string[match.end() :]

    kind = kind_of_block
    url_end = _PORT_AND_PATH.match(after)
    if url_end and url_end["path"]:
        kind = Url("", path=url_end["path"]).kind_by_path or kind_of_block

    if before.endswith(("://", "@")) and _END_OF_HOST.match(after):  # http://${A}:3100, http://${A}
        return AddressVariable(name, "host" if after.startswith(":") else "authority", kind)
    if _ADDRESS_KEY.search(before):  # url: ${A}/push, url: ${A}
        return AddressVariable(name, "base" if after.startswith("/") else "url", kind)
    return None


def variable_for_server(
    unset: Sequence[AddressVariable], variables: ContainerVariables, kind: OutputKind
) -> AddressVariable | None:
    """Return the unset variable that is meant for a server of this kind, if there is one.

    Raises:
        Refused: several variables could be meant.
    """
    for variable in unset:
        if variable.kind == kind:
            return variable

    of_unknown_kind = [variable for variable in unset if variable.kind is None]
    for_logs = [address for address in of_unknown_kind if re.search("(?i)log|loki", address.name)]
    fitting = for_logs or of_unknown_kind  # LOGS_URL is preferred to METRICS_URL.
    if len(fitting) > 1:
        names = [variable.name for variable in fitting]
        cause = (
            f"the variables {join_with_and(names)} are not set, "
            "and each could be the server of the logs"
        )
        raise mistake(names[0], cause, f"give that one its URL: {variables.how_to_set(names[0])}")
    return fitting[0] if fitting else None


def with_kind_of_block(lines: Sequence[Text]) -> Iterator[tuple[Text, OutputKind | None]]:
    """Yield each line with "loki" if it sets the URL in a Loki client's block, or else None."""
    block_header = ""
    for line in lines:
        is_nested = line[:1].isspace() or line.startswith("- ")
        if not is_nested:
            block_header = line

        is_loki_url = _LOKI_CLIENT.match(block_header) and re.search(r"\burl[\"']?\s*[:=]", line)
        yield line, "loki" if is_loki_url else None
