"""Turns the settings of a Kafka output into broker addresses, topics and certificates.

A parser copies an output's settings into a `KafkaOutput`, and passes that to `add_output`. The
lab's Kafka offers TLS, and SASL with a password. Other kinds of login are refused.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import get_args

from lab.core.errors import Refused
from lab.deployments.deployment import BrokerAddress, Login, Output, SecurityProtocol
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.settings import Settings, TlsRole
from lab.deployments.formats.text import Text, mistake, where
from lab.deployments.formats.tls import TlsSettings, tls_files

DEFAULT_PORT = 9092
LIBRDKAFKA_TIMEOUT_S = 300.0  # This is the default of message.timeout.ms.
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")

_PROTOCOLS: Mapping[tuple[bool, bool], SecurityProtocol] = {
    (False, False): "PLAINTEXT",
    (False, True): "SSL",
    (True, False): "SASL_PLAINTEXT",
    (True, True): "SASL_SSL",
}
"""This maps the pair (uses SASL, uses TLS) to Kafka's name for the combination."""
_UNSUPPORTED_LOGINS_BY_PREFIX = {"AWS": "MSK IAM", "GSSAPI": "Kerberos", "OAUTH": "OAuth"}
_UNSAFE_ACKS = {"0": "no broker", "1": "only the partition's leader"}
"""This says what a producer waits for with these values of acks."""
_ADDRESS = re.compile(
    r"(?:\w+://)?(?P<host>[a-z0-9_][a-z0-9_.-]{0,252})(?::(?P<port>[0-9]{1,5}))?", re.IGNORECASE
)
"""This matches "kafka", "kafka:9092" and "SSL://kafka:9093"."""


@dataclass(slots=True, repr=False)
class KafkaOutput:
    """Holds the settings of one Kafka output."""

    place: RawValue  # Messages point here, unless a setting knows its own line.
    brokers: RawValue
    topics: Sequence[str] = ()  # An output without topics sends no logs; only its brokers matter.
    route: str = ""  # Outputs that get the same lines have the same route. It is "" if unknown.
    line_age_s_max: float = math.inf  # The output drops a line of this age.

    tls: bool = False
    tls_files: TlsSettings = field(default_factory=dict)  # Paths, such as {"ca": "/ca.pem"}
    tls_texts: TlsSettings = field(default_factory=dict)  # The same, but as PEM text

    mechanism: RawValue = None  # This is None without SASL.
    user: RawValue = None
    password: RawValue = None

    acks: RawValue = None  # Without this setting, the client waits for all replicas.
    acks_key: str = "required_acks"  # The program has this name for the setting.

    def place_of(self, value: RawValue) -> RawValue:
        return value if where(value) else self.place


def add_output(reader: Reader, output: KafkaOutput) -> None:
    """Check an output, and add its brokers, topics and certificates to the reader's settings."""
    login = None if output.mechanism is None else _read_login(reader, output)
    files = tls_files(reader, output.tls_files, output.tls_texts) if output.tls else []

    addresses = reader.values(output.brokers, role="brokers")
    if not addresses:
        advice = "add the brokers' addresses, as HOST:PORT"
        raise mistake(output.place, "the Kafka output names no broker", advice)

    uses_sasl = login is not None
    protocol = _PROTOCOLS[uses_sasl, output.tls]
    has_certificate = any(file.role == "certificate" for file in files)
    for host, port in map(_parse_address, addresses):
        reader.settings.brokers.append(BrokerAddress(host, port, protocol, login, has_certificate))

    if output.topics:
        _add_topics(reader.settings, output)
        _note_few_acks(reader, output)
    if output.tls:
        reader.settings.add_tls_client(files)


def _read_login(reader: Reader, output: KafkaOutput) -> Login:
    mechanism = reader.value(output.mechanism, role="mechanism").upper()
    place = output.place_of(output.mechanism)
    for prefix, title in _UNSUPPORTED_LOGINS_BY_PREFIX.items():
        if mechanism.startswith(prefix):
            raise unsupported_login(place, title)
    if mechanism not in MECHANISMS:
        raise mistake(place, "the SASL mechanism is unknown", f"use one of {', '.join(MECHANISMS)}")

    user = reader.value(output.user, role="user")
    password = reader.value(output.password, role="password")
    if not user or not password:
        cause = f"the Kafka output uses SASL {mechanism} without a user or a password"
        raise mistake(place, cause, "set both, also through variables")
    return Login(mechanism, str(user), str(password))


def _parse_address(address: Text) -> tuple[str, int]:
    if match := _ADDRESS.fullmatch(address):
        port = int(match["port"] or DEFAULT_PORT)
        if 0 < port < 65536:
            return match["host"].lower().rstrip("."), port

    cause = "a broker's address is not HOST:PORT with a name or an IPv4 address"
    raise mistake(address, cause, "correct the list of brokers")


