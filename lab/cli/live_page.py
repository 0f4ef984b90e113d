"""Offers the live page, which shows a run or a shipper test in the browser while it is active."""

from collections.abc import Iterator
from contextlib import contextmanager

import typer

from lab.live.console import LabConsole
from lab.live.monitor import serve_live_page


@contextmanager
def serve_and_announce_live_page(console: LabConsole, *, open_page: bool) -> Iterator[None]:
    """Serve the live page while the block runs, and print its address.

    The block also runs if the page cannot be served. `open_page` opens the page in the browser.
    """
    with serve_live_page() as address:
        if address:
            console.line(f"watch it in the browser: {address}")
            if open_page:
                typer.launch(address)
        else:
            console.line("no port is free for the live page; the run goes on without it")
        yield
