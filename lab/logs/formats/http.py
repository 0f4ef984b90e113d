"""Turns the settings of an HTTP or gRPC output into addresses with their logins.

A parser calls `add_http_output` for each output that is neither local nor Kafka. If the lab cannot
serve such an output, the reason is recorded and not raised, because the config may have another
output that can be tested.
"""

import base64
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from lab.core.errors import Refused
from lab.logs.deployment import HttpAddress, Output, OutputKind
from lab.logs.formats.reader import Reader
from lab.logs.formats.roles import Role
from lab.logs.formats.settings import OtherOutput
from lab.logs.formats.text import Text, list_entries, listed, mistake, sections, strings, where
from lab.logs.formats.tls import TlsSettings, tls_files
from lab.logs.formats.urls import Url, parse_url

Header = tuple[str, Any]  # These are the name and the value.

SERVED = (
    "Kafka, the bulk API of Elasticsearch and OpenSearch, OTLP, Loki's push API, Splunk HEC, "
    "and JSON over HTTP"
)
_LOGIN_HEADER = re.compile(
    r"(?i)(?!proxy-)[\w-]*(?:authorization|auth|key|token|secret|password|honeycomb-team)"
)
"""This matches the names of headers with a secret, such as Authorization or X-Api-Key."""
_COMPUTED = re.compile(r"^\*$|[ :]\*$|^\*:|[#%$]\{|\{\{")
"""This matches a login that is complete only at run time. It has a template or code, such as
"{{ token }}" or "#{token}", or the `*` that stands for an unknown value, as in "Bearer *"."""
_PLACEHOLDER_LENGTH_MAX = 3
"""A password up to this length is a placeholder, and hiding it would garble all output."""
_ADDRESS_KEYS = (
    "host",
    "hosts",
    "logs_endpoint",
    "endpoint",
    "endpoints",
    "url",
    "uri",
    "address",
    "target",
    "server",
    "hec_host",
)


@dataclass(slots=True, repr=False)
class HttpOutput:
    """Holds the settings of one output. Those of the type `Any` are still unexpanded."""

    kind: OutputKind | None  # With None, the path of the URL tells the protocol.
    urls: Any  # Each entry is a URL or HOST[:PORT].
    url_role: Role = "url"  # A variable that is a whole entry of `urls` has this role.
    port: int | None = None  # A URL without a port gets this one, or else that of its scheme.

    tls: bool = False  # This applies to a URL without a scheme. For gRPC it also overrides http://.
    tls_files: TlsSettings = field(default_factory=dict)
    tls_texts: TlsSettings = field(default_factory=dict)
    server_name: Any = None

    user: Any = None
    password: Any = None
    headers: list[Header] = field(default_factory=list)
    token: tuple[str, Any] = ("", None)  # ("Bearer", "x") is the header `Authorization: Bearer x`.

    route: str = ""  # Outputs that get the same lines have the same route. It is "" if unknown.
    flush_s: float = 0.0
    retry_pause_s: float = 0.0


class _Login(NamedTuple):
    """A header with which an output logs in. `is_known` is false if it is computed at run time."""

    header: str
    value: str
    is_known: bool


def add_http_output(
    reader: Reader, name: Text, settings: Mapping[str, Any], read: Callable[[], HttpOutput | None]
) -> bool:
    """Add an output other than Kafka to the reader's settings. Return whether the lab serves it.

    Args:
        reader: collects the result.
        name: the output's type or name in the config.
        settings: the output's settings, from which a message takes the host.
        read: returns None if the lab has no server for this type, and raises `Refused` for a
            setting that the lab cannot serve.
    """
    host = _first_host(settings)
    try:
        _add_served_output(reader, name, _read_or_refuse(reader, name, host, read))
    except Refused as error:
        # Variables in the title stay unexpanded, because their values may be secrets.
        title = Text(f"{name} to {host}" if host else name, where(name))
        reader.settings.other_outputs.append(OtherOutput(title, error.cause, error.next_step))
        return False
    return True


def _read_or_refuse(
    reader: Reader, name: Text, host: str, read: Callable[[], HttpOutput | None]
) -> HttpOutput:
    if reader.surroundings.kafka_only:
        advice = "test it with `lab shipper test`, which has other destinations"
        raise mistake(name, "an experiment has no destination but Kafka", advice)
    _refuse_aggregator(reader, name, host.partition(":")[0])

    output = read()
    if output is None:
        advice = f"test an output to one of these: {SERVED}"
        raise mistake(name, "the lab has no server for its protocol", advice)
    return output


def _first_host(settings: Mapping[str, Any]) -> str:
    """Return "es:9200" for {"url": "https://me:secret@es:9200/logs"}, or "" without an address."""
    for key in _ADDRESS_KEYS:
        for address in strings(settings.get(key)):
            # The login and the path are cut off, because they may contain a token.
            rest = re.sub(r"(?s)^.*@|^\s*[\w+.-]+://", "", address.strip("\"' "), count=1)
            if host := re.split(r"[/?,]", rest)[0].strip():
                return host[:100]
    return ""


