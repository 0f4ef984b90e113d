"""Connects to the node agent (`lab.agent`), which runs in a container next to kind's nodes.

Each process of the lab has its own session in that container. When this process ends for any reason, the engine closes the session's input,
and the agent undoes the faults that this process has injected.
"""

import contextlib
import io
import socket
import threading
import zipfile
from base64 import b64encode
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import uuid4

from docker.utils.socket import frames_iter

from lab.adapters.docker import Docker
from lab.adapters.rpc_client import RpcClient, timeout_error
from lab.agent.protocol import COMMAND_KEY, REPLY_TIMEOUT_S
from lab.core.errors import Unavailable

BOOTSTRAP_SCRIPT = """
import base64, io, os, runpy, sys, zipfile
digest, program = sys.stdin.readline().split()
folder = os.path.join(os.environ.get("TMPDIR", "/tmp"), f"lab-agent-{digest}")
if not os.path.isdir(folder):
    zipfile.ZipFile(io.BytesIO(base64.b64decode(program))).extractall(f"{folder}.{os.getpid()}")
    try:
        os.rename(f"{folder}.{os.getpid()}", folder)
    except OSError:  # Another session was quicker.
        pass
sys.path.insert(0, folder)
runpy.run_module("agent", run_name="__main__")
"""
SESSION_COMMAND = ("python3", "-S", "-c", BOOTSTRAP_SCRIPT, uuid4().hex)
"""This command unpacks and runs the program in its first line of input, so a session always matches the version of its client. The last
argument identifies this process, whose sessions share the lock and the undo files."""


@cache
def packed_agent_code() -> bytes:
    """Pack `lab.agent` into the line that `BOOTSTRAP_SCRIPT` reads: a hash and a zip file."""
    zipped = io.BytesIO()
    with zipfile.ZipFile(zipped, "w", zipfile.ZIP_DEFLATED) as archive:
        for file in sorted((Path(__file__).parents[1] / "agent").glob("*.py")):
            archive.writestr(zipfile.ZipInfo(f"agent/{file.name}"), file.read_bytes())
    return f"{sha256(zipped.getvalue()).hexdigest()[:16]} {b64encode(zipped.getvalue()).decode()}\n".encode()


ALIVE_CHECK_TIMEOUT_S = 0.5
"""An idle Docker daemon reports within milliseconds whether the agent has exited, so that the next command can start another."""


class NodeAgent:
    """Implements a thread-safe `Transport` to the agent of one Docker daemon. The first command starts the container and the session."""

    def __init__(self, docker: Docker) -> None:
        self._docker = docker
        self._lock = threading.Lock()
        self._session: _Session | None = None

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any:
        with self._lock:
            if self._session is None or self._session.client.closed:
                self._session = _Session(self._docker)
            session = self._session
        return session.send_and_wait({COMMAND_KEY: command, **params}, within_s)

    def close(self) -> None:
        """End the session, which makes the agent undo all open faults."""
        with self._lock:
            if self._session is not None:
                self._session.close()
            self._session = None


class _Session:
    def __init__(self, docker: Docker) -> None:
        self._socket, self._program = docker.exec_attached(docker.ensure_agent(), SESSION_COMMAND)
        self._docker = docker
        self._socket.sendall(packed_agent_code())
        self._write_lock = threading.Lock()
        self.client = RpcClient(self._send_line)
        threading.Thread(target=self._read_replies, name="node agent", daemon=True).start()

    def send_and_wait(self, request: dict[str, Any], within_s: float) -> Any:
        reply = self.client.submit(request)
        try:
            return reply.result(within_s)
        except TimeoutError as error:
            reply.cancel()
            checker = threading.Thread(target=self._check_alive, name="check the node agent", daemon=True)
            checker.start()
            checker.join(ALIVE_CHECK_TIMEOUT_S)
            raise timeout_error(request[COMMAND_KEY], within_s) from error

    def close(self) -> None:
        self.client.closed = True
        with contextlib.suppress(OSError):  # The agent may have exited already.
            self._socket.shutdown(socket.SHUT_RDWR)  # `close` has no effect while another thread reads.

    def _send_line(self, line: bytes) -> None:
        with self._write_lock:
            self._socket.sendall(line)

    def _check_alive(self) -> None:
        with contextlib.suppress(Unavailable):
            self.client.closed = self.client.closed or not self._docker.exec_is_running(self._program)

    def _read_replies(self) -> None:
        stderr = b""
        try:
            for stream, received in frames_iter(self._socket, tty=False):  # type: ignore[no-untyped-call]
                if stream == 1:
                    self.client.feed(received)
                else:
                    stderr = (stderr + received)[-500:]
        except (OSError, ValueError) as error:
            stderr += str(error).encode()
        self.client.end(stderr.decode(errors="replace"))
        self._socket.close()
