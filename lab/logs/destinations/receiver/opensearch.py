"""Writes to the real OpenSearch, and reads the new documents back from its indices.

Each output has its own indices, whose names end in its number, so two shippers share neither
documents nor mappings. An index has one shard, which gives each write the next *sequence number*.
After a write, the range of its numbers is queued as unread. When the lab asks for lines, the oldest
range is searched, and its documents go to the *spool*, the queue from which the lab reads.
"""

import http.client
import json
import threading
from collections import deque
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Any
from urllib.parse import quote

from lab.logs.destinations.receiver.bulk_writer import (
    PAGE_BYTES,
    PAGE_ITEMS,
    BulkWriter,
    Item,
    Results,
)
from lab.logs.destinations.receiver.messages import BadRequest, to_json
from lab.logs.destinations.receiver.settings import LOOPBACK
from lab.logs.destinations.receiver.spool import Spool

WRITES_MAX = 2
"""This many outputs write at once, so that OpenSearch works while the next request is prepared."""
TIMEOUT_S = 300.0
"""OpenSearch answers within a second, unless the machine is saturated."""

_INDEX_SETTINGS = {
    "number_of_shards": 1,
    "number_of_replicas": 0,
    "refresh_interval": -1,  # `_fetch_new_documents` refreshes when it needs to.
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
        if old := next(same_index, None):
            joined = replace(old, last=new.last, size_bytes=old.size_bytes + new.size_bytes)
            if joined.last - joined.first < PAGE_ITEMS and joined.size_bytes <= PAGE_BYTES:
                self._ranges[self._ranges.index(old)] = joined
                return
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
        self._id_hashes: set[int] = set()  # These documents were already read.

    def prepare(self) -> None:
        """Give all future indices one shard, whose sequence numbers then order their documents."""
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
        results_by_action: Results = json.loads(self._request("POST", _BULK_PATH, body))["items"]

        results: list[dict[str, Any]] = []
        for result_by_action in results_by_action:
            results += result_by_action.values()
        self._unread.add(_written_ranges(output, page, results))

        # The shipper sees only its own name of the index.
        for result in results:
            result["_index"] = result["_index"].replace(suffix, "")
        return results_by_action

    def read_page(self, spool: Spool) -> bool:
        """Copy the oldest unread documents to the spool, and return whether more remain.

        Raises:
            OpenSearchFailed: OpenSearch does not answer. The next call reads the same documents.
        """
        with self._read_lock:
            if not self._unread:
                return False

            unread, last_written = self._unread.pop()
            try:
                spool.add(unread.output, self._fetch_new_documents(unread, last_written))
            except (OpenSearchFailed, BadRequest) as error:
                self._unread.put_back(unread)
                raise OpenSearchFailed(str(error)) from error
            return bool(self._unread)

    def _fetch_new_documents(self, unread: _Range, last_written: int) -> list[bytes]:
        """Fetch the documents in a range. Remember their ids, and skip those seen before."""
        # A search finds only what was written before the last refresh.
        path = "/" + quote(unread.index, safe="")
        if self._last_refreshed.get(unread.index, -1) < unread.last:
            self._request("POST", f"{path}/_refresh")
            self._last_refreshed[unread.index] = last_written

        search = {
            "query": {"range": {"_seq_no": {"gte": unread.first, "lte": unread.last}}},
            "size": unread.last - unread.first + 1,
            "sort": ["_doc"],
            "track_total_hits": False,
        }
        search_path = f"{path}/_search?allow_partial_search_results=false"
        response = self._request("POST", search_path, to_json(search))

        # Splitting is ten times as fast as parsing. No document contains `hit_start`, because no
        # shipper learns the index's real name.
        hit_start = f'{{"_index":"{unread.index}","_id":'.encode()
        documents = []
        for hit in response.split(hit_start)[1:]:
            document_id, _, source = hit.partition(b',"_source":')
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


def _written_ranges(output: int, items: list[Item], results: list[dict[str, Any]]) -> list[_Range]:
    """Return a range for each index. An index has one writer, so the numbers are consecutive."""
    ranges: dict[str, _Range] = {}
    for item, result in zip(items, results, strict=True):
        number = result.get("_seq_no")
        if number is None or result.get("result") == "noop":  # The item has stored nothing.
            continue
        index = result["_index"]
        so_far = ranges.get(index) or _Range(output, index, number, number, size_bytes=0)
        size_bytes = so_far.size_bytes + len(item.source)
        ranges[index] = _Range(output, index, so_far.first, number, size_bytes)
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
