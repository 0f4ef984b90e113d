"""Judges the links of a run and serves its live page, in the process that `monitor` starts.

A *link* is a step of the cascading failure, and *judging* decides whether it has happened.
`python -m lab.live.monitor_child [SOCKET]` serves the page on the inherited socket, if it gets one.
The parent controls the process through standard input:

1. The first line names the run and any function that renders its page, as in
   `{"folder": "/runs/a", "renderer": null}`. The process then prints the links after each change.
2. An empty line says that the run is over. The process judges once more, and closes its output.
3. The end of the input makes the process exit, as soon as its viewers have the final report.

An exception ends only this process: the run goes on without its links and its page.
"""

import json
import os
import socket
import sys
import threading
from collections.abc import Sequence
from dataclasses import asdict
from functools import partial
from io import FileIO
from pathlib import Path
from pkgutil import resolve_name
from select import select
from urllib.parse import parse_qsl, urlsplit

from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite
from lab.checkers.result import LinkResult
from lab.core.errors import LabError
from lab.core.paths import STATE
from lab.history.history import Event
from lab.history.tail import HistoryTail
from lab.live.buttons import Buttons, text_reply
from lab.live.monitor import EXIT_TIMEOUT_S, SERVE_AFTER_RUN_S_MAX
from lab.report.run.state import LinkStatus
from lab.report.serve.growing_run import GrowingRun
from lab.report.serve.live_page import HttpReply, LivePage

NICENESS = 19
"""The monitor has the lowest priority, so that probes, nodes and load go first."""
VIEWERS_POLL_INTERVAL_S = 0.5
FINISH_REPLIES_S_MAX = EXIT_TIMEOUT_S / 2
"""The last HTTP replies may take half of the time that the parent allows for the exit."""


def main(arguments: Sequence[str]) -> None:
    """Follow the parent's three messages. The only argument is the socket's file descriptor."""
    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    monitor = _Monitor()
    if arguments:
        monitor.start_server(socket.socket(fileno=int(arguments[0])))

    # The pipe is unbuffered, because `select` cannot see a line that is already in a buffer.
    with FileIO(sys.stdin.fileno()) as from_parent:
        request = json.loads(from_parent.readline())
        monitor.attach_run(Path(request["folder"]), request["renderer"])

        monitor.judge_until_next_message(from_parent)
        monitor.judge_once_more_and_close_output()
        from_parent.read()  # Skip the empty line, and block until the parent closes the pipe.

    monitor.finish_serving()


class _Monitor:
    """Follows one run to its final report.

    The main thread judges at intervals, and the server's threads also judge when they answer a
    request. Both judge and print only while they hold `GrowingRun.lock`.
    """

    def __init__(self) -> None:
        self._clock = SystemClock()
        self._run_folder: Path | None = None
        self._history: HistoryTail | None = None
        self._server: LocalSite | None = None
        self._printed_links: list[LinkStatus] = []

        self._run = GrowingRun(self._read_events, self._clock, on_judged=self._print_changed_links)
        self._page = LivePage(self._run, self._read_final_report)
        self._buttons = Buttons(STATE, self._clock)

    def start_server(self, listener: socket.socket) -> None:
        """Serve the page in a background thread, until the process exits."""
        self._server = LocalSite(self._answer_get, listener, post=self._buttons.answer)
        serve_forever = partial(self._server.serve, close_within_s=None)
        threading.Thread(target=serve_forever, daemon=True).start()

    def attach_run(self, folder: Path, renderer_name: str | None) -> None:
        self._run.render = resolve_name(renderer_name) if renderer_name else None
        self._run_folder = folder
        if self._server:
            self._buttons.attach_run(folder, self._server.address)

        # The history comes last, so that no request sees the events without their renderer.
        self._history = HistoryTail.for_run(folder)

    def judge_until_next_message(self, from_parent: FileIO) -> None:
        """Judge new events until the parent sends something, or closes the pipe."""
        while True:
            next_judgement_in_s = self._run.update()
            readable, _, _ = select([from_parent], [], [], next_judgement_in_s)
            if readable:
                return

    def judge_once_more_and_close_output(self) -> None:
        with self._run.lock:
            self._run.update(force=True)
            _redirect_stdout_to_devnull()

    def finish_serving(self) -> None:
        """Wait, for a limited time, until each viewer has the final report, if the run has one."""
        deadline_s = self._clock.now_s() + SERVE_AFTER_RUN_S_MAX
        while self._is_report_awaited() and self._clock.now_s() < deadline_s:
            self._clock.sleep(VIEWERS_POLL_INTERVAL_S)

        if self._server:
            self._server.finish_replies(FINISH_REPLIES_S_MAX)

    def _is_report_awaited(self) -> bool:
        return self._page.count_viewers() > 0 and bool(self._read_final_report())

    def _answer_get(self, request_target: str) -> HttpReply:
        url = urlsplit(request_target)
        if url.path != "/":
            return text_reply(404, "This server only has the page of the current run, at /.\n")
        return self._page.answer(dict(parse_qsl(url.query)))

    def _read_events(self) -> Sequence[Event]:
        """Return the run's new events. The page is already served before there is a run."""
        return self._history.read_new_events() if self._history else ()

    def _read_final_report(self) -> bytes | None:
        if self._run_folder is None:
            return None
        report = self._run_folder / "report.html"
        return report.read_bytes() if report.is_file() else None

    def _print_changed_links(self, results: Sequence[LinkResult]) -> None:
        links = [LinkStatus.of(result) for result in results]
        if links != self._printed_links:
            self._printed_links = links
            sys.stdout.write(json.dumps([asdict(link) for link in links]) + "\n")
            sys.stdout.flush()


def _redirect_stdout_to_devnull() -> None:
    """Close the pipe to the parent. Unlike `sys.stdout.close()`, this lets later writes succeed."""
    with Path(os.devnull).open("wb") as devnull:
        os.dup2(devnull.fileno(), sys.stdout.fileno())


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except (LabError, OSError, ValueError):  # An input that ends before any run is invalid JSON.
        sys.exit(1)
