"""Serves the proxy and the Collector on one port, and the lab on another. Its argument is a file with the `Settings`."""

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
from dataclasses import dataclass
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NoReturn

from lab.logs.destinations.receiver import apis
from lab.logs.destinations.receiver.bulk import BulkApi
from lab.logs.destinations.receiver.loki import Loki
from lab.logs.destinations.receiver.messages import Answer, BadRequest, Request, decompress, read_body, to_json
from lab.logs.destinations.receiver.observations import Observations
from lab.logs.destinations.receiver.opensearch import OpenSearch, OpenSearchFailed
from lab.logs.destinations.receiver.spool import Spool

LOOPBACK = "127.0.0.1"
OUTPUT_HEADER, NODE_HEADER, FAULT_HEADER = "X-Lab-Output", "X-Lab-Node", "X-Lab-Fault"
"""The proxy sets these headers. The Collector sets the first two."""
NO_FAULT, WRONG_LOGIN, TOO_LARGE = "none", "wrong-login", "too-large"
STATUSES = {"429": 429, "500": 500, "503": 503, "login": 401, WRONG_LOGIN: 401}
"""These values of the fault's header reject a whole request."""
FAULT_POLL_S = 0.05
_LOG_ENTRY = re.compile(r"([0-9]+) (\S+) (\S+) (.*)")


@dataclass(frozen=True, slots=True)
class Settings:
    """Holds the receiver's settings.

    Args:
        kinds: the kind of each output, by its number.
        nodes: the names of the nodes.
        address: the address at which the lab connects.
        ports: the ports of the `receiver`, the `lab`, `opensearch`, and the proxy's `admin` socket and `log`.
        servers: a port of each other program in the pod, by its name.
        faults_folder: has a file NODE.REASON for each injected rejection.
        faults_map: the name of the proxy's map from nodes to reasons.
    """

    kinds: list[str]
    nodes: list[str]
    address: str
    ports: dict[str, int]
    servers: dict[str, int]
    faults_folder: str
    faults_map: str


class Receiver:
    """Answers the requests of the shippers and of the lab."""

    def __init__(self, settings: Settings, now_s: Callable[[], float] = time.time) -> None:
        self._settings = settings
        self._spool = Spool()
        self._opensearch = OpenSearch(settings.ports["opensearch"])
        self._loki = {number: Loki(now_s) for number, kind in enumerate(settings.kinds) if kind == "loki"}
        self._bulk = {number: BulkApi(self._opensearch, number) for number, kind in enumerate(settings.kinds) if kind == "opensearch"}
        self.observations = Observations(len(settings.kinds))
        self._failure = ""

    def answer_shipper(self, output: int, request: Request, encoding: str = "", fault: str = NO_FAULT) -> Answer:
        """Answer a request of an output, whose body still has its Content-Encoding."""
        try:
            if status := STATUSES.get(fault):
                message = "the login is not accepted" if status == 401 else "the lab rejects this request for a while"
                answer = Answer(status, to_json({"error": message}), rejected={fault: int(request.method in ("POST", "PUT"))})
            else:
                # Loki's protobuf is always in Snappy, whether a shipper says so or not.
                body = request.body if output in self._loki and encoding == "snappy" else decompress(request.body, encoding)
                plain = Request(request.method, request.path, body, request.content_type, len(request.body), request.node)
                answer = self._take(output, plain, fault)
                self.observations.note_sender(output, request.node, b"\0".join(answer.offered) or body)
        except BadRequest as error:
            answer = Answer(error.status, to_json({"error": str(error)}), rejected={"batch-size": int(error.status == 413)})
        except OpenSearchFailed as error:
            self._failure = str(error)
            answer = Answer(503, to_json({"error": str(error)}))
        self._spool.add(output, answer.records)
        for reason, count in answer.rejected.items():
            self.observations.count_rejection(output, request.node, reason, count)
        if answer.error or answer.status >= 400:
            text = answer.error or answer.body.decode(errors="replace")
            self.observations.note_rejection(output, f"{request.method} {request.path} got the status {answer.status}; {text}")
        return answer

    def _take(self, output: int, request: Request, fault: str) -> Answer:
        if fault == TOO_LARGE:
            return apis.reject_grpc_message(request)
        if output in self._bulk:
            return self._bulk[output].answer(request, reject_every_second=fault == "bulk-items")
        if output in self._loki:
            return self._loki[output].answer(request)
        return {"splunk": apis.take_splunk, "json": apis.take_json}.get(self._settings.kinds[output], apis.take_otlp)(request)

    def answer_lab(self, path: str) -> Answer:
        """Answer /ready, /rejections or /batches/AFTER. If a server has failed, the count would blame the shipper, so there is none."""
        if path == "/rejections":
            return Answer(200, to_json({"rejections": self.observations.rejections()}))
        if problem := self._stopped_server() or self._failure:
            return Answer(503, to_json({"message": problem}))
        try:
            if path == "/ready":
                if self._bulk:
                    self._opensearch.prepare()
                return Answer(200, b"{}")
            has_documents = self._opensearch.read_page(self._spool)
        except OpenSearchFailed as error:
            return Answer(503, to_json({"message": str(error)}))
        batches, has_batches = self._spool.read(int(path.removeprefix("/batches/")))
        return Answer(200, to_json({"batches": batches, "more": has_documents or has_batches, "outputs": self.observations.outputs()}))

    def _stopped_server(self) -> str | None:
        for name, port in self._settings.servers.items():
            try:
                socket.create_connection((LOOPBACK, port), timeout=0.2).close()
            except ConnectionRefusedError:
                return f"{name} is not running"
            except OSError:  # It is busy or frozen.
                continue
        return None


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def __init__(self, receiver: Receiver, for_lab: bool, *arguments: Any) -> None:
        self._receiver, self._for_lab = receiver, for_lab
        super().__init__(*arguments)

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def _serve(self) -> None:
        answer = self._receiver.answer_lab(self.path) if self._for_lab else self._answer_shipper()
        self.send_response(answer.status)
        self.send_header("Content-Type", answer.content_type)
        self.send_header("X-Elastic-Product", "Elasticsearch")  # Elastic's clients refuse a server without it.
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

    def _answer_shipper(self) -> Answer:
        header = self.headers.get
        output, node = int(header(OUTPUT_HEADER, "0")), header(NODE_HEADER, "")
        try:
            body = read_body(self.rfile, header("Content-Length", ""), header("Transfer-Encoding", ""))
        except BadRequest as error:
            self.close_connection = True
            self._receiver.observations.count_rejection(output, node, "batch-size", int(error.status == 413))
            self._receiver.observations.note_rejection(output, f"a request got the status {error.status}; {error}")
            return Answer(error.status, to_json({"error": str(error)}))
        request = Request(self.command, self.path.partition("?")[0], body, header("Content-Type", "").lower(), node=node)
        return self._receiver.answer_shipper(output, request, header("Content-Encoding", "").lower(), header(FAULT_HEADER, NO_FAULT))

    def log_message(self, *_: Any) -> None:
        """Log nothing, because a shipper on the core node would ship these lines and cause more."""


