"""Starts and stops the *monitor*, a child process that follows a run and serves its live web page.

The monitor also reports the status of the run's *links*, the steps of the cascading failure, such
as "nodes are lost". It is a process of its own (`lab.live.monitor_child`), because computing
between the probes' threads would distort the latencies that they measure.

    with serve_live_page() as address:              # once for each command
        with monitor_run(folder, print_links):      # once for each of its runs
            ...
"""

import contextlib
import json
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from pathlib import Path

from lab.adapters.child_process import ChildProcess
from lab.adapters.site import listen, listener_url
from lab.core.errors import LabError
from lab.report.run.state import LinkStatus
from lab.report.serve.growing_run import LiveRenderer

LIVE_PAGE_PORT = 8320
"""The page prefers a fixed port, next to that of `lab serve`, so that a bookmark keeps working."""
ANY_FREE_PORT = 0
EXIT_TIMEOUT_S = 10.0
"""The monitor has the lowest priority, so it needs seconds to exit on a busy machine."""
SERVE_AFTER_RUN_S_MAX = 15.0
"""After the run, the monitor serves until each viewer has the report, but at most this long."""

LinksCallback = Callable[[list[LinkStatus]], None]

_page_server: ContextVar["_PageServer | None"] = ContextVar("page_server", default=None)
"""This is the server of the enclosing `serve_live_page`."""


@contextlib.contextmanager
def serve_live_page() -> Iterator[str | None]:
    """Serve the page of the block's latest run. Yield its address, or None if that fails."""
    server = _start_page_server()
    if server is None:
        yield None
        return

    token = _page_server.set(server)
    try:
        yield server.address
    finally:
        _page_server.reset(token)
        server.stop_monitor()


@contextlib.contextmanager
def monitor_run(
    run: Path, on_change: LinksCallback, render: LiveRenderer | None = None
) -> Iterator[None]:
    """Monitor a run while the block runs. Outside `serve_live_page`, the run gets no web page.

    Args:
        run: the run's folder.
        on_change: is called from another thread, with all links, whenever a link has changed.
        render: renders the page of a run that is not an experiment. The monitor imports the
            function by its name, so it must be at the top level of a module.

    Raises:
        Unavailable: the process cannot be started.
    """
    with contextlib.ExitStack() as stack:
        server = _page_server.get()
        # The server's monitor outlives the run, to serve its report. The server stops it later.
        monitor = server.claim_fresh_monitor() if server else None
        if monitor is None:  # A monitor without a page ends with the run.
            monitor = stack.enter_context(contextlib.closing(MonitorProcess()))

        with monitor.follow_run(run, on_change, render):
            yield


class MonitorProcess:
    """Controls one monitor, which serves the page on `listener`. If it fails, the run goes on."""

    def __init__(self, listener: socket.socket | None = None) -> None:
        descriptors = [listener.fileno()] if listener else []
        command = [sys.executable, "-m", "lab.live.monitor_child", *map(str, descriptors)]
        self._child = ChildProcess(command, pass_fds=descriptors)
        self._reader: threading.Thread | None = None

    @contextlib.contextmanager
    def follow_run(
        self, run: Path, on_change: LinksCallback, render: LiveRenderer | None = None
    ) -> Iterator[None]:
        """Follow a run as `monitor_run` describes. A monitor can do this only once."""
        self._reader = threading.Thread(
            target=self._read_link_updates, args=(on_change,), name="links", daemon=True
        )
        self._reader.start()

        renderer_name = f"{render.__module__}:{render.__qualname__}" if render else None
        request = json.dumps([str(run.absolute()), renderer_name])
        self._child.send(request.encode() + b"\n")
        try:
            yield
        finally:
            self._child.send(b"\n")  # An empty line says that the run is over.
            self._reader.join(EXIT_TIMEOUT_S)

    def close(self) -> None:
        """End the monitor. After a run, it first gets time to hand the report to its viewers."""
        if self._reader:  # This exists once the monitor has followed a run.
            self._child.close_stdin_and_wait(SERVE_AFTER_RUN_S_MAX + EXIT_TIMEOUT_S)
        self._child.end(EXIT_TIMEOUT_S)  # Terminate the process if it is still running.

        if self._reader:
            self._reader.join(EXIT_TIMEOUT_S)
        self._child.output.close()

    def _read_link_updates(self, on_change: LinksCallback) -> None:
        for line in self._child.output:
            with contextlib.suppress(ValueError, TypeError):  # A killed monitor cuts its last line.
                links = [LinkStatus(**fields) for fields in json.loads(line)]
                on_change(links)


class _PageServer:
    """Keeps the live page at one address over several runs, although each needs a new monitor."""

    def __init__(self, port: int) -> None:
        # The monitor inherits the socket, so this process closes its own copy at once.
        with listen(port) as listener:
            self.address = listener_url(listener)
            self._port = listener.getsockname()[1]
            self._monitor: MonitorProcess | None = MonitorProcess(listener)
        self._has_served_a_run = False

    def claim_fresh_monitor(self) -> MonitorProcess | None:
        """Return a monitor for the next run, or None if the port cannot be opened again."""
        if not self._has_served_a_run:  # The first run uses the monitor from `__init__`.
            self._has_served_a_run = True
            return self._monitor

        self.stop_monitor()
        try:
            with listen(self._port) as listener:
                self._monitor = MonitorProcess(listener)
        except LabError:
            return None
        return self._monitor

    def stop_monitor(self) -> None:
        if self._monitor:
            self._monitor.close()
        self._monitor = None


def _start_page_server() -> _PageServer | None:
    for port in (LIVE_PAGE_PORT, ANY_FREE_PORT):
        with contextlib.suppress(LabError):
            return _PageServer(port)
    return None
