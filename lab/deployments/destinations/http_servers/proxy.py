"""Writes the config of HAProxy, which stands in front of all HTTP and gRPC servers.

Each address of an output has its own frontend. For each request, the frontend looks up the sending
node and that node's injected fault in two maps, checks the login, and passes the results on in
headers. HAProxy rejects no valid request itself. It leaves that to the *receiver*, the lab's own
server behind it, which counts the rejections. A frontend's rules share these variables:

    txn.node     the sending node, such as "worker2"
    txn.fault    how the receiver must reject the request, such as "503", or "none"
    txn.grpc     the Collector's gRPC status, with its text in txn.message

In HAProxy, a condition is written in braces, which an f-string doubles. Conditions in a row must
all hold, and `!` negates one.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence

from lab.deployments.destinations.http_servers.plan import Frontend, Layout, ServerPlan
from lab.deployments.destinations.receiver.apis import GRPC_MESSAGE_BYTES_MAX
from lab.deployments.destinations.receiver.settings import (
    FAULT_HEADER,
    LOOPBACK,
    NO_FAULT,
    NODE_HEADER,
    OUTPUT_HEADER,
    STATUS_BY_FAULT,
    TOO_LARGE,
    UNKNOWN_NODE,
    WRONG_LOGIN,
)

CONFIG_FILE = "haproxy.cfg"
FAULTS_MAP = "faults.map"
_NODES_MAP = "nodes.map"

# The proxy never retries, and outwaits any scenario, so retries and time-outs are the shipper's.
# Each Fluent Bit can keep over 100 idle connections, and a connection that the proxy has not
# accepted hangs. So the proxy accepts many connections, and requests queue instead.
# The receiver uses the admin socket to update the map of faults.
_COMMON_SECTIONS = """\
global
  maxconn 8000
  no strict-limits
  nbthread 1
  stats socket ipv4@{loopback}:{admin_port} level admin
defaults
  mode http
  retries 0
  timeout connect 1m
  timeout queue 1h
  timeout client 1h
  timeout server 1h
frontend health
  bind {address}:{health_port}
  http-request return status 200 content-type application/json string {{}}
backend receiver
  server receiver {loopback}:{receiver_port} maxconn 64
"""
_REJECTING_FAULTS = " ".join([*STATUS_BY_FAULT, TOO_LARGE])
_IS_REJECTED = f"{{ var(txn.fault) -m str {_REJECTING_FAULTS} }}"
"""This condition of HAProxy holds if the receiver will reject the whole request."""
_CERTIFICATE_FILE = "server{output_number}.pem"
_CA_FILE = "ca{output_number}.pem"


def proxy_files(plan: ServerPlan, sources: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Return the config with its maps and certificates, by file name.

    `sources` has the addresses and ranges from which each node's requests come.
    """
    node_lines = []
    for node, addresses in sources.items():
        node_lines += [f"{address} {node}\n" for address in addresses]
    files = {
        CONFIG_FILE: "".join(_config_sections(plan, list(sources))),
        _NODES_MAP: "".join(node_lines),
        FAULTS_MAP: "".join(f"{node} {NO_FAULT}\n" for node in sources),
    }

    for output_number, (deployment, _) in enumerate(plan.outputs):
        if pem := deployment.certificate:
            certificate_and_key = f"{pem.certificate.strip()}\n{pem.key.strip()}\n"
            files[_CERTIFICATE_FILE.format(output_number=output_number)] = certificate_and_key
            files[_CA_FILE.format(output_number=output_number)] = pem.ca
    return files


def _config_sections(plan: ServerPlan, nodes: Sequence[str]) -> Iterator[str]:
    layout = plan.layout
    yield _COMMON_SECTIONS.format(
        loopback=LOOPBACK,
        address=layout.address,
        admin_port=layout.ports["admin"],
        health_port=layout.ports["health"],
        receiver_port=layout.ports["receiver"],
    )

    for (output_number, node), port in plan.collector_ports(nodes).items():
        server = f"server collector {LOOPBACK}:{port}"
        if plan.otlp_outputs[output_number] == "grpc":
            server += " proto h2"
        yield f"backend collector{output_number}-{node}\n  {server}\n"

    for frontend in plan.frontends:
        yield "\n  ".join(_frontend_lines(plan, frontend)) + "\n"


def _frontend_lines(plan: ServerPlan, frontend: Frontend) -> Iterator[str]:
    output_number = frontend.output_number
    kind = plan.outputs[output_number].output.kind
    is_otlp = output_number in plan.otlp_outputs

    yield f"frontend port{frontend.port}"
    yield _bind_line(plan.layout, frontend, offers_http2=is_otlp)
    yield from _log_lines(plan.layout, frontend)
    yield from _fault_lines(plan.layout, frontend, kind)

    yield f"http-request set-header {OUTPUT_HEADER} {output_number}"
    yield f"http-request set-header {NODE_HEADER} %[var(txn.node)]"
    yield f"http-request set-header {FAULT_HEADER} %[var(txn.fault)]"

    if kind == "otlp-http":
        # The user's real server may have any path, but the Collector has only the standard ones.
        for signal in ("metrics", "traces"):
            yield f"http-request set-path /v1/{signal} if {{ path_end /v1/{signal} }}"
        yield "http-request set-path /v1/logs unless { path /v1/metrics /v1/traces }"
    if is_otlp:
        yield from _collector_lines(output_number)
    yield "default_backend receiver"


