"""Many TCP connections over one stream. As a program, this file is the end on the nodes' machine; `lab.adapters.forwarder` is the other."""

import asyncio
import contextlib
import itertools
import socket
import struct
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache

HEADER = struct.Struct("!IHI")
"""Number of the connection, port, and length of what follows. A port opens the connection; neither port nor length closes it."""
CHUNK_BYTES = 65_536
LOOPBACK = "127.0.0.1"


class Tunnel:
    """One end of the stream.

    Args:
        send: writes to the other end.
        ports: those that the other end may connect to, and the host and port that each leads to.
    """

    def __init__(self, send: Callable[[bytes], object], ports: Mapping[int, tuple[str, int]] | None = None) -> None:
        self._send = send
        self._ports = ports or {}
        self._numbers = itertools.count()
        self._inboxes: dict[int, asyncio.Queue[bytes]] = {}

    async def accept(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Carry a client's connection to this port at the other end."""
        number = next(self._numbers)
        self._inboxes[number] = asyncio.Queue()
        self._send(HEADER.pack(number, port, 0))
        await self._carry(number, reader, writer)
        self._close(number)

    async def receive(self, stream: asyncio.StreamReader) -> None:
        """Handle what the other end sends, until it is gone."""
        connections: set[asyncio.Task[None]] = set()
        with contextlib.suppress(asyncio.IncompleteReadError):
            while True:
                number, port, length = HEADER.unpack(await stream.readexactly(HEADER.size))
                chunk = await stream.readexactly(length)
                if port:
                    self._inboxes[number] = asyncio.Queue()
                    connections.add(connection := asyncio.create_task(self._connect(number, port)))
                    connection.add_done_callback(connections.discard)
                elif number in self._inboxes:
                    self._inboxes[number].put_nowait(chunk)

    async def _connect(self, number: int, port: int) -> None:
        if port in self._ports:
            host, there = self._ports[port]
            with contextlib.suppress(OSError):
                await self._carry(number, *await asyncio.open_connection(_address(host), there))
        self._close(number)

    async def _carry(self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def deliver(inbox: asyncio.Queue[bytes]) -> None:
            while chunk := await inbox.get():
                writer.write(chunk)  # never waits: a frozen Kafka must not hold up the other connections
            writer.close()

        delivering = asyncio.create_task(deliver(self._inboxes[number]))
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while chunk := await reader.read(CHUNK_BYTES):
                self._send(HEADER.pack(number, 0, len(chunk)) + chunk)
        delivering.cancel()

    def _close(self, number: int) -> None:
        del self._inboxes[number]
        self._send(HEADER.pack(number, 0, 0))


@cache
def _address(host: str) -> str:
    """Looked up once, so that no measured time has a look-up in it."""
    return socket.gethostbyname(host)


async def _serve(words: Sequence[str]) -> None:
    """Each word is a port on 127.0.0.1, or PORT:HOST:PORT for one that leads elsewhere."""
    ways = (word.split(":") if ":" in word else (word, LOOPBACK, word) for word in words)
    ports = {int(port): (host, int(there)) for port, host, there in ways}
    loop, stream = asyncio.get_running_loop(), asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(stream), sys.stdin)
    output, _ = await loop.connect_write_pipe(asyncio.Protocol, sys.stdout)
    await Tunnel(output.write, ports).receive(stream)


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1:]))
