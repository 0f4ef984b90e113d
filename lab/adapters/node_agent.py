"""The connection to the node agent (`lab.agent`), which runs in a container beside the nodes.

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
from lab.adapters.rpc_client import RpcClient, late
from lab.agent.protocol import COMMAND_KEY, REPLY_TIMEOUT_S
from lab.core.errors import Unavailable

START = """
import base64, io, os, runpy, sys, zipfile
digest, program = sys.stdin.readline().split()
folder = os.path.join(os.environ.get("TMPDIR", "/tmp"), f"lab-agent-{digest}")
if not os.path.isdir(folder):
    zipfile.ZipFile(io.BytesIO(base64.b64decode(program))).extractall(f"{folder}.{os.getpid()}")
    try:
        os.rename(f"{folder}.{os.getpid()}", folder)
    except OSError:  # another session was quicker
        pass
sys.path.insert(0, folder)
runpy.run_module("agent", run_name="__main__")
"""
COMMAND = ("python3", "-S", "-c", START, uuid4().hex)
"""Unpacks and runs the program in the first line of its input: so a session is always of this version, whatever else uses the container.
The last word names this process: all its sessions share what one of them holds."""


@cache
def program() -> bytes:
    """`lab.agent` as `START` reads it: its hash, and a zip file."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        for file in sorted((Path(__file__).parents[1] / "agent").glob("*.py")):
            archive.writestr(zipfile.ZipInfo(f"agent/{file.name}"), file.read_bytes())
    return f"{sha256(packed.getvalue()).hexdigest()[:16]} {b64encode(packed.getvalue()).decode()}\n".encode()


LOOKS_WITHIN_S = 0.5
"""Chosen: an idle engine says within milliseconds whether the agent is gone, and the next order then starts another. A busy one takes longer."""


class NodeAgent:
    """The node agent of one container engine. Thread-safe. Starts its container and the session when first asked."""

    def __init__(self, docker: Docker) -> None:
        self._docker = docker
        self._lock = threading.Lock()
        self._session: _Session | None = None

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any:
        """See `lab.core.nodes.Call`."""
        with self._lock:
            if self._session is None or self._session.talk.over:
                self._session = _Session(self._docker)
            session = self._session
        return session.ask({COMMAND_KEY: command, **params}, within_s)

    def close(self) -> None:
        """End the session; the agent undoes what is still open."""
        with self._lock:
            if self._session is not None:
                self._session.close()
            self._session = None


class _Session:
    def __init__(self, docker: Docker) -> None:
        self._socket, self._program = docker.converse(docker.ensure_agent(), COMMAND)
        self._docker = docker
        self._socket.sendall(program())
        self._writing = threading.Lock()
        self.talk = RpcClient(self._send)
        threading.Thread(target=self._listen, name="node agent", daemon=True).start()

    def ask(self, order: dict[str, Any], within_s: float) -> Any:
        answer = self.talk.begin(order)
        try:
            return answer.result(within_s)
        except TimeoutError as error:
            answer.cancel()
            looking = threading.Thread(target=self._look, name="look for the node agent", daemon=True)
            looking.start()
            looking.join(LOOKS_WITHIN_S)
            raise late(order["order"], within_s) from error

    def close(self) -> None:
        self.talk.over = True
        with contextlib.suppress(OSError):  # it has ended by itself
            self._socket.shutdown(socket.SHUT_RDWR)  # `close` alone would not end it while the other thread reads

    def _send(self, line: bytes) -> None:
        with self._writing:
            self._socket.sendall(line)

    def _look(self) -> None:
        with contextlib.suppress(Unavailable):
            self.talk.over = self.talk.over or not self._docker.converses(self._program)

    def _listen(self) -> None:
        said = b""
        try:
            for stream, received in frames_iter(self._socket, tty=False):  # type: ignore[no-untyped-call]
                if stream == 1:
                    self.talk.hear(received)
                else:
                    said = (said + received)[-500:]
        except (OSError, ValueError) as error:
            said += str(error).encode()
        self.talk.end(said.decode(errors="replace"))
        self._socket.close()
