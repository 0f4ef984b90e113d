"""Serves an Elasticsearch or OpenSearch output.

Documents go to the real OpenSearch, and a client's setup requests get mock answers. A bulk request
has many *items*, each of which succeeds or fails by itself. This module lets some items fail on
purpose, and puts their errors between OpenSearch's results for the others.
"""

import itertools
import json
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any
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


class BulkApi:
    """Serves one output of a shipper. `output` is its number in the receiver's settings."""

    def __init__(self, opensearch: OpenSearch, output: int) -> None:
        self._opensearch = opensearch
        self._output = output
        self._rejection_turns: defaultdict[str, Iterator[bool]] = defaultdict(
            lambda: itertools.cycle((True, False))
        )

    def answer(self, request: Request, *, reject_every_second: bool = False) -> Reply:
        """Answer a request. With `reject_every_second`, half of the node's items fail with 429."""
        parts = [unquote(part) for part in request.path.split("/") if part]
        is_write = request.method in ("POST", "PUT")

        if is_write and parts[-1:] == ["_bulk"]:
            default_index = parts[0] if len(parts) > 1 else ""
            items = list(_parse_bulk(request.body, default_index))
            results, rejected = self._write(items, request.node, reject_every_second)
            has_errors = any(_errors(results))
            body = to_json({"took": 1, "errors": has_errors, "items": results})
            error = _first_error(items, results) if has_errors else ""
            return Reply(200, body, rejected=rejected, error=error)

        if is_write and _is_document_path(parts):
            item = _single_item(parts, request.body)
            results, rejected = self._write([item], request.node, reject_every_second)
            result = results[0][item.action]
            return Reply(result["status"], to_json(result), rejected=rejected)

        endpoint = parts[0] if parts else ""
        return Reply(200, to_json(_MOCK_ANSWERS_BY_ENDPOINT.get(endpoint, {"acknowledged": True})))

    def _write(
        self, items: list[Item], node: str, reject_every_second: bool
    ) -> tuple[Results, Counter[str]]:
        """Return the result of each item, and the number of rejected items by reason."""
        if not items:
            raise BadRequest("the request has no items")

        failures: list[dict[str, Any] | None] = []  # None leaves the result to OpenSearch.
        accepted = []
        for item in items:
            if reject_every_second and next(self._rejection_turns[node]):
                failures.append(_QUEUE_FULL)
            elif _REJECTED_BYTES in item.source:
                failures.append(_MAPPING_CONFLICT)
            else:
                failures.append(None)
                accepted.append(item)
        real_results = self._opensearch.write(self._output, accepted)

        rejected: Counter[str] = Counter()
        rejected["bulk-items"] = failures.count(_QUEUE_FULL)
        rejected["rejected-line"] = failures.count(_MAPPING_CONFLICT)
        rejected["field-type"] = sum("mapper" in error for error in _errors(real_results))

        remaining = iter(real_results)
        results = [
            {item.action: item.parameters | failure} if failure else next(remaining)
            for item, failure in zip(items, failures, strict=True)
        ]
        return results, rejected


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
    """Return whether a path is INDEX/TYPE or INDEX/TYPE/ID."""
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