def _add_topics(settings: Settings, output: KafkaOutput) -> None:
    for topic in output.topics:
        if not re.fullmatch(r"[A-Za-z0-9._*-]{1,249}", topic):
            cause = (
                "a topic's name is empty, or has characters other than letters, digits, dots, "
                "hyphens and underscores"
            )
            raise mistake(output.place_of(topic), cause, "correct the topic")

    topics = tuple(map(str, output.topics))
    settings.topics += topics
    settings.kafka_outputs.append(Output(topics, output.route))
    settings.line_age_s_max = min(settings.line_age_s_max, output.line_age_s_max)


def _note_few_acks(reader: Reader, output: KafkaOutput) -> None:
    acks = reader.value(output.acks, role="tuning")
    if acks in _UNSAFE_ACKS:
        place = where(output.place_of(acks))
        reader.settings.untested.append(
            f"The Kafka output ({place}) has acks={acks}: it waits for {_UNSAFE_ACKS[acks]}, so a "
            "broker's failure can lose lines that it counts as sent. The lab has one broker and "
            f"does not test that. Set `{output.acks_key}` to -1."
        )


def apply_librdkafka_options(reader: Reader, output: KafkaOutput, options: Options) -> None:
    """Apply options of librdkafka, such as {"acks": "1"}, to an output and to the timing."""
    if not output.brokers:
        output.brokers = options.get("bootstrap.servers") or options.get("metadata.broker.list")

    # The protocol can turn SASL off again, and decides whether the TLS options matter.
    _apply_sasl_options(output, options)
    _apply_security_protocol(reader, output, options.get("security.protocol"))
    _apply_tls_options(output, options)
    _apply_delivery_options(reader, output, options)


def _apply_delivery_options(reader: Reader, output: KafkaOutput, options: Options) -> None:
    linger_ms = options.get("linger.ms") or options.get("queue.buffering.max.ms")
    reader.settings.note_flush_delay(reader.seconds(linger_ms, default=0.0, unit_s=0.001))
    for key in ("reconnect.backoff.max.ms", "retry.backoff.max.ms"):
        reader.settings.note_retry_pause(
            reader.seconds(options.get(key), default=0.0, unit_s=0.001)
        )

    output.line_age_s_max = LIBRDKAFKA_TIMEOUT_S
    for key, value in options.items():
        name = key.removeprefix("topic.")
        if name in ("message.timeout.ms", "delivery.timeout.ms"):
            timeout_s = reader.seconds(value, LIBRDKAFKA_TIMEOUT_S, unit_s=0.001)
            output.line_age_s_max = timeout_s or math.inf  # Zero means no limit.
        elif name in ("acks", "request.required.acks"):
            output.acks = value
            output.acks_key = str(key)


def _apply_sasl_options(output: KafkaOutput, options: Options) -> None:
    output.user = options.get("sasl.username", output.user)
    output.password = options.get("sasl.password", output.password)
    mechanism = options.get("sasl.mechanism") or options.get("sasl.mechanisms")
    output.mechanism = mechanism or output.mechanism


def _apply_security_protocol(reader: Reader, output: KafkaOutput, raw: RawValue) -> None:
    if raw is None:
        return
    protocol = reader.value(raw, role="protocol").upper()
    if protocol not in _PROTOCOLS.values():
        advice = f"use one of {', '.join(_PROTOCOLS.values())}"
        raise mistake(raw, "security.protocol has an unknown value", advice)

    output.tls = protocol.endswith("SSL")
    if not protocol.startswith("SASL"):
        output.mechanism = None
    elif not output.mechanism:  # GSSAPI is librdkafka's default.
        output.mechanism = Text("GSSAPI", where(raw))


def _apply_tls_options(output: KafkaOutput, options: Options) -> None:
    keystore = options.get("ssl.keystore.location")
    if output.tls and keystore:
        advice = (
            "for the test, set ssl.certificate.location and ssl.key.location; "
            "the lab creates both files"
        )
        raise mistake(keystore, "the lab cannot create a PKCS #12 keystore", advice)

    for role in get_args(TlsRole):
        output.tls_files[role] = options.get(f"ssl.{role}.location", output.tls_files.get(role))
        output.tls_texts[role] = options.get(f"ssl.{role}.pem")


def unsupported_login(place: RawValue, title: str) -> Refused:
    """Return the error for a kind of login that the lab's Kafka cannot offer."""
    return mistake(
        place,
        f"the Kafka output logs in with {title}, for which the lab has no stand-in",
        "for the test, use SASL with PLAIN and any password; "
        "buffers and retries work the same with it",
    )


def topic_with_wildcards(reader: Reader, raw: RawValue, computed_part: str) -> Text:
    """Return a topic with `*` for each match of `computed_part`: "logs-{{ app }}" is "logs-*"."""
    return Text(re.sub(computed_part, "*", reader.value(raw, role="topic")), where(raw))


def warn_of_old_protocol(reader: Reader, version: Text, setting: str) -> None:
    """Warn if the client speaks a version of the protocol that Kafka 4 has removed."""
    if re.match(r"[01](\.|$)|2\.0", version):  # These are the versions before 2.1.
        reader.settings.warnings.append(
            f"The Kafka output ({version.where}) speaks protocol {version}, and the lab's Kafka "
            f"needs 2.1.0 or later. If no line arrives, set `{setting}: 2.1.0` for the test."
        )
