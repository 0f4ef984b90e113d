"""Keeps blocking queries for Consul's services open from outside the cluster, and ignores their answers.

    python loadtests/watchers.py NUMBER HOST:PORT [WORKLOADS]

The queries are spread evenly over the services of WORKLOADS workloads. Without that number, all of them watch the service `app`.
They stand for load balancers, templates and monitoring on other machines. The overload does not reach those, so they ask again at once,
whatever the state of the cluster.
Source: Consul's API, "Blocking Queries" (index, wait; restart at 0 if the index goes backwards).

The lab counts the queries by the servers' open connections, so a query that is rejected gives up its connection until it tries again.
Each kind of error is written to standard error once.

LOAD_PARENT_FD is the file descriptor of a pipe held by the parent; when it closes, the parent is gone, and this process exits.
Each line on that pipe says how many of the queries are to be open. Before the first line, LOAD_FIRST_QUERIES of them are, by default all.
"""

import asyncio
import contextlib
import functools
import itertools
import os
import resource
import sys
from collections.abc import AsyncIterator, Sequence

WAIT_S = 600  # This is Consul's maximum; shorter waits time out together during a run, and slow down idle servers.
RESPONSE_TIMEOUT_S = WAIT_S + WAIT_S / 16 + 20  # The server adds up to a sixteenth of the wait; 20 s more allow for slow servers.
RETRY_DELAY_S = 1.0  # A watcher pauses this long after an error.
START_INTERVAL_S = 0.003  # The watchers start this far apart, so that the listen queue of the servers does not overflow.
SPARE_FILES = 64  # Python itself keeps fewer than ten files open.
QUERY_ERRORS = (OSError, EOFError, ValueError, KeyError, asyncio.LimitOverrunError)

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@functools.cache
def report_once(problem: str) -> None:
    """Write a problem to the log, unless it is there already."""
    sys.stderr.write(f"a blocking query failed: {problem}\n")


@contextlib.asynccontextmanager
async def connect(server: str) -> AsyncIterator[Connection]:
    """Open a connection, and close it on exit."""
    host, _, port = server.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    try:
        yield reader, writer
    finally:
        writer.close()


async def send_blocking_query(connection: Connection, service: str, index: int) -> int:
    """Send one query, and return the index for the next one. An HTTP library would take several times the CPU for each answer."""
    reader, writer = connection
    writer.write(f"GET /v1/health/service/{service}?index={index}&wait={WAIT_S}s HTTP/1.1\r\nHost: consul\r\n\r\n".encode())
    async with asyncio.timeout(RESPONSE_TIMEOUT_S):
        status, *lines = (await reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
        headers = {name: value for name, _, value in (line.partition(b":") for line in lines)}
        if b"content-length" in headers:
            await reader.readexactly(int(headers[b"content-length"]))
        else:
            while chunk_bytes := int(await reader.readline(), 16):
                await reader.readexactly(chunk_bytes + 2)
            await reader.readline()
    if (code := status.split()[1:2]) != [b"200"]:
        report_once(f"Consul answered {status.decode(errors='replace')}")
        if code != [b"500"]:  # A server without a leader answers 500; any other status rejects the query.
            writer.write_eof()
            await reader.read()  # `Watcher.shed` explains why the server's side must end first.
            raise EOFError
        await asyncio.sleep(RETRY_DELAY_S)  # The connection is kept, because Docker's proxy may have no files left for a second one.
        return 0
    later = int(headers[b"x-consul-index"])
    return later if later >= index else 0


class Watcher:
    """Sends the queries for one service, one after another, on one connection at a time."""

    def __init__(self, server: str, service: str, index: int) -> None:
        self._server, self._service, self._index = server, service, index
        self._admitted, self._delay_s = asyncio.Event(), 0.0
        self._writer: asyncio.StreamWriter | None = None

    def admit(self, delay_s: float) -> None:
        """Connect after this delay, once the server has ended the last connection."""
        self._delay_s = delay_s
        self._admitted.set()

    def shed(self) -> None:
        """Close this side of the connection.

        Consul 1.2 holds the query until its service changes, and so Docker's proxy keeps its files. With a second connection beside
        each such query, the proxy can run out of files and exit. The watcher therefore waits for the server's side to end too.
        """
        self._admitted.clear()
        writer, self._writer = self._writer, None
        if writer:
            with contextlib.suppress(OSError):
                writer.write_eof()

    async def run(self) -> None:
        """Send queries whenever the watcher is admitted. If the connection breaks, connect again and start from index 0."""
        while True:
            await self._admitted.wait()
            await asyncio.sleep(self._delay_s)
            try:
                async with connect(self._server) as connection:
                    self._writer = connection[1] if self._admitted.is_set() else None
                    while self._writer:
                        self._index = await send_blocking_query(connection, self._service, self._index)
            except QUERY_ERRORS as error:
                if self._admitted.is_set():
                    report_once(f"its connection ended with {type(error).__name__}")
                self._writer, self._index, self._delay_s = None, 0, RETRY_DELAY_S


async def read_indices(server: str, services: Sequence[str]) -> dict[str, int]:
    """Return the current index of each service, as far as Consul answers. From index 0, each query would cost an answer at its start."""
    indices = {}
    with contextlib.suppress(*QUERY_ERRORS):
        async with asyncio.timeout(10), connect(server) as connection:
            for service in services:
                indices[service] = await send_blocking_query(connection, service, 0)
    return indices


async def keep_queries_open(number: int, server: str, services: Sequence[str]) -> None:
    """Run as many watchers as the parent's latest line allows, until its pipe closes."""
    limits = asyncio.StreamReader()
    pipe = os.fdopen(int(os.environ["LOAD_PARENT_FD"]), "rb")
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(limits), pipe)
    indices = await read_indices(server, services[:number])
    watchers = [Watcher(server, service, indices.get(service, 0)) for service in itertools.islice(itertools.cycle(services), number)]
    tasks = [asyncio.create_task(watcher.run()) for watcher in watchers]
    limit, line = 0, os.environ.get("LOAD_FIRST_QUERIES", str(number))
    while line:
        admitted, limit = limit, min(number, int(line))
        for watcher in watchers[limit:admitted]:
            watcher.shed()
        for place, watcher in enumerate(watchers[admitted:limit]):
            watcher.admit(place * START_INTERVAL_S)
        line = (await limits.readline()).decode()
    for task in tasks:
        task.cancel()


def allow_connections(number: int) -> None:
    """Raise the limit of open files, which is 256 on macOS. Exits if that is not allowed, because fewer queries are another experiment."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    needed = number + SPARE_FILES
    if soft == resource.RLIM_INFINITY or soft >= needed:
        return
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (needed, hard))
    except ValueError:
        sys.exit(f"{number} queries need {needed} open files, but only {hard} are allowed: raise `ulimit -Hn`, or lower workload.watches")


def main(number: str, server: str, workloads: str = "0") -> None:
    """Run until the parent is gone or a signal arrives. The services have the names of images/workload/registration.py."""
    allow_connections(int(number))
    services = [f"workload-{chr(ord('a') + place % 26)}{place // 26 or ''}" for place in range(int(workloads))] or ["app"]
    asyncio.run(keep_queries_open(int(number), server, services))


if __name__ == "__main__":
    main(*sys.argv[1:])
