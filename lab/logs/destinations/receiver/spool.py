"""Keeps the records that the servers have stored until the lab has read them."""

import base64
import itertools
import threading
from collections import deque
from typing import Any, NamedTuple

import cramjam

from lab.logs.destinations.receiver.observations import LINE_ID

PAGE_BYTES = 8 * 2**20
"""The lab counts this much in about 0.1 s, so it notices its time-out soon enough."""
SAMPLE_BYTES = 400


class _Batch(NamedTuple):
    number: int
    output: int
    records: int
    size: int
    compressed: bytes


class Spool:
    """Numbers batches of records. A batch is deleted only when a later read confirms it, so a lost answer loses nothing."""

    def __init__(self) -> None:
        self._batches: deque[_Batch] = deque()
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()

    def add(self, output: int, records: list[bytes]) -> None:
        """Keep the records that have a line's id, or else a sample for the error message.

        Other records must not be counted: the lab compares the numbers of ids and records to recognise a line that a record has twice.
        """
        if not records:
            return
        kept = list(filter(LINE_ID.search, records)) or [records[0][:SAMPLE_BYTES]]
        payload = b"\0".join(kept)  # With a line break between them, two records would look like lines that a shipper has joined.
        compressed = bytes(cramjam.snappy.compress_raw(payload))
        with self._lock:
            self._batches.append(_Batch(next(self._numbers), output, len(kept), len(payload), compressed))

    def read(self, after: int) -> tuple[list[dict[str, Any]], bool]:
        """Delete the batches up to the number `after`. Return a page of the next ones, and whether more follow."""
        with self._lock:
            while self._batches and self._batches[0].number <= after:
                self._batches.popleft()
            page, size = [], 0
            for batch in self._batches:
                if size >= PAGE_BYTES:
                    break
                page.append(batch)
                size += batch.size
            has_more = len(page) < len(self._batches)
        return [
            {"number": one.number, "output": one.output, "records": one.records, "snappy": base64.b64encode(one.compressed).decode()}
            for one in page
        ], has_more
