"""Turns the settings of an HTTP or gRPC output into addresses with their logins.

A parser calls `add_http_output` for each output that is neither local nor Kafka. If the lab cannot
serve such an output, the reason is recorded and not raised, because the config may have another
output that can be tested.
"""

import base64
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import HttpAddress, Output, OutputKind
from lab.logs.formats.reader import Reader, Role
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
_COMPUTED = re.compile(r"^\*$|[ :]\*$|^\*:|[#%$]\{|\{\{")
"""This matches a value that is complete only at run time: a pod's field, code or a template."""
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
    """Holds the settings of one output as the config writes them.

    Args:
        kind: the protocol, or None if the path of the URL tells it.
        urls: the servers, as URLs or as HOST[:PORT].
        url_role: says what a variable for a whole entry of `urls` must contain.
        port: the port of a URL without one. The default is that of the scheme.
        tls: whether a URL without a scheme uses TLS. For gRPC this also overrides the scheme http.
        token: a scheme such as Bearer, and the setting that follows it in the header Authorization.
        route: a key that is equal for outputs that get the same lines, or "" if unknown.
    """

    kind: OutputKind | None
    urls: Any
    url_role: Role = "url"
    port: int | None = None
    tls: bool = False
    tls_files: TlsSettings = field(default_factory=dict)
    tls_texts: TlsSettings = field(default_factory=dict)
    server_name: Any = None
    user: Any = None
    password: Any = None
    headers: list[Header] = field(default_factory=list)
    token: tuple[str, Any] = ("", None)
    route: str = ""
    flush_s: float = 0.0
    retry_pause_s: float = 0.0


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
    # Variables in the title stay unexpanded, because their values may be secrets.
    host = _first_host(settings)
    title = Text(f"{name} to {host}" if host else name, where(name))

    if reader.surroundings.kafka_only:
        reason = "an experiment has no destination but Kafka"
        advice = "test it with `lab shipper test`, which has other destinations"
    else:
        try:
            _refuse_aggregator(reader, name, host.partition(":")[0])
            if output := read():
                _add_served_output(reader, name, output)
                return True
            reason = "the lab has no server for its protocol"
            advice = f"test an output to one of these: {SERVED}"
        except Refused as error:
            reason = error.cause
            advice = error.next_step

    reader.settings.other_outputs.append(OtherOutput(title, reason, advice))
    return False


def _first_host(settings: Mapping[str, Any]) -> str:
    """Return the first HOST[:PORT] in an output's settings, or an empty text."""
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
        urls += map(parse_url, _split_addresses(reader.value(raw, output.url_role)))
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
        addresses.append(HttpAddress(url.host, port, tls, tls and "certificate" in roles, login))

    kind = output.kind or urls[0].kind_by_path or "json"
    settings = reader.settings
    settings.http_outputs.append(Output((), output.route, kind, tuple(dict.fromkeys(addresses))))
    settings.tls_files += files
    settings.public_ca |= has_tls and "ca" not in roles
    settings.server_names += reader.values(output.server_name)
    reader.record_flush_delay(output.flush_s)
    reader.record_retry_pause(output.retry_pause_s)


def _split_addresses(text: Text) -> list[Text]:
    # A comma in a query, as in `?fields=a,b`, does not end the URL.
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

    None means that the server demands no login: the output has none, has one that is known only at
    run time, or has several, among which the program decides.
    """
    headers = _token_headers(reader, output)
    record_secrets(reader, *(value.rpartition(" ")[2] for _, value in headers))
    is_known = not any(_COMPUTED.search(value) for _, value in headers)

    configured = (reader.value(output.user, "user"), reader.value(output.password, "password"))
    for user, password in ((url.user, url.password), configured):
        if user:
            credentials = f"{user}:{password}"
            headers.append(("Authorization", f"Basic {in_base64(credentials)}"))
            record_secrets(reader, password or user, in_base64(credentials))
            if not password or _COMPUTED.search(credentials):
                is_known = False

    authorizations = [(name, value) for name, value in headers if name.lower() == "authorization"]
    logins = authorizations or headers[:1]
    if not is_known or len({value for _, value in logins}) != 1:
        return None

    name, value = logins[-1]
    reader.settings.secrets.add(value)
    return name, value


def _token_headers(reader: Reader, output: HttpOutput) -> list[Header]:
    """Return the expanded headers in which an output sends a token or a key."""
    headers = []
    for name, raw in output.headers:
        if not _LOGIN_HEADER.fullmatch(name):
            continue
        if value := reader.value(raw, "password").strip():
            headers.append((str(name), value))

    scheme, raw_token = output.token
    if token := reader.value(raw_token, "password").strip():
        headers.append(("Authorization", f"{scheme} {token}".strip()))
    return headers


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
