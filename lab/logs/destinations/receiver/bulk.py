"""Serves an Elasticsearch or OpenSearch output. Documents go to the real OpenSearch, and setup requests get mock answers."""

import itertools
import json
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

from lab.logs.destinations.receiver.bulk_writer import Item
from lab.logs.destinations.receiver.messages import Answer, BadRequest, Request, to_json
from lab.logs.destinations.receiver.observations import LINE_ID
from lab.logs.destinations.receiver.opensearch import OpenSearch

_VERSION = {"number": "9.5.0", "distribution": "opensearch", "build_flavor": "default"}
_SETUP_ANSWERS: dict[str, Any] = {
    # Elastic's clients check the number and the tagline, and OpenSearch's clients check the distribution.
    "": {"name": "lab", "cluster_name": "lab", "cluster_uuid": "lab", "version": _VERSION, "tagline": "You Know, for Search"},
    "_cluster": {"cluster_name": "lab", "status": "green"},
    "_license": {"license": {"uid": "lab", "type": "basic", "status": "active"}},
    "_xpack": {"features": {"ilm": {"available": True, "enabled": True}}},
}
_WITHHELD = {"status": 429, "error": {"type": "es_rejected_execution_exception", "reason": "rejected execution: the write queue is full"}}
REJECTED_TEXT = "the server rejects this line every time."
"""A document with this text fails like one with a mapping conflict, whichever fields the shipper makes of a line."""
_REJECTED = {"status": 400, "error": {"type": "mapper_parsing_exception", "reason": "failed to parse a field of the document"}}
_ACTIONS = ("index", "create", "update", "delete")
_KEPT_PARAMETERS = ("_index", "_id")
"""The others name things that only the team's server has, such as a pipeline, or that only some versions take, such as a mapping type."""


class BulkApi:
    """Serves the output with this number."""

    def __init__(self, opensearch: OpenSearch, output: int) -> None:
        self._opensearch = opensearch
        self._output = output
        self._turns: defaultdict[str, Iterator[bool]] = defaultdict(lambda: itertools.cycle((True, False)))

    def answer(self, request: Request, *, reject_every_second: bool = False) -> Answer:
        """Answer a request. With `reject_every_second`, every second item from the node fails with 429 and is not stored."""
        parts = [unquote(part) for part in request.path.split("/") if part]
        if request.method in ("POST", "PUT") and parts[-1:] == ["_bulk"]:
            items = list(_parse_bulk(request.body, parts[0] if parts[1:] else ""))
            results, rejected = self._write(items, request.node, reject_every_second=reject_every_second)
            errors = any("error" in result for item in results for result in item.values())
            body = to_json({"took": 1, "errors": errors, "items": results})
            return Answer(200, body, rejected=rejected, error=_first_error(items, results) if errors else "")
        if request.method in ("POST", "PUT") and _is_document_path(parts):
            parameters = dict(zip(_KEPT_PARAMETERS, parts[::2], strict=False))
            item = Item("create" if parts[1] == "_create" else "index", parameters, request.body.replace(b"\n", b" "))
            results, rejected = self._write([item], request.node, reject_every_second=reject_every_second)
            return Answer(results[0][item.action]["status"], to_json(results[0][item.action]), rejected=rejected)
        return Answer(200, to_json(_SETUP_ANSWERS.get("".join(parts[:1]), {"acknowledged": True})))

    def _write(self, items: list[Item], node: str, *, reject_every_second: bool) -> tuple[list[dict[str, Any]], Counter[str]]:
        """Return the result of each item, and the number of rejected items by reason."""
        if not items:
            raise BadRequest("the request has no items")
        marker = REJECTED_TEXT.encode()
        failures = [
            _WITHHELD if reject_every_second and next(self._turns[node]) else _REJECTED if marker in item.source else None for item in items
        ]
        stored = self._opensearch.write(self._output, [item for item, failure in zip(items, failures, strict=True) if not failure])
        errors = (str(result["error"]) for item in stored for result in item.values() if "error" in result)
        rejected = Counter({"bulk-items": failures.count(_WITHHELD), "rejected-line": failures.count(_REJECTED)})
        rejected["field-type"] = sum("mapper" in error for error in errors)
        rest = iter(stored)
        pairs = zip(items, failures, strict=True)
        return [{item.action: item.parameters | failure} if failure else next(rest) for item, failure in pairs], rejected


def _first_error(items: list[Item], results: list[dict[str, Any]]) -> str:
    """Return the error of the first rejected item with a writer's line. The errors of other pods' logs do not explain a missing line."""
    for item, answered in zip(items, results, strict=True):
        result = answered[item.action]
        if "error" in result and LINE_ID.search(item.source):
            return f"an item has the status {result['status']}: {json.dumps(result['error'])}"
    return ""


def _is_document_path(parts: list[str]) -> bool:
    """Return whether a path is INDEX/TYPE or INDEX/TYPE/ID."""
    return len(parts) in (2, 3) and not parts[0].startswith("_") and (parts[1] in ("_doc", "_create") or not parts[1].startswith("_"))


def _parse_bulk(body: bytes, default_index: str) -> Iterator[Item]:
    if not body.endswith(b"\n"):
        raise BadRequest("The bulk request must be terminated by a newline [\\n]")
    lines = iter(body[:-1].split(b"\n"))
    for line in filter(bytes.strip, lines):
        try:
            ((action, given),) = json.loads(line).items()
            parameters = {"_index": default_index} | {name: str(given[name]) for name in _KEPT_PARAMETERS if given.get(name) is not None}
        except (ValueError, AttributeError, RecursionError) as error:
            raise BadRequest(f"Malformed action/metadata line: {error}") from error
        source = b"" if action == "delete" else next(lines, None)
        if action not in _ACTIONS or source is None or not parameters["_index"]:
            raise BadRequest("Malformed action/metadata line: it needs a known action, an index and a document")
        yield Item(action, parameters, source)
