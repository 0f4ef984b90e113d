"""Turns the settings of a Kafka output into broker addresses, and refuses the kinds of login for which the lab has no stand-in."""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import BrokerAddress, Login, Output, SecurityProtocol
from lab.logs.formats.reader import Reader
from lab.logs.formats.settings import TlsRole
from lab.logs.formats.text import Text, mistake, where
from lab.logs.formats.tls import tls_files

DEFAULT_PORT = 9092
LIBRDKAFKA_TIMEOUT_S = 300.0
"""This is the default of librdkafka's message.timeout.ms."""
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
_PROTOCOLS: Mapping[tuple[bool, bool], SecurityProtocol] = {
    (False, False): "PLAINTEXT",
    (False, True): "SSL",
    (True, False): "SASL_PLAINTEXT",
    (True, True): "SASL_SSL",
}
"""This maps the use of SASL and of TLS to Kafka's name for the combination."""
_NO_STAND_IN = {"AWS": "MSK IAM", "GSSAPI": "Kerberos", "OAUTH": "OAuth"}
_ADDRESS = re.compile(r"(?:\w+://)?(?P<host>[a-z0-9_](?:[a-z0-9_.-]{0,252}))(?::(?P<port>[0-9]{1,5}))?", re.IGNORECASE)
_LIBRDKAFKA_TLS: Mapping[str, TlsRole] = {"ssl.ca": "ca", "ssl.certificate": "certificate", "ssl.key": "key"}


@dataclass(slots=True, repr=False)
class KafkaOutput:
    """Holds the settings of one Kafka output as the config writes them. `mechanism` is None without SASL.

    `route` is as in `Output`. `acks` is the setting `acks_key`, and None if the client waits for all replicas by default.
    `line_age_s_max` is the time after which it gives a line up, or 0 if it never does.
    """

    place: Any
    brokers: Any
    topics: Sequence[str] = ()
    tls: bool = False
    tls_files: dict[TlsRole, Any] = field(default_factory=dict)
    tls_texts: dict[TlsRole, Any] = field(default_factory=dict)
    mechanism: Any = None
    user: Any = None
    password: Any = None
    route: str = ""
    acks: Any = None
    acks_key: str = "required_acks"
    line_age_s_max: float = 0.0


def no_stand_in(place: Any, what: str) -> Refused:
    """Return the error for a kind of login that the lab's Kafka cannot offer."""
    advice = "for the test, use SASL with PLAIN and any password; buffers and retries work the same with it"
    return mistake(place, f"the Kafka output logs in with {what}, for which the lab has no stand-in", advice)


def apply_librdkafka_options(reader: Reader, output: KafkaOutput, options: Mapping[str, Any]) -> None:
    """Change an output by the options of librdkafka, which several shippers pass on to it."""
    output.brokers = output.brokers or options.get("bootstrap.servers") or options.get("metadata.broker.list")
    output.user, output.password = options.get("sasl.username", output.user), options.get("sasl.password", output.password)
    output.mechanism = options.get("sasl.mechanism") or options.get("sasl.mechanisms") or output.mechanism
    given = options.get("security.protocol")
    protocol = reader.value(given, "protocol").upper()
    if given is not None and protocol not in _PROTOCOLS.values():
        raise mistake(given, "security.protocol has an unknown value", f"use one of {', '.join(_PROTOCOLS.values())}")
    if protocol:
        output.tls = protocol.endswith("SSL")
        output.mechanism = (output.mechanism or Text("GSSAPI", where(given))) if protocol.startswith("SASL") else None
    if output.tls and (keystore := options.get("ssl.keystore.location")):
        advice = "for the test, set ssl.certificate.location and ssl.key.location; the lab creates both files"
        raise mistake(keystore, "the lab cannot create a PKCS #12 keystore", advice)
    for prefix, role in _LIBRDKAFKA_TLS.items():
        output.tls_files[role] = options.get(f"{prefix}.location", output.tls_files.get(role))
        output.tls_texts[role] = options.get(f"{prefix}.pem")
    reader.holds_lines(reader.seconds(options.get("linger.ms") or options.get("queue.buffering.max.ms"), 0.0, 0.001))
    for key in ("reconnect.backoff.max.ms", "retry.backoff.max.ms"):
        reader.pauses_between_retries(reader.seconds(options.get(key), 0.0, 0.001))
    output.line_age_s_max = LIBRDKAFKA_TIMEOUT_S
    for key in options:
        if key.removeprefix("topic.") in ("message.timeout.ms", "delivery.timeout.ms"):
            output.line_age_s_max = reader.seconds(options[key], LIBRDKAFKA_TIMEOUT_S, 0.001)
        if key.removeprefix("topic.") in ("acks", "request.required.acks"):
            output.acks, output.acks_key = options[key], str(key)


