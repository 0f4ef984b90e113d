"""Keeps blocking queries for Consul's services open, and ignores their answers.

    python loadtests/watchers.py NUMBER HOST:PORT [WORKLOADS]

A *blocking query* names the index of the last answer, and Consul holds it until the service changes
(Consul's API, "Blocking Queries"). The queries stand for load balancers, templates and monitoring
on other machines. The overload does not reach those, so they ask again at once, whatever the state
of the cluster. They are spread evenly over the services of WORKLOADS workloads, or else all watch
the service `app`.

LOAD_PARENT_FD is a pipe from the parent, and this process exits when it closes. Each line on it
says how many of the queries are to be open. Until the first line, that number is
LOAD_FIRST_QUERIES, or by default all of them.
"""

import asyncio
import contextlib
import itertools
import os
import resource
import sys
from collections.abc import AsyncIterator, Sequence
from string import ascii_lowercase

WAIT_S = 600
"""This is Consul's longest wait. Shorter ones time out together, and slow down idle servers."""
RESPONSE_TIMEOUT_S = WAIT_S + WAIT_S / 16 + 20
"""Consul adds up to a sixteenth to the wait, and 20 s more allow for a slow server."""
START_INTERVAL_S = 0.003
"""The watchers connect this far apart, so that the servers' listen queue does not overflow."""
RETRY_DELAY_S = 1.0
FIRST_INDICES_TIMEOUT_S = 10

SPARE_FILES = 64
"""Python itself keeps fewer than ten files open."""

QUERY_ERRORS = (OSError, EOFError, ValueError, KeyError, asyncio.LimitOverrunError)

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]

reported_problems: set[str] = set()


def main(number: str, server: str, workloads: str = "0") -> None:
    """Run until the parent is gone or a signal arrives."""
    allow_connections(int(number))
    services = [service_name(index) for index in range(int(workloads))] or ["app"]
    asyncio.run(keep_queries_open(int(number), server, services))


def allow_connections(number: int) -> None:
    """Raise the limit on open files, which is only 256 on macOS, or exit if that is not allowed."""
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    needed = number + SPARE_FILES
    if soft_limit == resource.RLIM_INFINITY or soft_limit >= needed:
        return

    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (needed, hard_limit))
    except ValueError:  # Going on with fewer queries would be another experiment.
        sys.exit(
            f"{number} queries need {needed} open files, but only {hard_limit} are allowed: "
            "raise `ulimit -Hn`, or lower workload.watches"
        )


def service_name(index: int) -> str:
    """Return workload-a to -z, then workload-a1, as in images/workload/registration.py."""
    lap, letter = divmod(index, len(ascii_lowercase))
    suffix = str(lap) if lap else ""
    return f"workload-{ascii_lowercase[letter]}{suffix}"


async def keep_queries_open(number: int, server: str, services: Sequence[str]) -> None:
    """Run `number` watchers, of which the parent says how many are on, until its pipe closes."""
    parent = asyncio.StreamReader()
    pipe = os.fdopen(int(os.environ["LOAD_PARENT_FD"]), "rb")
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(parent), pipe)

    # From index 0, Consul would have to answer every watcher's first query at once.
    indices = await read_indices(server, services[:number])
    watched = itertools.islice(itertools.cycle(services), number)
    watchers = [Watcher(server, service, indices.get(service, 0)) for service in watched]
    tasks = [asyncio.create_task(watcher.run()) for watcher in watchers]

    switch_on_first(watchers, int(os.environ.get("LOAD_FIRST_QUERIES", number)))
    async for line in parent:
        switch_on_first(watchers, int(line))

    for task in tasks:
        task.cancel()


def switch_on_first(watchers: Sequence["Watcher"], count: int) -> None:
    """Make sure that the first `count` watchers are on, and all others are off."""
    for watcher in watchers[count:]:
        watcher.switch_off()

    newly_on = [watcher for watcher in watchers[:count] if not watcher.is_on.is_set()]
    for position, watcher in enumerate(newly_on):
        watcher.switch_on(delay_s=position * START_INTERVAL_S)


async def read_indices(server: str, services: Sequence[str]) -> dict[str, int]:
    """Return the current index of each service, as far as Consul answers in time."""
    indices = {}
    with contextlib.suppress(*QUERY_ERRORS):
        async with asyncio.timeout(FIRST_INDICES_TIMEOUT_S), connect(server) as connection:
            for service in services:
                indices[service] = await send_blocking_query(connection, service, 0)
    return indices


