"""Writes to the real OpenSearch, and reads the new documents back from its indices.

Each output has its own indices, whose names end in its number, so two shippers share neither
documents nor mappings. An index has one shard, which gives each write the next *sequence number*.
A `BulkWriter` regroups an output's items into *pages*, which are requests of a limited size.
After a write, the range of its numbers is queued as unread. When the lab asks for lines, the oldest
range is searched, and its documents go to the *spool*, the queue from which the lab reads.
"""

import http.client
import json
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Any
from urllib.parse import quote

from lab.deployments.destinations.receiver.bulk_writer import (
    PAGE_BYTES,
    PAGE_ITEMS,
    BulkWriter,
    Item,
    Results,
)
from lab.deployments.destinations.receiver.messages import BadRequest, to_json
from lab.deployments.destinations.receiver.settings import LOOPBACK
from lab.deployments.destinations.receiver.spool import Spool

WRITES_MAX = 2
"""This many outputs write at once, so that OpenSearch works while the next request is prepared."""
TIMEOUT_S = 300.0
"""OpenSearch answers within a second, unless the machine is saturated."""

_INDEX_SETTINGS = {
    "number_of_shards": 1,
    "number_of_replicas": 0,
    "refresh_interval": -1,  # `_refresh_if_needed` does this.
    "translog.durability": "async",
}
_KEYWORD = {"type": "keyword", "ignore_above": 256, "index": False, "doc_values": False}
_STRING_MAPPING = {
    "match_mapping_type": "string",
    "mapping": {"type": "text", "index": False, "fields": {"keyword": _KEYWORD}},
}
"""A string gets the default types, so that the same documents are rejected. It is not indexed,
because indexing the words of a long line would stall all nodes' writes."""
_RESULT_FIELDS = ("_index", "_id", "_version", "result", "_seq_no", "status", "error")
_BULK_PATH = "/_bulk?filter_path=" + ",".join(f"items.*.{name}" for name in _RESULT_FIELDS)


class OpenSearchFailed(Exception):
    """The lab's OpenSearch does not work, so the count would be wrong."""


@dataclass(frozen=True, slots=True)
class _Range:
    """Holds the sequence numbers from `first` to `last` in an index, and their documents' size."""

    output: int
    index: str
    first: int
    last: int
    size_bytes: int

    def extended_by(self, later: "_Range") -> "_Range":
        return replace(self, last=later.last, size_bytes=self.size_bytes + later.size_bytes)

    @property
    def fits_one_page(self) -> bool:
        return self.last - self.first < PAGE_ITEMS and self.size_bytes <= PAGE_BYTES


