"""Watch the app's instances in Consul from outside the cluster: keeps blocking queries open and ignores their answers.

    python loadtests/watchers.py NUMBER HOST:PORT

The queries stand for load balancers, templates and monitoring on other machines. The overload does not reach those, so they ask
again at once, whatever the state of the cluster.
A query returns when the service changes, and Consul 1.2 computes each answer separately.
Source: Consul's API, "Blocking Queries" (index, wait; restart at 0 if the index goes backwards).

LOAD_PARENT_FD is the file descriptor of a pipe held by the parent; when it closes, the parent is gone, and this process exits.
A line with a number on that pipe limits the open queries to this number, which is how the action shed-queries works.
"""

import contextlib
import http.client
import os
import resource
import socket
import sys
import threading
import time

WAIT_S = 600  # This is Consul's maximum; shorter waits time out together during a run, and slow down idle servers.
RESPONSE_TIMEOUT_S = WAIT_S + WAIT_S / 16 + 20  # The server adds up to a sixteenth of the wait; 20 s more allow for slow servers.
RETRY_DELAY_S = 1.0  # A watcher pauses this long after an error.
START_INTERVAL_S = 0.01  # The watchers start this far apart, so that they do not load the servers all at once.
RETURN_INTERVAL_S = 0.01  # Shed watchers return this far apart, so that the listen queue of the servers does not overflow.
SPARE_FILES = 64  # Python itself keeps fewer than ten files open.
DISCARD_BUFFER = bytearray(64 * 1024)
"""All threads share this buffer, because nobody reads the answers."""


class Admission:
    """Admits the watchers whose number is below a limit, and closes the connections of the others."""

    def __init__(self) -> None:
        self._limit = sys.maxsize
        self._first_to_return = 0
        self._connections: dict[int, socket.socket] = {}
        self._changed = threading.Condition()

    def set_limit(self, limit: int) -> None:
        """Admit only the first `limit` watchers from now on."""
        with self._changed:
            self._first_to_return, self._limit = min(self._limit, limit), limit
            for number, connection in self._connections.items():
                if number >= limit:
                    with contextlib.suppress(OSError):  # The query has just ended.
                        connection.shutdown(socket.SHUT_RDWR)
            self._changed.notify_all()

    def wait(self, number: int) -> None:
        """Return when this watcher is admitted."""
        with self._changed:
            if number < self._limit:
                return
            self._changed.wait_for(lambda: number < self._limit)
            delay_s = max(0, number - self._first_to_return) * RETURN_INTERVAL_S
        time.sleep(delay_s)

    def register(self, number: int, connection: socket.socket) -> None:
        """Remember a watcher's new connection. Raises ConnectionError if the watcher was shed while it connected."""
        with self._changed:
            if number >= self._limit:
                raise ConnectionError
            self._connections[number] = connection


ADMISSION = Admission()


def send_blocking_query(server: str, index: int, number: int = -1) -> int:
    """Send one query as the watcher with this number, and return the index for the next one."""
    with contextlib.closing(http.client.HTTPConnection(server, timeout=RESPONSE_TIMEOUT_S)) as line:
        line.connect()
        ADMISSION.register(number, line.sock)
        line.request("GET", f"/v1/health/service/app?index={index}&wait={WAIT_S}s", headers={"Connection": "close"})
        answer = line.getresponse()
        while answer.readinto(DISCARD_BUFFER):
            pass
    if answer.status != http.HTTPStatus.OK:
        raise ConnectionError(answer.reason)
    later = int(answer.headers["X-Consul-Index"])
    return later if later >= index else 0


def repeat_blocking_query(server: str, index: int, number: int) -> None:
    """Send queries forever, while this watcher is admitted; after an error, start again from index 0."""
    while True:
        ADMISSION.wait(number)
        try:
            index = send_blocking_query(server, index, number)
        except (OSError, http.client.HTTPException):
            index = 0
            time.sleep(RETRY_DELAY_S)


def start_watchers(server: str, number: int) -> None:
    """Start all queries, one after the other, from the service's current index.

    From index 0 each query would be answered at once, for 3 to 4 ms of the core node's CPU. Hundreds of them would throttle that node
    before the run starts.
    """
    index = 0
    with contextlib.suppress(OSError, http.client.HTTPException):
        index = send_blocking_query(server, index)
    for watcher in range(number):
        threading.Thread(target=repeat_blocking_query, args=(server, index, watcher), daemon=True).start()
        time.sleep(START_INTERVAL_S)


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


def main(number: str, server: str) -> None:
    """Run until the parent is gone or a signal arrives."""
    allow_connections(int(number))
    threading.stack_size(128 * 1024)
    threading.Thread(target=start_watchers, args=(server, int(number)), daemon=True).start()
    with os.fdopen(int(os.environ["LOAD_PARENT_FD"]), "rb") as limits:
        for line in limits:
            ADMISSION.set_limit(int(line))


if __name__ == "__main__":
    main(*sys.argv[1:])
