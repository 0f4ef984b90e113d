"""Checks that the lab's servers can stand in for the brokers and HTTP servers of a config.

The config keeps production's addresses, such as `kafka.example.com:9093`, and the lab later routes
them to its own servers. The functions here refuse the addresses for which that cannot work, and add
a note about the others to the draft.
"""

import ipaddress

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.deployment import BrokerAddress
from lab.deployments.http_outputs import check_addresses, shared_address_sentences
from lab.deployments.inputs.discovery.found_shipper import FoundShipper
from lab.deployments.inputs.discovery.services import leave_out_stores
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.objects.stand_in_values import LAB_BROKER_HOST, lab_password


def stand_in_for_brokers(draft: Draft, brokers: list[BrokerAddress]) -> None:
    """Refuse addresses that cannot lead to the lab's Kafka, and add a note about the others."""
    protocols: dict[tuple[str, int], str] = {}
    for broker in brokers:
        address = f"{broker.host}:{broker.port}"
        if broker.host == "localhost" or _is_loopback(broker.host):
            raise Refused(
                f"use {draft.label}",
                f"its broker {address} is in the shipper's own pod, "
                "so it cannot lead to the lab's Kafka",
                "name the brokers as in production; any other name or IPv4 address works",
            )

        earlier_protocol = protocols.setdefault((broker.host, broker.port), broker.protocol)
        if earlier_protocol != broker.protocol:
            raise Refused(
                f"use {draft.label}",
                f"its outputs use {earlier_protocol} and {broker.protocol} at {address}",
                "give all outputs to one broker the same TLS and SASL settings",
            )

    foreign = [f"{host}:{port}" for host, port in protocols if host != LAB_BROKER_HOST]
    if foreign:
        draft.substitutions.append(
            f"Connections to {join_with_and(foreign)} lead to the lab's Kafka, which is one broker."
        )
    if any(broker.login and broker.login.password != lab_password() for broker in brokers):
        draft.substitutions.append(
            "The lab's Kafka accepts the user and the password that are written in the input."
        )


def _is_loopback(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return address.is_loopback or address.is_unspecified


def stand_in_for_http_servers(shipper: FoundShipper) -> None:
    """Check the HTTP and gRPC addresses, drop their Services, and add notes for the user."""
    draft = shipper.container.draft
    settings = shipper.settings
    check_addresses(draft.label, settings.http_outputs, settings.brokers)
    leave_out_stores(shipper.container, settings.http_outputs)

    # Outputs to one address are counted together, so the loss of only one would go unnoticed.
    settings.untested += shared_address_sentences(settings.http_outputs, settings.lines_by_route)

    addresses = [address for output in settings.http_outputs for address in output.addresses]
    endpoints = list(dict.fromkeys(f"{address.host}:{address.port}" for address in addresses))
    if not endpoints:
        return
    draft.substitutions.append(
        f"Connections to {join_with_and(endpoints)} lead to a server of the lab."
    )

    for name, value in shipper.variables.all_values().items():
        if value and name.upper() in ("HTTP_PROXY", "HTTPS_PROXY"):
            settings.warnings.append(
                f"The variable {name} names a proxy that the lab does not run. "
                "If no line arrives, unset it."
            )
