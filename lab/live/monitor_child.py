"""Judges the links of a run and serves its live page, in the process that `monitor` starts.

A *link* is a step of the cascading failure, and *judging* decides whether it has happened.
`python -m lab.live.monitor_child [SOCKET]` serves the page on the inherited socket, if it gets one.
The parent controls the process through standard input:

1. The first line, such as `["/runs/a", null]`, names the run's folder and any function that
   renders its page. From then on, the process prints all links as JSON whenever one changes.
2. An empty line says that the run is over. The process judges once more, and closes its output.
3. The end of the input makes the process exit, as soon as its viewers have the final report.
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
from lab.history.tail import HistoryTail
from lab.live.buttons import Buttons, text_reply
from lab.live.monitor import EXIT_TIMEOUT_S, SERVE_AFTER_RUN_S_MAX
from lab.report.run.state import LinkStatus
from lab.report.serve.growing_run import GrowingRun
from lab.report.serve.live_page import HttpReply, LivePage

NICENESS = 19
"""The monitor has the lowest priority, so that probes, nodes and load go first."""
VIEWERS_POLL_INTERVAL_S = 0.5


class _Monitor:
    """Follows one run to its final report."""

    def __init__(self) -> None:
        self._clock = SystemClock()
        # The page is served before the run is known, so there are no events at first.
        self._run = GrowingRun(lambda: (), self._clock, on_judged=self._print_links_if_changed)
        self._page = LivePage(self._run, self._read_final_report)
        self._buttons = Buttons(STATE, self._clock)
        self._run_folder: Path | None = None
        self._printed_links: list[LinkStatus] = []

    def main(self, arguments: Sequence[str]) -> None:
        os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
        site = self._start_site(int(arguments[0])) if arguments else None

        # A buffer would hide the second line from `select`.
        with os.fdopen(sys.stdin.fileno(), "rb", buffering=0) as from_parent:
            self._open_run(from_parent.readline(), site)
            self._judge_until_run_ends(from_parent)
            self._judge_last_time_and_close_output()
            from_parent.read()  # Keep serving until the parent closes the pipe.

        self._wait_for_viewers()
        if site:
            # This stays well within the time that the parent allows for the exit.
            site.finish_replies(EXIT_TIMEOUT_S / 2)

    def _start_site(self, descriptor: int) -> LocalSite:
        listener = socket.socket(fileno=descriptor)
        site = LocalSite(self._answer_request, listener, post=self._buttons.answer)
        # The site ends with the process, so it need not wake up to check whether it is closed.
        serve = partial(site.serve, close_within_s=None)
        threading.Thread(target=serve, daemon=True).start()
        return site

    def _open_run(self, request: bytes, site: LocalSite | None) -> None:
        """Attach the parent's run. Its events come last, because the page shows them at once."""
        folder, renderer_name = json.loads(request)
        self._run.render = resolve_name(renderer_name) if renderer_name else None
        self._run_folder = Path(folder)

        if site:
            self._buttons.attach_run(self._run_folder, site.address)
        self._run.read_events = HistoryTail.for_run(self._run_folder).read_new_events

    def _judge_until_run_ends(self, from_parent: FileIO) -> None:
        while True:
            next_judgement_in_s = self._run.update()  # This reads new events, and judges them.
            readable, _, _ = select([from_parent], [], [], next_judgement_in_s)
            if readable:  # The parent has sent the empty line, or is gone.
                return

    def _judge_last_time_and_close_output(self) -> None:
        # A thread that serves the page can also judge and print, but only while it holds this lock.
        with self._run.lock:
            self._run.update(force=True)
            # This closes the pipe, which the parent waits for, and still lets later writes succeed.
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

    def _wait_for_viewers(self) -> None:
        """Wait until each browser that shows the page has the final report, or stops polling."""
        deadline_s = self._clock.now_s() + SERVE_AFTER_RUN_S_MAX
        while self._page.count_viewers() > 0 and self._read_final_report():
            if self._clock.now_s() >= deadline_s:
                return
            self._clock.sleep(VIEWERS_POLL_INTERVAL_S)

    def _answer_request(self, address: str) -> HttpReply:
        url = urlsplit(address)
        if url.path != "/":
            return text_reply(404, "This server only has the page of the current run, at /.\n")
        return self._page.answer(dict(parse_qsl(url.query)))

    def _read_final_report(self) -> bytes | None:
        if self._run_folder is None:
            return None
        report = self._run_folder / "report.html"
        return report.read_bytes() if report.is_file() else None

    def _print_links_if_changed(self, results: Sequence[LinkResult]) -> None:
        links = [LinkStatus.of(result) for result in results]
        if links != self._printed_links:
            self._printed_links = links
            sys.stdout.write(json.dumps([asdict(link) for link in links]) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    try:
        _Monitor().main(sys.argv[1:])
    except (LabError, OSError, ValueError):
        # The history is unreadable, or the parent is gone: a pipe is broken, or its first line is
        # empty and thus not JSON. A run goes on without its monitor.
        sys.exit(1)
