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
from lab.deployments.deployment import OutputKind
from lab.deployments.formats.roles import Role
from lab.deployments.formats.text import Text, mistake
from lab.deployments.formats.urls import Url, kind_of_path
from lab.deployments.inputs.objects.variables import ContainerVariables

VARIABLE = re.compile(
    r"\$\{(?:env:)?(?P<braces>\w+)(?::-?(?P<default>[^}]*))?\}"
    r"|`(?P<backticks>\w+)`|\$\((?P<parentheses>\w+)\)|%\{(?P<percent>\w+)\}"
)
"""This matches a variable as ${A}, ${env:A}, ${A:-default}, $(A), %{A}, or in backticks."""
_ADDRESS_NAME = re.compile(r"(?i)(?:URL|URI|ENDPOINT)$")

# Before a variable, this matches `url: "` or `endpoints = ["`, but not `proxy_url: `.
_ADDRESS_KEY = re.compile(r"(?i)(?<!proxy_)(?:url|uri|endpoint|address)s?[\"']?\s*[:=]\s*[\"'\[]*$")
# After a variable, this matches what can follow a host: a port, a path, or the end of the value.
_END_OF_HOST = re.compile(r":[0-9]|[/\"'\s]|$")
_PORT_AND_PATH = re.compile(r"(?::[0-9]+)?(?P<path>/[^\s\"']*)")  # :3100/loki/api/v1/push
_KEY_CHARS_MAX = 60  # Only this much of a long line is searched for the key before a variable.

_UrlPart = Literal["url", "base", "authority", "host"]
_ROLE_BY_PART: dict[_UrlPart, Role] = {
    "url": "loki_url",  # https://HOST:443/loki/api/v1/push, since Alloy and Promtail send to Loki
    "base": "url",  # https://HOST:443
    "authority": "host",  # HOST
    "host": "host",
}
"""The *role* tells `ContainerVariables` which sort of value to make up."""

_LOKI_CLIENT = re.compile(r"loki\.write\s|clients?:|--?client\.url")
"""Alloy and Promtail send to Loki in these blocks, or with this option."""
_DEFAULT_PATH_BY_KIND: dict[OutputKind, str] = {"loki": "/loki/api/v1/push"}


@dataclass(frozen=True, slots=True)
class AddressVariable:
    """Describes an unset variable that stands for a part of a server's address.

    In the `url` https://loki:3100/push, the `base` is https://loki:3100, the `authority` is
    loki:3100, and the `host` is loki.
    """

    name: Text  # This string knows the file and line that use the variable.
    part: _UrlPart
    kind: OutputKind | None = None  # The kind of server, if the config shows it.

    @property
    def role(self) -> Role:
        return _ROLE_BY_PART[self.part]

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

    For a variable that reads a missing Secret, a name such as LOKI_URL is enough. If the lines use
    it too, they describe it better, and replace that guess.
    """
    by_name = {}
    for name in variables.with_broken_reference():
        if _ADDRESS_NAME.search(name):
            by_name[name] = AddressVariable(Text(name, f"the variable {name}"), "url")

    for line, kind_of_block in mark_loki_urls(lines):
        for match in VARIABLE.finditer(line):
            name = Text(variable_name(match), line.where)
            is_unset = match["default"] is None and variables.is_unset(name)
            if is_unset and (part := _part_of_url(match)):
                by_name[name] = AddressVariable(name, part, _kind_by_path(match) or kind_of_block)
    return list(by_name.values())


def _part_of_url(match: re.Match[str]) -> _UrlPart | None:
    """Tell by the text around a variable what it stands for. Return None if it is no address."""
    before = match.string[: match.start()][-_KEY_CHARS_MAX:]
    after = match.string[match.end() :]
    if before.endswith(("://", "@")) and _END_OF_HOST.match(after):  # http://${A}:3100, http://${A}
        return "host" if after.startswith(":") else "authority"
    if _ADDRESS_KEY.search(before):  # url: ${A}/push, url: ${A}
        return "base" if after.startswith("/") else "url"
    return None


def _kind_by_path(match: re.Match[str]) -> OutputKind | None:
    """Return the kind of server that a path after a variable shows, as in `${A}/_bulk`."""
    rest_of_url = _PORT_AND_PATH.match(match.string, match.end())
    return kind_of_path(rest_of_url["path"]) if rest_of_url else None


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
    for_logs = [
        variable for variable in of_unknown_kind if re.search("(?i)log|loki", variable.name)
    ]
    fitting = for_logs or of_unknown_kind  # LOGS_URL is preferred to METRICS_URL.
    if len(fitting) > 1:
        names = [variable.name for variable in fitting]
        cause = (
            f"the variables {join_with_and(names)} are not set, "
            "and each could be the server of the logs"
        )
        raise mistake(names[0], cause, f"give that one its URL: {variables.how_to_set(names[0])}")
    return fitting[0] if fitting else None


def mark_loki_urls(lines: Sequence[Text]) -> Iterator[tuple[Text, OutputKind | None]]:
    """Yield each line with "loki" if it sets the URL in a Loki client's block, or else None."""
    block_header = ""
    for line in lines:
        is_nested = line[:1].isspace() or line.startswith("- ")
        if not is_nested:
            block_header = line

        is_loki_url = _LOKI_CLIENT.match(block_header) and re.search(r"\burl[\"']?\s*[:=]", line)
        yield line, "loki" if is_loki_url else None
