"""Checks a config's HTTP and gRPC outputs, and merges those whose lines cannot be told apart.

The lab's servers know an output only by its *endpoint*, which is `host:port`. Outputs with a common
endpoint are therefore counted as one. `lab.deployments.topics` does the same for Kafka outputs.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from lab.core.errors import Refused
from lab.deployments.deployment import BrokerAddress, HttpAddress, Output
from lab.deployments.topics import merged_route, pairs_with_same_lines


def check_addresses(
    label: str, outputs: Sequence[Output], brokers: Sequence[BrokerAddress]
) -> None:
    """Refuse outputs that expect different servers at one address. `label` names the input."""
    protocol_by_endpoint = {_endpoint(broker): "kafka" for broker in brokers}
    for output in outputs:
        for address in output.addresses:
            endpoint = _endpoint(address)
            protocol = f"{output.kind} with {_describe_security(address)}"
            earlier = protocol_by_endpoint.setdefault(endpoint, protocol)
            if earlier != protocol:
                raise Refused(
                    f"use {label}",
                    f"its outputs use both {earlier} and {protocol} at {endpoint}",
                    "give all outputs to one address the same protocol and TLS settings, "
                    "or for the test different host names",
                )


def _describe_security(address: HttpAddress) -> str:
    if address.client_certificate:
        return "TLS and a client certificate"
    return "TLS" if address.tls else "no TLS"


def merge_http_outputs(
    outputs: Sequence[Output], *, load_balanced: bool = False
) -> tuple[Output, ...]:
    """Merge the outputs that share an endpoint, so that each result can be counted by itself.

    For example, outputs to `a:80`, to `b:80`, and to both become one output. If the outputs are
    `load_balanced`, each line goes to only one of them, so all outputs of a kind are merged.
    """

    def are_inseparable(first: Output, second: Output) -> bool:
        take_turns = load_balanced and first.kind == second.kind
        return take_turns or bool(_endpoints(first) & _endpoints(second))

    merged: list[Output] = []
    for output in outputs:
        group = [other for other in merged if are_inseparable(other, output)]
        merged = [other for other in merged if other not in group]
        merged.append(_merge([*group, output]))
    return tuple(merged)


def _merge(outputs: Sequence[Output]) -> Output:
    """Return one output with each endpoint once, without a login if the outputs' logins differ."""
    kept = []
    for addresses in _addresses_by_endpoint(outputs).values():
        first = addresses[0]
        kept.append(replace(first, login=None) if _have_different_logins(addresses) else first)

    kind = outputs[-1].kind
    return Output(topics=(), route=merged_route(outputs), kind=kind, addresses=tuple(kept))


def _have_different_logins(addresses: Sequence[HttpAddress]) -> bool:
    return len({address.login for address in addresses}) > 1


def shared_address_sentences(
    outputs: Sequence[Output], sources_by_route: Mapping[str, Sequence[str]]
) -> Iterator[str]:
    """Yield a note for each endpoint where one output can hide another's loss, or logins differ.

    `sources_by_route` has patterns for the lines of each output's `route`, such as
    `{"kube.*": ["kube.*"]}`. Outputs whose patterns overlap can get the same line.
    """
    can_hide_loss = set()
    for first, second in pairs_with_same_lines(outputs, sources_by_route):
        can_hide_loss |= _endpoints(first) & _endpoints(second)

    for endpoint, addresses in _addresses_by_endpoint(outputs).items():
        caveats = ""
        if endpoint in can_hide_loss:
            caveats += (
                " If they get the same lines, one hides the other's loss; "
                "for the test, give them different host names."
            )
        if _have_different_logins(addresses):
            caveats += " Their logins differ, so the lab demands none."
        if caveats:
            yield f"Several outputs write to {endpoint}, so they are counted together.{caveats}"


def _addresses_by_endpoint(outputs: Sequence[Output]) -> dict[str, list[HttpAddress]]:
    by_endpoint: dict[str, list[HttpAddress]] = {}
    for output in outputs:
        for address in output.addresses:
            by_endpoint.setdefault(_endpoint(address), []).append(address)
    return by_endpoint


def _endpoints(output: Output) -> set[str]:
    return {_endpoint(address) for address in output.addresses}


def _endpoint(address: HttpAddress | BrokerAddress) -> str:
    return f"{address.host}:{address.port}"
