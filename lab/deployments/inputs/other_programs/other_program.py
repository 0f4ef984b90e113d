"""Finds the destinations of a shipper whose config the lab cannot parse, such as Grafana Alloy.

The lab must still know which servers to stand in for. The user names them with `--destination`,
or else the lab searches the container's files, arguments and variables for URLs whose path or port
is well known. The timings that a parser would read from the config are assumed.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple, cast, get_args

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.deployment import OutputKind
from lab.deployments.formats import http, kafka
from lab.deployments.formats.reader import TLS_PATH, Reader, Surroundings
from lab.deployments.formats.settings import Settings
from lab.deployments.formats.text import Text, mistake
from lab.deployments.formats.urls import Url, kind_of_path, parse_url, urls_in
from lab.deployments.inputs.discovery.log_access import access_warning, code_lines
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.variables import ContainerVariables
from lab.deployments.inputs.other_programs import address_variables
from lab.deployments.inputs.other_programs.address_variables import AddressVariable
from lab.deployments.inputs.other_programs.ca_files import find_ca_files

FLUSH_S = 10.0
"""The assumed flush interval is Filebeat's. Alloy, Promtail, Fluent Bit and Vector have 1 s."""
RETRY_PAUSE_S = 300.0
"""The assumed pause between retries is the longest that Alloy and Promtail have by default."""
DISCOVERY_S = 60.0
"""Fluent Bit, Fluentd and Vector look for new files this often, Alloy and Promtail every 10 s."""
KINDS: tuple[OutputKind, ...] = get_args(OutputKind)
OPTION_EXAMPLE = "--destination loki=http://loki.example.com:3100"

_MATCHES_NOTHING = re.compile("(?!)")  # This file expands the variables, so the reader must not.
_ALLOY_ENV_CALL = re.compile(r'(?:" ?\+ ?)?\b(?:sys\.)?env\("(\w+)"\)(?: ?\+ ?")?')
"""This matches `env("A")` and `sys.env("A")`, with the `" + ` that joins them to a string."""


class _DestinationUrl(NamedTuple):
    text: Text
    url: Url
    kind: OutputKind


def read_destinations(
    container: Container,
    variables: ContainerVariables,
    options: Sequence[str],
    surroundings: Surroundings,
) -> Settings:
    """Return the settings that the lab finds or assumes. `options` has each `--destination`."""
    reader = Reader(_MATCHES_NOTHING, (), container, variables, surroundings=surroundings)
    settings = reader.settings
    unset = unset_addresses_of(container, variables)

    if options:
        lines = list(_expanded_lines(container, variables))
        _add_given_destinations(reader, options, lines, unset, variables)
    else:
        _invent_addresses(unset, variables, settings)  # The search then finds these URLs too.
        lines = list(_expanded_lines(container, variables))
        _add_urls_in(lines, reader)

    if any(address.tls for output in settings.http_outputs for address in output.addresses):
        settings.tls_files += find_ca_files(container, lines)
    settings.other_tls_paths += [path for line in lines for path in TLS_PATH.findall(line)]

    _add_assumptions(settings)
    if warning := access_warning(container):
        settings.warnings.append(warning)
    return settings


def unset_addresses_of(
    container: Container, variables: ContainerVariables
) -> list[AddressVariable]:
    """Return the variables without a value that the container uses as a server's address."""
    return address_variables.unset_addresses(list(_written_lines(container, variables)), variables)


def _add_given_destinations(
    reader: Reader,
    options: Sequence[str],
    lines: Sequence[Text],
    unset: Sequence[AddressVariable],
    variables: ContainerVariables,
) -> None:
    """Add each `--destination`. If the input does not name its host, an unset variable gets it."""
    warnings = reader.settings.warnings
    still_unset = list(unset)
    for option in options:
        _, url, kind = _add_destination_option(reader, option, lines)
        if any(url.host in line.lower() for line in lines):
            continue

        variable = None
        if kind != "kafka":
            variable = address_variables.variable_for_server(still_unset, variables, kind)
        if variable:
            variables.set_address(variable.name, variable.value_for(url, kind))
            still_unset.remove(variable)
        else:
            warnings.append(
                f"The input does not name {url.host}, and --destination changes no config. "
                "Unless the image sends there, no line arrives."
            )
    warnings.extend(_unset_warning(variable.name, variables) for variable in still_unset)


