"""Splits the large bulk requests of one output, and joins its small ones.

After an outage, a shipper can send thousands of requests with a few lines each. A request costs OpenSearch as much as dozens of lines.
"""

import itertools
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, NamedTuple

from lab.logs.destinations.receiver.messages import BadRequest

PAGE_ITEMS, PAGE_BYTES = 5000, 4 * 2**20
"""A heap of 256 MB takes writes and searches of this size. Larger requests are split, so that the lab's small heap costs no line."""
Results = list[dict[str, Any]]


class Item(NamedTuple):
    """Holds an item of a bulk request."""

    action: str
    parameters: dict[str, str]
    source: bytes


class _Page(NamedTuple):
    items: list[Item]
    size_bytes: int
    results: Future[Results]


class BulkWriter:
    """Calls `send` from one thread, while it holds one of the `slots`. Any thread may call `write`."""

    def __init__(self, send: Callable[[list[Item]], Results], slots: threading.Semaphore) -> None:
        self._send = send
        self._slots = slots
        self._waiting: deque[_Page] = deque()
        self._thread = ThreadPoolExecutor(1)

    def write(self, items: list[Item]) -> Results:
        """Return the result of each item, or raise the error of `send`."""
        results = []
        for page in _pages(items):
            self._waiting.append(page)
            self._thread.submit(self._send_waiting)
            results += page.results.result()
        return results

    def _send_waiting(self) -> None:
        """Send the oldest page together with the next ones that fit."""
        if not self._waiting:
            return
        with self._slots:
            pages = [self._waiting.popleft()]
            items, size_bytes = len(pages[0].items), pages[0].size_bytes
            while self._waiting:
                items, size_bytes = items + len(self._waiting[0].items), size_bytes + self._waiting[0].size_bytes
                if items > PAGE_ITEMS or size_bytes > PAGE_BYTES:
                    break
                pages.append(self._waiting.popleft())
            self._send_pages(pages)

    def _send_pages(self, pages: list[_Page]) -> None:
        try:
            results = iter(self._send([item for page in pages for item in page.items]))
        except Exception as error:  # noqa: BLE001  # The threads that wait raise it.
            for page in pages:
                if isinstance(error, BadRequest) and len(pages) > 1:  # Nothing is stored, and only the invalid request may fail.
                    self._send_pages([page])
                else:
                    page.results.set_exception(error)
            return
        for page in pages:
            page.results.set_result(list(itertools.islice(results, len(page.items))))


def _pages(items: list[Item]) -> Iterator[_Page]:
    page: list[Item] = []
    size_bytes = 0
    for item in items:
        if page and (len(page) == PAGE_ITEMS or size_bytes + len(item.source) > PAGE_BYTES):
            yield _Page(page, size_bytes, Future())
            page, size_bytes = [], 0
        page.append(item)
        size_bytes += len(item.source)
    if page:
        yield _Page(page, size_bytes, Future())