def _add_served_output(reader: Reader, place: Text, output: HttpOutput) -> None:
    urls: list[Url] = []
    for raw in listed(output.urls):
        urls += map(parse_url, _split_addresses(reader.value(raw, role=output.url_role)))
    if not urls:
        raise mistake(place, "it names no server", "add the server's address")
    for url in urls:
        _refuse_aggregator(reader, place, url.host)

    has_tls = any(_uses_tls(output, url) for url in urls)
    files = tls_files(reader, output.tls_files, output.tls_texts) if has_tls else []
    roles = {file.role for file in files}

    addresses = []
    for url in urls:
        tls = _uses_tls(output, url)
        scheme_port = 443 if tls else 80
        port = url.port or output.port or scheme_port
        login = _read_login(reader, output, url)
        has_client_certificate = tls and "certificate" in roles
        addresses.append(HttpAddress(url.host, port, tls, has_client_certificate, login))

    kind = output.kind or urls[0].kind_by_path or "json"
    settings = reader.settings
    settings.http_outputs.append(Output((), output.route, kind, tuple(dict.fromkeys(addresses))))
    settings.tls_files += files
    settings.public_ca |= has_tls and "ca" not in roles
    settings.server_names += reader.values(output.server_name)
    reader.settings.add_flush_delay(output.flush_s)
    reader.settings.add_retry_pause(output.retry_pause_s)


def _split_addresses(text: Text) -> list[Text]:
    """Split a list such as "a:9200,b:9200" or "http://a http://b"."""
    # A query such as `?fields=a,b` has commas too. With a query, only a scheme starts a new URL.
    separator = r"[,\s]+(?=[\"']?https?://)" if "?" in text else r",|\s+(?=https?://)"
    return list_entries(re.split(separator, text), text.where)


def _uses_tls(output: HttpOutput, url: Url) -> bool:
    if url.tls is None or output.kind == "otlp-grpc":
        return url.tls or output.tls
    return url.tls


def _refuse_aggregator(reader: Reader, place: Text, host: str) -> None:
    """Refuse an output that leads to another shipper in the user's chart or manifests."""
    if aggregator := reader.surroundings.shipper_at(host):
        advice = (
            "the lab tests no chains; without the aggregator and its Service it tests the first "
            f"hop, if that is one of these: {SERVED}"
        )
        raise mistake(place, f"it leads to an aggregator, {aggregator}", advice)


def _read_login(reader: Reader, output: HttpOutput, url: Url) -> Header | None:
    """Record an output's secrets, and return the header that the lab's server must demand.

    Return None if the server cannot demand a login: the output has none, computes it at run time,
    or has several different ones, among which the program decides.
    """
    logins = _token_logins(reader, output) + _basic_logins(reader, output, url)
    if not all(login.is_known for login in logins):
        return None

    authorizations = [login for login in logins if login.header.lower() == "authorization"]
    candidates = authorizations or logins[:1]
    if len({login.value for login in candidates}) != 1:
        return None

    login = candidates[-1]
    reader.settings.secrets.add(login.value)
    return login.header, login.value


def _token_logins(reader: Reader, output: HttpOutput) -> list[_Login]:
    """Return the headers with a token or a key, and record these as secrets."""
    headers = []
    for name, raw in output.headers:
        if _LOGIN_HEADER.fullmatch(name) and (value := reader.value(raw, role="password").strip()):
            headers.append((str(name), value))

    scheme, raw_token = output.token
    if token := reader.value(raw_token, role="password").strip():
        headers.append(("Authorization", f"{scheme} {token}".strip()))

    for _, value in headers:
        record_secrets(reader, value.rpartition(" ")[2])  # This leaves out a scheme such as Bearer.
    return [_Login(name, value, is_known=not _COMPUTED.search(value)) for name, value in headers]


def _basic_logins(reader: Reader, output: HttpOutput, url: Url) -> list[_Login]:
    """Return a header for the user in the URL and for the configured one, and record secrets."""
    configured_user = reader.value(output.user, role="user")
    configured_password = reader.value(output.password, role="password")

    logins = []
    for user, password in ((url.user, url.password), (configured_user, configured_password)):
        if user:
            credentials = f"{user}:{password}"
            record_secrets(reader, password or user, in_base64(credentials))
            is_known = bool(password) and not _COMPUTED.search(credentials)
            logins.append(_Login("Authorization", f"Basic {in_base64(credentials)}", is_known))
    return logins


def unsupported_login(place: Text, title: str) -> Refused:
    """Return the error for a kind of login that the lab's servers cannot offer."""
    return mistake(
        place,
        f"it logs in with {title}, for which the lab has no stand-in",
        "for the test, name the server's address, and use a password or no login; "
        "buffers and retries work the same",
    )


def refuse_proxy(reader: Reader, proxy: Any) -> None:
    """Refuse an output whose setting for a proxy is not empty."""
    if reader.value(proxy):
        cause = "it connects through a proxy, which the lab does not run"
        raise mistake(proxy, cause, "for the test, leave the proxy out")


def header_pairs(raw: Any) -> list[Header]:
    """Return the headers of a mapping, or of a list of entries with `name` and `value`."""
    if isinstance(raw, dict):
        return list(raw.items())
    return [(str(entry.get("name")), entry.get("value")) for entry in sections(raw)]


def header_lines(lines: Any) -> list[Header]:
    """Return the headers that are written as `NAME: VALUE` or `NAME VALUE`."""
    headers = []
    for line in listed(lines):
        if isinstance(line, str) and (match := re.fullmatch(r"\s*([\w-]+)[:\s]\s*(.*)", line)):
            name, value = match.groups()
            headers.append((name, Text(value, where(line))))
    return headers


def in_base64(text: str) -> str:
    """Return a text in base64, as HTTP logins have it."""
    return base64.b64encode(text.encode(errors="replace")).decode()


def record_secrets(reader: Reader, *secrets: str) -> None:
    """Record values that must not appear in anything that the lab prints or stores."""
    for secret in secrets:
        if len(secret) > _PLACEHOLDER_LENGTH_MAX:
            reader.settings.secrets.add(str(secret))
