"""Plans how the broker addresses in the shippers' configs lead to the lab's Kafka.

There is one *listener* for each way to connect, such as TLS with SASL. A listener advertises the
first address that uses it, so that clients stay with names that their certificate check accepts.
Kafka reads the listeners from a Secret when it starts (manifests/core/kafka.yaml).
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.deployments.deployment import (
    BrokerAddress,
    BrokerCertificate,
    Deployment,
    Login,
    SecurityProtocol,
)
from lab.deployments.destinations.routes import Route, parse_ip_address, routable_host, routes_to

LISTENER_PORTS = range(9100, 9200)
"""The listeners get these ports in Kafka's pod. The fault partition-broker cuts the same range."""

_SECURITY_PACKAGE = "org.apache.kafka.common.security"
_JAAS_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"})
_NEEDS_ESCAPE = re.compile(r"\\|[^\x20-\x7e]")  # a backslash, or anything but printable ASCII

_PortMap = dict[int, int]
"""This maps the port that a shipper dials to the port of a listener, such as {9092: 9100}."""


@dataclass(frozen=True, slots=True)
class Listener:
    """Describes a listener. After their first request, clients go to the `advertised` HOST:PORT."""

    advertised: str
    protocol: SecurityProtocol
    certificate: BrokerCertificate | None
    requires_client_certificate: bool
    logins: tuple[Login, ...]


@dataclass(frozen=True, slots=True)
class BrokerPlan:
    """Holds the listeners by their port, and the routes to them."""

    listeners: dict[int, Listener]
    routes: tuple[Route, ...]

    @property
    def scram_logins(self) -> list[Login]:
        """Return the logins that Kafka stores in its metadata log, and not in its config."""
        logins = []
        for listener in self.listeners.values():
            logins += [login for login in listener.logins if login.mechanism != "PLAIN"]
        return list(dict.fromkeys(logins))


def plan_brokers(deployments: Sequence[Deployment]) -> BrokerPlan:
    """Return the listeners and routes. Deployments that connect in the same way share a listener.

    Raises:
        Refused: an address cannot lead to Kafka, or two uses of an address or of a user contradict
            each other.
    """
    port_by_listener: dict[Listener, int] = {}
    routing = _Routing()
    for deployment in deployments:
        for listener, addresses in _listeners_of(deployment):
            if listener not in port_by_listener:
                port_by_listener[listener] = LISTENER_PORTS.start + len(port_by_listener)
            for address in addresses:
                routing.add(deployment, address, port_by_listener[listener])

    listeners = {port: listener for listener, port in port_by_listener.items()}
    plan = BrokerPlan(listeners, tuple(routes_to("kafka", routing.ports_by_host)))
    _check_plan(plan)
    return plan


class _Routing:
    """Collects which listener each broker address leads to, and refuses contradictions."""

    def __init__(self) -> None:
        # The keys are (deployment's name, host), and IP addresses.
        self.ports_by_host: dict[tuple[str, str], _PortMap] = defaultdict(dict)
        self._ports_by_ip_address: dict[str, _PortMap] = defaultdict(dict)

    def add(self, deployment: Deployment, address: BrokerAddress, listener_port: int) -> None:
        host = routable_host(deployment, address.host, address.port, is_broker=True)

        # A name is resolved per pod, but an IP address is the same for all deployments.
        port_maps = [self.ports_by_host[deployment.name, host]]
        if parse_ip_address(host):
            port_maps.append(self._ports_by_ip_address[host])

        taken = {ports[address.port] for ports in port_maps if address.port in ports}
        if taken - {listener_port}:
            raise Refused(
                f"lead {host}:{address.port} to the lab's Kafka",
                "two outputs use it with different security settings",
                "test one of them at a time",
            )
        for ports in port_maps:
            ports[address.port] = listener_port


