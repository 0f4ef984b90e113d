"""The app serves a page over HTTP and writes log lines for each request.

It serves one request per connection in one thread, so a NodePort spreads requests over the pods,
and a start takes 20 ms of CPU. As in real pods, writing a line is cheap and shipping it is
expensive.

    GET /              a page; logs LINES_PER_REQUEST lines
    GET /log?lines=N   logs N lines, at most LINES_MAX, for a synthetic log burst; a further
                       parameter with the name of the pod's node, as in &worker2=M, replaces N
    GET /count         {"pod": ..., "written": ...}
    GET /healthz       ok
    GET /retire        hands the pod's own service to a waiting pod; status 503 until that one is
                       registered
"""

# pathlib costs as much to import as the rest of this program.
# ruff: noqa: PTH118

import os
import signal
import socket
import sys
import time

import tally

TYPE_CHECKING = False  # Importing typing for this name would slow down the start.
if TYPE_CHECKING:
    from collections.abc import Callable

LINES_PER_REQUEST = int(os.environ.get("LINES_PER_REQUEST", "20"))
"""A service that calls a few others logs some tens of lines per page."""

LINES_MAX = 50_000
"""Writing these 10 MB takes about 30 ms; more would delay the health check."""

LINE_BYTES = 200
"""An access log line in JSON typically has this size."""

HEAD_BYTES_MAX = 8192
CLIENT_TIMEOUT_S = 2.0  # A silent client must not block the others for longer.
PORT = int(os.environ.get("PORT", "8080"))
WORKLOADS = int(os.environ.get("WORKLOADS", "0"))
"""With a number above 0, the pod also registers in Consul as one of that many workloads."""
FILLER = "served from memory; upstreams: catalog, cart, price; " * 8


class LogFile:
    """Appends to the log with one write per request, and keeps the tally up to date."""

    def __init__(self) -> None:
        self.counters = tally.open_counters()
        path = os.path.join(tally.LOG_DIR, "app.log")
        self.file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
        self.size, self.written = self._recover()
        self._count()
        self.head = f'{{"pod": "{tally.POD}", "seq": '

    def _recover(self) -> tuple[int, int]:
        """Return the size and last sequence number of the file, after cutting off an incomplete
        last line.
        """
        size = os.fstat(self.file).st_size
        start = max(0, size - 64 * 1024)
        lines = os.pread(self.file, size - start, start)
        end = lines.rfind(b"\n") + 1
        if start + end < size:
            os.ftruncate(self.file, start + end)
        if not end:
            return 0, 0
        last = lines[lines.rfind(b"\n", 0, end - 1) + 1 : end]
        return start + end, int(last.split(b'"seq": ', 1)[1].split(b",", 1)[0])

    def _count(self) -> None:
        self.counters[tally.WRITTEN_BYTES] = self.size
        self.counters[tally.WRITTEN_LINES] = self.written

    def log(self, count: int, message: str) -> None:
        """Append all `count` lines, or none.

        Each message starts with `line:POD:SEQ:`. No log format escapes these characters, so the lab
        finds them in any envelope.
        """
        head, middle = self.head, f', "at": {time.time():.6f}, "message": "line:{tally.POD}:'
        tail = (
            ":"
            + f" {message} {FILLER}"[: max(0, LINE_BYTES - len(head) - len(middle) - 14)]
            + '"}\n'
        )
        text = "".join(
            [
                f"{head}{seq}{middle}{seq}{tail}"
                for seq in range(self.written + 1, self.written + count + 1)
            ]
        ).encode()
        done = 0
        try:
            while done < len(text):
                done += os.write(self.file, text[done:] if done else text)
        except OSError:
            os.ftruncate(self.file, self.size)
            raise
        self.size += len(text)
        self.written += count
        self._count()


def answer(
    log: LogFile, target: str, retire: "Callable[[], bool] | None" = None
) -> tuple[str, str]:
    """Return the HTTP status and the body for a request target."""
    path, _, query = target.partition("?")
    if path in ("/healthz", "/retire"):
        waits = path == "/retire" and retire and not retire()
        return ("503 Service Unavailable", "not replaced yet\n") if waits else ("200 OK", "ok\n")
    if path == "/count":
        return "200 OK", f'{{"pod": "{tally.POD}", "written": {log.written}}}\n'
    if path == "/":
        log.log(LINES_PER_REQUEST, "GET / 200")
        head = f"<!doctype html><title>{tally.POD}</title>"
        return "200 OK", f"{head}<p>Served by {tally.POD} on {tally.HOST}.</p>\n"
    if path == "/log":
        parameters = dict(parameter.partition("=")[::2] for parameter in query.split("&"))
        count = parameters.get(tally.HOST, parameters.get("lines", ""))
        if not count.isdecimal() or int(count) > LINES_MAX:
            return "400 Bad Request", f"lines must be a number up to {LINES_MAX}\n"
        log.log(int(count), "flood")
        writer = f'"pod": "{tally.POD}", "node": "{tally.HOST}"'
        return "200 OK", f'{{{writer}, "written": {log.written}}}\n'
    return "404 Not Found", "no such page\n"


def serve(
    log: LogFile, connection: socket.socket, retire: "Callable[[], bool] | None" = None
) -> None:
    """Answer one request."""
    connection.settimeout(CLIENT_TIMEOUT_S)
    head = b""
    while b"\r\n\r\n" not in head and len(head) < HEAD_BYTES_MAX:
        more = connection.recv(4096)
        if not more:
            return
        head += more
    parts = head.split(b" ", 2)
    if len(parts) < 3 or parts[0] != b"GET":
        status, body = "405 Method Not Allowed", "only GET\n"
    else:
        try:
            status, body = answer(log, parts[1].decode("latin-1"), retire)
        except OSError as error:
            status, body = "507 Insufficient Storage", f"{error.strerror}\n"
    text = f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n{body}"
    connection.sendall(text.encode())


def main() -> None:
    """Serve until SIGTERM, which needs a handler because a container's first process has no default
    action.
    """
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    log = LogFile()
    listener = socket.create_server(("", PORT), backlog=512)
    retire = None
    if WORKLOADS:
        import threading  # noqa: PLC0415  # Pods without a service of their own start faster without these imports.

        from registration import Registration  # noqa: PLC0415

        registration = Registration(WORKLOADS, PORT)
        threading.Thread(target=registration.run, daemon=True).start()
        retire = registration.retire
    while True:
        connection, _ = listener.accept()
        try:
            serve(log, connection, retire)
        except OSError as error:
            print(f"a client disconnected: {error}", file=sys.stderr, flush=True)
        finally:
            connection.close()


if __name__ == "__main__":
    main()
