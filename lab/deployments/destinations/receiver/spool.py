"""Keeps the records that the servers have stored until the lab has read them.

The records of one request form a numbered *batch*. The lab asks for the batches after the last
number that it has counted. Only that request deletes the earlier batches, so a lost reply loses
no line. Each line of a test has an *id*, such as line:app-1:17, by which the lab counts it.
"""

import base64
import itertools
import threading
from collections import deque
from typing import Any, NamedTuple

import cramjam

from lab.deployments.destinations.receiver.observations import LINE_ID

PAGE_BYTES = 8 * 2**20
"""The lab counts a page of this size in about 0.1 s, and checks its time-out between pages."""
SAMPLE_BYTES = 400
"""If no record of a batch has a line's id, the lab shows the user this much of the first one."""


class _Batch(NamedTuple):
    number: int
    output: int
    record_count: int
    uncompressed_bytes: int
    compressed: bytes

    def as_json(self) -> dict[str, Any]:
        return {
            "number": self.number,
            "output": self.output,
            "records": self.record_count,
            "snappy": base64.b64encode(self.compressed).decode(),
        }


class Spool:
    """Holds the unread batches of all outputs, compressed. Any thread may call its methods."""

    def __init__(self) -> None:
        self._batches: deque[_Batch] = deque()
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()

    def add(self, output: int, records: list[bytes]) -> None:
        """Keep the records with the id of a test's line. If none has one, keep a sample."""
        if not records:
            return

        # The lab recognises a line that is repeated within one record by finding more ids than
        # records. Records without an id would hide that, so they are left out.
        kept = list(filter(LINE_ID.search, records))
        if not kept:
            kept = [records[0][:SAMPLE_BYTES]]

        # With a line break between them, two records would look like lines that a shipper joined.
        payload = b"\0".join(kept)
        compressed = bytes(cramjam.snappy.compress_raw(payload))

        with self._lock:
            number = next(self._numbers)
            self._batches.append(_Batch(number, output, len(kept), len(payload), compressed))

    def acknowledge_and_read(self, after: int) -> tuple[list[dict[str, Any]], bool]:
        """Delete the batches up to `after`. Return a page of batches, and whether more follow."""
        with self._lock:
            while self._batches and self._batches[0].number <= after:
                self._batches.popleft()

            page = []
            page_bytes = 0
            for batch in self._batches:
                if page_bytes >= PAGE_BYTES:
                    break
                page.append(batch)
                page_bytes += batch.uncompressed_bytes
            has_more = len(page) < len(self._batches)
        return [batch.as_json() for batch in page], has_more
