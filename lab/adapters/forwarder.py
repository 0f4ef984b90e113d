"""Makes the ports of a remote cluster available on this machine's 127.0.0.1.

A remote Docker daemon publishes the nodes' ports on its own 127.0.0.1. The *forwarder* listens on
the same ports here, on loopback only, and carries each connection through the Docker connection to
`lab.agent.tunnel`. It is a background process, so that `kubectl`, browsers and the watchdog can use
the ports too. For an existing cluster, it goes through a pod instead, and runs only while a command
needs the ports:

    python -m lab.adapters.forwarder CLUSTER ROUTE...
    python -m lab.adapters.forwarder --exit-with-stdin COMMAND ROUTE...

`tunnel.parse_route` explains a route.
"""

import asyncio
import contextlib
import json
import os
import socket
import sys
import threading
from asyncio.subprocess import PIPE
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from lab.adapters import local_processes, shell
from lab.adapters.docker import Docker
from lab.agent import tunnel
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import Unavailable

MODULE_NAME = "lab.adapters.forwarder"
EXIT_WITH_STDIN_OPTION = "--exit-with-stdin"
"""With this first argument, the forwarder exits when its standard input closes. The command that
starts the tunnel's remote end follows as JSON."""
LISTEN_TIMEOUT_S = 30.0
"""The forwarder starts in under a second, or in several while nodes boot."""


def is_port_free(port: int, host: str = tunnel.LOOPBACK) -> bool:
    """Return whether a program on this machine could listen on the port."""
    try:
        socket.create_server((host, port)).close()
    except OSError:
        return False
    return True


def start(cluster: str, routes: Sequence[str], clock: Clock) -> None:
    """Start a forwarder for the routes whose port is free. Docker Desktop forwards ports itself.

    Raises:
        Unavailable: the ports were not ready in time.
    """
    missing_routes = [route for route in routes if is_port_free(_local_port(route))]
    if not missing_routes:
        return

    log = paths.cache() / "logs" / "forwarder.log"
    shell.spawn([sys.executable, "-m", MODULE_NAME, cluster, *missing_routes], log=log)

    # The forwarder opens its ports in order, so all are ready once the last one is.
    await_port(cluster, _local_port(missing_routes[-1]), clock, log)


def await_port(cluster: str, port: int, clock: Clock, log: Path) -> None:
    """Wait until a forwarder listens on this port.

    Raises:
        Unavailable: the port was not ready in time. The error points to the forwarder's `log`.
    """
    deadline_s = clock.now_s() + LISTEN_TIMEOUT_S
    while clock.now_s() < deadline_s:
        try:
            socket.create_connection((tunnel.LOOPBACK, port), LISTEN_TIMEOUT_S).close()
        except OSError:
            clock.sleep(0.1)
        else:
            return

    cause = f"timed out after {LISTEN_TIMEOUT_S:.0f} s"
    raise Unavailable(f"forward the ports of {cluster}", cause, f"cat {log}")


def stop(cluster: str) -> None:
    """Stop the forwarder of a cluster, if it is running."""
    arguments = ["-m", MODULE_NAME, cluster]
    for pid in local_processes.find_by_command_line(lambda argv: argv[1:4] == arguments):
        local_processes.kill_process_tree(pid)


async def forward_ports(remote_command: Sequence[str], ports: dict[int, int]) -> None:
    """Start the tunnel's remote end, and forward connections until that command exits.

    Args:
        remote_command: runs `lab.agent.tunnel` on its standard input and output.
        ports: maps each local port to the port that is requested from the remote end.
    """
    remote_end = await asyncio.create_subprocess_exec(*remote_command, stdin=PIPE, stdout=PIPE)
    assert remote_end.stdin is not None
    assert remote_end.stdout is not None
    local_end = tunnel.Tunnel(remote_end.stdin.write)

    for local_port, remote_port in ports.items():
        accept = partial(local_end.accept, remote_port)
        with contextlib.suppress(OSError):  # Docker's own forwarding may have taken the port.
            await asyncio.start_server(
                accept, tunnel.LOOPBACK, local_port, backlog=tunnel.CONNECTIONS_MAX
            )

    await local_end.receive(remote_end.stdout)


def main() -> None:
    """Run the forwarder with one of the two command lines at the top of this file."""
    tunnel.raise_open_files_limit()

    if sys.argv[1] == EXIT_WITH_STDIN_OPTION:
        remote_command = json.loads(sys.argv[2])
        routes = sys.argv[3:]
        threading.Thread(target=_exit_when_stdin_closes, daemon=True).start()
    else:
        routes = sys.argv[2:]
        remote_command = _tunnel_command_in_agent(routes)

    ports = {port: port for port in map(_local_port, routes)}
    asyncio.run(forward_ports(remote_command, ports))


def _local_port(route: str) -> int:
    port, _target = tunnel.parse_route(route)
    return port


def _tunnel_command_in_agent(routes: Sequence[str]) -> list[str]:
    """Return the command that runs the remote end in the agent's container, which has no code."""
    source = Path(tunnel.__file__).read_text(encoding="utf-8")
    container = Docker().ensure_agent()
    return ["docker", "exec", "--interactive", container, "python3", "-S", "-c", source, *routes]


def _exit_when_stdin_closes() -> None:
    os.read(0, 1)
    os._exit(0)


if __name__ == "__main__":
    main()
