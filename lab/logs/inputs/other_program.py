"""Finds the destinations of a shipper whose config the lab does not read: in the text that its container gets, or in the options."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import cast, get_args

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OutputKind
from lab.logs.formats import http, kafka
from lab.logs.formats.reader import TLS_PATH, Reader, Surroundings
from lab.logs.formats.settings import Settings, TlsFile
from lab.logs.formats.text import Text, TextFile, mistake
from lab.logs.formats.urls import Url, parse_url, urls_in
from lab.logs.inputs.address_variables import VARIABLE, AddressVariable, lead_to_server, name_of, unset_addresses, with_kind_of_block
from lab.logs.inputs.container import Container
from lab.logs.inputs.log_access import access_warnings
from lab.logs.inputs.variables import ContainerVariables

FLUSH_S = 10.0
"""This is Filebeat's default. Alloy, Promtail, Fluent Bit and Vector flush after 1 s."""
RETRY_PAUSE_S = 300.0
"""This is the longest default pause of Alloy and Promtail."""
DISCOVERY_S = 60.0
"""This is the default of Fluent Bit, Fluentd and Vector. Alloy and Promtail look every 10 s."""
KINDS: tuple[OutputKind, ...] = get_args(OutputKind)
OPTION_EXAMPLE = "--destination loki=http://loki.example.com:3100"
_NO_VARIABLES = re.compile("(?!)")
_ENV_CALL = re.compile(r'(?:" ?\+ ?)?\b(?:sys\.)?env\("(\w+)"\)(?: ?\+ ?")?')
_CA_SETTING = re.compile(r"(?i)(?<![a-z])(?:ca|cacerts?|cafile|root|roots|authorities)(?![a-z])")
_CERTIFICATES = re.compile(r"-----BEGIN CERTIFICATE-----[\w\s+/=\\]+-----END CERTIFICATE-----")


def read_destinations(container: Container, variables: ContainerVariables, options: Sequence[str], surroundings: Surroundings) -> Settings:
    """Return the settings that the lab finds or assumes. `options` are the values of --destination, which replace the search."""
    reader = Reader(_NO_VARIABLES, (), container, variables, surroundings=surroundings)
    settings, unset = reader.settings, unset_addresses_of(container, variables)
    for one in [one for one in unset if one.kind and not options]:
        variables.get(one.name, one.role, None)
        unset.remove(one)
    lines = list(_lines(container, variables))
    for option in options:
        url, kind = _add_option(reader, option, lines)
        if not any(url.host in line.lower() for line in lines) and (kind == "kafka" or not lead_to_server(unset, variables, url, kind)):
            settings.warnings.append(
                f"The input does not name {url.host}, and --destination changes no config. Unless the image sends there, no line arrives."
            )
    settings.warnings += [
        f"The address in {one.name.where} leads to no server, because {one.name} is not set. "
        f"If the pods' logs go there, give it a value: {variables.how_to_set(one.name)}"
        for one in unset
    ]
    found = [] if options else _find_urls(lines, settings)
    for text, url, kind in found:
        _add_url(reader, text, url, kind, lines)
    if found:
        places = join_with_and(list(dict.fromkeys(text.where for text, *_ in found)))
        settings.warnings.append(f"The lab takes the destinations from the URLs in {places}. If they are wrong, use --destination.")
    if any(address.tls for output in settings.http_outputs for address in output.addresses):
        settings.tls_files += _ca_files(container, lines)
    settings.other_tls_paths += [path for line in lines for path in TLS_PATH.findall(line)]
    settings.flush_s, settings.retry_pause_s, settings.discovery_s = FLUSH_S, RETRY_PAUSE_S, DISCOVERY_S
    settings.warnings.append(
        f"The lab has not read the config, so it gives no advice. It assumes that the shipper reads the logs of all pods, finds a new "
        f"file within {DISCOVERY_S:g} s, flushes within {FLUSH_S:g} s, and pauses at most {RETRY_PAUSE_S:g} s between retries."
    )
    settings.untested.append("The lab knows no filter of this config, so a line that is dropped on purpose counts as lost.")
    settings.warnings += access_warnings(container)
    return settings


def unset_addresses_of(container: Container, variables: ContainerVariables) -> list[AddressVariable]:
    """Return the variables without a value that the container uses as a server's address."""
    return unset_addresses(list(_written_lines(container, variables)), variables)


def _written_lines(container: Container, variables: ContainerVariables) -> Iterator[Text]:
    """Yield the container's files, arguments and variables. Alloy's calls of `sys.env` are written as `${NAME}`."""
    words = [Text(word, "the container's arguments") for word in (*container.spec.get("command", ()), *container.spec.get("args", ()))]
    values = variables.values(from_secrets=False) | variables.values(from_secrets=True)
    in_files = (line for file in container.find("/**") for line in file.lines() if not line.lstrip().startswith("//"))
    for line in (*in_files, *words, *(Text(value, f"the variable {name}") for name, value in values.items())):
        yield Text(_ENV_CALL.sub(r"${\1}", line) if "env(" in line else line, line.where)