class _UnreadRanges:
    """Queues the ranges that were written and not yet read. Any thread may call its methods."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._ranges: deque[_Range] = deque()
        self._last_written: dict[str, int] = {}

    def __bool__(self) -> bool:
        return bool(self._ranges)

    def add(self, ranges: list[_Range]) -> None:
        with self._lock:
            for written in ranges:
                self._last_written[written.index] = written.last
                self._join_or_append(written)

    def _join_or_append(self, new: _Range) -> None:
        """Extend the last range of the same index, if one search can still return all of it."""
        same_index = (queued for queued in reversed(self._ranges) if queued.index == new.index)
        previous = next(same_index, None)
        if previous and previous.extended_by(new).fits_one_page:
            self._ranges[self._ranges.index(previous)] = previous.extended_by(new)
        else:
            self._ranges.append(new)

    def pop(self) -> tuple[_Range, int]:
        """Remove the oldest range. Return it with the highest sequence number of its index."""
        with self._lock:
            oldest = self._ranges.popleft()
            return oldest, self._last_written[oldest.index]

    def put_back(self, oldest: _Range) -> None:
        with self._lock:
            self._ranges.appendleft(oldest)


class OpenSearch:
    """Talks to the OpenSearch in this pod. Any thread may call its methods."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._unread = _UnreadRanges()

        self._writers_lock = threading.Lock()
        self._writers: dict[int, BulkWriter] = {}
        self._write_slots = threading.Semaphore(WRITES_MAX)

        self._read_lock = threading.Lock()  # It guards the two collections below.
        self._last_refreshed: dict[str, int] = {}  # Each index is searchable up to this number.
        # A shipper that sends a document again under its id overwrites it, which gives it a new
        # sequence number. It must still count once. Hashes take less memory than the ids.
        self._id_hashes: set[int] = set()

    def prepare(self) -> None:
        """Install the template with the settings and mappings of all future indices."""
        mappings = {"dynamic_templates": [{"strings": _STRING_MAPPING}]}
        template = {"settings": _INDEX_SETTINGS, "mappings": mappings}
        body = to_json({"index_patterns": ["*"], "template": template})
        self._request("PUT", "/_index_template/lab", body)

    def write(self, output: int, items: list[Item]) -> Results:
        """Write items to an output's indices, and return OpenSearch's result for each.

        Raises:
            BadRequest: OpenSearch rejects the whole request.
            OpenSearchFailed: OpenSearch does not answer.
        """
        with self._writers_lock:
            if output not in self._writers:
                send = partial(self._write_page, output)
                self._writers[output] = BulkWriter(send, self._write_slots)
        return self._writers[output].write(items)

    def _write_page(self, output: int, page: list[Item]) -> Results:
        suffix = f"--output{output}"
        body = b"".join(_encode_item(item, suffix) for item in page)
        response: Results = json.loads(self._request("POST", _BULK_PATH, body))["items"]

        # Each entry has one key, its action: {"index": {"_index": "logs--output0", "_seq_no": 7}}.
        results = [result for entry in response for result in entry.values()]
        self._unread.add(_written_ranges(output, page, results))

        # The shipper sees only its own name of the index.
        for result in results:
            result["_index"] = result["_index"].replace(suffix, "")
        return response

    def copy_page_to(self, spool: Spool) -> bool:
        """Copy the oldest unread documents to the spool, and return whether more remain.

        Raises:
            OpenSearchFailed: OpenSearch does not answer. The next call reads the same documents.
        """
        with self._read_lock:
            if not self._unread:
                return False

            unread, last_written = self._unread.pop()
            try:
                self._refresh_if_needed(unread, last_written)
                spool.add(unread.output, self._fetch_new_documents(unread))
            except (OpenSearchFailed, BadRequest) as error:
                self._unread.put_back(unread)
                raise OpenSearchFailed(str(error)) from error
            return bool(self._unread)

    def _refresh_if_needed(self, unread: _Range, last_written: int) -> None:
        """Make a range searchable. One refresh serves all ranges up to `last_written`."""
        if self._last_refreshed.get(unread.index, -1) < unread.last:
            self._request("POST", f"/{quote(unread.index, safe='')}/_refresh")
            self._last_refreshed[unread.index] = last_written

    def _fetch_new_documents(self, unread: _Range) -> list[bytes]:
        """Fetch the documents in a range. Remember their ids, and skip those seen before."""
        search = {
            "query": {"range": {"_seq_no": {"gte": unread.first, "lte": unread.last}}},
            "size": unread.last - unread.first + 1,
            "sort": ["_doc"],
            "track_total_hits": False,
        }
        search_path = f"/{quote(unread.index, safe='')}/_search?allow_partial_search_results=false"
        response = self._request("POST", search_path, to_json(search))

        documents = []
        for document_id, source in _split_hits(response, unread.index):
            id_hash = hash((unread.index, document_id))
            if id_hash not in self._id_hashes:
                self._id_hashes.add(id_hash)
                documents.append(source)
        return documents

    def _request(self, method: str, path: str, body: bytes | None = None) -> bytes:
        connection = http.client.HTTPConnection(LOOPBACK, self._port, timeout=TIMEOUT_S)
        try:
            with closing(connection):
                connection.request(method, path, body, {"Content-Type": "application/json"})
                response = connection.getresponse()
                answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise OpenSearchFailed(f"OpenSearch does not answer: {error!r}") from error

        if response.status == 400:
            raise BadRequest(answer[:1000].decode(errors="replace"))
        if response.status >= 300:
            excerpt = answer[:300].decode(errors="replace")
            raise OpenSearchFailed(f"OpenSearch answers {response.status} {excerpt}")
        return answer


def _split_hits(response: bytes, index: str) -> Iterator[tuple[bytes, bytes]]:
    """Yield the id and the source of each hit. Splitting is ten times as fast as parsing.

    A hit looks like {"_index":"logs--output0","_id":"a","_source":{...},"sort":[0]}. The source
    keeps the bytes after it, which do no harm, because the lab only searches it for its lines.
    """
    # No document contains this text, because no shipper learns the index's real name.
    hit_start = f'{{"_index":"{index}","_id":'.encode()
    for hit in response.split(hit_start)[1:]:
        document_id, _, source = hit.partition(b',"_source":')
        yield document_id, source


def _written_ranges(output: int, items: list[Item], results: list[dict[str, Any]]) -> list[_Range]:
    """Return a range for each index. An index has one writer, so the numbers are consecutive."""
    ranges: dict[str, _Range] = {}
    for item, result in zip(items, results, strict=True):
        number = result.get("_seq_no")
        if number is None or result.get("result") == "noop":  # The item has stored nothing.
            continue
        index = result["_index"]
        written = _Range(output, index, first=number, last=number, size_bytes=len(item.source))
        ranges[index] = ranges[index].extended_by(written) if index in ranges else written
    return list(ranges.values())


def _encode_item(item: Item, suffix: str) -> bytes:
    """Return an item's lines in a bulk request, with the suffix in the name of its index."""
    index = item.parameters["_index"]
    # A name with date math, such as <logs-{now/d}>, gets the suffix within its brackets.
    index = f"{index[:-1]}{suffix}>" if index.endswith(">") else index + suffix

    action = to_json({item.action: item.parameters | {"_index": index}})
    if item.action == "delete":
        return action + b"\n"
    return b"%b\n%b\n" % (action, item.source)
