"""Merges the HTTP and gRPC outputs whose lines cannot be told apart. The lab's servers know an output only by its address."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from lab.core.errors import Refused
from lab.logs.deployment import EVERY_LINE, BrokerAddress, HttpAddress, Output
from lab.logs.topics import pairs_with_same_lines


def check_addresses(label: str, outputs: Sequence[Output], brokers: Sequence[BrokerAddress]) -> None:
    """Refuse outputs that expect different servers at one address."""
    uses = {_place(broker): "kafka" for broker in brokers}
    for output in outputs:
        for address in output.addresses:
            security = "TLS and a client certificate" if address.client_certificate else "TLS" if address.tls else "no TLS"
            use = f"{output.kind} with {security}"
            if (earlier := uses.setdefault(_place(address), use)) != use:
                advice = "give all outputs to one address the same protocol and TLS settings, or for the test different host names"
                raise Refused(f"use {label}", f"its outputs use both {earlier} and {use} at {_place(address)}", advice)


def separate_http_outputs(outputs: Sequence[Output], *, share_lines: bool = False) -> tuple[Output, ...]:
    """Merge the outputs that share an address. If the config gives each line to only one of them, merge all of a kind."""
    separate: list[Output] = []
    for output in outputs:
        places = set(map(_place, output.addresses))
        sharing = [one for one in separate if (share_lines and one.kind == output.kind) or places & set(map(_place, one.addresses))]
        routes = {one.route for one in (*sharing, output)}
        route = EVERY_LINE if EVERY_LINE in routes else output.route if len(routes) == 1 else ""
        addresses: dict[str, HttpAddress] = {}
        for address in (address for one in (*sharing, output) for address in one.addresses):
            if addresses.setdefault(_place(address), address).login != address.login:
                addresses[_place(address)] = replace(address, login=None)
        separate = [*(one for one in separate if one not in sharing), Output((), route, output.kind, tuple(addresses.values()))]
    return tuple(separate)


def shared_address_sentences(outputs: Sequence[Output], lines_by_route: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield a sentence for each address at which one output can hide the loss of another, or whose login the lab cannot check."""
    pairs = pairs_with_same_lines(outputs, lines_by_route)
    hiding = {place for one, other in pairs for place in {*map(_place, one.addresses)} & {*map(_place, other.addresses)}}
    addresses = [address for output in outputs for address in output.addresses]
    for place in (place for place, count in Counter(map(_place, addresses)).items() if count > 1):
        logins = {address.login for address in addresses if _place(address) == place}
        hides = " If they get the same lines, one hides the other's loss; for the test, give them different host names."
        if limits := hides * (place in hiding) + " Their logins differ, so the lab demands none." * (len(logins) > 1):
            yield f"Several outputs write to {place}, so they are counted together.{limits}"


def _place(address: HttpAddress | BrokerAddress) -> str:
    return f"{address.host}:{address.port}"
