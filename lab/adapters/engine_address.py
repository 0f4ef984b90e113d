"""Finds the container engine (the Docker daemon) that the user has selected.

The lab, kind and the docker command must all use the same engine. So `address` decides once, and
`Address.variables` passes the decision on to every program that the lab starts.
"""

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
DEFAULT_TCP_PORT = 2375
CONTEXT_PREFIX = "Docker context "
LISTENING_TIMEOUT_S = 0.2
"""This can be short, because a connection without an answer also shows that an engine listens."""

PingResult = Literal["answers", "denied", "silent", "nobody"]
"""An engine answers, this user may not connect, something listens but does not answer in time, or
nothing listens."""


@dataclass(frozen=True, slots=True)
class Address:
    """Says where the container engine is, and how it was selected.

    Args:
        host: the address, as in DOCKER_HOST.
        chosen_by: "DOCKER_HOST", "Docker context NAME", or "" for Docker's default socket.
        unused: the user's current Docker context if the lab does not use it, or else "".
        unused_host: the address of that context, or "" if the context does not exist.
    """

    host: str
    chosen_by: str = ""
    unused: str = ""
    unused_host: str = ""

    @property
    def description(self) -> str:
        """Return the address and its origin, such as "ssh://build (DOCKER_HOST)"."""
        description = self.host
        if self.chosen_by:
            description += f" ({self.chosen_by})"
        if self.unused:
            description += f" (not the Docker context {self.unused})"
        return description

    @property
    def variables(self) -> dict[str, str]:
        """Return the environment variables that point the docker command at this engine."""
        if self._is_context:
            # A context is passed by name, because it may have certificates.
            name = self.chosen_by.removeprefix(CONTEXT_PREFIX)
            return {"DOCKER_CONTEXT": name, "DOCKER_HOST": ""}
        return {"DOCKER_CONTEXT": "default", "DOCKER_HOST": self.host}

    @property
    def unencrypted_host(self) -> str:
        """Return an address at which this process reaches the engine without SSH or TLS."""
        if self.host.startswith("ssh://"):
            return _start_proxy(self)

        asks_for_tls = os.environ.get("DOCKER_TLS_VERIFY") or os.environ.get("DOCKER_TLS")
        may_have_tls = self._is_context or asks_for_tls
        if self.host.startswith("tcp://") and may_have_tls:
            return _start_proxy(self)
        return self.host

    @property
    def _is_context(self) -> bool:
        return self.chosen_by.startswith(CONTEXT_PREFIX)


@cache
def address() -> Address:
    """Return the engine of this process, and of all programs that it starts.

    DOCKER_HOST and DOCKER_CONTEXT count as they do for the docker command.
    """
    host = os.environ.get("DOCKER_HOST")
    if host:
        return Address(host, chosen_by="DOCKER_HOST")

    context = os.environ.get("DOCKER_CONTEXT")
    if context == "default":
        return Address(DEFAULT_HOST)
    if context:
        return Address(_context_host(context), chosen_by=CONTEXT_PREFIX + context)

    return _address_without_variables()


def _address_without_variables() -> Address:
    """Choose between Docker's default socket and the context of `docker context use`."""
    context = str(_read_docker_config("config.json").get("currentContext") or "default")
    host = _context_host(context)
    if host == DEFAULT_HOST:
        return Address(DEFAULT_HOST)

    # The current context may be somebody's production. So it counts only if its engine listens on
    # this machine, and if this user can reach no engine at the default socket.
    if host.startswith("unix://") and not _is_listening(DEFAULT_HOST) and _is_listening(host):
        return Address(host, chosen_by=CONTEXT_PREFIX + context)
    return Address(DEFAULT_HOST, unused=context, unused_host=host)


def is_well_formed(host: str) -> bool:
    """Return whether an address can be parsed, which fails for a port such as `23x5`."""
    try:
        _ = urlsplit(host).port
    except ValueError:
        return False
    return True


def ping(host: str, timeout_s: float = 10.0) -> PingResult:
    """Ping the engine at a `unix://` or `tcp://` address. Any other address gives "nobody"."""
    if not is_well_formed(host):
        return "nobody"

    url = urlsplit(host)
    target: str | tuple[str | None, int]
    if url.scheme == "unix":
        family = socket.AF_UNIX
        target = url.path
    elif url.scheme == "tcp":
        family = socket.AF_INET
        target = (url.hostname, url.port or DEFAULT_TCP_PORT)
    else:
        return "nobody"

    with socket.socket(family) as connection:
        connection.settimeout(timeout_s)
        try:
            connection.connect(target)
        except PermissionError:
            return "denied"
        except (TimeoutError, BlockingIOError):  # A Unix socket with a full backlog gives EAGAIN.
            return "silent"
        except (OSError, TypeError):  # An address without a host gives TypeError.
            return "nobody"
        return "answers" if _answers_ping(connection) else "silent"


def _answers_ping(connection: socket.socket) -> bool:
    try:
        connection.sendall(b"GET /_ping HTTP/1.0\r\nHost: engine\r\n\r\n")
        return connection.recv(64).startswith(b"HTTP/")
    except OSError:
        return False


def _is_listening(host: str) -> bool:
    """Return whether this user can connect. The socket's file can outlive its engine."""
    return ping(host, LISTENING_TIMEOUT_S) in ("answers", "silent")


def _context_host(name: str) -> str:
    """Return the address of a Docker context, or "" if there is no such context."""
    if name == "default":
        return DEFAULT_HOST

    # The source of this layout is cli/context/store in docker/cli.
    folder = sha256(name.encode()).hexdigest()
    context = _read_docker_config("contexts", "meta", folder, "meta.json")
    endpoint = context.get("Endpoints", {}).get("docker", {})
    return str(endpoint.get("Host", ""))


def _read_docker_config(*path: str) -> dict[str, Any]:
    """Read a settings file of the docker command. An unreadable file counts as empty."""
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    try:
        return dict(json.loads(folder.joinpath(*path).read_text(encoding="utf-8")))
    except (OSError, ValueError):
        return {}


@cache
def _start_proxy(engine: Address) -> str:
    """Open a private socket that leads to the engine, and return its address.

    The docker command carries each connection, so the user's keys and SSH settings apply.
    """
    folder = tempfile.mkdtemp(prefix="lab-engine-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    server = socket.create_server(f"{folder}/socket", family=socket.AF_UNIX)
    environment = {**os.environ, **engine.variables}

    def accept_forever() -> None:
        while True:
            connection, _ = server.accept()
            arguments = (connection, environment)
            threading.Thread(target=_carry_connection, args=arguments, daemon=True).start()

    threading.Thread(target=accept_forever, name="connections to the engine", daemon=True).start()
    return f"unix://{folder}/socket"


def _carry_connection(connection: socket.socket, environment: dict[str, str]) -> None:
    with connection, contextlib.suppress(OSError):
        subprocess.call(
            ["docker", "system", "dial-stdio"],
            stdin=connection.fileno(),
            stdout=connection.fileno(),
            stderr=subprocess.DEVNULL,
            env=environment,
            start_new_session=True,  # The connection survives Ctrl-C, so the lab can still heal.
        )
