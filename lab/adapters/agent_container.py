"""Runs one of the lab's Python programs in the node agent's container, and sends it requests.

A *session* is a `docker exec` of the program. When the lab's process ends for any reason, the
engine closes the session's input, and the program ends too.

The container has only Python. A session gets the program's code as its first line of input, so the
program always matches the version of its client.
"""

import contextlib
import io
import socket
import threading
import zipfile
from base64 import b64encode
from collections.abc import Sequence
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any

from docker.utils.socket import STDOUT, frames_iter

from lab.adapters.docker import Docker
from lab.adapters.rpc_client import RpcClient, timeout_error
from lab.agent.protocol import COMMAND_KEY
from lab.core.errors import Unavailable

BOOTSTRAP_SCRIPT = """
import base64, io, os, runpy, sys, zipfile
package, digest, program = sys.stdin.readline().split()
folder = os.path.join(os.environ.get("TMPDIR", "/tmp"), f"lab-agent-{digest}")
if not os.path.isdir(folder):
    zipfile.ZipFile(io.BytesIO(base64.b64decode(program))).extractall(f"{folder}.{os.getpid()}")
    try:
        os.rename(f"{folder}.{os.getpid()}", folder)
    except OSError:  # Another session was quicker.
        pass
sys.path.insert(0, folder)
runpy.run_module(package, run_name="__main__")
"""
"""This script unpacks the line of `packed_code`, once per version, and runs the program."""

PYTHON_COMMAND = ("python3", "-S", "-c", BOOTSTRAP_SCRIPT)
"""The program's arguments follow this command."""

ALIVE_CHECK_TIMEOUT_S = 0.5
"""An idle Docker daemon reports within milliseconds whether the program has exited."""
_STDERR_TAIL_BYTES = 500


@cache
def packed_code(program: Path, *libraries: Path) -> bytes:
    """Pack the folders of these packages into one line: a name, a hash and a zip file in base64."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for package in (program, *libraries):
            for file in sorted(package.glob("*.py")):
                # A bare ZipInfo has a fixed date, so the hash depends only on the code.
                archive.writestr(zipfile.ZipInfo(f"{package.name}/{file.name}"), file.read_bytes())

    zipped = buffer.getvalue()
    digest = sha256(zipped).hexdigest()[:16]
    return f"{program.name} {digest} ".encode() + b64encode(zipped) + b"\n"


class ProgramSession:
    """Runs `argv` with the line of `packed_code`, and passes its output to `client` in a thread."""

    def __init__(self, docker: Docker, argv: Sequence[str], code: bytes) -> None:
        self._docker = docker
        self._socket, self._exec_id = docker.exec_attached(docker.ensure_agent(), argv)
        self._socket.sendall(code)

        self._write_lock = threading.Lock()
        self.client = RpcClient(self._send_line)
        threading.Thread(target=self._read_replies, name="node agent", daemon=True).start()

    def send_and_wait(self, request: dict[str, Any], within_s: float) -> Any:
        reply = self.client.submit(request)
        try:
            return reply.result(within_s)
        except TimeoutError as error:
            reply.cancel()

            # If the program has exited, the next command must start another. The engine may be slow
            # too, so the check runs in a thread.
            check = threading.Thread(
                target=self._notice_exit, name="check the node agent", daemon=True
            )
            check.start()
            check.join(ALIVE_CHECK_TIMEOUT_S)
            raise timeout_error(request[COMMAND_KEY], within_s) from error

    def close(self) -> None:
        self.client.closed = True
        # Closing the socket would have no effect while another thread reads from it.
        with contextlib.suppress(OSError):  # The program may have exited already.
            self._socket.shutdown(socket.SHUT_RDWR)

    def _send_line(self, line: bytes) -> None:
        with self._write_lock:
            self._socket.sendall(line)

    def _notice_exit(self) -> None:
        """Mark the client as closed if the engine says that the program is no longer running."""
        with contextlib.suppress(Unavailable):
            if not self.client.closed and not self._docker.exec_is_running(self._exec_id):
                self.client.closed = True

    def _read_replies(self) -> None:
        """Read until the program exits, and then fail the pending requests with its last errors."""
        errors = b""
        try:
            frames = frames_iter(self._socket, tty=False)  # type: ignore[no-untyped-call]
            for stream, received in frames:
                if stream == STDOUT:
                    self.client.feed(received)
                else:
                    errors = (errors + received)[-_STDERR_TAIL_BYTES:]
        except (OSError, ValueError) as error:
            errors += str(error).encode()

        self.client.end(errors.decode(errors="replace"))
        self._socket.close()
