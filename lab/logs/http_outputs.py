"""Checks a config's HTTP and gRPC outputs, and merges those whose lines cannot be told apart.

The lab's servers know an output only by its *endpoint*, which is `host:port`. Outputs with a common
endpoint are therefore counted as one. `lab.logs.topics` does the same for Kafka outputs.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from lab.core.errors import Refused
from lab.logs.deployment import BrokerAddress, HttpAddress, Output
from lab.logs.topics import merged_route, pairs_with_same_lines


def check_addresses(
    label: str, outputs: Sequence[Output], brokers: Sequence[BrokerAddress]
) -> None:
    """Refuse outputs that expect different servers at one address. `label` names the input."""
    use_by_endpoint = {_endpoint(broker): "kafka" for broker in brokers}
    for output in outputs:
        for address in output.addresses:
            endpoint = _endpoint(address)
            use = f"{output.kind} with {_describe_security(address)}"
            earlier_use = use_by_endpoint.setdefault(endpoint, use)
            if earlier_use != use:
                raise Refused(
                    f"use {label}",
                    f"its outputs use both {earlier_use} and {use} at {endpoint}",
                    "give all outputs to one address the same protocol and TLS settings, "
                    "or for the test different host names",
                )


def _describe_security(address: HttpAddress) -> str:
    if address.client_certificate:
        return "TLS and a client certificate"
    return "TLS" if address.tls else "no TLS"


def separate_http_outputs(
    outputs: Sequence[Output], *, share_lines: bool = False
) -> tuple[Output, ...]:
    """Return outputs that can be counted separately, by merging those that share an endpoint.

    For example, outputs to `a:80`, to `b:80`, and to both become one output. With `share_lines`,
    the config gives each line to only one output, so all outputs of a kind are merged.
    """
    separate: list[Output] = []
    for output in outputs:
        inseparable = []
        for earlier in separate:
            takes_turns = share_lines and earlier.kind == output.kind
            if takes_turns or _endpoints(earlier) & _endpoints(output):
                inseparable.append(earlier)

        group = [*inseparable, output]
        addresses = _merged_addresses(group)
        separate = [earlier for earlier in separate if earlier not in inseparable]
        separate.append(Output((), merged_route(group), output.kind, addresses))
    return tuple(separate)


def _merged_addresses(outputs: Sequence[Output]) -> tuple[HttpAddress, ...]:
    """Return one address for each endpoint, without a login if the outputs' logins differ."""
    merged = []
    for addresses in _addresses_by_endpoint(outputs).values():
        kept = addresses[0]
        for address in addresses:
            if address.login != kept.login:
                kept = replace(address, login=None)
        merged.append(kept)
    return tuple(merged)


def shared_address_sentences(
    outputs: Sequence[Output], lines_by_route: Mapping[str, Sequence[str]]
) -> Iterator[str]:
    """Yield a note for each endpoint where one output can hide another's loss, or logins differ.

    `lines_by_route` tells which outputs get the same lines; see `pairs_with_same_lines`.
    """
    can_hide_loss = set()
    for first, second in pairs_with_same_lines(outputs, lines_by_route):
        can_hide_loss |= _endpoints(first) & _endpoints(second)

    for endpoint, addresses in _addresses_by_endpoint(outputs).items():
        caveats = ""
        if endpoint in can_hide_loss:
            caveats += (
                " If they get the same lines, one hides the other's loss; "
                "for the test, give them different host names."
            )
        if len({address.login for address in addresses}) > 1:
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
