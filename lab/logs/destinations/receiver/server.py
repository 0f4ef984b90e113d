"""Runs the *receiver*, which takes the shippers' lines and keeps them until the lab counts them.

One port serves the shippers' requests, which come through HAProxy or the Collector, and another
serves the lab. Two more threads talk to that proxy: one reads its log of rejections, and one tells
it the faults that the lab has injected. An `output` is the number of one output of a shipper.
"""

# The pod has no Clock.
# ruff: noqa: TID251

import contextlib
import json
import re
import socket
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NoReturn

from lab.logs.destinations.receiver import apis
from lab.logs.destinations.receiver.bulk import BulkApi
from lab.logs.destinations.receiver.decoding import decompress, read_body
from lab.logs.destinations.receiver.loki import Loki
from lab.logs.destinations.receiver.messages import BadRequest, Reply, Request, to_json
from lab.logs.destinations.receiver.observations import Observations
from lab.logs.destinations.receiver.opensearch import OpenSearch, OpenSearchFailed
from lab.logs.destinations.receiver.settings import (
    FAULT_HEADER,
    LOOPBACK,
    NO_FAULT,
    NODE_HEADER,
    OUTPUT_HEADER,
    STATUS_BY_FAULT,
    TOO_LARGE,
    ReceiverSettings,
)
from lab.logs.destinations.receiver.spool import Spool

FAULT_POLL_S = 0.05
_LOG_ENTRY = re.compile(r"([0-9]+) (\S+) (\S+) (.*)")
"""The proxy logs a rejection as OUTPUT NODE GRPC_STATUS DESCRIPTION."""


class Receiver:
    """Answers the requests of the shippers and of the lab."""

    def __init__(self, settings: ReceiverSettings, now_s: Callable[[], float] = time.time) -> None:
        self._settings = settings
        self._spool = Spool()
        self._opensearch = OpenSearch(settings.ports["opensearch"])
        self._opensearch_failure = ""  # A failed write sets this message, and it stays.
        self.observations = Observations(len(settings.kinds))

        self._loki_apis: dict[int, Loki] = {}
        self._bulk_apis: dict[int, BulkApi] = {}
        for output, kind in enumerate(settings.kinds):
            if kind == "loki":
                self._loki_apis[output] = Loki(now_s)
            elif kind == "opensearch":
                self._bulk_apis[output] = BulkApi(self._opensearch, output)

    def answer_shipper(
        self, output: int, request: Request, encoding: str = "", fault: str = NO_FAULT
    ) -> Reply:
        """Answer an output's request, whose body is still encoded, and keep its records."""
        if fault in STATUS_BY_FAULT:
            answer = _fault_answer(request, fault)
        else:
            answer = self._decode_and_answer(output, request, encoding, fault)

        self._spool.add(output, answer.records)
        for reason, count in answer.rejected.items():
            self.observations.count_rejection(output, request.node, reason, count)
        if answer.error or answer.status >= 400:
            text = answer.error or answer.body.decode(errors="replace")
            description = f"{request.method} {request.path} got the status {answer.status}; {text}"
            self.observations.note_rejection(output, description)
        return answer

    def _decode_and_answer(self, output: int, request: Request, encoding: str, fault: str) -> Reply:
        # The Loki API always decompresses protobuf as Snappy, whether a shipper says so or not.
        if output in self._loki_apis and encoding == "snappy":
            encoding = ""

        try:
            body = decompress(request.body, encoding)
            decoded = replace(request, body=body, sent_bytes=len(request.body))
            answer = self._ask_api(output, decoded, fault)
        except BadRequest as error:
            return _bad_request_answer(error)
        except OpenSearchFailed as error:
            self._opensearch_failure = str(error)
            return Reply(503, to_json({"error": str(error)}))

        self.observations.note_sender(output, request.node, b"\0".join(answer.offered) or body)
        return answer

    def _ask_api(self, output: int, request: Request, fault: str) -> Reply:
        if fault == TOO_LARGE:
            return apis.reject_grpc_message(request)

        match self._settings.kinds[output]:
            case "opensearch":
                api = self._bulk_apis[output]
                return api.answer(request, reject_every_second=fault == "bulk-items")
            case "loki":
                return self._loki_apis[output].answer(request)
            case "splunk":
                return apis.answer_splunk(request)
            case "json":
                return apis.answer_json(request)
            case _:
                return apis.answer_otlp(request)

    def answer_lab(self, path: str) -> Reply:
        """Answer /rejections, /ready or /batches/AFTER."""
        if path == "/rejections":
            return Reply(200, to_json({"rejections": self.observations.rejections()}))

        # After a server has failed, a count would blame the shipper, so the lab gets none.
        if problem := self._probe_other_servers() or self._opensearch_failure:
            return Reply(503, to_json({"message": problem}))

        try:
            if path != "/ready":
                return self._answer_batches(path)
            if self._bulk_apis:
                self._opensearch.prepare()
        except OpenSearchFailed as error:
            return Reply(503, to_json({"message": str(error)}))
        return Reply(200, b"{}")

    def _answer_batches(self, path: str) -> Reply:
        has_more_documents = self._opensearch.read_page(self._spool)
        batches, has_more_batches = self._spool.read(after=int(path.removeprefix("/batches/")))
        page = {
            "batches": batches,
            "more": has_more_documents or has_more_batches,
            "outputs": self.observations.outputs(),
        }
        return Reply(200, to_json(page))

    def _probe_other_servers(self) -> str | None:
        """Connect to the pod's other programs. Say which one is not running, or return None."""
        for name, port in self._settings.servers.items():
            try:
                socket.create_connection((LOOPBACK, port), timeout=0.2).close()
            except ConnectionRefusedError:
                return f"{name} is not running"
            except OSError:  # The program is busy or frozen.
                continue
        return None


