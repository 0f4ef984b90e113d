"""Finds the container engine that the user has selected for Docker."""

import atexit
import contextlib
import json
import os
import shutil
import socket
import subprocess
import tempfile
import threading
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

SOCKET = Path("/var/run/docker.sock")
"""kind, the Docker SDK and the docker command look at this socket first."""
DEFAULT_HOST = f"unix://{SOCKET}"
CONTEXT_PREFIX = "Docker context "
LISTENING_TIMEOUT_S = 0.2
"""This can be short, because a connection without an answer also shows that an engine listens."""


@dataclass(frozen=True, slots=True)
class Address:
    """Says where the container engine is, and how it was selected.

    Args:
        host: as in DOCKER_HOST.
        chosen_by: the variable or the Docker context that names it; "" for Docker's default socket.
        unused: a chosen Docker context that the lab does not use; "" if none.
        unused_host: the address of that context; "" if the context does not exist.
    """

    host: str
    chosen_by: str = ""
    unused: str = ""
    unused_host: str = ""

    @property
    def description(self) -> str:
        """Return the address and its origin, for messages."""
        notes = [self.chosen_by, f"not the Docker context {self.unused}" if self.unused else ""]
        return self.host + "".join(f" ({note})" for note in notes if note)

    @property
    def variables(self) -> dict[str, str]:
        """Return the variables that point the docker command at this engine. A context is passed by name, because it may have
        certificates.
        """
        if self.chosen_by.startswith(CONTEXT_PREFIX):
            return {"DOCKER_CONTEXT": self.chosen_by.removeprefix(CONTEXT_PREFIX), "DOCKER_HOST": ""}
        return {"DOCKER_CONTEXT": "default", "DOCKER_HOST": self.host}

    @property
    def unencrypted_host(self) -> str:
        """Return an address at which this process reaches the engine without SSH or TLS."""
        may_have_tls = self.chosen_by.startswith(CONTEXT_PREFIX) or os.environ.get("DOCKER_TLS_VERIFY") or os.environ.get("DOCKER_TLS")
        return _proxy_socket(self) if self.host.startswith("ssh://") or (self.host.startswith("tcp://") and may_have_tls) else self.host


@cache
def _proxy_socket(engine: Address) -> str:
    """Open a private socket that the docker command proxies to the engine, with the user's keys and SSH settings."""
    folder = tempfile.mkdtemp(prefix="lab-engine-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    server = socket.create_server(f"{folder}/socket", family=socket.AF_UNIX)
    command, variables = ["docker", "system", "dial-stdio"], {**os.environ, **engine.variables}

    def proxy(connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError):  # A separate session survives Ctrl-C, so the lab can still heal.
            end = connection.fileno()
            subprocess.call(command, stdin=end, stdout=end, stderr=subprocess.DEVNULL, env=variables, start_new_session=True)

    def serve() -> None:
        while True:
            threading.Thread(target=proxy, args=server.accept()[:1], daemon=True).start()

    threading.Thread(target=serve, name="connections to the engine", daemon=True).start()
    return f"unix://{folder}/socket"


@cache
def address() -> Address:
    """Return the engine of this process and of all programs that it starts.

    DOCKER_HOST and DOCKER_CONTEXT count as for the docker command. A context that was chosen with `docker context use` may be somebody's
    production: it counts only if its engine listens at a socket on this machine, and if no engine
    that this user may use listens at Docker's default one.
    """
    if given := os.environ.get("DOCKER_HOST"):
        return Address(given, "DOCKER_HOST")
    if name := os.environ.get("DOCKER_CONTEXT"):
        return Address(DEFAULT_HOST) if name == "default" else Address(_context_host(name), CONTEXT_PREFIX + name)
    name = str(_read_docker_config("config.json").get("currentContext") or "default")
    host = _context_host(name)
    if host == DEFAULT_HOST:
        return Address(DEFAULT_HOST)
    if host.startswith("unix://") and not _is_listening(DEFAULT_HOST) and _is_listening(host):
        return Address(host, CONTEXT_PREFIX + name)
    return Address(DEFAULT_HOST, unused=name, unused_host=host)


def _is_listening(host: str) -> bool:
    """Return whether this user can connect. The socket's file can outlive its engine."""
    return ping(host, LISTENING_TIMEOUT_S) in ("answers", "silent")


def _context_host(name: str) -> str:
    """Return the address that a Docker context has; "" if there is no such context."""
    if name == "default":
        return DEFAULT_HOST
    context = _read_docker_config("contexts", "meta", sha256(name.encode()).hexdigest(), "meta.json")
    return str(context.get("Endpoints", {}).get("docker", {}).get("Host", ""))


def _read_docker_config(*path: str) -> dict[str, Any]:
    """Read a settings file of the docker command (docker/cli, cli/context/store); return an empty dict if it is unreadable."""
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    try:
        return dict(json.loads(folder.joinpath(*path).read_text(encoding="utf-8")))
    except (OSError, ValueError):
        return {}


def ping(host: str, timeout_s: float = 10.0) -> Literal["answers", "denied", "silent", "nobody"]:
    """Ping the engine at this address. "silent" means that something listens there, but does not answer in time."""
    way = urlsplit(host)
    if way.scheme not in {"unix", "tcp"}:
        return "nobody"
    kind, place = (socket.AF_UNIX, way.path) if way.scheme == "unix" else (socket.AF_INET, (way.hostname, way.port or 2375))
    with socket.socket(kind) as line:
        line.settimeout(timeout_s)
        try:
            line.connect(place)
        except PermissionError:
            return "denied"
        except (TimeoutError, BlockingIOError):  # A Unix socket with a full backlog gives EAGAIN.
            return "silent"
        except (OSError, TypeError):  # The address has no host.
            return "nobody"
        try:
            line.sendall(b"GET /_ping HTTP/1.0\r\nHost: engine\r\n\r\n")
            return "answers" if line.recv(64).startswith(b"HTTP/") else "silent"
        except OSError:
            return "silent"
