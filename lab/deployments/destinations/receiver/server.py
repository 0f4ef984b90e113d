"""Runs the *receiver*, which takes the shippers' lines and keeps them until the lab counts them.

    shipper -> HAProxy (the proxy) -> for OTLP, the Collector -> receiver <- lab

The shippers' requests and those of the lab have separate ports. Two more threads talk to the proxy:
one reads its log, and one tells it the *faults* that the lab has injected, such as "answer the node
worker2 with 503". An `output` is the number of one output of a shipper.
"""

# The lab bans the functions of `time` in favour of its Clock, but this pod has only this package.
# ruff: noqa: TID251

import contextlib
import json
import re
import socket
import sys
import threading
import time
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NoReturn

from lab.deployments.destinations.receiver import apis
from lab.deployments.destinations.receiver.decoding import read_body
from lab.deployments.destinations.receiver.dispatch import Receiver
from lab.deployments.destinations.receiver.messages import BadRequest, Reply, Request
from lab.deployments.destinations.receiver.observations import Observations
from lab.deployments.destinations.receiver.settings import (
    FAULT_HEADER,
    LOOPBACK,
    NO_FAULT,
    NODE_HEADER,
    OUTPUT_HEADER,
    ReceiverSettings,
)

FAULT_POLL_S = 0.05
_LOG_ENTRY = re.compile(r"([0-9]+) (\S+) (\S+) (.*)")
"""The proxy logs OUTPUT NODE GRPC_STATUS DESCRIPTION: `0 worker2 8 POST /Export got the ...`."""


class _Handler(BaseHTTPRequestHandler):
    """Serves one connection. A subclass says how a request is answered."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def __init__(self, receiver: Receiver, *arguments: Any) -> None:
        self._receiver = receiver
        super().__init__(*arguments)

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_: Any) -> None:
        """Log nothing, because a shipper on this node would ship these lines and cause more."""

    def _answer(self) -> Reply:
        raise NotImplementedError

    def _serve(self) -> None:
        answer = self._answer()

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


class _LabHandler(_Handler):
    def _answer(self) -> Reply:
        return self._receiver.answer_lab(self.path)


class _ShipperHandler(_Handler):
    def _answer(self) -> Reply:
        output = int(self.headers.get(OUTPUT_HEADER, "0"))
        node = self.headers.get(NODE_HEADER, "")
        length = self.headers.get("Content-Length", "")
        try:
            body = read_body(self.rfile, length, self.headers.get("Transfer-Encoding", ""))
        except BadRequest as error:
            self.close_connection = True  # The rest of the body may still be in the stream.
            return self._receiver.reject_unread_body(output, node, error)

        path = self.path.partition("?")[0]
        content_type = self.headers.get("Content-Type", "").lower()
        request = Request(self.command, path, body, content_type, node=node)
        encoding = self.headers.get("Content-Encoding", "").lower()
        fault = self.headers.get(FAULT_HEADER, NO_FAULT)
        return self._receiver.answer_shipper(output, request, encoding, fault)


class _Server(ThreadingHTTPServer):
    request_queue_size = 1024


def _follow_proxy_log(observations: Observations, log: socket.socket) -> NoReturn:
    """Note the errors that never reach the receiver: failed handshakes, and the Collector's."""
    while True:
        line = log.recv(2048).decode(errors="replace")
        if entry := _LOG_ENTRY.match(line):
            output, node, grpc_status, description = entry.groups()
            observations.keep_first_rejection(int(output), description)
            if grpc_status == str(apis.GRPC_RESOURCE_EXHAUSTED):  # The message was too large.
                observations.count_rejections(int(output), node, {"batch-size": 1})


def _follow_faults(settings: ReceiverSettings) -> NoReturn:
    """Keep the proxy's map from nodes to faults equal to the files in the faults' folder."""
    applied = dict.fromkeys(settings.nodes, NO_FAULT)
    while True:
        with contextlib.suppress(OSError):  # The proxy has not started, or is frozen.
            injected = _read_faults(Path(settings.faults_folder))
            for node in settings.nodes:
                fault = injected.get(node, NO_FAULT)
                if fault != applied[node]:
                    _set_proxy_fault(settings, node, fault)
                    applied[node] = fault
        time.sleep(FAULT_POLL_S)


def _read_faults(folder: Path) -> dict[str, str]:
    """Return {"worker2": "503"} if the folder has the file worker2.503.

    Faults are files, so that the lab can remove one whatever state the pod is in.
    """
    return dict(file.name.rsplit(".", 1) for file in sorted(folder.glob("*.*")))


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
    shipper_address = (LOOPBACK, settings.ports["receiver"])
    shipper_server = _Server(shipper_address, partial(_ShipperHandler, receiver))
    background_jobs = (
        shipper_server.serve_forever,
        partial(_follow_proxy_log, receiver.observations, proxy_log),
        partial(_follow_faults, settings),
    )
    for job in background_jobs:
        threading.Thread(target=job, daemon=True).start()

    lab_server = _Server((settings.address, settings.ports["lab"]), partial(_LabHandler, receiver))
    lab_server.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