def _listeners_of(deployment: Deployment) -> Iterator[tuple[Listener, list[BrokerAddress]]]:
    """Group a deployment's addresses by their security, and yield a listener for each group."""
    groups: dict[tuple[SecurityProtocol, bool], list[BrokerAddress]] = defaultdict(list)
    for address in deployment.brokers:
        has_client_certificate = address.client_certificate and address.protocol.endswith("SSL")
        groups[address.protocol, has_client_certificate].append(address)

    for (protocol, has_client_certificate), addresses in groups.items():
        first = addresses[0]
        host = routable_host(deployment, first.host, first.port, is_broker=True)
        uses_tls = protocol.endswith("SSL")
        uses_sasl = protocol.startswith("SASL")
        logins = dict.fromkeys(address.login for address in addresses if address.login)
        listener = Listener(
            advertised=f"{host}:{first.port}",
            protocol=protocol,
            certificate=deployment.certificate if uses_tls else None,
            requires_client_certificate=has_client_certificate,
            logins=tuple(logins) if uses_sasl else (),
        )
        yield listener, addresses


def _check_plan(plan: BrokerPlan) -> None:
    if len(plan.listeners) > len(LISTENER_PORTS):
        cause = f"{len(plan.listeners)} are needed, but at most {len(LISTENER_PORTS)} fit"
        raise Refused("add listeners to Kafka", cause, "test fewer shippers")

    scram_users = {(login.mechanism, login.user) for login in plan.scram_logins}
    if len(scram_users) < len(plan.scram_logins):
        cause = "one user has two different passwords"
        raise Refused("add the SCRAM users to Kafka", cause, "test one of the outputs at a time")


def secret_files(plan: BrokerPlan) -> dict[str, str]:
    """Return the files of the Secret, by name.

    listeners.properties is appended to Kafka's server.properties. append.sed extends the lists in
    that file, with commands such as `/^listeners=/s|$|,SHIPPER9100://:9100|`.
    """
    additions = defaultdict(list)
    properties = []
    for port, listener in plan.listeners.items():
        name = f"SHIPPER{port}"
        additions["listeners"].append(f"{name}://:{port}")
        additions["advertised.listeners"].append(f"{name}://{listener.advertised}")
        additions["listener.security.protocol.map"].append(f"{name}:{listener.protocol}")
        for key, value in _security_properties(listener):
            properties.append(f"listener.name.{name.lower()}.{key}={_escape_property(value)}\n")

    commands = [f"/^{key}=/s|$|,{','.join(entries)}|\n" for key, entries in additions.items()]
    return {"append.sed": "".join(commands), "listeners.properties": "\n" + "".join(properties)}


def _security_properties(listener: Listener) -> Iterator[tuple[str, str]]:
    if certificate := listener.certificate:
        yield "ssl.keystore.type", "PEM"
        yield "ssl.keystore.key", certificate.key
        yield "ssl.keystore.certificate.chain", certificate.certificate
        yield "ssl.truststore.type", "PEM"
        yield "ssl.truststore.certificates", certificate.ca
        yield "ssl.client.auth", "required" if listener.requires_client_certificate else "none"

    mechanisms = sorted({login.mechanism for login in listener.logins})
    if mechanisms:
        yield "sasl.enabled.mechanisms", ",".join(mechanisms)
    for mechanism in mechanisms:
        yield f"{mechanism.lower()}.sasl.jaas.config", _jaas_config(mechanism, listener.logins)


def _jaas_config(mechanism: str, logins: Sequence[Login]) -> str:
    """Return the login module of a mechanism. Only that of PLAIN lists its users."""
    if mechanism != "PLAIN":
        return f"{_SECURITY_PACKAGE}.scram.ScramLoginModule required;"

    users = []
    for login in logins:
        if login.mechanism == "PLAIN":
            user = login.user.translate(_JAAS_ESCAPES)
            password = login.password.translate(_JAAS_ESCAPES)
            users.append(f'"user_{user}"="{password}"')
    return f"{_SECURITY_PACKAGE}.plain.PlainLoginModule required {' '.join(users)};"


def _escape_property(text: str) -> str:
    r"""Escape a value for a Java properties file, which is read as Latin-1: € becomes \u20ac."""

    def as_utf16_escapes(character: re.Match[str]) -> str:
        code_units = character[0].encode("utf-16-be").hex(sep=" ", bytes_per_sep=2).split()
        return "".join(f"\\u{unit}" for unit in code_units)

    return _NEEDS_ESCAPE.sub(as_utf16_escapes, text)
