"""Turns the settings of an HTTP or gRPC output into addresses with their logins.

A parser calls `add_http_output` for each output that is neither local nor Kafka. If the lab cannot
serve such an output, the reason is recorded and not raised, because the config may have another
output that can be tested. A *role*, such as "password", tells the reader what kind of value to
invent for a variable that is unset.
"""

import base64
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from lab.core.errors import Refused
from lab.core.trees import strings
from lab.deployments.deployment import HttpAddress, Output, OutputKind
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.roles import Role
from lab.deployments.formats.settings import OtherOutput
from lab.deployments.formats.text import Text, list_entries, listed, mistake, sections, where
from lab.deployments.formats.tls import TlsSettings, tls_files
from lab.deployments.formats.urls import Url, kind_of_path, parse_url

Header = tuple[str, RawValue]

SERVED = (
    "Kafka, the bulk API of Elasticsearch and OpenSearch, OTLP, Loki's push API, Splunk HEC, "
    "and JSON over HTTP"
)
OTLP_LOGS_PATH = "/v1/logs"
_LOGIN_HEADER = re.compile(
    r"(?i)(?!proxy-)[\w-]*(?:authorization|auth|key|token|secret|password|honeycomb-team)"
)
"""This matches the names of headers with a secret, such as Authorization or X-Api-Key."""
_COMPUTED = re.compile(
    r"^\*$|[ :]\*$|^\*:"  # the `*` for an unknown token, password or user, as in "Bearer *"
    r"|[#%$]\{|\{\{"  # code or a template, such as "#{token}" or "{{ token }}"
)
"""This matches a login that is complete only at run time."""
_LOGIN_OR_SCHEME = re.compile(r"(?s)^.*@|^\s*[\w+.-]+://")  # "https://me:secret@" or "https://"
_SHOWN_HOST_CHARACTERS_MAX = 100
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
"""The programs give these names to the setting with an output's address."""


class Token(NamedTuple):
    """Holds the parts of a header such as `Authorization: Bearer abc`."""

    scheme: str
    value: RawValue


@dataclass(slots=True, repr=False)
class HttpOutput:
    """Holds the settings of one output."""

    kind: OutputKind | None  # With None, the path of the URL tells the protocol.
    urls: RawValue  # Each entry is a URL or HOST[:PORT].
    url_role: Role = "url"  # A variable that is a whole entry of `urls` has this role.
    added_path: str = ""  # An output for OTLP appends this to each URL.
    port: int | None = None  # A URL without a port gets this one, or else that of its scheme.

    tls: bool = False
    tls_files: TlsSettings = field(default_factory=dict)  # Paths, such as {"ca": "/ca.pem"}
    tls_texts: TlsSettings = field(default_factory=dict)  # The same, but as PEM text
    server_name: RawValue = None

    user: RawValue = None
    password: RawValue = None
    headers: list[Header] = field(default_factory=list)
    token: Token | None = None

    route: str = ""  # Outputs that get the same lines have the same route. It is "" if unknown.
    flush_s: float = 0.0
    retry_pause_s: float = 0.0

    def uses_tls(self, url: Url) -> bool:
        if url.tls is None:  # The address has no scheme.
            return self.tls
        if self.kind == "otlp-grpc":  # For gRPC, the setting also overrides http://.
            return url.tls or self.tls
        return url.tls


_Builder = Callable[[], HttpOutput | None]


class _LoginHeader(NamedTuple):
    """A header with which an output logs in. `is_known` is false if it is computed at run time."""

    header: str
    value: str
    is_known: bool


def add_http_output(reader: Reader, name: Text, options: Options, build: _Builder) -> bool:
    """Add an output other than Kafka to the reader's settings. Return whether the lab serves it.

    Args:
        reader: collects the result.
        name: the output's type or name in the config.
        options: the output's settings, from which a message takes the host.
        build: returns None if the lab has no server for this type, and raises `Refused` for a
            setting that the lab cannot serve.
    """
    host = _first_host(options)
    try:
        _add_served_output(reader, name, _build_or_refuse(reader, name, host, build))
    except Refused as error:
        # Variables in the title stay unexpanded, because their values may be secrets.
        title = Text(f"{name} to {host}" if host else name, where(name))
        reader.settings.other_outputs.append(OtherOutput(title, error.cause, error.next_step))
        return False
    return True


def _build_or_refuse(reader: Reader, name: Text, host: str, build: _Builder) -> HttpOutput:
    if reader.surroundings.kafka_only:
        advice = "test it with `lab shipper test`, which has other destinations"
        raise mistake(name, "an experiment has no destination but Kafka", advice)
    # This check precedes the protocol's, because an aggregator is the more helpful reason.
    _refuse_aggregator(reader, name, host.partition(":")[0])

    output = build()
    if output is None:
        advice = f"test an output to one of these: {SERVED}"
        raise mistake(name, "the lab has no server for its protocol", advice)
    return output


def _first_host(options: Options) -> str:
    """Return "es:9200" for {"url": "https://me:secret@es:9200/logs"}, or "" without an address."""
    for key in _ADDRESS_KEYS:
        for address in strings(options.get(key)):
            # The login and the path are cut off, because they may contain a token.
            rest = _LOGIN_OR_SCHEME.sub("", address.strip("\"' "), count=1)
            if host := re.split(r"[/?,]", rest)[0].strip():
                return host[:_SHOWN_HOST_CHARACTERS_MAX]
    return ""