def _invent_addresses(
    unset: Sequence[AddressVariable], variables: ContainerVariables, settings: Settings
) -> None:
    """Make up a value for each variable whose kind of server is known, and warn of the others."""
    for variable in unset:
        if variable.kind:
            variables.get(variable.name, variable.role, default=None)  # This records a stand-in.
        else:
            settings.warnings.append(_unset_warning(variable.name, variables))


def _unset_warning(name: Text, variables: ContainerVariables) -> str:
    return (
        f"The address in {name.where} leads to no server, because {name} is not set. "
        f"If the pods' logs go there, give it a value: {variables.how_to_set(name)}"
    )


def _add_assumptions(settings: Settings) -> None:
    settings.flush_s = FLUSH_S
    settings.retry_pause_s = RETRY_PAUSE_S
    settings.discovery_s = DISCOVERY_S
    settings.warnings.append(
        "The lab has not read the config, so it gives no advice. It assumes that the shipper reads "
        f"the logs of all pods, finds a new file within {DISCOVERY_S:g} s, flushes within "
        f"{FLUSH_S:g} s, and pauses at most {RETRY_PAUSE_S:g} s between retries."
    )
    settings.untested.append(
        "The lab knows no filter of this config, "
        "so a line that is dropped on purpose counts as lost."
    )


def _written_lines(container: Container, variables: ContainerVariables) -> Iterator[Text]:
    """Yield the lines of files, arguments and variables. Alloy's `env("A")` becomes `${A}`."""
    values = variables.all_values()
    lines = [line for file in container.files() for line in code_lines(file)]
    lines += [Text(word, "the container's arguments") for word in container.command_line]
    lines += [Text(value, f"the variable {name}") for name, value in values.items()]
    for line in lines:
        yield Text(_ALLOY_ENV_CALL.sub(r"${\1}", line), line.where) if "env(" in line else line


def _expanded_lines(container: Container, variables: ContainerVariables) -> Iterator[Text]:
    """Yield the lines of files, arguments and variables, with the variables' values filled in."""
    invented = {name: choice.value for name, choice in variables.chosen.items()}
    values = variables.plain_values() | invented
    from_secrets = variables.values_from_secrets()

    def value_of(match: re.Match[str]) -> str:
        name = address_variables.variable_name(match)
        if name in values:
            return values[name]
        # A variable from a Secret stays as it is written, since the lab may replace its value.
        if name in from_secrets or match["default"] is None:
            return match[0]
        return match["default"]

    for line in _written_lines(container, variables):
        for part in address_variables.VARIABLE.sub(value_of, line).splitlines():
            yield Text(part, line.where)


def _add_urls_in(lines: Sequence[Text], reader: Reader) -> None:
    """Add the first well-known URL for each server in the lines."""
    warnings = reader.settings.warnings
    by_server: dict[tuple[str, int | None, bool | None], _DestinationUrl] = {}
    for destination in _well_known_urls(lines):
        text, url, kind = destination
        served = by_server.setdefault((url.host, url.port, url.tls), destination)
        if served.kind != kind:
            warnings.append(
                f"The lab serves only {served.kind} at {url.host}, and not also {kind} "
                f"({text.where}). If the pods' logs take that way, choose it with --destination."
            )

    for destination in by_server.values():
        _add_http_output(reader, destination, lines)
    if locations := dict.fromkeys(destination.text.where for destination in by_server.values()):
        warnings.append(
            f"The lab takes the destinations from the URLs in {join_with_and(list(locations))}. "
            "If they are wrong, use --destination."
        )