def add_output(reader: Reader, output: KafkaOutput) -> None:
    """Check an output, and add its brokers, topics and certificates to the reader's settings."""
    settings = reader.settings
    login = None if output.mechanism is None else _login(reader, output)
    files = tls_files(reader, output.tls_files, output.tls_texts) if output.tls else []
    roles = {file.role for file in files}
    addresses = reader.values(output.brokers, "brokers")
    if not addresses:
        raise mistake(output.place, "the Kafka output names no broker", "add the brokers' addresses, as HOST:PORT")
    for address in addresses:
        match = _ADDRESS.fullmatch(address)
        if not match or not 0 < int(match["port"] or DEFAULT_PORT) < 65536:
            raise mistake(address, "a broker's address is not HOST:PORT with a name or an IPv4 address", "correct the list of brokers")
        protocol = _PROTOCOLS[login is not None, output.tls]
        host, port = match["host"].lower().rstrip("."), int(match["port"] or DEFAULT_PORT)
        settings.brokers.append(BrokerAddress(host, port, protocol, login, "certificate" in roles))
    for topic in output.topics:
        if not re.fullmatch(r"[A-Za-z0-9._*-]{1,249}", topic):
            cause = "a topic's name is empty, or has characters other than letters, digits, dots, hyphens and underscores"
            raise mistake(topic if where(topic) else output.place, cause, "correct the topic")
    settings.topics += map(str, output.topics)
    if output.topics:
        settings.outputs.append(Output(tuple(map(str, output.topics)), output.route))
        settings.line_age_s_max = min(settings.line_age_s_max, output.line_age_s_max or math.inf)
        _warn_of_few_acks(reader, output)
    settings.tls_files += files
    settings.public_ca |= output.tls and "ca" not in roles


def topic_with_wildcards(reader: Reader, raw: Any, computed: str) -> Text:
    """Return a topic in which `*` replaces each part that matches the pattern for computed parts."""
    return Text(re.sub(computed, "*", reader.value(raw, "topic")), where(raw))


def warn_of_old_protocol(reader: Reader, version: Text, setting: str) -> None:
    """Warn if the client speaks a version of the protocol that Kafka 4 has removed."""
    if re.match(r"[01](\.|$)|2\.0", version):
        reader.settings.warnings.append(
            f"The Kafka output ({version.where}) speaks protocol {version}, and the lab's Kafka needs 2.1.0 or later. "
            f"If no line arrives, set `{setting}: 2.1.0` for the test."
        )


def _warn_of_few_acks(reader: Reader, output: KafkaOutput) -> None:
    acks = reader.value(output.acks, "tuning")
    if waits_for := {"0": "no broker", "1": "only the partition's leader"}.get(acks):
        reader.settings.untested.append(
            f"The Kafka output ({acks.where or where(output.place)}) has acks={acks}: it waits for {waits_for}, so a broker's failure "
            f"can lose lines that it counts as sent. The lab has one broker and does not test that. Set `{output.acks_key}` to -1."
        )


def _login(reader: Reader, output: KafkaOutput) -> Login:
    mechanism = reader.value(output.mechanism, "mechanism").upper()
    place = output.mechanism if where(output.mechanism) else output.place
    for start, title in _NO_STAND_IN.items():
        if mechanism.startswith(start):
            raise no_stand_in(place, title)
    if mechanism not in MECHANISMS:
        raise mistake(place, "the SASL mechanism is unknown", f"use one of {', '.join(MECHANISMS)}")
    user, password = reader.value(output.user, "user"), reader.value(output.password, "password")
    if not user or not password:
        raise mistake(place, f"the Kafka output uses SASL {mechanism} without a user or a password", "set both, also through variables")
    return Login(mechanism, str(user), str(password))