def _add_served_output(reader: Reader, place: Text, output: HttpOutput) -> None:
    urls = _read_urls(reader, place, output)
    has_tls = any(map(output.uses_tls, urls))
    files = tls_files(reader, output.tls_files, output.tls_texts) if has_tls else []
    has_certificate = any(file.role == "certificate" for file in files)

    addresses = [
        _read_address(reader, output, url, has_certificate=has_certificate) for url in urls
    ]
    kind = output.kind or kind_of_path(urls[0].path) or "json"
    served = Output(
        topics=(), route=output.route, kind=kind, addresses=tuple(dict.fromkeys(addresses))
    )

    settings = reader.settings
    settings.http_outputs.append(served)
    if has_tls:
        settings.add_tls_client(files)
    settings.server_names += reader.values(output.server_name)
    settings.note_flush_delay(output.flush_s)
    settings.note_retry_pause(output.retry_pause_s)
    if kind == "otlp-http":
        for url in urls:
            _warn_of_wrong_otlp_path(reader, place, url.path.rstrip("/") + output.added_path)


def _warn_of_wrong_otlp_path(reader: Reader, place: Text, path: str) -> None:
    """Warn of a path at which a real server takes no OTLP, since the lab's takes it at any path."""
    protocol = kind_of_path(path.removesuffix(OTLP_LOGS_PATH))
    if protocol == "loki":
        target = "Loki's push API, which takes no OTLP"
        advice = "Use Loki's endpoint /otlp, which takes logs at /otlp/v1/logs."
    elif protocol not in (None, "otlp-http"):
        target = "the path of another protocol"
        advice = "Correct the path."
    elif path.endswith(OTLP_LOGS_PATH * 2):
        target = f"a path that has {OTLP_LOGS_PATH} twice, because the output appends it"
        advice = "Remove it from the address."
    else:
        return

    reader.settings.warnings.append(
        f"The output {place} ({where(place)}) sends OTLP to {target}. {advice} "
        "The lab's server accepts any path, so the test does not show this."
    )


def _read_urls(reader: Reader, place: Text, output: HttpOutput) -> list[Url]:
    urls: list[Url] = []
    for raw in listed(output.urls):
        urls += map(parse_url, _split_addresses(reader.value(raw, role=output.url_role)))
    if not urls:
        raise mistake(place, "it names no server", "add the server's address")

    # The earlier check saw only the first host, with its variables unexpanded.
    for url in urls:
        _refuse_aggregator(reader, place, url.host)
    return urls


def _read_address(
    reader: Reader, output: HttpOutput, url: Url, *, has_certificate: bool
) -> HttpAddress:
    tls = output.uses_tls(url)
    port = url.port or output.port or (443 if tls else 80)
    login = _read_login(reader, output, url)
    return HttpAddress(url.host, port, tls, client_certificate=tls and has_certificate, login=login)


def _split_addresses(text: Text) -> list[Text]:
    """Split a list such as "a:9200,b:9200" or "http://a http://b"."""
    # A query such as `?fields=a,b` has commas too. With a query, only a scheme starts a new URL.
    separator = r"[,\s]+(?=[\"']?https?://)" if "?" in text else r",|\s+(?=https?://)"
    return list_entries(re.split(separator, text), text.where)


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
    if not logins or not all(login.is_known for login in logins):
        return None

    authorizations = [login for login in logins if login.header.lower() == "authorization"]
    if len({login.value for login in authorizations}) > 1:
        return None

    # Authorization wins over other headers, such as X-Api-Key.
    login = authorizations[-1] if authorizations else logins[0]
    reader.settings.secrets.add(login.value)
    return login.header, login.value


def _token_logins(reader: Reader, output: HttpOutput) -> list[_LoginHeader]:
    """Return the headers with a token or a key, and record these as secrets."""
    headers = []
    for name, raw in output.headers:
        if _LOGIN_HEADER.fullmatch(name) and (value := reader.value(raw, role="password").strip()):
            headers.append((str(name), value))

    if output.token and (token := reader.value(output.token.value, role="password").strip()):
        headers.append(("Authorization", f"{output.token.scheme} {token}"))

    for _, value in headers:
        record_secrets(reader, value.rpartition(" ")[2])  # This leaves out a scheme such as Bearer.
    return [
        _LoginHeader(name, value, is_known=not _COMPUTED.search(value)) for name, value in headers
    ]


def _basic_logins(reader: Reader, output: HttpOutput, url: Url) -> list[_LoginHeader]:
    """Return a header for the user in the URL and for the configured one, and record secrets."""
    configured_user = reader.value(output.user, role="user")
    configured_password = reader.value(output.password, role="password")

    logins = []
    for user, password in ((url.user, url.password), (configured_user, configured_password)):
        if user:
            credentials = f"{user}:{password}"
            record_secrets(reader, password or user, in_base64(credentials))
            is_known = bool(password) and not _COMPUTED.search(credentials)
            logins.append(
                _LoginHeader("Authorization", f"Basic {in_base64(credentials)}", is_known)
            )
    return logins


def unsupported_login(place: Text, title: str) -> Refused:
    """Return the error for a kind of login that the lab's servers cannot offer."""
    return mistake(
        place,
        f"it logs in with {title}, for which the lab has no stand-in",
        "for the test, name the server's address, and use a password or no login; "
        "buffers and retries work the same",
    )


def refuse_proxy(reader: Reader, proxy: RawValue) -> None:
    """Refuse an output whose setting for a proxy is not empty."""
    if reader.value(proxy):
        cause = "it connects through a proxy, which the lab does not run"
        raise mistake(proxy, cause, "for the test, leave the proxy out")


def header_pairs(raw: RawValue) -> list[Header]:
    """Return the headers of a mapping, or of a list of entries with `name` and `value`."""
    if isinstance(raw, dict):
        return list(raw.items())
    return [(str(entry.get("name")), entry.get("value")) for entry in sections(raw)]


def header_lines(lines: RawValue) -> list[Header]:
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
    reader.settings.secrets.update(str(secret) for secret in secrets if secret)
