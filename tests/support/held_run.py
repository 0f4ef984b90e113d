"""Runs a held run on the fake platform in a thread, with the real lock, control folder and live page."""

import threading
from contextlib import contextmanager
from urllib.parse import parse_qsl, urlsplit

from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite, listen
from lab.history.tail import HistoryTail
from lab.live.buttons import Buttons
from lab.report.serve.growing_run import GrowingRun
from lab.report.serve.live_page import LivePage
from lab.runner.control import CONTROL_FOLDER_NAME, PAGE_ADDRESS_FILE
from lab.runner.lock import run_lock
from tests.support.acting import ActingRun


@contextmanager
def held_run(folder, *settings):
    """Yield the run. Its `address` is that of the live page, and `unlocked_address` also has the secret."""
    run, clock, stop = ActingRun(folder, "hold=true", *settings), SystemClock(), threading.Event()
    page = LivePage(
        GrowingRun(HistoryTail.for_run(run.folder).read_new_events, clock), lambda: None
    )
    buttons = Buttons(run.state, clock)
    site = LocalSite(
        lambda address: page.answer(dict(parse_qsl(urlsplit(address).query))),
        listen(0),
        post=buttons.answer,
    )

    def advance():
        while not stop.wait(0.02):
            run.response.advance(in_recovery_phase=True)

    threads = [threading.Thread(target=advance), threading.Thread(target=site.serve, args=(0.02,))]
    with run_lock(run.state / "run.lock", clock) as lock:
        lock.record_run_folder(run.folder)
        buttons.attach_run(run.folder, site.address)
        run.address, run.unlocked_address = (
            site.address,
            (run.state / CONTROL_FOLDER_NAME / PAGE_ADDRESS_FILE).read_text(),
        )
        for thread in threads:
            thread.start()
        try:
            yield run
        finally:
            stop.set()
            site.close()
            for thread in threads:
                thread.join()
