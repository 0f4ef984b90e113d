"""Turns the settings of an HTTP or gRPC output into addresses with their logins, or records why the lab cannot serve the output."""

import base64
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import HttpAddress, Output, OutputKind
from lab.logs.formats.reader import Reader, Role
from lab.logs.formats.settings import OtherOutput
from lab.logs.formats.text import Text, listed, mistake, sections, strings, where
from lab.logs.formats.tls import TlsSettings, tls_files
from lab.logs.formats.urls import Url, parse_url

SERVED = "Kafka, the bulk API of Elasticsearch and OpenSearch, OTLP, Loki's push API, Splunk HEC, and JSON over HTTP"
_LOGIN_HEADER = re.compile(r"(?i)(?!proxy-)[\w-]*(?:authorization|auth|key|token|secret|password|honeycomb-team)")
_COMPUTED = re.compile(r"^\*$|[ :]\*$|^\*:|[#%$]\{|\{\{")
"""This matches a value with a part that is known only at run time: a field of the pod, code or a template."""
_PLACEHOLDER_LENGTH_MAX = 3
"""A password of this length is a placeholder, and hiding it would garble all output."""
_ADDRESS_KEYS = ("host", "hosts", "logs_endpoint", "endpoint", "endpoints", "url", "uri", "address", "target", "server", "hec_host")


@dataclass(slots=True, repr=False)
class HttpOutput:
    """Holds the settings of one output as the config writes them.

    Args:
        kind: its protocol, or None if the path of its URL tells it.
        urls: its servers, as URLs or as HOST[:PORT].
        url_role: says what a variable for the whole of an entry of `urls` must contain.
        port: the port of a URL without one. The default is that of the scheme.
        tls: whether it uses TLS if the URL has no scheme. For gRPC it also overrides the scheme http.
        headers: the names and values of the headers that it sends.
        token: a scheme such as Bearer, and the setting that follows it in the header Authorization.
        route: as in `Output`.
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
    headers: list[tuple[str, Any]] = field(default_factory=list)
    token: tuple[str, Any] = ("", None)
    route: str = ""
    flush_s: float = 0.0
    retry_pause_s: float = 0.0


def add_http_output(reader: Reader, name: Text, settings: Mapping[str, Any], read: Callable[[], HttpOutput | None]) -> bool:
    """Add an output other than Kafka to the reader's settings, and return whether the lab serves it.

    Args:
        reader: has the settings.
        name: the output's type or name in the config.
        settings: its settings, from which a message takes the host.
        read: returns None if the lab has no server for this type, and raises `Refused` for a setting that the lab cannot serve.
    """
    title = output_title(name, settings)
    if reader.surroundings.kafka_only:
        advice = "test it with `lab shipper test`, which has other destinations"
        other = OtherOutput(title, "an experiment has no destination but Kafka", advice)
    else:
        try:
            _refuse_chain(reader, name, first_host(settings).partition(":")[0])
            if output := read():
                add_output(reader, name, output)
                return True
            other = OtherOutput(title, "the lab has no server for its protocol", f"test an output to one of these: {SERVED}")
        except Refused as error:
            other = OtherOutput(title, error.cause, error.next_step)
    reader.settings.other_outputs.append(other)
    return False


def add_output(reader: Reader, place: Text, output: HttpOutput) -> None:
    """Check an output, and add its addresses, secrets and certificates to the reader's settings."""
    urls = [parse_url(text) for raw in listed(output.urls) for text in _entries(reader.value(raw, output.url_role))]
    if not urls:
        raise mistake(place, "it names no server", "add the server's address")
    for url in urls:
        _refuse_chain(reader, place, url.host)
    kind = output.kind or urls[0].kind_by_path or "json"
    uses_tls = [bool(url.tls) or (output.tls and (url.tls is None or kind == "otlp-grpc")) for url in urls]
    files = tls_files(reader, output.tls_files, output.tls_texts) if any(uses_tls) else []
    roles = {file.role for file in files}
    addresses = [
        HttpAddress(
            url.host, url.port or output.port or (443 if tls else 80), tls, tls and "certificate" in roles, _login(reader, output, url)
        )
        for url, tls in zip(urls, uses_tls, strict=True)
    ]
    settings = reader.settings
    settings.http_outputs.append(Output((), output.route, kind, tuple(dict.fromkeys(addresses))))
    settings.tls_files += files
    settings.public_ca |= any(uses_tls) and "ca" not in roles
    settings.server_names += reader.values(output.server_name)
    reader.holds_lines(output.flush_s)
    reader.pauses_between_retries(output.retry_pause_s)