def _fault_answer(request: Request, fault: str) -> Reply:
    status = STATUS_BY_FAULT[fault]
    if status == 401:
        message = "the login is not accepted"
    else:
        message = "the lab rejects this request for a while"

    # Only a request that can carry lines counts as rejected.
    rejected = {fault: int(request.method in ("POST", "PUT"))}
    return Reply(status, to_json({"error": message}), rejected=rejected)


def _bad_request_answer(error: BadRequest) -> Reply:
    rejected = {"batch-size": int(error.status == 413)}
    return Reply(error.status, to_json({"error": str(error)}), rejected=rejected)


class _Handler(BaseHTTPRequestHandler):
    """Passes the requests of one connection to the receiver, and sends its answers."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def __init__(self, receiver: Receiver, for_lab: bool, *arguments: Any) -> None:
        self._receiver = receiver
        self._for_lab = for_lab
        super().__init__(*arguments)

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def _serve(self) -> None:
        answer = self._receiver.answer_lab(self.path) if self._for_lab else self._answer_shipper()

        self.send_response(answer.status)
        self.send_header("Content-Type", answer.content_type)
        # Elastic's clients refuse a server without this header.
        self.send_header("X-Elastic-Product", "Elasticsearch")
        for name, value in answer.headers.items():
            self.send_header(name, value)
        if answer.status == 401:
            self.send_header("WWW-Authenticate", 'Basic realm="lab"')
        if answer.status != 204:
            self.send_header("Content-Length", str(len(answer.body)))
        if self.close_connection:
            self.send_header("Connection", "close")
        self.end_headers()

        if self.command != "HEAD":
            self.wfile.write(answer.body)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = _serve  # noqa: N815

    def _answer_shipper(self) -> Reply:
        header = self.headers.get
        output = int(header(OUTPUT_HEADER, "0"))
        node = header(NODE_HEADER, "")
        try:
            body = read_body(
                self.rfile, header("Content-Length", ""), header("Transfer-Encoding", "")
            )
        except BadRequest as error:
            return self._reject_unread_body(output, node, error)

        path = self.path.partition("?")[0]
        request = Request(self.command, path, body, header("Content-Type", "").lower(), node=node)
        encoding = header("Content-Encoding", "").lower()
        fault = header(FAULT_HEADER, NO_FAULT)
        return self._receiver.answer_shipper(output, request, encoding, fault)

    def _reject_unread_body(self, output: int, node: str, error: BadRequest) -> Reply:
        self.close_connection = True
        answer = _bad_request_answer(error)

        observations = self._receiver.observations
        observations.count_rejection(output, node, "batch-size", answer.rejected["batch-size"])
        observations.note_rejection(output, f"a request got the status {error.status}; {error}")
        return answer

    def log_message(self, *_: Any) -> None:
        """Log nothing, because a shipper on the core node would ship these lines and cause more."""


class _Server(ThreadingHTTPServer):
    request_queue_size = 1024

    def __init__(self, receiver: Receiver, address: tuple[str, int], *, for_lab: bool) -> None:
        super().__init__(address, partial(_Handler, receiver, for_lab))


def _follow_proxy_log(observations: Observations, log: socket.socket) -> NoReturn:
    """Note the rejections that the receiver does not see, and that the proxy therefore logs."""
    while True:
        line = log.recv(2048).decode(errors="replace")
        if entry := _LOG_ENTRY.match(line):
            output, node, grpc_status, description = entry.groups()
            observations.note_rejection(int(output), description)
            if grpc_status == str(apis.GRPC_RESOURCE_EXHAUSTED):
                observations.count_rejection(int(output), node, "batch-size")


def _follow_faults(settings: ReceiverSettings) -> NoReturn:
    """Copy the injected rejections from their folder to the proxy's map.

    A fault is a file, so that the lab can heal it whatever state the pod is in.
    """
    applied = dict.fromkeys(settings.nodes, NO_FAULT)
    while True:
        with contextlib.suppress(OSError):  # The proxy has not started, or is frozen.
            files = sorted(Path(settings.faults_folder).glob("*.*"))
            injected = dict(file.name.rsplit(".", 1) for file in files)
            for node in settings.nodes:
                fault = injected.get(node, NO_FAULT)
                if fault != applied[node]:
                    _set_proxy_fault(settings, node, fault)
                    applied[node] = fault
        time.sleep(FAULT_POLL_S)


def _set_proxy_fault(settings: ReceiverSettings, node: str, fault: str) -> None:
    with socket.create_connection((LOOPBACK, settings.ports["admin"])) as admin:
        admin.sendall(f"set map {settings.faults_map} {node} {fault}\n".encode())
        admin.recv(1024)  # Wait until the proxy has answered.


def main(settings_file: str) -> None:
    """Serve until the process is killed. The file has the `ReceiverSettings` as JSON."""
    settings = ReceiverSettings(**json.loads(Path(settings_file).read_text(encoding="utf-8")))
    receiver = Receiver(settings)

    proxy_log = socket.socket(type=socket.SOCK_DGRAM)
    proxy_log.bind((LOOPBACK, settings.ports["log"]))
    shipper_server = _Server(receiver, (LOOPBACK, settings.ports["receiver"]), for_lab=False)
    background_jobs = (
        shipper_server.serve_forever,
        partial(_follow_proxy_log, receiver.observations, proxy_log),
        partial(_follow_faults, settings),
    )
    for job in background_jobs:
        threading.Thread(target=job, daemon=True).start()

    lab_server = _Server(receiver, (settings.address, settings.ports["lab"]), for_lab=True)
    lab_server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
