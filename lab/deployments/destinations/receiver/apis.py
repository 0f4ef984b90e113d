"""Answers the requests of the APIs that need no state.

These are JSON over HTTP, Splunk's HTTP Event Collector, and OTLP as the lab's Collector forwards
it. Each function splits a request into its *records*, the log entries that the lab will count.
"""

from lab.deployments.destinations.receiver import protobuf
from lab.deployments.destinations.receiver.decoding import json_values
from lab.deployments.destinations.receiver.messages import BadRequest, Reply, Request, to_json

GRPC_MESSAGE_BYTES_MAX = 4 * 2**20
"""This is the default of gRPC, and so of the Collector."""
GRPC_RESOURCE_EXHAUSTED = 8

# These are the numbers of the nested protobuf fields in an OTLP request.
_RESOURCE_LOGS = 1
_SCOPE_LOGS = 2
_LOG_RECORDS = 2


def answer_json(request: Request) -> Reply:
    """Accept JSON values, or else lines of text. The user's real server could be anything."""
    try:
        records = [to_json(value) for value in json_values(request.body)]
    except BadRequest:
        records = request.body.splitlines()
    return Reply(200, b"{}", records=records)


def answer_splunk(request: Request) -> Reply:
    """Take events or raw lines, and answer with Splunk's own texts and codes."""
    if request.method in ("GET", "HEAD", "OPTIONS"):
        return Reply(200, _splunk_body("HEC is healthy", code=17))
    if request.path.rstrip("/").endswith("/ack"):
        return Reply(400, _splunk_body("ACK is disabled", code=14))
    if not request.body.strip():
        return Reply(400, _splunk_body("No data", code=5))
    if "/raw" in request.path:
        return _splunk_success(request.body.splitlines())
    return _answer_splunk_events(request.body)


def _answer_splunk_events(body: bytes) -> Reply:
    records: list[bytes] = []
    try:
        for event in json_values(body):
            # A metric is valid with "fields" and without "event".
            if not isinstance(event, dict) or not event.keys() & {"event", "fields"}:
                return _invalid_event("Event field is required", code=12, earlier_records=records)
            if event.get("event") == "":
                return _invalid_event(
                    "Event field cannot be blank", code=13, earlier_records=records
                )
            records.append(to_json(event))
    except BadRequest:
        return _invalid_event("Invalid data format", code=6, earlier_records=records)
    return _splunk_success(records)


def _splunk_body(text: str, code: int) -> bytes:
    return to_json({"text": text, "code": code})


def _splunk_success(records: list[bytes]) -> Reply:
    return Reply(200, _splunk_body("Success", code=0), records=records)


def _invalid_event(text: str, code: int, earlier_records: list[bytes]) -> Reply:
    """Keep the events before an invalid one, and name its position, as Splunk does."""
    body = {"text": text, "code": code, "invalid-event-number": len(earlier_records)}
    return Reply(400, to_json(body), records=earlier_records)


def answer_otlp(request: Request) -> Reply:
    """Take the records that the lab's Collector forwards before it answers the shipper."""
    records = []
    for resource in protobuf.children(request.body, _RESOURCE_LOGS):
        for scope in protobuf.children(resource, _SCOPE_LOGS):
            records += protobuf.children(scope, _LOG_RECORDS)
    return Reply(200, b"", records=records, content_type="application/x-protobuf")


def reject_grpc_message(request: Request) -> Reply:
    """Answer as the Collector does to a message that is too large even before decompression."""
    stated_bytes = int.from_bytes(request.body[1:5])  # The length follows one byte of flags.
    error = f"grpc: received message larger than max ({stated_bytes} vs. {GRPC_MESSAGE_BYTES_MAX})"
    return Reply(
        200,  # gRPC reports its errors in headers.
        rejected={"batch-size": 1},
        content_type="application/grpc",
        headers={"grpc-status": str(GRPC_RESOURCE_EXHAUSTED), "grpc-message": error},
        error=error,
    )
