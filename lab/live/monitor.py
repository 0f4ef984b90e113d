"""Starts and stops the *monitor*, a child process that follows a run and serves its live web page.

The monitor also reports the status of the run's *links*, the steps of the cascading failure, such
as "nodes are lost". It is a process of its own (`lab.live.monitor_child`), because computing
between the probes' threads would distort the latencies that they measure.

    with serve_live_page() as address:              # once for each command
        with monitor_run(folder, print_links):      # once for each of its runs
            ...
"""

import json
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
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
RUN_IS_OVER = b"\n"
"""This message makes the monitor report the links one last time, and close its output."""

LinksCallback = Callable[[list[LinkStatus]], None]

_page_server: ContextVar["_PageServer | None"] = ContextVar("page_server", default=None)
"""`serve_live_page` leaves its server here for `monitor_run`, which is called many layers below."""


@contextmanager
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


@contextmanager
def monitor_run(
    run: Path, on_change: LinksCallback, render: LiveRenderer | None = None
) -> Iterator[None]:
    """Monitor a run while the block runs. Outside `serve_live_page`, the run gets no web page.

    Args:
        run: the run's folder.
        on_change: is called from another thread, with all links, whenever a link has changed.
        render: replaces the default page, for example with the scorecard of a shipper test. The
            monitor imports the function by its name, so it must be at the top level of a module.

    Raises:
        Unavailable: the process cannot be started.
    """
    server = _page_server.get()
    page_monitor = server.renew_monitor() if server else None

    if page_monitor:  # It outlives the run to serve the report, and the server closes it.
        with page_monitor.follow_run(run, on_change, render):
            yield
    else:
        with closing(MonitorProcess()) as monitor, monitor.follow_run(run, on_change, render):
            yield


class MonitorProcess:
    """Controls one monitor, which serves the page on `listener`. If it fails, the run goes on."""

    def __init__(self, listener: socket.socket | None = None) -> None:
        descriptors = [listener.fileno()] if listener else []
        command = [sys.executable, "-m", "lab.live.monitor_child", *map(str, descriptors)]
        self._child = ChildProcess(command, pass_fds=descriptors)
        self._reader: threading.Thread | None = None

    @property
    def has_followed_run(self) -> bool:
        return self._reader is not None

    @contextmanager
    def follow_run(
        self, run: Path, on_change: LinksCallback, render: LiveRenderer | None = None
    ) -> Iterator[None]:
        """Follow a run as `monitor_run` describes. A monitor can do this only once."""
        self._reader = threading.Thread(
            target=self._read_link_updates, args=(on_change,), name="links", daemon=True
        )
        self._reader.start()

        renderer_name = f"{render.__module__}:{render.__qualname__}" if render else None
        request = {"folder": str(run.absolute()), "renderer": renderer_name}
        self._child.send(json.dumps(request).encode() + b"\n")
        try:
            yield
        finally:
            self._child.send(RUN_IS_OVER)
            self._reader.join(EXIT_TIMEOUT_S)  # Wait for the last report of the links.

    def close(self) -> None:
        """End the monitor. After a run, it first gets time to hand the report to its viewers."""
        if self.has_followed_run:
            self._child.close_stdin_and_wait(SERVE_AFTER_RUN_S_MAX + EXIT_TIMEOUT_S)
        self._child.end(grace_s=EXIT_TIMEOUT_S)

        if self._reader:  # It is still reading if the monitor was stuck at the end of the run.
            self._reader.join(EXIT_TIMEOUT_S)
        self._child.output.close()

    def _read_link_updates(self, on_change: LinksCallback) -> None:
        for line in self._child.output:
            with suppress(ValueError, TypeError):  # A killed monitor may leave half a line.
                on_change([LinkStatus(**fields) for fields in json.loads(line)])


class _PageServer:
    """Keeps the live page at one address over several runs, although each needs a new monitor."""

    def __init__(self, port: int) -> None:
        self.address = ""
        self._port = port
        self._monitor: MonitorProcess | None = None
        self._start_monitor()  # The user can open the page before the first run begins.

    def renew_monitor(self) -> MonitorProcess | None:
        """Return an unused monitor, or None if no new one can be started on the port.

        This first stops the previous run's monitor, which can take tens of seconds.
        """
        if self._monitor is None or self._monitor.has_followed_run:
            self.stop_monitor()
            with suppress(LabError):
                self._start_monitor()
        return self._monitor

    def _start_monitor(self) -> None:
        # The monitor inherits the socket, so this process closes its own copy at once.
        with listen(self._port) as listener:
            self.address = listener_url(listener)
            self._port = listener.getsockname()[1]  # This replaces `ANY_FREE_PORT`.
            self._monitor = MonitorProcess(listener)

    def stop_monitor(self) -> None:
        if self._monitor:
            self._monitor.close()
        self._monitor = None


def _start_page_server() -> _PageServer | None:
    """Start the server on the preferred port, or else on any port. Return None if both fail."""
    for port in (LIVE_PAGE_PORT, ANY_FREE_PORT):
        with suppress(LabError):
            return _PageServer(port)
    return None
