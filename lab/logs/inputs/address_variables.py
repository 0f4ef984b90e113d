"""Finds the unset variables that hold a server's address in a config that the lab does not read, and gives them one that works."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.core.formatting import join_with_and
from lab.logs.deployment import OutputKind
from lab.logs.formats.reader import Role
from lab.logs.formats.text import Text, mistake
from lab.logs.formats.urls import Url
from lab.logs.inputs.variables import ContainerVariables

VARIABLE = re.compile(r"\$\{(?:env:)?(\w+)(?::-?([^}]*))?\}|`(\w+)`|\$\((\w+)\)|%\{(\w+)\}")
"""The second group is a default, and one of the others is the name."""
_ADDRESS_NAME = re.compile(r"(?i)(?:URL|URI|ENDPOINT)$")
_ADDRESS_KEY = re.compile(r"(?i)(?<!proxy_)(?:url|uri|endpoint|address)s?[\"']?\s*[:=]\s*[\"'\[]*$")
_LOKI_CLIENT = re.compile(r"loki\.write\s|clients?:|--?client\.url")
"""Alloy and Promtail send to Loki in these blocks, or with this option."""
_PATH_BY_KIND: dict[OutputKind, str] = {"loki": "/loki/api/v1/push"}


@dataclass(frozen=True, slots=True)
class AddressVariable:
    """Describes an unset variable. `part` says whether it is a whole URL, the URL before its path, or the host with or without a port."""

    name: Text
    part: Literal["url", "base", "authority", "host"]
    kind: OutputKind | None = None

    @property
    def role(self) -> Role:
        """Return the role for which the lab has a value, if the kind is known."""
        return "loki_url" if self.part == "url" else "url" if self.part == "base" else "host"

    def value_for(self, url: Url, kind: OutputKind) -> str:
        """Return the value with which the config reaches this server."""
        authority = f"{url.host}:{url.port}" if url.port else url.host
        base = f"{'https' if url.tls else 'http'}://{authority}"
        path = url.path.partition("?")[0].rstrip("/") or _PATH_BY_KIND.get(kind, "")
        return {"url": base + path, "base": base, "authority": authority, "host": url.host}[self.part]


def name_of(match: re.Match[str]) -> str:
    """Return the name in a match of `VARIABLE`."""
    return match[1] or match[3] or match[4] or match[5]


def unset_addresses(lines: Sequence[Text], variables: ContainerVariables) -> list[AddressVariable]:
    """Return the unset variables that the lines use in an address, and those from a missing Secret that are named like one."""
    found = {name: AddressVariable(Text(name, f"the variable {name}"), "url") for name in variables.missing() if _ADDRESS_NAME.search(name)}
    return list((found | {one.name: one for one in _used_in_addresses(lines, variables)}).values())


def lead_to_server(unset: list[AddressVariable], variables: ContainerVariables, url: Url, kind: OutputKind) -> bool:
    """Give this server's address to the variable that is meant for it, and take that off the list. Return whether there is one.

    Raises:
        Refused: several variables could be meant.
    """
    unknown = [one for one in unset if one.kind is None]
    fitting = [one for one in unset if one.kind == kind][:1] or [one for one in unknown if re.search("(?i)log|loki", one.name)] or unknown
    if len(fitting) > 1:
        cause = f"the variables {join_with_and([one.name for one in fitting])} are not set, and each could be the server of the logs"
        raise mistake(fitting[0].name, cause, f"give that one its URL: {variables.how_to_set(fitting[0].name)}")
    for one in fitting:
        variables.give(one.name, one.value_for(url, kind))
        unset.remove(one)
    return bool(fitting)


def with_kind_of_block(lines: Sequence[Text]) -> Iterator[tuple[Text, OutputKind | None]]:
    """Yield each line with the kind of server that it names, if its key and the block around it tell that."""
    block = ""
    for line in lines:
        block = block if line[:1].isspace() or line.startswith("- ") else line
        yield line, "loki" if _LOKI_CLIENT.match(block) and re.search(r"\burl[\"']?\s*[:=]", line) else None


def _used_in_addresses(lines: Sequence[Text], variables: ContainerVariables) -> Iterator[AddressVariable]:
    for line, kind_of_block in with_kind_of_block(lines):
        for match in (match for match in VARIABLE.finditer(line) if match[2] is None and variables.is_unset(name_of(match))):
            name, before, after = Text(name_of(match), line.where), line[: match.start()][-60:], line[match.end() :]
            path = re.match(r"(?::[0-9]+)?(/[^\s\"']*)?", after)
            kind = (Url("", path=path[1]).kind_by_path if path and path[1] else None) or kind_of_block
            if before.endswith(("://", "@")) and re.match(r":[0-9]|[/\"'\s]|$", after):
                yield AddressVariable(name, "host" if after.startswith(":") else "authority", kind)
            elif _ADDRESS_KEY.search(before):
                yield AddressVariable(name, "base" if after.startswith("/") else "url", kind)
