"""Parses the address of an HTTP or gRPC server, and finds the URLs of well-known log APIs in any text."""

import ipaddress
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from urllib.parse import unquote

from lab.logs.deployment import OutputKind
from lab.logs.formats.text import Text, mistake, where

_URL = re.compile(
    r"(?:(?P<scheme>https?|grpcs?)://|dns:///?)?(?:(?P<login>[^\s/]*)@)?(?P<host>[^\s:/?#@]*)(?::(?P<port>[0-9]{1,5}))?(?P<path>[/?#].*)?",
    re.IGNORECASE | re.ASCII,
)
_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_HOST_NAME = re.compile(rf"(?=.{{1,253}}$)(?:{_LABEL}\.)*(?![0-9]+$){_LABEL}")
"""Kubernetes accepts these as a pod's host aliases. A name that ends in a number is a damaged IP address."""
_KIND_BY_PATH: dict[str, OutputKind] = {
    r"/loki/api/v1/push\b|/api/prom/push\b": "loki",
    r"/_bulk\b|/insert/elasticsearch\b": "opensearch",
    r"/v1/logs\b|/otlp/?$|/insert/opentelemetry/?$": "otlp-http",
    r"/services/collector\b": "splunk",
    r"^/insert/(?![0-9]|multitenant)": "json",  # VictoriaMetrics takes metrics at /insert/TENANT.
}
_KIND_BY_PORT: dict[int | None, OutputKind] = {9200: "opensearch", 4317: "otlp-grpc", 4318: "otlp-http"}
_IN_TEXT = re.compile(r"(?i)\b(?:https?|grpcs?)://[^\s\"'`<>,;\\]+|(?<![\w.:/@$}{)-])[a-z0-9][\w.-]{0,252}:(?:9200|4317|4318)(?![\w.:-])")


@dataclass(frozen=True, slots=True)
class Url:
    """Holds the parts of an address. `tls` is None if it has no scheme, and `path` includes the query."""

    host: str
    port: int | None = None
    tls: bool | None = None
    path: str = field(default="", repr=False)
    user: str = field(default="", repr=False)
    password: str = field(default="", repr=False)

    @property
    def kind_by_path(self) -> OutputKind | None:
        """Return the protocol of a well-known path."""
        return next((kind for path, kind in _KIND_BY_PATH.items() if re.search(path, self.path.partition("?")[0])), None)

    @property
    def kind(self) -> OutputKind | None:
        """Return the protocol of a well-known path, or of a well-known port if there is no path."""
        return self.kind_by_path or (None if self.path.strip("/") else _KIND_BY_PORT.get(self.port))


def parse_url(text: str) -> Url:
    """Parse a URL or HOST[:PORT].

    Raises:
        Refused: it is no address, or one that cannot lead to a server of the lab. The message has neither its login nor its path.
    """
    place = where(text) or "the address"
    match = _URL.fullmatch(text.strip())
    host = match["host"].lower().removesuffix(".") if match else ""
    address = _ipv4_address(host)
    if "*" in host:
        raise mistake(place, "its host is known only when the pod runs", "for the test, give it a fixed host name")
    if not match or not (address or _HOST_NAME.fullmatch(host)) or not 0 < int(match["port"] or 1) < 65536:
        raise mistake(place, "its address is not a URL or HOST:PORT with a name or an IPv4 address", "correct the address")
    is_local = address and (address.is_loopback or address.is_unspecified or address.is_link_local or address.is_multicast)
    if is_local or host.rpartition(".")[2] == "localhost":
        cause = f"its server {host} is in the shipper's own pod or on its node, so it cannot lead to a server of the lab"
        raise mistake(place, cause, "name the server as in production; any other name or IPv4 address works")
    user, _, password = (match["login"] or "").partition(":")
    tls = match["scheme"].lower().endswith("s") if match["scheme"] else None
    return Url(host, int(match["port"]) if match["port"] else None, tls, match["path"] or "", unquote(user), unquote(password))


def urls_in(line: Text) -> Iterator[Text]:
    """Yield what looks like a URL, or like HOST:PORT with a well-known port, in a line of any language. Comments are skipped."""
    code = re.split(r"(?:^|\s)(?:#|//)", line, maxsplit=1)[0]
    yield from (Text(found.rstrip(")]}"), line.where) for found in _IN_TEXT.findall(code))


def _ipv4_address(host: str) -> ipaddress.IPv4Address | None:
    try:
        return ipaddress.IPv4Address(host)
    except ValueError:
        return None
