"""Brings the ports that an engine publishes on its own 127.0.0.1 to this machine's, through the connection to the engine.

A background process for each cluster, so that `kubectl`, browsers and the watchdog have the ports too. It opens no port to the network.
On a team's cluster it forwards through a pod instead, and only while a command needs it.
"""

import asyncio
import contextlib
import json
import os
import resource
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

MODULE = "lab.adapters.forwarder"
LEASHED = "--leashed"
"""First argument of a forwarder that ends with its standard input; the command of the other end follows, as JSON."""
LISTENS_WITHIN_S = 30.0
"""Chosen: it starts in under a second, and in several while nodes boot."""
CONNECTIONS_MAX = 8192
"""Chosen: `cascade` opens 750. macOS allows a process 256 unless it asks for more."""


def is_free(port: int, host: str = tunnel.LOOPBACK) -> bool:
    """Could a program of this machine listen there?"""
    try:
        socket.create_server((host, port)).close()
    except OSError:
        return False
    return True


def start(cluster: str, ports: Sequence[int], clock: Clock) -> None:
    """Forward those of these ports on which nothing listens here yet; Docker Desktop, for one, forwards them itself.

    Raises:
        Unavailable: they are not there in time.
    """
    if not (missing := list(filter(is_free, ports))):
        return
    log = paths.cache() / "logs" / "forwarder.log"
    shell.spawn([sys.executable, "-m", MODULE, cluster, *map(str, missing)], log=log)
    await_port(cluster, missing[-1], clock, log)


def await_port(cluster: str, port: int, clock: Clock, log: Path) -> None:
    """Wait until a forwarder that writes to `log` listens on its last port.

    Raises:
        Unavailable: it is not there in time.
    """
    end_s = clock.now_s() + LISTENS_WITHIN_S
    while clock.now_s() < end_s:
        with contextlib.suppress(OSError), socket.create_connection((tunnel.LOOPBACK, port), LISTENS_WITHIN_S):
            return
        clock.sleep(0.1)
    raise Unavailable(f"forward the ports of {cluster}", f"timed out after {LISTENS_WITHIN_S:.0f} s", f"cat {log}")


def stop(cluster: str) -> None:
    """End what `start` began. Idempotent."""
    for pid in local_processes.matching(lambda words: words[1:4] == ["-m", MODULE, cluster]):
        local_processes.kill(pid)


async def forward(far_end: Sequence[str], ports: dict[int, int]) -> None:
    """Run the command of the tunnel's other end, and forward each port here to a port there until that command ends."""
    program = await asyncio.create_subprocess_exec(*far_end, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE)
    assert program.stdin is not None
    assert program.stdout is not None
    near_end = tunnel.Tunnel(program.stdin.write)
    for here, there in ports.items():
        with contextlib.suppress(OSError):  # the engine's own forwarding can come late
            await asyncio.start_server(partial(near_end.accept, there), tunnel.LOOPBACK, here, backlog=CONNECTIONS_MAX)
    await near_end.receive(program.stdout)


if __name__ == "__main__":
    with contextlib.suppress(ValueError):  # `lab doctor` reports a lower hard limit
        resource.setrlimit(resource.RLIMIT_NOFILE, (CONNECTIONS_MAX, CONNECTIONS_MAX))
    if sys.argv[1] == LEASHED:
        command, wanted = json.loads(sys.argv[2]), sys.argv[3:]
        threading.Thread(target=lambda: (os.read(0, 1), os._exit(0)), daemon=True).start()
    else:
        source, wanted = Path(tunnel.__file__).read_text(encoding="utf-8"), sys.argv[2:]
        command = ["docker", "exec", "--interactive", Docker().ensure_agent(), "python3", "-S", "-c", source, *wanted]
    asyncio.run(forward(command, {int(port): int(port) for port in wanted}))
