"""Passes each shipper's request to the API of its output, and hands the stored lines to the lab.

An `output` is the number of one output of a shipper, such as its output to Loki. A `fault` is the
instruction of the proxy in front of the receiver: "none", or a way to reject the request, such as
"503". `server.py` has the HTTP servers that call this module.
"""

# The lab bans the functions of `time` in favour of its Clock, but this pod has only this package.
# ruff: noqa: TID251

import socket
import time
from collections.abc import Callable
from dataclasses import replace

from lab.deployments.destinations.receiver import apis
from lab.deployments.destinations.receiver.bulk import BulkApi
from lab.deployments.destinations.receiver.decoding import decompress
from lab.deployments.destinations.receiver.loki import Loki
from lab.deployments.destinations.receiver.messages import BadRequest, Reply, Request, to_json
from lab.deployments.destinations.receiver.observations import Observations
from lab.deployments.destinations.receiver.opensearch import OpenSearch, OpenSearchFailed
from lab.deployments.destinations.receiver.settings import (
    LOOPBACK,
    NO_FAULT,
    REJECT_HALF,
    STATUS_BY_FAULT,
    TOO_LARGE,
    ReceiverSettings,
)
from lab.deployments.destinations.receiver.spool import Spool


class Receiver:
    """Answers the requests of the shippers and of the lab."""

    def __init__(self, settings: ReceiverSettings, now_s: Callable[[], float] = time.time) -> None:
        self._settings = settings
        self._spool = Spool()
        self._opensearch = OpenSearch(settings.ports["opensearch"])
        self._opensearch_failure = ""  # A failed write sets this message, and it stays.
        self.observations = Observations(len(settings.output_kinds))

        self._loki_apis: dict[int, Loki] = {}
        self._bulk_apis: dict[int, BulkApi] = {}
        for output, kind in enumerate(settings.output_kinds):
            if kind == "loki":
                self._loki_apis[output] = Loki(now_s)
            elif kind == "opensearch":
                self._bulk_apis[output] = BulkApi(self._opensearch, output)

    def answer_shipper(
        self, output: int, request: Request, encoding: str = "", fault: str = NO_FAULT
    ) -> Reply:
        """Answer an output's request, whose body is still encoded, and keep its records."""
        if fault in STATUS_BY_FAULT:
            reply = _fault_reply(request, fault)
        else:
            reply = self._decode_and_answer(output, request, encoding, fault)

        self._spool.add(output, reply.records)
        self.observations.count_rejections(output, request.node, reply.rejected)
        if reply.error or reply.status >= 400:
            text = reply.error or reply.body.decode(errors="replace")
            description = f"{request.method} {request.path} got the status {reply.status}; {text}"
            self.observations.keep_first_rejection(output, description)
        return reply

    def reject_unread_body(self, output: int, node: str, error: BadRequest) -> Reply:
        """Answer a request whose body is incomplete, or too large to read."""
        reply = _bad_request_reply(error)
        self.observations.count_rejections(output, node, reply.rejected)
        message = f"a request got the status {error.status}; {error}"
        self.observations.keep_first_rejection(output, message)
        return reply

    def _decode_and_answer(self, output: int, request: Request, encoding: str, fault: str) -> Reply:
        # The Loki API always decompresses protobuf as Snappy, whether a shipper says so or not.
        if output in self._loki_apis and encoding == "snappy":
            encoding = ""

        try:
            body = decompress(request.body, encoding)
            decoded = replace(request, body=body, sent_bytes=len(request.body))
            reply = self._ask_api(output, decoded, fault)
        except BadRequest as error:
            return _bad_request_reply(error)
        except OpenSearchFailed as error:
            self._opensearch_failure = str(error)
            return Reply(503, to_json({"error": str(error)}))

        # The lab later checks that each pod's lines came from the pod's own node.
        sent_lines = b"\0".join(reply.offered) or body
        self.observations.record_sender(output, request.node, sent_lines)
        return reply

    def _ask_api(self, output: int, request: Request, fault: str) -> Reply:
        if fault == TOO_LARGE:
            return apis.reject_grpc_message(request)

        match self._settings.output_kinds[output]:
            case "opensearch":
                api = self._bulk_apis[output]
                return api.answer(request, reject_half=fault == REJECT_HALF)
            case "loki":
                return self._loki_apis[output].answer(request)
            case "splunk":
                return apis.answer_splunk(request)
            case "json":
                return apis.answer_json(request)
            case _:  # The Collector forwards both "otlp-grpc" and "otlp-http" in the same form.
                return apis.answer_otlp(request)

    def answer_lab(self, path: str) -> Reply:
        """Answer /rejections, /ready, or /batches/N, which asks for the batches after number N."""
        if path == "/rejections":
            return Reply(200, to_json({"rejections": self.observations.rejection_counts()}))

        # After a server has failed, a count would blame the shipper, so the lab gets none.
        if problem := self._probe_other_servers() or self._opensearch_failure:
            return Reply(503, to_json({"message": problem}))

        try:
            return self._answer_ready() if path == "/ready" else self._answer_batches(path)
        except OpenSearchFailed as error:
            return Reply(503, to_json({"message": str(error)}))

    def _answer_ready(self) -> Reply:
        if self._bulk_apis:
            self._opensearch.prepare()
        return Reply(200, b"{}")

    def _answer_batches(self, path: str) -> Reply:
        has_more_documents = self._opensearch.copy_page_to(self._spool)
        batches, has_more_batches = self._spool.acknowledge_and_read(
            after=int(path.removeprefix("/batches/"))
        )
        page = {
            "batches": batches,
            "more": has_more_documents or has_more_batches,
            "outputs": self.observations.output_summaries(),
        }
        return Reply(200, to_json(page))

    def _probe_other_servers(self) -> str | None:
        """Connect to the pod's other programs. Say which one is not running, or return None."""
        for name, port in self._settings.probed_ports.items():
            try:
                socket.create_connection((LOOPBACK, port), timeout=0.2).close()
            except ConnectionRefusedError:
                return f"{name} is not running"
            except OSError:  # The program is busy or frozen.
                continue
        return None


def _fault_reply(request: Request, fault: str) -> Reply:
    status = STATUS_BY_FAULT[fault]
    if status == 401:
        message = "the login is not accepted"
    else:
        message = "the lab rejects this request for a while"

    # Only a request that can carry lines counts as rejected.
    rejected = {fault: 1 if request.method in ("POST", "PUT") else 0}
    return Reply(status, to_json({"error": message}), rejected=rejected)


def _bad_request_reply(error: BadRequest) -> Reply:
    """Return the reply to an invalid request. Only one that is too large counts as a rejection."""
    rejected = {"batch-size": 1 if error.status == 413 else 0}
    return Reply(error.status, to_json({"error": str(error)}), rejected=rejected)
