"""Sends the GET requests of `lab margin` at a pace that a production API server can bear."""

import threading
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from typing import Any

import urllib3

from lab.adapters.kube import Kube, KubeTransport, Object, VersionTooOld
from lab.core.clock import Clock
from lab.core.errors import Unavailable

REQUESTS_PER_S = 100
"""Chosen: 1,000 nodes then fit into the window. kube-scheduler's default burst is as high."""
THROTTLED_S_MAX = 30.0
"""Chosen: a throttled request is repeated for as long as the lab's other requests are."""
STOP_CHECK_S = 0.25
"""Chosen: a thread that waits notices this soon that the survey has ended."""

PAGE_ITEMS = 500
"""kubectl lists in pages of this size too."""
PAGE_TIMEOUT_S = 60.0
"""The API server gives up on a list after this time."""
LIST_ATTEMPTS = 3
"""Chosen: a page's token lasts for minutes, so it rarely expires twice."""

MALFORMED = (LookupError, TypeError, ValueError, AttributeError, ArithmeticError, RecursionError)
"""Reading an answer that has an unexpected form raises one of these errors."""


class PacedTransport:
    """Spaces the requests of all threads evenly, and repeats those that are throttled."""

    def __init__(self, transport: KubeTransport, clock: Clock) -> None:
        self._transport = transport
        self._clock = clock
        self._lock = threading.Lock()
        self._next_turn_s = clock.now_s()
        self._is_closed = False

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        # A log is not sent to a client that accepts only JSON.
        accepted = {"Accept": "application/json, */*", "Accept-Encoding": "gzip"}
        options["headers"] = {**options["headers"], **accepted}

        waited_s = 0.0
        while True:
            self._wait(self._take_turn_s() - self._clock.now_s())
            response = self._transport.request(method, target, **options)
            if response.status != HTTPStatus.TOO_MANY_REQUESTS:
                return response

            response.drain_conn()
            retry_after = response.headers.get("Retry-After", "")
            wait_s = max(1.0, float(retry_after)) if retry_after.isdecimal() else 1.0
            waited_s += wait_s
            if waited_s > THROTTLED_S_MAX:
                raise Unavailable(f"{method} {target}", "429 the API server is overloaded")
            self._wait(wait_s)

    def close(self) -> None:
        """End all waits, so that no thread delays the exit. The wrapped transport stays open."""
        self._is_closed = True

    def _take_turn_s(self) -> float:
        with self._lock:
            turn_s = max(self._next_turn_s, self._clock.now_s())
            self._next_turn_s = turn_s + 1 / REQUESTS_PER_S
        return turn_s

    def _wait(self, duration_s: float) -> None:
        while duration_s > 0 and not self._is_closed:
            self._clock.sleep(min(duration_s, STOP_CHECK_S))
            duration_s -= STOP_CHECK_S
        if self._is_closed:
            raise Unavailable("ask the API server", "the survey has ended")


def list_objects(kube: Kube, path: str, query: Mapping[str, str]) -> Iterator[Object]:
    """Yield each object of a collection once, also if the list expires and must start again.

    Raises:
        Unavailable: a request fails, or its answer is not a list.
    """
    seen = set()
    for _ in range(LIST_ATTEMPTS):
        try:
            for item in _list_in_pages(kube, path, query):
                key = _identify(item)
                if key is None or key not in seen:
                    seen.add(key)
                    yield item
        except VersionTooOld:
            continue
        return
    raise Unavailable(f"list {path}", "the list expired before its end", "run this command again")


def name_of(item: object) -> str | None:
    """Return an object's name, if it has one."""
    match item:
        case {"metadata": {"name": str(name)}} if name.isprintable():
            return name
    return None


def _identify(item: Object) -> tuple[str, str] | None:
    name = name_of(item)
    return (str(item["metadata"].get("namespace")), name) if name else None


def _list_in_pages(kube: Kube, path: str, query: Mapping[str, str]) -> Iterator[Object]:
    not_a_list = Unavailable(
        f"list {path}",
        "the answer is not a Kubernetes list",
        "check that the context names an API server, and not a login page or another proxy",
    )
    page_query = {**query, "limit": str(PAGE_ITEMS)}
    tokens = set()
    while True:
        try:
            page = kube.get(path, page_query, timeout_s=PAGE_TIMEOUT_S)
            items = page["items"] or []  # Go writes an empty list as null.
            token = str((page.get("metadata") or {}).get("continue") or "")
        except MALFORMED as error:
            raise not_a_list from error
        if not isinstance(items, list) or token in tokens:
            raise not_a_list

        yield from items
        if not token:
            return
        tokens.add(token)
        page_query["continue"] = token
