"""Splits the large bulk requests of one output, and joins its small ones.

After an outage, a shipper can send thousands of requests with a few lines each, and a request costs
OpenSearch as much as dozens of lines. So each caller cuts its items into *pages*, queues them, and
waits. One thread sends as many queued pages as fit in one request, and hands out the results.
"""

import itertools
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, NamedTuple

from lab.deployments.destinations.receiver.messages import BadRequest

# A heap of 256 MB takes writes and searches of this size. Larger requests are split, so that the
# lab's small heap costs no line.
PAGE_ITEMS = 5000
PAGE_BYTES = 4 * 2**20

Results = list[dict[str, Any]]
"""These are the results of items, each by its action: [{"index": {"status": 201, ...}}]."""


class Item(NamedTuple):
    """Holds an item of a bulk request, such as `index`, {"_index": "logs"} and the document."""

    action: str
    parameters: dict[str, str]
    source: bytes


class _Page(NamedTuple):
    items: list[Item]
    size_bytes: int
    future: Future[Results]


class BulkWriter:
    """Sends the items that any thread passes to `write`.

    Args:
        send: makes one bulk request. Only the writer's own thread calls it.
        slots: limits how many writers send at the same time.
    """

    def __init__(self, send: Callable[[list[Item]], Results], slots: threading.Semaphore) -> None:
        self._send = send
        self._slots = slots
        self._waiting: deque[_Page] = deque()  # Any thread appends, and only the sender pops.
        self._sender = ThreadPoolExecutor(1)

    def write(self, items: list[Item]) -> Results:
        """Wait until the items are sent. Return their results, or raise the error of `send`."""
        results = []
        # Each page gets one job, and each job sends at least the oldest page, so none is stranded.
        for page in _split_into_pages(items):
            self._waiting.append(page)
            self._sender.submit(self._send_waiting)
            results += page.future.result()
        return results

    def _send_waiting(self) -> None:
        if not self._waiting:  # An earlier call has already sent this call's page.
            return
        with self._slots:
            self._send_pages(self._pop_pages_that_fit())

    def _pop_pages_that_fit(self) -> list[_Page]:
        """Take the oldest page from the queue, with the next ones that fit in the same request."""
        oldest = self._waiting.popleft()
        pages = [oldest]
        item_count = len(oldest.items)
        size_bytes = oldest.size_bytes

        while self._waiting:
            item_count += len(self._waiting[0].items)
            size_bytes += self._waiting[0].size_bytes
            if item_count > PAGE_ITEMS or size_bytes > PAGE_BYTES:
                break
            pages.append(self._waiting.popleft())
        return pages

    def _send_pages(self, pages: list[_Page]) -> None:
        items = list(itertools.chain.from_iterable(page.items for page in pages))
        try:
            results = iter(self._send(items))
        except Exception as error:  # noqa: BLE001  # The callers of `write` raise it.
            # A rejected request stores nothing. Resend each page alone, so only the bad one fails.
            if isinstance(error, BadRequest) and len(pages) > 1:
                for page in pages:
                    self._send_pages([page])
            else:
                for page in pages:
                    page.future.set_exception(error)
            return

        for page in pages:  # The results are in the order of the items, page after page.
            page.future.set_result(list(itertools.islice(results, len(page.items))))


def _split_into_pages(items: list[Item]) -> Iterator[_Page]:
    page: list[Item] = []
    size_bytes = 0
    for item in items:
        is_full = len(page) == PAGE_ITEMS or size_bytes + len(item.source) > PAGE_BYTES
        if page and is_full:
            yield _Page(page, size_bytes, Future())
            page = []
            size_bytes = 0
        page.append(item)
        size_bytes += len(item.source)

    if page:
        yield _Page(page, size_bytes, Future())
