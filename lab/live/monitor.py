"""Runs the monitor: a child process that judges the links of a run in progress and serves its live page.

It is a separate process, because computing between the probes' threads would distort the latencies that they measure. The terminal and
the page show the same judgement.

`python -m lab.live.monitor [SOCKET]` reads two lines from standard input: the run's folder and the name of its renderer as JSON, and
an empty line when the run is over. Between them it prints a line of JSON whenever a link changes. It serves the page on the inherited
socket until its input closes.
"""

import contextlib
import json
import os
import socket
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import asdict
from pathlib import Path
from pkgutil import resolve_name
from select import select
from urllib.parse import parse_qsl, urlsplit

from lab.adapters.child_process import ChildProcess
from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite, listen, listener_url
from lab.checkers.result import LinkResult
from lab.core.errors import LabError
from lab.core.paths import STATE
from lab.history.tail import HistoryTail
from lab.live.buttons import Buttons
from lab.report.run.state import LinkStatus
from lab.report.serve.growing_run import GrowingRun, LiveRenderer
from lab.report.serve.live_page import HttpReply, LivePage

LIVE_PAGE_PORT = 8320
"""The page prefers this port, next to that of `lab serve`, so that a bookmark works for the next run too."""
NICENESS = 19
"""The monitor has the lowest priority, so that probes, nodes and load go first."""
EXIT_TIMEOUT_S = 10.0
"""At the lowest priority, a process needs seconds to end on a busy machine."""
SERVE_AFTER_RUN_S_MAX = 15.0
"""After the run, the monitor serves until each viewer has the final report, but at most for this long."""

_page_server: ContextVar["_PageServer | None"] = ContextVar("serving", default=None)


class MonitorProcess:
    """Starts and controls the child process. If the child fails, the run goes on without links and page.

    Raises:
        Unavailable: the process cannot be started.
    """

    def __init__(self, listener: socket.socket | None = None) -> None:
        descriptors = [listener.fileno()] if listener else []
        self._child = ChildProcess([sys.executable, "-m", "lab.live.monitor", *map(str, descriptors)], pass_fds=descriptors)
        self._reader: threading.Thread | None = None

    @contextlib.contextmanager
    def follow_run(self, run: Path, on_change: Callable[[list[LinkStatus]], None], render: LiveRenderer | None = None) -> Iterator[None]:
        """Follow the run in this folder while the block runs. Another thread calls `on_change` whenever a link has changed."""
        self._reader = threading.Thread(target=self._read_link_updates, args=(on_change,), name="links", daemon=True)
        self._reader.start()
        renderer_name = render and f"{render.__module__}:{render.__qualname__}"
        self._child.send(json.dumps([str(run.absolute()), renderer_name]).encode() + b"\n")
        try:
            yield
        finally:
            self._child.send(b"\n")
            self._reader.join(EXIT_TIMEOUT_S)

    def close(self) -> None:
        """End the process. If it has followed a run, it first gets the time to hand the report to its viewers."""
        if self._reader:
            self._child.close_stdin_and_wait(SERVE_AFTER_RUN_S_MAX + EXIT_TIMEOUT_S)
        self._child.end(EXIT_TIMEOUT_S)
        if self._reader:
            self._reader.join(EXIT_TIMEOUT_S)
        self._child.output.close()

    def _read_link_updates(self, on_change: Callable[[list[LinkStatus]], None]) -> None:
        for line in self._child.output:
            with contextlib.suppress(ValueError, TypeError):  # The last line is cut off if the process was killed.
                on_change([LinkStatus(**fields) for fields in json.loads(line)])


class _PageServer:
    """Serves the live page at one address. A monitor follows only one run, so each further run gets a new one."""

    def __init__(self, port: int) -> None:
        with listen(port) as listener:
            self.address, self._port = listener_url(listener), listener.getsockname()[1]
            self._monitor: MonitorProcess | None = MonitorProcess(listener)
        self._is_used = False

    def monitor_for_next_run(self) -> MonitorProcess | None:
        """Return a monitor that has followed no run, or None if the page can no longer be served."""
        if self._is_used:
            self.close()
            with contextlib.suppress(LabError), listen(self._port) as listener:
                self._monitor = MonitorProcess(listener)
        self._is_used = True
        return self._monitor

    def close(self) -> None:
        if self._monitor:
            self._monitor.close()
        self._monitor = None


