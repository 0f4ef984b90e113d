"""Takes the requests of the APIs that need no state: Splunk's HTTP Event Collector, JSON over HTTP, and the Collector's exporter."""

from lab.logs.destinations.receiver.messages import Answer, BadRequest, Request, json_values, protobuf_children, to_json

GRPC_MESSAGE_BYTES_MAX = 4 * 2**20
"""This is the default of gRPC, and so of the Collector."""
GRPC_RESOURCE_EXHAUSTED = 8


def take_json(request: Request) -> Answer:
    """Take JSON values, or else lines of text, at any path. The team's server is unknown, so no format is rejected."""
    try:
        records = [to_json(value) for value in json_values(request.body)]
    except BadRequest:
        records = request.body.splitlines()
    return Answer(200, b"{}", records)


def take_splunk(request: Request) -> Answer:
    """Take events or raw lines. As in Splunk, the events before an invalid one are kept, and the answer has its position."""
    if request.method in ("GET", "HEAD", "OPTIONS"):
        return _splunk_answer(200, "HEC is healthy", 17, [])
    if request.path.rstrip("/").endswith("/ack"):
        return _splunk_answer(400, "ACK is disabled", 14, [])
    if not request.body.strip():
        return _splunk_answer(400, "No data", 5, [])
    if "/raw" in request.path:
        return _splunk_answer(200, "Success", 0, request.body.splitlines())
    return _take_events(request.body)


def _take_events(body: bytes) -> Answer:
    records: list[bytes] = []
    try:
        for event in json_values(body):
            if not isinstance(event, dict) or not event.keys() & {"event", "fields"}:  # A metric has only fields.
                return _splunk_answer(400, "Event field is required", 12, records)
            if event.get("event") == "":
                return _splunk_answer(400, "Event field cannot be blank", 13, records)
            records.append(to_json(event))
    except BadRequest:
        return _splunk_answer(400, "Invalid data format", 6, records)
    return _splunk_answer(200, "Success", 0, records)


def _splunk_answer(status: int, text: str, code: int, records: list[bytes]) -> Answer:
    position = {"invalid-event-number": len(records)} if code in (6, 12, 13) else {}
    return Answer(status, to_json({"text": text, "code": code, **position}), records)


def reject_grpc_message(request: Request) -> Answer:
    """Answer as the Collector does to a message that is too large as it was sent."""
    message = f"grpc: received message larger than max ({int.from_bytes(request.body[1:5])} vs. {GRPC_MESSAGE_BYTES_MAX})"
    headers = {"grpc-status": str(GRPC_RESOURCE_EXHAUSTED), "grpc-message": message}
    return Answer(200, rejected={"batch-size": 1}, content_type="application/grpc", headers=headers, error=message)


def take_otlp(request: Request) -> Answer:
    """Take the log records that the lab's Collector has accepted. It answers the shipper only after this answer."""
    scopes = (scope for resource in protobuf_children(request.body, 1) for scope in protobuf_children(resource, 2))
    return Answer(200, b"", [record for scope in scopes for record in protobuf_children(scope, 2)], content_type="application/x-protobuf")