def refuse_logins(place: Text, used: Mapping[str, object]) -> None:
    """Refuse the first kind of login whose value is true."""
    for title in (title for title, is_used in used.items() if is_used):
        advice = "for the test, name the server's address, and use a password or no login; buffers and retries work the same"
        raise mistake(place, f"it logs in with {title}, for which the lab has no stand-in", advice)


def refuse_proxy(reader: Reader, proxy: Any) -> None:
    """Refuse an output that connects through a proxy."""
    if reader.value(proxy):
        raise mistake(proxy, "it connects through a proxy, which the lab does not run", "for the test, leave the proxy out")


def header_pairs(raw: Any) -> list[tuple[str, Any]]:
    """Return the headers of a mapping, or of a list of entries with `name` and `value`."""
    return list(raw.items()) if isinstance(raw, dict) else [(str(entry.get("name")), entry.get("value")) for entry in sections(raw)]


def header_lines(lines: Any) -> list[tuple[str, Any]]:
    """Return the headers that are written as `NAME: VALUE` or `NAME VALUE`."""
    matches = ((re.fullmatch(r"\s*([\w-]+)[:\s]\s*(.*)", line), line) for line in listed(lines) if isinstance(line, str))
    return [(match[1], Text(match[2], where(line))) for match, line in matches if match]


def in_base64(text: str) -> str:
    """Return a text in base64, as HTTP logins have it."""
    return base64.b64encode(text.encode(errors="replace")).decode()


def record_secrets(reader: Reader, *secrets: str) -> None:
    """Record values that must not appear in any output."""
    reader.settings.secrets |= {str(secret) for secret in secrets if len(secret) > _PLACEHOLDER_LENGTH_MAX}


def _entries(text: Text) -> list[Text]:
    """Split a list of addresses. A comma in a query, as in `?fields=a,b`, does not end the URL."""
    parts = re.split(r"[,\s]+(?=[\"']?https?://)" if "?" in text else r",|\s+(?=https?://)", text)
    return [Text(entry, text.where) for part in parts if (entry := part.strip(" \t\n\"'[]"))]


def _refuse_chain(reader: Reader, place: Text, host: str) -> None:
    if aggregator := reader.surroundings.shipper_at(host):
        advice = (
            f"the lab tests no chains; without the aggregator and its Service it tests the first hop, if that is one of these: {SERVED}"
        )
        raise mistake(place, f"it leads to an aggregator, {aggregator}", advice)


def _login(reader: Reader, output: HttpOutput, url: Url) -> tuple[str, str] | None:
    """Return the header that the output sends. If it has several logins, the program decides among them, and the lab demands none."""
    sent = [(str(name), reader.value(raw, "password").strip()) for name, raw in output.headers if _LOGIN_HEADER.fullmatch(name)]
    scheme, raw_token = output.token
    if token := reader.value(raw_token, "password").strip():
        sent.append(("Authorization", f"{scheme} {token}".strip()))
    record_secrets(reader, *(value.rpartition(" ")[2] for _, value in sent))
    is_known = not any(_COMPUTED.search(value) for _, value in sent)
    for user, password in ((url.user, url.password), (reader.value(output.user, "user"), reader.value(output.password, "password"))):
        if user:
            sent.append(("Authorization", f"Basic {in_base64(f'{user}:{password}')}"))
            record_secrets(reader, password or user, in_base64(f"{user}:{password}"))
            is_known &= bool(password) and not _COMPUTED.search(f"{user}:{password}")
    sent = [(name, value) for name, value in sent if value]
    logins = {value: name for name, value in sent if name.lower() == "authorization"} or {value: name for name, value in sent[:1]}
    if len(logins) != 1 or not is_known:
        return None
    [(value, name)] = logins.items()
    reader.settings.secrets.add(value)
    return name, value


def output_title(kind: Text, settings: Mapping[str, Any]) -> Text:
    """Return an output's type with its first host, as the config writes it. Variables stay, because their values may be secrets."""
    host = first_host(settings)
    return Text(f"{kind} to {host}" if host else kind, where(kind))


def first_host(settings: Mapping[str, Any]) -> str:
    """Return the first host and port in an output's settings, or an empty text."""
    return next((host for key in _ADDRESS_KEYS for text in strings(settings.get(key)) if (host := host_of(text))), "")


def host_of(address: str) -> str:
    """Return the host and the port of an address, without the login and the path, which may have a token."""
    return re.split(r"[/?,]", re.sub(r"^.*@|^\s*[\w+.-]+://", "", address.strip("\"' "), count=1, flags=re.DOTALL))[0].strip()[:100]