def _bind_line(layout: Layout, frontend: Frontend, *, offers_http2: bool) -> str:
    line = f"bind {layout.address}:{frontend.port}"
    if frontend.address.tls:
        protocols = "h2,http/1.1" if offers_http2 else "http/1.1"
        certificate = _CERTIFICATE_FILE.format(output_number=frontend.output_number)
        line += f" ssl crt {layout.config}/{certificate} alpn {protocols}"
        if frontend.address.client_certificate:
            ca = _CA_FILE.format(output_number=frontend.output_number)
            line += f" ca-file {layout.config}/{ca} verify required"
    return line


def _log_lines(layout: Layout, frontend: Frontend) -> Iterator[str]:
    """Log only the rejections that the receiver does not see, in the format that it parses.

    These are failed handshakes, invalid requests, and the rejections of the Collector. A line has
    the form OUTPUT NODE GRPC_STATUS DESCRIPTION, with "-" for a part that is missing:

        0 worker2 - POST /v1/logs got the status 400 -
    """
    output_number = frontend.output_number
    if frontend.address.tls:
        hint = "TLS reports: %[fc_err_str] %[ssl_fc_err_str]"
    else:
        hint = "the lab serves this address without TLS"
    no_request = f"a connection brought no valid HTTP request; {hint}"
    description = "%HM %HP got the status %ST %[var(txn.message)]"  # method, path and status

    yield f"log {LOOPBACK}:{layout.ports['log']} format raw local0 info"
    yield "option dontlognull"
    yield f'error-log-format "{output_number} - - {no_request}"'
    yield f'log-format "{output_number} %[var(txn.node)] %[var(txn.grpc)] {description}"'
    yield "http-request set-log-level silent"  # `_collector_lines` makes the exceptions.


def _fault_lines(layout: Layout, frontend: Frontend, kind: str) -> Iterator[str]:
    """Set txn.node to the sending node, and txn.fault to the way to reject the request, if any."""
    # The maps have lines such as "198.19.1.0/24 worker" and "worker 503".
    nodes_map = f"{layout.config}/{_NODES_MAP}"
    faults_map = f"{layout.config}/{FAULTS_MAP}"
    yield f"http-request set-var(txn.node) src,map_ip({nodes_map},{UNKNOWN_NODE})"
    yield f"http-request set-var(txn.fault) var(txn.node),map({faults_map},{NO_FAULT})"

    # A wrong login overrides an injected fault, and both override the check of the size.
    if frontend.address.login:
        # Splunk's health check needs no token.
        yield _login_check(*frontend.address.login, exempts_get=kind == "splunk")
    if kind == "otlp-grpc":
        yield from _grpc_size_check()


def _login_check(header: str, value: str, *, exempts_get: bool) -> str:
    """Return the rule that marks a request as a wrong login unless it has this header."""
    # A hash needs no quoting, whatever characters the password has.
    digest = hashlib.sha256(value.strip().encode()).hexdigest().upper()
    is_allowed = f"{{ req.fhdr({header}),sha2(256),hex -m str {digest} }}"
    if exempts_get:
        is_allowed += " || METH_GET"
    return f"http-request set-var(txn.fault) str({WRONG_LOGIN}) unless {is_allowed}"


def _grpc_size_check() -> Iterator[str]:
    """Divert a gRPC message to the receiver if its stated length exceeds the limit.

    The Collector would reset the stream, and HAProxy then often loses its answer. The receiver
    gives the same answer after the upload. The Collector still rejects what is too large after
    decompression.
    """
    # A message starts with one byte of flags and four bytes of length.
    is_too_large = f"{{ req.body,bytes(1,4),hex,hex2i gt {GRPC_MESSAGE_BYTES_MAX} }}"
    yield "http-request wait-for-body time 1h at-least 5"
    yield f"http-request set-var(txn.fault) str({TOO_LARGE}) if {is_too_large} !{_IS_REJECTED}"


def _collector_lines(output_number: int) -> Iterator[str]:
    """Send the requests without a fault to the Collector, and log those that it rejects."""
    http_failed = f"!{_IS_REJECTED} {{ status ge 400 }}"
    grpc_failed = f"!{_IS_REJECTED} {{ var(txn.grpc) -m int gt 0 }}"
    yield "http-response set-var(txn.grpc) res.hdr(grpc-status)"
    yield "http-response set-var(txn.message) res.fhdr(grpc-message)"
    yield f"http-response set-log-level info if {http_failed} || {grpc_failed}"
    yield f"use_backend collector{output_number}-%[var(txn.node)] unless {_IS_REJECTED}"
