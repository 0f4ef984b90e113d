"""Writes HAProxy's config. It has a frontend for each address, so the port tells which output has sent a request."""

import hashlib
from collections.abc import Iterator, Mapping, Sequence

from lab.logs.destinations.http_servers.plan import Frontend, ServerPlan
from lab.logs.destinations.receiver.apis import GRPC_MESSAGE_BYTES_MAX
from lab.logs.destinations.receiver.observations import UNKNOWN_NODE
from lab.logs.destinations.receiver.server import (
    FAULT_HEADER,
    LOOPBACK,
    NO_FAULT,
    NODE_HEADER,
    OUTPUT_HEADER,
    STATUSES,
    TOO_LARGE,
    WRONG_LOGIN,
)

CONFIG_FILE, FAULTS_MAP = "haproxy.cfg", "faults.map"

# The proxy never repeats a request and outwaits every scenario, so that all retries and time-outs are the shipper's own.
# Each Fluent Bit can keep over 100 idle connections, and one that the proxy has not accepted hangs. Requests therefore queue instead.
_COMMON = """\
global
  maxconn 8000
  no strict-limits
  nbthread 1
  stats socket ipv4@{loopback}:{admin} level admin
defaults
  mode http
  retries 0
  timeout connect 1m
  timeout queue 1h
  timeout client 1h
  timeout server 1h
frontend health
  bind {address}:{health}
  http-request return status 200 content-type application/json string {{}}
backend receiver
  server receiver {loopback}:{receiver} maxconn 64
"""


def proxy_files(plan: ServerPlan, sources: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Return the config with its maps and certificates, by file name. `sources` has the addresses and ranges of each node."""
    layout = plan.layout
    lines = [_COMMON.format(loopback=LOOPBACK, address=layout.address, **layout.ports)]
    for (number, node), port in plan.collector_ports(sources).items():
        server = f"server collector {LOOPBACK}:{port}{' proto h2' if plan.otlp_outputs[number] == 'grpc' else ''}"
        lines.append(f"backend collector{number}-{node}\n  {server}\n")
    lines += ("\n  ".join(_frontend(plan, frontend)) + "\n" for frontend in plan.frontends)
    files = {
        CONFIG_FILE: "".join(lines),
        "nodes.map": "".join(f"{source} {node}\n" for node, own in sources.items() for source in own),
        FAULTS_MAP: "".join(f"{node} {NO_FAULT}\n" for node in sources),
    }
    for number, (deployment, _) in enumerate(plan.outputs):
        if pem := deployment.certificate:
            files |= {f"server{number}.pem": f"{pem.certificate.strip()}\n{pem.key.strip()}\n", f"ca{number}.pem": pem.ca}
    return files


def _frontend(plan: ServerPlan, frontend: Frontend) -> Iterator[str]:
    layout, number, address = plan.layout, frontend.output, frontend.address
    kind, otlp = plan.outputs[number][1].kind, plan.otlp_outputs.get(number)
    tls = f" ssl crt {layout.config}/server{number}.pem alpn {'h2,' if otlp else ''}http/1.1" if address.tls else ""
    verify = f" ca-file {layout.config}/ca{number}.pem verify required" if address.tls and address.client_certificate else ""
    yield f"frontend port{frontend.port}"
    yield f"bind {layout.address}:{frontend.port}{tls}{verify}"
    # The log has only the rejections that the receiver does not see: failed handshakes, invalid requests, and those of the Collector.
    yield f"log {LOOPBACK}:{layout.ports['log']} format raw local0 info"
    yield "option dontlognull"
    hint = "TLS reports: %[fc_err_str] %[ssl_fc_err_str]" if address.tls else "the lab serves this address without TLS"
    yield f'error-log-format "{number} - - a connection brought no valid HTTP request; {hint}"'
    yield f'log-format "{number} %[var(txn.node)] %[var(txn.grpc)] %HM %HP got the status %ST %[var(txn.message)]"'
    yield "http-request set-log-level silent"
    yield f"http-request set-var(txn.node) src,map_ip({layout.config}/nodes.map,{UNKNOWN_NODE})"
    yield f"http-request set-var(txn.fault) var(txn.node),map({layout.config}/{FAULTS_MAP},{NO_FAULT})"
    if address.login:
        # A hash needs no quoting, whatever characters the password has. Splunk's health check needs no token.
        name, digest = address.login[0], hashlib.sha256(address.login[1].strip().encode()).hexdigest().upper()
        exempt = " || METH_GET" if kind == "splunk" else ""
        yield f"http-request set-var(txn.fault) str({WRONG_LOGIN}) unless {{ req.fhdr({name}),sha2(256),hex -m str {digest} }}{exempt}"
    is_rejected = f"{{ var(txn.fault) -m str {' '.join([*STATUSES, TOO_LARGE])} }}"
    if otlp == "grpc":
        # The Collector resets the stream of a message whose stated length is too large, and HAProxy then often loses its answer.
        # The receiver gives the same answer after the upload. The Collector still rejects what is too large after decompression.
        yield "http-request wait-for-body time 1h at-least 5"
        is_too_large = f"{{ req.body,bytes(1,4),hex,hex2i gt {GRPC_MESSAGE_BYTES_MAX} }}"
        yield f"http-request set-var(txn.fault) str({TOO_LARGE}) if {is_too_large} !{is_rejected}"
    yield f"http-request set-header {OUTPUT_HEADER} {number}"
    yield f"http-request set-header {NODE_HEADER} %[var(txn.node)]"
    yield f"http-request set-header {FAULT_HEADER} %[var(txn.fault)]"
    if otlp == "http":  # The team's server may have any path.
        for signal in ("metrics", "traces"):
            yield f"http-request set-path /v1/{signal} if {{ path_end /v1/{signal} }}"
        yield "http-request set-path /v1/logs unless { path /v1/metrics /v1/traces }"
    if otlp:
        yield "http-response set-var(txn.grpc) res.hdr(grpc-status)"
        yield "http-response set-var(txn.message) res.fhdr(grpc-message)"
        yield f"http-response set-log-level info if !{is_rejected} {{ status ge 400 }} || !{is_rejected} {{ var(txn.grpc) -m int gt 0 }}"
        yield f"use_backend collector{number}-%[var(txn.node)] unless {is_rejected}"
    yield "default_backend receiver"
