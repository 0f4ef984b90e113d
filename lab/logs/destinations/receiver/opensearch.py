"""Writes to the real OpenSearch, and reads the new documents back from its indices.

Each output has its own indices, whose names end in its number. Two shippers therefore share neither documents nor mappings.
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

from lab.logs.destinations.receiver.bulk_writer import PAGE_BYTES, PAGE_ITEMS, BulkWriter, Item
from lab.logs.destinations.receiver.messages import BadRequest, to_json
from lab.logs.destinations.receiver.spool import Spool

WRITES_MAX = 2
"""This many outputs write at the same time, so that OpenSearch works while the receiver prepares the next request."""
TIMEOUT_S = 300.0
"""OpenSearch answers within a second, unless the machine is saturated."""
_SETTINGS = {"number_of_shards": 1, "number_of_replicas": 0, "refresh_interval": -1, "translog.durability": "async"}
_KEYWORD = {"type": "keyword", "ignore_above": 256, "index": False, "doc_values": False}
_STRINGS = {"match_mapping_type": "string", "mapping": {"type": "text", "index": False, "fields": {"keyword": _KEYWORD}}}
"""A string gets the default types, so the same documents are rejected. Indexing the words of a long line would stall all nodes' writes."""
_RESULT_FIELDS = ("_index", "_id", "_version", "result", "_seq_no", "status", "error")


class OpenSearchFailed(Exception):
    """The lab's OpenSearch does not work, so the count would be wrong."""


@dataclass(frozen=True, slots=True)
class _Unread:
    """Holds a range of sequence numbers in an index, and the bytes that were written there."""

    output: int
    index: str
    first: int
    last: int
    size: int


class OpenSearch:
    """Connects to OpenSearch at this port of the loopback address."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._writers_lock, self._read_lock, self._unread_lock = threading.Lock(), threading.Lock(), threading.Lock()
        self._writers: dict[int, BulkWriter] = {}
        self._write_slots = threading.Semaphore(WRITES_MAX)
        self._unread: deque[_Unread] = deque()
        self._refreshed: dict[str, int] = {}
        self._written: dict[str, int] = {}
        self._id_hashes: set[int] = set()

    def prepare(self) -> None:
        """Give all future indices one shard, whose sequence numbers then order their documents."""
        template = {"settings": _SETTINGS, "mappings": {"dynamic_templates": [{"strings": _STRINGS}]}}
        self._request("PUT", "/_index_template/lab", to_json({"index_patterns": ["*"], "template": template}))

    def write(self, output: int, items: list[Item]) -> list[dict[str, Any]]:
        """Return OpenSearch's result for each item.

        Raises:
            BadRequest: OpenSearch rejects the whole request.
            OpenSearchFailed: it does not answer.
        """
        with self._writers_lock:
            if output not in self._writers:
                self._writers[output] = BulkWriter(partial(self._write_page, output), self._write_slots)
        return self._writers[output].write(items)

    def read_page(self, spool: Spool) -> bool:
        """Copy some unread documents from an index to the spool, and return whether more remain.

        Raises:
            OpenSearchFailed: OpenSearch does not answer. The next call reads the same documents.
        """
        with self._read_lock:
            with self._unread_lock:
                if not self._unread:
                    return False
                unread = self._unread.popleft()
                written = self._written[unread.index]
            try:
                spool.add(unread.output, self._search(unread, written))
            except (OpenSearchFailed, BadRequest) as error:
                with self._unread_lock:
                    self._unread.appendleft(unread)
                raise OpenSearchFailed(str(error)) from error
            return bool(self._unread)

    def _write_page(self, output: int, page: list[Item]) -> list[dict[str, Any]]:
        """Send one bulk request. An index has one writer, so the sequence numbers of a request are consecutive."""
        suffix = f"--output{output}"
        path = "/_bulk?filter_path=" + ",".join(f"items.*.{name}" for name in _RESULT_FIELDS)
        answered: list[dict[str, Any]] = json.loads(self._request("POST", path, b"".join(_encode(item, suffix) for item in page)))["items"]
        results = [result for item in answered for result in item.values()]
        self._note_written(output, page, results)
        for result in results:
            result["_index"] = result["_index"].replace(suffix, "")
        return answered

    def _note_written(self, output: int, items: list[Item], results: list[dict[str, Any]]) -> None:
        ranges: dict[str, _Unread] = {}
        for item, result in zip(items, results, strict=True):
            if (number := result.get("_seq_no")) is not None and result.get("result") != "noop":
                index = result["_index"]
                first, size = (ranges[index].first, ranges[index].size) if index in ranges else (number, 0)
                ranges[index] = _Unread(output, index, first, number, size + len(item.source))
        with self._unread_lock:
            for new in ranges.values():
                self._written[new.index] = new.last
                old = next((one for one in reversed(self._unread) if one.index == new.index), None)
                if old and new.last - old.first < PAGE_ITEMS and old.size + new.size <= PAGE_BYTES:
                    self._unread[self._unread.index(old)] = replace(old, last=new.last, size=old.size + new.size)
                else:
                    self._unread.append(new)

    def _search(self, unread: _Unread, written: int) -> list[bytes]:
        """Return the documents in a range, except those that only replace one with the same id."""
        path = f"/{quote(unread.index, safe='')}"
        if self._refreshed.get(unread.index, -1) < unread.last:
            self._request("POST", f"{path}/_refresh")
            self._refreshed[unread.index] = written
        numbers = {"_seq_no": {"gte": unread.first, "lte": unread.last}}
        query = {"query": {"range": numbers}, "size": unread.last - unread.first + 1, "sort": ["_doc"], "track_total_hits": False}
        found = self._request("POST", f"{path}/_search?allow_partial_search_results=false", to_json(query))
        # Splitting is ten times as fast as parsing. No document has this text, because no shipper learns the index's real name.
        hits = found.split(f'{{"_index":"{unread.index}","_id":'.encode())[1:]
        documents = []
        for hit in hits:
            document_id, _, source = hit.partition(b',"_source":')
            if (key := hash((unread.index, document_id))) not in self._id_hashes:
                self._id_hashes.add(key)
                documents.append(source)
        return documents

    def _request(self, method: str, path: str, body: bytes | None = None) -> bytes:
        try:
            with closing(http.client.HTTPConnection("127.0.0.1", self._port, timeout=TIMEOUT_S)) as connection:
                connection.request(method, path, body, {"Content-Type": "application/json"})
                response = connection.getresponse()
                answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise OpenSearchFailed(f"OpenSearch does not answer: {error!r}") from error
        if response.status == 400:
            raise BadRequest(answer[:1000].decode(errors="replace"))
        if response.status >= 300:
            raise OpenSearchFailed(f"OpenSearch answers {response.status} {answer[:300].decode(errors='replace')}")
        return answer


def _encode(item: Item, suffix: str) -> bytes:
    """Return the item's lines with the suffix in its index. A name with date math, such as `<logs-{now/d}>`, has it in the brackets."""
    index = item.parameters["_index"]
    index = f"{index[:-1]}{suffix}>" if index.endswith(">") else index + suffix
    return to_json({item.action: item.parameters | {"_index": index}}) + (b"\n" if item.action == "delete" else b"\n%b\n" % item.source)
