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

from lab.deployments.destinations.receiver.bulk_writer import Item, Results
from lab.deployments.destinations.receiver.messages import BadRequest, Reply, Request, to_json
from lab.deployments.destinations.receiver.observations import LINE_ID
from lab.deployments.destinations.receiver.opensearch import OpenSearch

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
_FAILURE_BY_REASON = {"bulk-items": _QUEUE_FULL, "rejected-line": _MAPPING_CONFLICT}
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
"""An item's other parameters name things that only the user's real server has, such as a
pipeline, or that only some versions take, such as a mapping type."""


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

    def answer(self, request: Request, *, reject_half: bool = False) -> Reply:
        """Answer a request. With `reject_half`, every other item of the node fails with 429."""
        parts = [unquote(part) for part in request.path.split("/") if part]
        is_write = request.method in ("POST", "PUT")

        if is_write and parts[-1:] == ["_bulk"]:
            default_index = parts[0] if len(parts) > 1 else ""
            items = list(_parse_bulk(request.body, default_index))
            return _bulk_reply(items, self._write(items, request.node, reject_half=reject_half))

        if is_write and _is_document_path(parts):
            item = _single_item(parts, request.body)
            outcome = self._write([item], request.node, reject_half=reject_half)
            result = outcome.results[0][item.action]
            return Reply(result["status"], to_json(result), rejected=outcome.rejected)

        endpoint = parts[0] if parts else ""
        return Reply(200, to_json(_MOCK_ANSWERS_BY_ENDPOINT.get(endpoint, {"acknowledged": True})))

    def _write(self, items: list[Item], node: str, *, reject_half: bool) -> _Outcome:
        """Let some items fail, write the others, and return all results in the items' order."""
        if not items:
            raise BadRequest("the request has no items")

        reasons = [self._reason_to_fail(item, node, reject_half=reject_half) for item in items]
        accepted = [item for item, reason in zip(items, reasons, strict=True) if reason is None]
        real_results = self._opensearch.write(self._output, accepted)

        results = []
        unused_results = iter(real_results)
        for item, reason in zip(items, reasons, strict=True):
            if reason is None:
                results.append(next(unused_results))
            else:
                results.append({item.action: item.parameters | _FAILURE_BY_REASON[reason]})

        rejected = {reason: reasons.count(reason) for reason in _FAILURE_BY_REASON}
        # OpenSearch reports a conflict of types as a mapper_parsing_exception.
        rejected["field-type"] = sum("mapper" in error for error in _errors(real_results))
        return _Outcome(results, rejected)

    def _reason_to_fail(self, item: Item, node: str, *, reject_half: bool) -> str | None:
        if reject_half and next(self._item_numbers[node]) % 2 == 0:
            return "bulk-items"
        return "rejected-line" if _REJECTED_BYTES in item.source else None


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
    if len(parts) not in (2, 3):
        return False
    index, endpoint, *_ = parts
    is_legacy_type = not endpoint.startswith("_")  # Old clients write to /logs/event/17.
    return not index.startswith("_") and (endpoint in ("_doc", "_create") or is_legacy_type)


def _single_item(parts: list[str], document: bytes) -> Item:
    """Turn a request to a document's path into an item, whose source must be one line."""
    index, endpoint, *document_id = parts
    parameters = {"_index": index}
    if document_id:
        parameters["_id"] = document_id[0]
    action = "create" if endpoint == "_create" else "index"
    return Item(action, parameters, document.replace(b"\n", b" "))


def _parse_bulk(body: bytes, default_index: str) -> Iterator[Item]:
    """Yield the items. Each has a line with its action, and all but `delete` a second line."""
    if not body.endswith(b"\n"):
        raise BadRequest("The bulk request must be terminated by a newline [\\n]")

    lines = iter(body[:-1].split(b"\n"))
    for line in filter(bytes.strip, lines):  # The loop's body takes the documents from `lines`.
        action, parameters = _parse_action_line(line, default_index)
        source = b"" if action == "delete" else next(lines, None)
        if action not in _ACTIONS or source is None or not parameters["_index"]:
            raise BadRequest(
                "Malformed action/metadata line: it needs a known action, an index and a document"
            )
        yield Item(action, parameters, source)


def _parse_action_line(line: bytes, default_index: str) -> tuple[str, dict[str, str]]:
    parameters = {"_index": default_index}
    try:
        [(action, metadata)] = json.loads(line).items()  # This fails unless there is one action.
        for name in _KEPT_PARAMETERS:
            if metadata.get(name) is not None:
                parameters[name] = str(metadata[name])
    except (ValueError, AttributeError, RecursionError) as error:
        raise BadRequest(f"Malformed action/metadata line: {error}") from error
    return action, parameters