def _well_known_urls(lines: Sequence[Text]) -> Iterator[_DestinationUrl]:
    """Yield the URLs whose kind of server is known. The most specific sign decides.

    That is a path such as /loki/api/v1/push, then a block such as `loki.write` around the URL, and
    then a port such as 9200.
    """
    for line, kind_of_block in address_variables.mark_loki_urls(lines):
        for text in urls_in(line):
            try:
                url = parse_url(text)
            except Refused:  # This also skips the addresses on which the program listens.
                continue
            if kind := kind_of_path(url.path) or kind_of_block or url.kind:
                yield _DestinationUrl(text, url, kind)


def _add_destination_option(reader: Reader, option: str, lines: Sequence[Text]) -> _DestinationUrl:
    destination = _parse_option(option)
    text, url, kind = destination
    if kind == "kafka":
        topic = url.path.strip("/")
        if url.user or url.tls is not None or not topic:
            cause = "for Kafka it takes a broker and a topic, without TLS or a login"
            raise mistake(text, cause, "write kafka=HOST:PORT/TOPIC")
        broker = Text(f"{url.host}:{url.port or kafka.DEFAULT_PORT}", text.where)
        kafka.add_output(reader, kafka.KafkaOutput(text, broker, [Text(topic, text.where)]))
    elif url.tls is None:
        cause = "the URL does not say whether the shipper uses TLS"
        raise mistake(text, cause, "start it with http:// or https://, also for gRPC")
    else:
        _add_http_output(reader, destination, lines)
    return destination


def _parse_option(option: str) -> _DestinationUrl:
    """Parse `KIND=URL`, or a URL whose path or port tells its kind."""
    kinds = ", ".join(KINDS)
    if named := re.fullmatch(r"(?s)\s*(?P<kind>[\w-]+)=(?P<url>.*)", option):
        text = Text(named["url"], "--destination")
        kind = named["kind"].lower()
        if kind not in KINDS:
            raise mistake(text, "the kind before the equals sign is unknown", f"use one of {kinds}")
        return _DestinationUrl(text, parse_url(text), cast("OutputKind", kind))

    text = Text(option, "--destination")
    url = parse_url(text)
    if url.kind is None:
        raise mistake(
            text,
            f"neither the path nor the port of the URL with the host {url.host} tells its protocol",
            f"write KIND=URL with one of {kinds}, such as {OPTION_EXAMPLE}",
        )
    return _DestinationUrl(text, url, url.kind)


def _add_http_output(reader: Reader, destination: _DestinationUrl, lines: Sequence[Text]) -> None:
    text, url, kind = destination

    # `url` has the decoded login, but the config has it as it is written.
    authority = text.partition("://")[2].partition("/")[0]
    written_login = authority.rpartition("@")[0]

    # Hide both credentials of a URL such as https://me:password@host/push?token=abc.
    tokens = re.findall(r"(?i)(?:token|key|password)=([^&]+)", url.path)
    http.record_secrets(reader, url.password or url.user, written_login.partition(":")[2], *tokens)

    host_and_port = Text(f"{url.host}:{url.port}" if url.port else url.host, text.where)
    output = http.HttpOutput(kind, host_and_port, tls=_uses_tls(destination, lines))
    if _is_literal_login(written_login, lines):
        output.user = url.user
        output.password = url.password

    # A parser passes an output's raw settings, and a callback to read them. This output is ready.
    http.add_http_output(reader, Text(kind, text.where), {"host": host_and_port}, lambda: output)


def _uses_tls(destination: _DestinationUrl, lines: Sequence[Text]) -> bool:
    """Tell by the URL's scheme. Without one, only gRPC uses TLS, unless the config turns it off."""
    if destination.url.tls is not None:
        return destination.url.tls
    is_insecure = any(re.search(r"\binsecure\W+true\b|\binsecure\(\)", line) for line in lines)
    return destination.kind == "otlp-grpc" and not is_insecure


def _is_literal_login(login: str, lines: Sequence[Text]) -> bool:
    """Return whether a URL in the config spells out this login, so the server can demand it."""
    has_variable = "$" in login or "`" in login
    return not has_variable and any(f"//{login}@" in line for line in lines)