@contextlib.contextmanager
def serve_live_page() -> Iterator[str | None]:
    """Serve the page of the latest run that has started within the block. Yield its address, or None if it cannot be served."""
    for port in (LIVE_PAGE_PORT, 0):
        try:
            server = _PageServer(port)
            break
        except LabError:
            continue
    else:
        yield None
        return
    token = _page_server.set(server)
    try:
        yield server.address
    finally:
        _page_server.reset(token)
        server.close()


@contextlib.contextmanager
def monitor_run(run: Path, on_change: Callable[[list[LinkStatus]], None], render: LiveRenderer | None = None) -> Iterator[None]:
    """Follow a run with the monitor of the enclosing `serve_live_page`, or else with a new one that serves no page.

    The monitor imports `render` by its name, so it must be a function of a module. An experiment needs none.

    Raises:
        Unavailable: the process cannot be started.
    """
    with contextlib.ExitStack() as stack:
        server = _page_server.get()
        monitor = (server.monitor_for_next_run() if server else None) or stack.enter_context(contextlib.closing(MonitorProcess()))
        with monitor.follow_run(run, on_change, render):
            yield


class _MonitorChildProcess:
    """Judges the links and serves the live page inside the child process."""

    def __init__(self) -> None:
        self._clock = SystemClock()
        self._run = GrowingRun(tuple, self._clock, on_judged=self._print_changes)
        self._page = LivePage(self._run, self._final_report)
        self._buttons = Buttons(STATE, self._clock)
        self._folder: Path | None = None
        self._printed: list[LinkStatus] = []

    def main(self, arguments: Sequence[str]) -> None:
        os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
        if arguments:
            site = LocalSite(self._answer_request, socket.socket(fileno=int(arguments[0])), post=self._buttons.answer)
            threading.Thread(target=site.serve, args=(None,), daemon=True).start()
        with os.fdopen(sys.stdin.fileno(), "rb", buffering=0) as commands:  # A buffer would hide the second line from `select`.
            folder, renderer_name = json.loads(commands.readline())
            self._folder, self._run.render = Path(folder), resolve_name(renderer_name) if renderer_name else None
            if arguments:
                self._buttons.publish_address(self._folder, site.address)
            self._run.read_events = HistoryTail.for_run(self._folder).read_new_events
            while not select([commands], [], [], self._run.update())[0]:
                pass
            with self._run.lock:
                self._run.update(force=True)
                os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # The parent waits for the end of this output.
            commands.read()
        deadline_s = self._clock.now_s() + SERVE_AFTER_RUN_S_MAX
        while self._page.count_viewers() and self._final_report() and self._clock.now_s() < deadline_s:
            self._clock.sleep(0.5)
        if arguments:
            site.finish_replies(EXIT_TIMEOUT_S / 2)

    def _answer_request(self, address: str) -> HttpReply:
        parts = urlsplit(address)
        if parts.path != "/":
            return HttpReply(404, "text/plain; charset=utf-8", b"This server only has the page of the current run, at /.\n")
        return self._page.answer(dict(parse_qsl(parts.query)))

    def _final_report(self) -> bytes | None:
        report = self._folder / "report.html" if self._folder else None
        return report.read_bytes() if report and report.is_file() else None

    def _print_changes(self, results: Sequence[LinkResult]) -> None:
        if (links := [LinkStatus.of(result) for result in results]) != self._printed:
            self._printed = links
            sys.stdout.write(json.dumps([asdict(link) for link in links]) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    try:
        _MonitorChildProcess().main(sys.argv[1:])
    except (LabError, OSError, ValueError):
        sys.exit(1)