def _lines(container: Container, variables: ContainerVariables) -> Iterator[Text]:
    """Yield the written lines with their variables expanded. Those from Secrets stay, since the lab may replace them."""
    plain = variables.values(from_secrets=False) | {name: choice.value for name, choice in variables.chosen.items()}
    secret = variables.values(from_secrets=True)

    def expand(match: re.Match[str]) -> str:
        return plain.get(name := name_of(match), match[0] if name in secret or match[2] is None else match[2])

    for line in _written_lines(container, variables):
        yield from (Text(part, line.where) for part in VARIABLE.sub(expand, line).splitlines())


def _find_urls(lines: Sequence[Text], settings: Settings) -> list[tuple[Text, Url, OutputKind]]:
    """Return the first URL for each server whose kind is known. The addresses on which the program listens are skipped."""
    found: dict[object, tuple[Text, Url, OutputKind]] = {}
    for text, kind_of_block in ((text, kind) for line, kind in with_kind_of_block(lines) for text in urls_in(line)):
        with suppress(Refused):
            url = parse_url(text)
            kind = url.kind_by_path or kind_of_block or url.kind
            if kind and (served := found.setdefault((url.host, url.port, url.tls), (text, url, kind))[2]) != kind:
                settings.warnings.append(
                    f"The lab serves only {served} at {url.host}, and not also {kind} ({text.where}). "
                    "If the pods' logs take that way, choose it with --destination."
                )
    return list(found.values())


def _add_option(reader: Reader, option: str, lines: Sequence[Text]) -> tuple[Url, OutputKind]:
    named = re.fullmatch(r"(?s)\s*([\w-]+)=(.*)", option)
    text = Text(named[2] if named else option, "--destination")
    if named and named[1].lower() not in KINDS:
        raise mistake(text, "the kind before the equals sign is unknown", f"use one of {', '.join(KINDS)}")
    url = parse_url(text)
    kind = cast("OutputKind", named[1].lower()) if named else url.kind
    if kind is None:
        advice = f"write KIND=URL with one of {', '.join(KINDS)}, such as {OPTION_EXAMPLE}"
        raise mistake(text, f"neither the path nor the port of the URL with the host {url.host} tells its protocol", advice)
    if kind != "kafka":
        if url.tls is None:
            raise mistake(text, "the URL does not say whether the shipper uses TLS", "start it with http:// or https://, also for gRPC")
        _add_url(reader, text, url, kind, lines)
    elif url.user or url.tls is not None or not url.path.strip("/"):
        raise mistake(text, "for Kafka it takes a broker and a topic, without TLS or a login", "write kafka=HOST:PORT/TOPIC")
    else:
        broker = Text(f"{url.host}:{url.port or kafka.DEFAULT_PORT}", text.where)
        kafka.add_output(reader, kafka.KafkaOutput(text, broker, [Text(url.path.strip("/"), text.where)]))
    return url, kind


def _add_url(reader: Reader, text: Text, url: Url, kind: OutputKind, lines: Sequence[Text]) -> None:
    """Add a destination. Its login is demanded only if the container gets it within a URL, where the lab does not replace it."""
    written = text.partition("://")[2].partition("/")[0].rpartition("@")[0]
    http.record_secrets(
        reader, url.password or url.user, written.partition(":")[2], *re.findall(r"(?i)(?:token|key|password)=([^&]+)", url.path)
    )
    is_insecure = any(re.search(r"\binsecure\W+true\b|\binsecure\(\)", line) for line in lines)
    tls = (kind == "otlp-grpc" and not is_insecure) if url.tls is None else url.tls  # gRPC clients use TLS by default.
    address = Text(f"{url.host}:{url.port}" if url.port else url.host, text.where)
    output = http.HttpOutput(kind, address, tls=tls)
    if "$" not in written and "`" not in written and any(f"//{written}@" in line for line in lines):
        output.user, output.password = url.user, url.password
    http.add_http_output(reader, Text(kind, text.where), {"host": address}, lambda: output)


def _ca_files(container: Container, lines: Sequence[Text]) -> Iterator[TlsFile]:
    """Yield the files that a setting or their own name marks as a CA, and the certificates that a config has inline without a key."""
    files: list[TextFile] = [file for file in container.find("/**") if "PRIVATE KEY" not in file.text]
    named = [path for line in lines if _CA_SETTING.search(line) for path in _ca_paths(line)]
    mounted = [file.path for file in files if "-----BEGIN" in file.text[:200] and _CA_SETTING.search(posixpath.basename(file.path))]
    yield from (TlsFile("ca", path) for path in dict.fromkeys([*named, *mounted]) if "/secrets/kubernetes.io/" not in path)
    for file in (file for file in files if not file.text.lstrip().startswith("-----BEGIN") and file.path not in (*named, *mounted)):
        yield from (TlsFile("ca", text) for text in _CERTIFICATES.findall(file.text))


def _ca_paths(line: str) -> Iterator[str]:
    start = 0
    for match in TLS_PATH.finditer(line):
        if "key" not in (name := posixpath.basename(match[0])) and _CA_SETTING.search(f"{line[start : match.start()]} {name}"):
            yield match[0]
        start = match.end()
