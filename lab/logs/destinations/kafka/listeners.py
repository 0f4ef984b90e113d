"""Plans how the broker addresses of deployments lead to the lab's Kafka.

There is one listener for each way to connect. It advertises the first address that uses it, so that clients stay with names that their
certificate check accepts. Kafka reads the listeners from a Secret when it starts (manifests/core/kafka.yaml).
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.logs.deployment import BrokerAddress, BrokerCertificate, Deployment, Login, SecurityProtocol
from lab.logs.destinations.routes import Route, parse_ip_address, routable_host

LISTENER_PORTS = range(9100, 9200)
"""The listeners get these ports in Kafka's pod. The fault partition-broker cuts the same range."""
SECRET_NAME = "kafka-listeners"  # noqa: S105  # This is the name of an object.

_SECURITY_PACKAGE = "org.apache.kafka.common.security"


@dataclass(frozen=True, slots=True)
class Listener:
    """Describes a listener of Kafka. `advertised` is the address, as HOST:PORT, to which it sends clients after their first request."""

    advertised: str
    protocol: SecurityProtocol
    certificate: BrokerCertificate | None
    client_certificate: bool
    logins: tuple[Login, ...]


@dataclass(frozen=True, slots=True)
class BrokerPlan:
    """Holds the listeners by their port, and the routes to them."""

    listeners: dict[int, Listener]
    routes: tuple[Route, ...]

    @property
    def scram_logins(self) -> list[Login]:
        """Return the logins that Kafka stores in its metadata log, and not in its config."""
        logins = (login for listener in self.listeners.values() for login in listener.logins)
        return list(dict.fromkeys(login for login in logins if login.mechanism != "PLAIN"))


def plan_brokers(deployments: Sequence[Deployment]) -> BrokerPlan:
    """Return the listeners and routes for these deployments. Deployments that connect in the same way share a listener.

    Raises:
        Refused: an address cannot lead to Kafka, or two uses of an address or of a user contradict each other.
    """
    ports: dict[Listener, int] = {}
    routes: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
    taken: dict[tuple[str, str, int], int] = {}
    for deployment in deployments:
        for listener, addresses in _listeners_of(deployment):
            port = ports.setdefault(listener, LISTENER_PORTS.start + len(ports))
            for address in addresses:
                host = _routable_host(deployment, address)
                scope = "" if parse_ip_address(host) else deployment.name  # A name is resolved per pod, but an IP address is not.
                if taken.setdefault((scope, host, address.port), port) != port:
                    cause = "two outputs use it with different security settings"
                    raise Refused(f"lead {host}:{address.port} to the lab's Kafka", cause, "test one of them at a time")
                routes[deployment.name, host][address.port] = port
    if len(ports) > len(LISTENER_PORTS):
        raise Refused("add listeners to Kafka", f"{len(ports)} are needed, but at most {len(LISTENER_PORTS)} fit", "test fewer shippers")
    plan = BrokerPlan({port: listener for listener, port in ports.items()}, tuple(Route(*key, to, "kafka") for key, to in routes.items()))
    if len({(login.mechanism, login.user) for login in plan.scram_logins}) < len(plan.scram_logins):
        raise Refused("add the SCRAM users to Kafka", "one user has two different passwords", "test one of the outputs at a time")
    return plan


def secret_files(plan: BrokerPlan) -> dict[str, str]:
    """Return the files of the Secret: a sed script that extends the lists in server.properties, and the properties to append."""
    named = {f"SHIPPER{port}": (port, listener) for port, listener in plan.listeners.items()}
    lists = {
        "listeners": [f"{name}://:{port}" for name, (port, _) in named.items()],
        "advertised.listeners": [f"{name}://{listener.advertised}" for name, (_, listener) in named.items()],
        "listener.security.protocol.map": [f"{name}:{listener.protocol}" for name, (_, listener) in named.items()],
    }
    properties = (
        f"listener.name.{name.lower()}.{key}={_escape_property(value)}\n"
        for name, (_, listener) in named.items()
        for key, value in _security_properties(listener)
    )
    return {
        "append.sed": "".join(f"/^{key}=/s|$|,{','.join(entries)}|\n" for key, entries in lists.items() if entries),
        "listeners.properties": "\n" + "".join(properties),
    }


def _listeners_of(deployment: Deployment) -> Iterator[tuple[Listener, list[BrokerAddress]]]:
    by_security: dict[tuple[SecurityProtocol, bool], list[BrokerAddress]] = defaultdict(list)
    for address in deployment.brokers:
        by_security[address.protocol, address.client_certificate and address.protocol.endswith("SSL")].append(address)
    for (protocol, client_certificate), addresses in by_security.items():
        advertised = f"{_routable_host(deployment, addresses[0])}:{addresses[0].port}"
        certificate = deployment.certificate if protocol.endswith("SSL") else None
        logins = tuple(dict.fromkeys(address.login for address in addresses if address.login and protocol.startswith("SASL")))
        yield Listener(advertised, protocol, certificate, client_certificate, logins), addresses


def _routable_host(deployment: Deployment, address: BrokerAddress) -> str:
    return routable_host(deployment, address.host, address.port, is_broker=True)


def _security_properties(listener: Listener) -> Iterator[tuple[str, str]]:
    if certificate := listener.certificate:
        yield "ssl.keystore.type", "PEM"
        yield "ssl.keystore.key", certificate.key
        yield "ssl.keystore.certificate.chain", certificate.certificate
        yield "ssl.truststore.type", "PEM"
        yield "ssl.truststore.certificates", certificate.ca
        yield "ssl.client.auth", "required" if listener.client_certificate else "none"
    mechanisms = sorted({login.mechanism for login in listener.logins})
    if mechanisms:
        yield "sasl.enabled.mechanisms", ",".join(mechanisms)
    for mechanism in mechanisms:
        module = "scram.ScramLoginModule required"
        if mechanism == "PLAIN":
            logins = (login for login in listener.logins if login.mechanism == mechanism)
            users = " ".join(f"{_quote_jaas(f'user_{login.user}')}={_quote_jaas(login.password)}" for login in logins)
            module = f"plain.PlainLoginModule required {users}"
        yield f"{mechanism.lower()}.sasl.jaas.config", f"{_SECURITY_PACKAGE}.{module};"


def _quote_jaas(text: str) -> str:
    return '"' + text.translate({ord("\\"): "\\\\", ord('"'): '\\"', ord("\n"): "\\n", ord("\r"): "\\r"}) + '"'


def _escape_property(text: str) -> str:
    """Escape a value for a Java properties file, which is read as Latin-1 and has escapes for UTF-16 code units."""
    return re.sub(r"[^ -\[\]-~]", lambda match: "\\u" + match[0].encode("utf-16-be").hex(" ", 2).replace(" ", "\\u"), text)
