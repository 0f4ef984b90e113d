"""Forwards the ports that a remote Docker daemon publishes on its 127.0.0.1 to this machine's, through the Docker connection.

Each cluster has a background process for this, so that `kubectl`, browsers and the watchdog can use the ports too. It listens on
loopback only. For an existing cluster it forwards through a pod instead, and only while a command needs the ports.
"""

import asyncio
import contextlib
import json
import os
import socket
import sys
import threading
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
"""With this first argument, the forwarder exits when its standard input closes. The remote end's command follows as JSON."""
LISTEN_TIMEOUT_S = 30.0
"""The forwarder starts in under a second, or in several while nodes boot."""


def is_port_free(port: int, host: str = tunnel.LOOPBACK) -> bool:
    """Return whether a program on this machine could listen on the port."""
    try:
        socket.create_server((host, port)).close()
    except OSError:
        return False
    return True


def _local_port(route: str) -> int:
    return tunnel.parse_route(route)[0]


def start(cluster: str, routes: Sequence[str], clock: Clock) -> None:
    """Forward each route (see `tunnel.parse_route`) unless something already listens on its port, as Docker Desktop does.

    Raises:
        Unavailable: the ports were not ready in time.
    """
    missing = [route for route in routes if is_port_free(_local_port(route))]
    if not missing:
        return
    log = paths.cache() / "logs" / "forwarder.log"
    shell.spawn([sys.executable, "-m", MODULE_NAME, cluster, *missing], log=log)
    await_port(cluster, _local_port(missing[-1]), clock, log)


def await_port(cluster: str, port: int, clock: Clock, log: Path) -> None:
    """Wait until a forwarder that writes to `log` listens on its last port.

    Raises:
        Unavailable: the port was not ready in time.
    """
    end_s = clock.now_s() + LISTEN_TIMEOUT_S
    while clock.now_s() < end_s:
        with contextlib.suppress(OSError), socket.create_connection((tunnel.LOOPBACK, port), LISTEN_TIMEOUT_S):
            return
        clock.sleep(0.1)
    raise Unavailable(f"forward the ports of {cluster}", f"timed out after {LISTEN_TIMEOUT_S:.0f} s", f"cat {log}")


def stop(cluster: str) -> None:
    """Stop the forwarder of a cluster, if it is running."""
    for pid in local_processes.find_by_command_line(lambda argv: argv[1:4] == ["-m", MODULE_NAME, cluster]):
        local_processes.kill_process_tree(pid)


async def forward_ports(remote_command: Sequence[str], ports: dict[int, int]) -> None:
    """Start the tunnel's remote end, and forward each local port to its remote port until that command exits."""
    program = await asyncio.create_subprocess_exec(*remote_command, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE)
    assert program.stdin is not None
    assert program.stdout is not None
    local_end = tunnel.Tunnel(program.stdin.write)
    for local_port, remote_port in ports.items():
        with contextlib.suppress(OSError):  # Docker's own forwarding may have taken the port by now.
            await asyncio.start_server(partial(local_end.accept, remote_port), tunnel.LOOPBACK, local_port, backlog=tunnel.CONNECTIONS_MAX)
    await local_end.receive(program.stdout)


if __name__ == "__main__":
    tunnel.raise_open_files_limit()
    if sys.argv[1] == EXIT_WITH_STDIN_OPTION:
        command, wanted = json.loads(sys.argv[2]), sys.argv[3:]
        threading.Thread(target=lambda: (os.read(0, 1), os._exit(0)), daemon=True).start()
    else:
        source, wanted = Path(tunnel.__file__).read_text(encoding="utf-8"), sys.argv[2:]
        command = ["docker", "exec", "--interactive", Docker().ensure_agent(), "python3", "-S", "-c", source, *wanted]
    asyncio.run(forward_ports(command, {port: port for port in map(_local_port, wanted)}))
