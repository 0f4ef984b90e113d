"""Serves a shipper's output to Elasticsearch or OpenSearch.

Documents go to a real OpenSearch, and a client's setup requests get mock answers. A bulk request
has many *items*, each of which succeeds or fails by itself. An item is an action and a document:

    {"index": {"_index": "logs"}}
    {"message": "hello"}

To test a shipper's retries, this module lets some items fail before they reach OpenSearch.
"""

import itertools
import json
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple
from urllib.parse import unquote

from lab.logs.destinations.receiver.bulk_writer import Item, Results
from lab.logs.destinations.receiver.messages import BadRequest, Reply, Request, to_json
from lab.logs.destinations.receiver.observations import LINE_ID
from lab.logs.destinations.receiver.opensearch import OpenSearch

REJECTED_TEXT = "the server rejects this line every time."
"""A document with this text fails like one with a mapping conflict, whatever its fields are."""
_REJECTED_BYTES = REJECTED_TEXT.encode()

_MAPPING_CONFLICT = {
    "status": 400,
    "error": {
        "type": "mapper_parsing_exception",
        "reason": "failed to parse a field of the document",
    },
}
_QUEUE_FULL = {
    "status": 429,
    "error": {
        "type": "es_rejected_execution_exception",
        "reason": "rejected execution: the write queue is full",
    },
}
_MOCK_ANSWERS_BY_ENDPOINT: dict[str, Any] = {
    # Elastic's clients check the number and the tagline, and OpenSearch's check the distribution.
    "": {
        "name": "lab",
        "cluster_name": "lab",
        "cluster_uuid": "lab",
        "version": {"number": "9.5.0", "distribution": "opensearch", "build_flavor": "default"},
        "tagline": "You Know, for Search",
    },
    "_cluster": {"cluster_name": "lab", "status": "green"},
    "_license": {"license": {"uid": "lab", "type": "basic", "status": "active"}},
    "_xpack": {"features": {"ilm": {"available": True, "enabled": True}}},
}
_ACTIONS = ("index", "create", "update", "delete")
_KEPT_PARAMETERS = ("_index", "_id")
"""An item's other parameters name things that only the team's server has, such as a pipeline, or
that only some versions take, such as a mapping type."""


class _Outcome(NamedTuple):
    """Holds the result of each item, and the number of rejected items by reason."""

    results: Results
    rejected: dict[str, int]


class BulkApi:
    """Serves one output of a shipper. `output` is its number in the receiver's settings."""

    def __init__(self, opensearch: OpenSearch, output: int) -> None:
        self._opensearch = opensearch
        self._output = output
        # The count continues across a node's requests, which may have only one item each.
        self._item_numbers: defaultdict[str, Iterator[int]] = defaultdict(itertools.count)

    def answer(self, request: Request, *, reject_every_second: bool = False) -> Reply:
        """Answer a request. With `reject_every_second`, half of the node's items fail with 429."""
        parts = [unquote(part) for part in request.path.split("/") if part]
        is_write = request.method in ("POST", "PUT")
        throttled_node = request.node if reject_every_second else None

        if is_write and parts[-1:] == ["_bulk"]:
            default_index = parts[0] if len(parts) > 1 else ""
            items = list(_parse_bulk(request.body, default_index))
            return _bulk_reply(items, self._write(items, throttled_node))

        if is_write and _is_document_path(parts):
            item = _single_item(parts, request.body)
            outcome = self._write([item], throttled_node)
            result = outcome.results[0][item.action]
            return Reply(result["status"], to_json(result), rejected=outcome.rejected)

        endpoint = parts[0] if parts else ""
        return Reply(200, to_json(_MOCK_ANSWERS_BY_ENDPOINT.get(endpoint, {"acknowledged": True})))

    def _write(self, items: list[Item], throttled_node: str | None) -> _Outcome:
        """Let some items fail, write the others, and return all results in the items' order."""
        if not items:
            raise BadRequest("the request has no items")

        checked = [(item, self._injected_failure(item, throttled_node)) for item in items]
        accepted = [item for item, failure in checked if failure is None]
        real_results = self._opensearch.write(self._output, accepted)

        remaining = iter(real_results)
        results = [
            {item.action: item.parameters | failure} if failure else next(remaining)
            for item, failure in checked
        ]
        rejected = {
            "bulk-items": sum(failure is _QUEUE_FULL for _, failure in checked),
            "rejected-line": sum(failure is _MAPPING_CONFLICT for _, failure in checked),
            "field-type": sum("mapper" in error for error in _errors(real_results)),
        }
        return _Outcome(results, rejected)

    def _injected_failure(self, item: Item, throttled_node: str | None) -> dict[str, Any] | None:
        if throttled_node is not None and next(self._item_numbers[throttled_node]) % 2 == 0:
            return _QUEUE_FULL
        return _MAPPING_CONFLICT if _REJECTED_BYTES in item.source else None


def _bulk_reply(items: list[Item], outcome: _Outcome) -> Reply:
    has_errors = any(_errors(outcome.results))
    body = to_json({"took": 1, "errors": has_errors, "items": outcome.results})
    error = _first_error(items, outcome.results) if has_errors else ""
    return Reply(200, body, rejected=outcome.rejected, error=error)


def _errors(results: Results) -> Iterator[str]:
    for result_by_action in results:
        for result in result_by_action.values():
            if "error" in result:
                yield str(result["error"])


def _first_error(items: list[Item], results: Results) -> str:
    """Describe the first rejected item with a test line, or return "". Other logs do not count."""
    for item, result_by_action in zip(items, results, strict=True):
        result = result_by_action[item.action]
        if "error" in result and LINE_ID.search(item.source):
            return f"an item has the status {result['status']}: {json.dumps(result['error'])}"
    return ""


def _is_document_path(parts: list[str]) -> bool:
    """Return whether a path is like /logs/_doc or /logs/_doc/17, and not like /logs/_mapping."""
    if len(parts) not in (2, 3) or parts[0].startswith("_"):
        return False
    return parts[1] in ("_doc", "_create") or not parts[1].startswith("_")


def _single_item(parts: list[str], document: bytes) -> Item:
    """Turn a request to a document's path into an item, whose source must be one line."""
    parameters = {"_index": parts[0]}
    if len(parts) == 3:
        parameters["_id"] = parts[2]
    action = "create" if parts[1] == "_create" else "index"
    return Item(action, parameters, document.replace(b"\n", b" "))


def _parse_bulk(body: bytes, default_index: str) -> Iterator[Item]:
    """Yield the items. Each has a line with its action, and all but `delete` a second line."""
    if not body.endswith(b"\n"):
        raise BadRequest("The bulk request must be terminated by a newline [\\n]")

    lines = iter(body[:-1].split(b"\n"))
    for line in filter(bytes.strip, lines):
        parameters = {"_index": default_index}
        try:
            [(action, metadata)] = json.loads(line).items()
            for name in _KEPT_PARAMETERS:
                if metadata.get(name) is not None:
                    parameters[name] = str(metadata[name])
        except (ValueError, AttributeError, RecursionError) as error:
            raise BadRequest(f"Malformed action/metadata line: {error}") from error

        source = b"" if action == "delete" else next(lines, None)
        if action not in _ACTIONS or source is None or not parameters["_index"]:
            raise BadRequest(
                "Malformed action/metadata line: it needs a known action, an index and a document"
            )
        yield Item(action, parameters, source)