class Watcher:
    """Sends one blocking query after another for a service, while it is switched on."""

    def __init__(self, server: str, service: str, index: int) -> None:
        self.is_on = asyncio.Event()
        self._server = server
        self._service = service
        self._index = index
        self._connect_delay_s = 0.0
        # Queries go only to this connection. `switch_off` half-closes it and resets the attribute,
        # so that it is not used again even if the watcher is switched back on at once.
        self._usable_writer: asyncio.StreamWriter | None = None

    def switch_on(self, delay_s: float) -> None:
        """Connect after this delay, once the server has ended the last connection."""
        self._connect_delay_s = delay_s
        self.is_on.set()

    def switch_off(self) -> None:
        """Stop querying, and close only this side of the connection.

        Consul 1.2 holds the query until its service changes, and so Docker's proxy keeps its files.
        With a second connection beside each such query, the proxy can run out of files and exit.
        The watcher therefore does not reconnect before the server's side has ended too.
        """
        self.is_on.clear()
        if self._usable_writer:
            with contextlib.suppress(OSError):
                self._usable_writer.write_eof()
            self._usable_writer = None

    async def run(self) -> None:
        """Send queries whenever the watcher is on. After an error, start again at index 0."""
        while True:
            await self.is_on.wait()
            await asyncio.sleep(self._connect_delay_s)
            try:
                await self._query_until_switched_off()
            except QUERY_ERRORS as error:
                if self.is_on.is_set():  # Otherwise the connection was meant to end.
                    report_once(f"its connection ended with {type(error).__name__}")
                self._usable_writer = None
                self._index = 0
                self._connect_delay_s = RETRY_DELAY_S

    async def _query_until_switched_off(self) -> None:
        async with connect(self._server) as connection:
            if not self.is_on.is_set():  # It was switched off while it was connecting.
                return
            _, self._usable_writer = connection
            while self._usable_writer:
                self._index = await send_blocking_query(connection, self._service, self._index)


@contextlib.asynccontextmanager
async def connect(server: str) -> AsyncIterator[Connection]:
    """Open a connection to HOST:PORT, and close it on exit."""
    host, _, port = server.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    try:
        yield reader, writer
    finally:
        writer.close()


async def send_blocking_query(connection: Connection, service: str, index: int) -> int:
    """Send one query and wait for its answer. Return the index for the next query.

    This speaks HTTP by hand, because a library would take several times the CPU for each answer.

    Raises:
        EOFError: Consul has rejected the query, and the connection is closed.
    """
    reader, writer = connection
    path = f"/v1/health/service/{service}?index={index}&wait={WAIT_S}s"
    writer.write(f"GET {path} HTTP/1.1\r\nHost: consul\r\n\r\n".encode())

    async with asyncio.timeout(RESPONSE_TIMEOUT_S):
        status_line, headers = await read_head(reader)
        await skip_body(reader, headers)

    words = status_line.split()  # For example: http/1.1 200 ok
    status = words[1] if len(words) > 1 else None
    if status == b"200":
        # If the index goes backwards, Consul's API asks clients to start again from 0.
        next_index = int(headers[b"x-consul-index"])
        return next_index if next_index >= index else 0

    report_once(f"Consul answered {status_line.decode(errors='replace')}")
    if status == b"500":
        # The server has no leader. Keep the connection, because Docker's proxy may have no files
        # left for a second one.
        await asyncio.sleep(RETRY_DELAY_S)
        return 0

    # The lab counts the queries by their connections, so a rejected query must close its own.
    # `Watcher.switch_off` explains why the server's side must end first.
    writer.write_eof()
    await reader.read()
    raise EOFError


async def read_head(reader: asyncio.StreamReader) -> tuple[bytes, dict[bytes, bytes]]:
    """Return the status line and the headers of a response, in lower case."""
    head = await reader.readuntil(b"\r\n\r\n")
    status_line, *header_lines = head.lower().split(b"\r\n")

    headers = {}
    for line in header_lines:
        name, _, value = line.partition(b":")
        headers[name] = value
    return status_line, headers


async def skip_body(reader: asyncio.StreamReader, headers: dict[bytes, bytes]) -> None:
    """Read past the body of a response, which either has a length or comes in chunks."""
    if b"content-length" in headers:
        await reader.readexactly(int(headers[b"content-length"]))
        return

    while chunk_bytes := int(await reader.readline(), 16):
        await reader.readexactly(chunk_bytes + len(b"\r\n"))
    await reader.readline()


def report_once(problem: str) -> None:
    """Write a problem to standard error, unless another query has had it before."""
    if problem not in reported_problems:
        reported_problems.add(problem)
        sys.stderr.write(f"a blocking query failed: {problem}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