class _Server(ThreadingHTTPServer):
    request_queue_size = 1024


def http_server(receiver: Receiver, address: tuple[str, int], *, for_lab: bool) -> ThreadingHTTPServer:
    """Return a server that listens for the lab, or for the shippers' requests."""
    return _Server(address, partial(_Handler, receiver, for_lab))


def _follow_proxy_log(observations: Observations, log: socket.socket) -> NoReturn:
    """Note the rejections that the receiver does not see. The proxy logs each as OUTPUT NODE GRPC_STATUS DESCRIPTION."""
    while True:
        if entry := _LOG_ENTRY.match(log.recv(2048).decode(errors="replace")):
            output, node, grpc_status, description = entry.groups()
            observations.note_rejection(int(output), description)
            if grpc_status == str(apis.GRPC_RESOURCE_EXHAUSTED):
                observations.count_rejection(int(output), node, "batch-size")


def _follow_faults(settings: Settings) -> NoReturn:
    """Copy the injected rejections from their folder to the proxy's map. A fault is a file, so it can be healed in any state."""
    applied = dict.fromkeys(settings.nodes, NO_FAULT)
    while True:
        with contextlib.suppress(OSError):  # The proxy has not started, or is frozen.
            injected = dict(file.name.rsplit(".", 1) for file in sorted(Path(settings.faults_folder).glob("*.*")))
            for node in settings.nodes:
                if (reason := injected.get(node, NO_FAULT)) != applied[node]:
                    with socket.create_connection((LOOPBACK, settings.ports["admin"])) as admin:
                        admin.sendall(f"set map {settings.faults_map} {node} {reason}\n".encode())
                        admin.recv(1024)
                    applied[node] = reason
        time.sleep(FAULT_POLL_S)


def main(settings_file: str) -> None:
    """Serve until the process is killed."""
    settings = Settings(**json.loads(Path(settings_file).read_text(encoding="utf-8")))
    receiver, log = Receiver(settings), socket.socket(type=socket.SOCK_DGRAM)
    log.bind((LOOPBACK, settings.ports["log"]))
    for work in (
        http_server(receiver, (LOOPBACK, settings.ports["receiver"]), for_lab=False).serve_forever,
        partial(_follow_proxy_log, receiver.observations, log),
        partial(_follow_faults, settings),
    ):
        threading.Thread(target=work, daemon=True).start()
    http_server(receiver, (settings.address, settings.ports["lab"]), for_lab=True).serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
