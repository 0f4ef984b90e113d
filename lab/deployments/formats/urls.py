"""Parses the address of an HTTP or gRPC server, and finds such addresses in any text.

For a program whose config the lab cannot parse, `urls_in` finds the addresses. A well-known path
or port then tells the protocol: "http://logs.example/_bulk" leads to OpenSearch.
"""

import ipaddress
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from urllib.parse import unquote

from lab.core.errors import Refused
from lab.deployments.deployment import OutputKind
from lab.deployments.formats.text import Text, mistake, where

# This splits "https://user:secret@logs.example:9200/_bulk". Every part but the host is optional.
_URL = re.compile(
    r"(?:(?P<scheme>https?|grpcs?)://|dns:///?)?"  # gRPC also accepts dns:///HOST:PORT.
    r"(?:(?P<login>[^\s/]*)@)?"
    r"(?P<host>[^\s:/?#@]*)(?::(?P<port>[0-9]{1,5}))?"
    r"(?P<path>[/?#].*)?",
    re.IGNORECASE | re.ASCII,
)
_URL_IN_TEXT = re.compile(
    r"""
    \b(?:https?|grpcs?)://[^\s"'`<>,;\\]+  # A URL ends at a space, a quote or a separator.
    |                                      # Without a scheme, as in logs.example:9200,
    (?<![\w.:/@$}{)-])                     # the host must not continue a name, path or variable,
    [a-z0-9][\w.-]{0,252}
    :(?:9200|4317|4318)(?![\w.:-])         # and the port must be one of _KIND_BY_PORT.
    """,
    re.IGNORECASE | re.VERBOSE,
)
_DNS_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")
_HOST_CHARACTERS_MAX = 253

_KIND_BY_PATH: dict[str, OutputKind] = {
    r"/loki/api/v1/push\b|/api/prom/push\b": "loki",
    r"/_bulk\b|/insert/elasticsearch\b": "opensearch",
    r"/v1/logs\b|/otlp/?$|/insert/opentelemetry/?$": "otlp-http",
    r"/services/collector\b": "splunk",
    r"^/insert/(?![0-9]|multitenant)": "json",  # VictoriaMetrics takes metrics at /insert/TENANT.
}
_KIND_BY_PORT: dict[int | None, OutputKind] = {
    9200: "opensearch",
    4317: "otlp-grpc",
    4318: "otlp-http",
}


@dataclass(frozen=True, slots=True)
class Url:
    """Holds the parts of an address. `tls` is None without a scheme. `path` includes the query."""

    host: str
    port: int | None = None
    tls: bool | None = None
    path: str = field(default="", repr=False)
    user: str = field(default="", repr=False)
    password: str = field(default="", repr=False)

    @property
    def kind(self) -> OutputKind | None:
        """Return the protocol of a well-known path, or of a well-known port if there is no path."""
        if self.path.strip("/"):
            return kind_of_path(self.path)
        return _KIND_BY_PORT.get(self.port)


def kind_of_path(path: str) -> OutputKind | None:
    """Return the protocol of a well-known path, such as "opensearch" for /_bulk?refresh."""
    without_query = path.partition("?")[0]
    for pattern, kind in _KIND_BY_PATH.items():
        if re.search(pattern, without_query):
            return kind
    return None


def parse_url(text: str) -> Url:
    """Parse a URL or HOST[:PORT].

    Raises:
        Refused: the text is no address, or one that cannot lead to a server of the lab. The
            message shows neither the login nor the path.
    """
    place = where(text) or "the address"
    match = _URL.fullmatch(text.strip())
    if match is None:
        raise _invalid_address(place)

    host = match["host"].lower().removesuffix(".")
    if "*" in host:
        cause = "its host is known only when the pod runs"
        raise mistake(place, cause, "for the test, give it a fixed host name")

    port = int(match["port"]) if match["port"] else None
    is_valid_port = port is None or 0 < port < 65536
    if not is_valid_port or not _is_valid_host(host):
        raise _invalid_address(place)
    if _is_local(host):
        raise mistake(
            place,
            f"its server {host} is in the shipper's own pod or on its node, "
            "so it cannot lead to a server of the lab",
            "name the server as in production; any other name or IPv4 address works",
        )

    tls = match["scheme"].lower().endswith("s") if match["scheme"] else None
    user, _, password = (match["login"] or "").partition(":")
    return Url(host, port, tls, match["path"] or "", unquote(user), unquote(password))


def _invalid_address(place: str) -> Refused:
    cause = "its address is not a URL or HOST:PORT with a name or an IPv4 address"
    return mistake(place, cause, "correct the address")


def _is_valid_host(host: str) -> bool:
    """Return whether a host is an IPv4 address, or a name that Kubernetes accepts as an alias."""
    labels = host.split(".")
    if labels[-1].isdigit():  # So the invalid address 10.0.0.256 does not pass as a name.
        return _ipv4_address(host) is not None
    return len(host) <= _HOST_CHARACTERS_MAX and all(map(_DNS_LABEL.fullmatch, labels))


def urls_in(line: Text) -> Iterator[Text]:
    """Yield the addresses in a line of any config language, except those in a comment.

    The line `hosts = ["es:9200", "https://b/_bulk"]  # http://old` has es:9200 and https://b/_bulk.
    """
    without_comment = re.split(r"(?:^|\s)(?:#|//)", line, maxsplit=1)[0]
    for url in _URL_IN_TEXT.findall(without_comment):
        yield Text(url.rstrip(")]}"), line.where)


def _is_local(host: str) -> bool:
    """Return whether connections to a host stay in the pod or on its node."""
    ip = _ipv4_address(host)
    if ip is None:
        return host.rpartition(".")[2] == "localhost"
    return any((ip.is_loopback, ip.is_unspecified, ip.is_link_local, ip.is_multicast))


def _ipv4_address(host: str) -> ipaddress.IPv4Address | None:
    try:
        return ipaddress.IPv4Address(host)
    except ValueError:
        return None
