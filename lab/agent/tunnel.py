"""Multiplexes TCP connections over one stream, such as that of `docker exec` or `kubectl exec`.

`lab.adapters.forwarder` is the local end, which accepts connections. Run as a program, this file is
the remote end, which connects them to their targets. The forwarder can pass its text to
`python3 -c`, so it must import no other module of the agent.

The stream consists of frames. Each has a header with the number of a connection, a port, and the
length of the payload that follows:

    (number, port, 0)       opens a connection to the port
    (number, 0, length)     carries bytes of the connection
    (number, 0, 0)          closes the connection
"""

import asyncio
import contextlib
import itertools
import resource
import socket
import struct
import sys
from asyncio import StreamReader, StreamWriter
from collections.abc import Callable, Mapping, Sequence
from functools import cache

FRAME_HEADER = struct.Struct("!IHI")
CHUNK_BYTES = 65_536
LOOPBACK = "127.0.0.1"
CONNECTIONS_MAX = 10_240
"""`rehearsal` opens 2,000 connections, and `workload.watches` allows 10,000. This is also the
highest limit that every macOS accepts."""

HostAndPort = tuple[str, int]


class Tunnel:
    """Implements one end of the tunnel.

    Args:
        send: writes to the other end.
        targets: has the target of each port that the other end may request.
    """

    def __init__(
        self, send: Callable[[bytes], object], targets: Mapping[int, HostAndPort] | None = None
    ) -> None:
        self._send = send
        self._targets = targets or {}
        self._numbers = itertools.count()
        self._inboxes: dict[int, asyncio.Queue[bytes]] = {}
        """Each open connection has a queue of payloads from the other end. An empty one closes."""

    async def accept(self, port: int, reader: StreamReader, writer: StreamWriter) -> None:
        """Forward a client's connection to this port at the other end."""
        number = next(self._numbers)
        self._inboxes[number] = asyncio.Queue()
        self._send(FRAME_HEADER.pack(number, port, 0))

        await self._copy_both_ways(number, reader, writer)
        self._close_connection(number)

    async def receive(self, stream: StreamReader) -> None:
        """Handle the frames from the other end, until that end disconnects."""
        tasks: set[asyncio.Task[None]] = set()  # The event loop keeps only weak references.
        with contextlib.suppress(asyncio.IncompleteReadError):
            while True:
                header = await stream.readexactly(FRAME_HEADER.size)
                number, port, length = FRAME_HEADER.unpack(header)
                payload = await stream.readexactly(length)

                if port:
                    self._inboxes[number] = asyncio.Queue()
                    task = asyncio.create_task(self._connect_to_target(number, port))
                    tasks.add(task)
                    task.add_done_callback(tasks.discard)
                elif number in self._inboxes:
                    self._inboxes[number].put_nowait(payload)

    async def _connect_to_target(self, number: int, port: int) -> None:
        if port in self._targets:
            host, target_port = self._targets[port]
            try:
                reader, writer = await asyncio.open_connection(_resolve_host(host), target_port)
            except OSError as error:
                target = f"{host}:{target_port}"
                _log_once(f"the tunnel's remote end could not connect to {target}: {error}")
            else:
                await self._copy_both_ways(number, reader, writer)
        self._close_connection(number)

    async def _copy_both_ways(
        self, number: int, reader: StreamReader, writer: StreamWriter
    ) -> None:
        """Copy between a TCP connection and the other end, until either one closes."""
        delivery = asyncio.create_task(_deliver(self._inboxes[number], writer))
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while chunk := await reader.read(CHUNK_BYTES):
                self._send(FRAME_HEADER.pack(number, 0, len(chunk)) + chunk)
        delivery.cancel()

    def _close_connection(self, number: int) -> None:
        del self._inboxes[number]
        self._send(FRAME_HEADER.pack(number, 0, 0))


async def _deliver(inbox: asyncio.Queue[bytes], writer: StreamWriter) -> None:
    while payload := await inbox.get():
        writer.write(payload)  # This never blocks, so a frozen Kafka delays no other connection.
    writer.close()


@cache
def _resolve_host(host: str) -> str:
    """Resolve a host name once, so that no measured latency includes a DNS lookup."""
    return socket.gethostbyname(host)


@cache
def _log_once(problem: str) -> None:
    """Write a problem to standard error, which the local end stores. Repeats are left out."""
    sys.stderr.write(f"{problem}\n")


def raise_open_files_limit() -> None:
    """Allow `CONNECTIONS_MAX` open files, or as many as the hard limit permits.

    The default is 1,024 with Docker 29, and 256 on macOS.
    """
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)

    wanted = CONNECTIONS_MAX
    if hard_limit != resource.RLIM_INFINITY:
        wanted = min(wanted, hard_limit)

    if soft_limit != resource.RLIM_INFINITY and soft_limit < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard_limit))


def parse_route(route: str) -> tuple[int, HostAndPort]:
    """Return the port of a route, and its target.

    A route is PORT:HOST:PORT, as in "9092:kafka:9094". "9092" is short for "9092:127.0.0.1:9092".
    """
    if ":" not in route:
        return int(route), (LOOPBACK, int(route))

    port, host, target_port = route.split(":")
    return int(port), (host, int(target_port))


async def _serve_remote_end(routes: Sequence[str]) -> None:
    raise_open_files_limit()
    targets = dict(map(parse_route, routes))

    loop = asyncio.get_running_loop()
    stdin = StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(stdin), sys.stdin)
    stdout, _ = await loop.connect_write_pipe(asyncio.Protocol, sys.stdout)

    await Tunnel(stdout.write, targets).receive(stdin)


if __name__ == "__main__":
    asyncio.run(_serve_remote_end(sys.argv[1:]))
