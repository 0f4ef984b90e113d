"""Multiplexes TCP connections over one stream. Run as a program, this is the remote end; `lab.adapters.forwarder` is the local end."""

import asyncio
import contextlib
import itertools
import resource
import socket
import struct
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache

FRAME_HEADER = struct.Struct("!IHI")
"""A header holds the connection's number, a port and the payload length. A port opens the connection; an empty header closes it."""
CHUNK_BYTES = 65_536
LOOPBACK = "127.0.0.1"
CONNECTIONS_MAX = 10_240
"""`cascade` opens 2,000 connections, and `workload.watches` allows 10,000. This is also the highest limit that every macOS accepts."""


class Tunnel:
    """Implements one end of the tunnel.

    Args:
        send: writes to the other end.
        ports: maps each port that the other end may request to the host and port that it leads to.
    """

    def __init__(self, send: Callable[[bytes], object], ports: Mapping[int, tuple[str, int]] | None = None) -> None:
        self._send = send
        self._ports = ports or {}
        self._numbers = itertools.count()
        self._inboxes: dict[int, asyncio.Queue[bytes]] = {}

    async def accept(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward a client's connection to this port at the other end."""
        number = next(self._numbers)
        self._inboxes[number] = asyncio.Queue()
        self._send(FRAME_HEADER.pack(number, port, 0))
        await self._copy_both_ways(number, reader, writer)
        self._close_connection(number)

    async def receive(self, stream: asyncio.StreamReader) -> None:
        """Handle frames from the other end until it disconnects."""
        connections: set[asyncio.Task[None]] = set()
        with contextlib.suppress(asyncio.IncompleteReadError):
            while True:
                number, port, length = FRAME_HEADER.unpack(await stream.readexactly(FRAME_HEADER.size))
                chunk = await stream.readexactly(length)
                if port:
                    self._inboxes[number] = asyncio.Queue()
                    connections.add(connection := asyncio.create_task(self._connect_to_target(number, port)))
                    connection.add_done_callback(connections.discard)
                elif number in self._inboxes:
                    self._inboxes[number].put_nowait(chunk)

    async def _connect_to_target(self, number: int, port: int) -> None:
        if port in self._ports:
            host, target_port = self._ports[port]
            try:
                reader, writer = await asyncio.open_connection(_resolve_host(host), target_port)
            except OSError as error:
                _log_once(f"the tunnel's remote end could not connect to {host}:{target_port}: {error}")
            else:
                await self._copy_both_ways(number, reader, writer)
        self._close_connection(number)

    async def _copy_both_ways(self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def deliver(inbox: asyncio.Queue[bytes]) -> None:
            while chunk := await inbox.get():
                writer.write(chunk)  # This never blocks, so a frozen Kafka cannot delay other connections.
            writer.close()

        delivering = asyncio.create_task(deliver(self._inboxes[number]))
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while chunk := await reader.read(CHUNK_BYTES):
                self._send(FRAME_HEADER.pack(number, 0, len(chunk)) + chunk)
        delivering.cancel()

    def _close_connection(self, number: int) -> None:
        del self._inboxes[number]
        self._send(FRAME_HEADER.pack(number, 0, 0))


@cache
def _resolve_host(host: str) -> str:
    """Resolve a host name once, so that no measured latency includes a DNS lookup."""
    return socket.gethostbyname(host)


@cache
def _log_once(problem: str) -> None:
    """Write a problem to standard error, which the local end stores. Clients retry, so repetitions are left out."""
    sys.stderr.write(f"{problem}\n")


def raise_open_files_limit() -> None:
    """Allow `CONNECTIONS_MAX` open files, or as many as the hard limit permits. The default is 1,024 with Docker 29, and 256 on macOS."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = CONNECTIONS_MAX if hard == resource.RLIM_INFINITY else min(CONNECTIONS_MAX, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def parse_route(route: str) -> tuple[int, tuple[str, int]]:
    """Return the port of a route, and the host and port that it leads to. A route is PORT:HOST:PORT, or one port on 127.0.0.1."""
    port, host, target_port = route.split(":") if ":" in route else (route, LOOPBACK, route)
    return int(port), (host, int(target_port))


async def _serve_remote_end(routes: Sequence[str]) -> None:
    """Serve these routes on standard input and output."""
    raise_open_files_limit()
    ports = dict(map(parse_route, routes))
    loop, stream = asyncio.get_running_loop(), asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(stream), sys.stdin)
    output, _ = await loop.connect_write_pipe(asyncio.Protocol, sys.stdout)
    await Tunnel(output.write, ports).receive(stream)


if __name__ == "__main__":
    asyncio.run(_serve_remote_end(sys.argv[1:]))
