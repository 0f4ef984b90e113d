"""Provides a client for the platform's load balancer, which is HAProxy.

The balancer's configuration is *rendered* again whenever Consul's catalog changes. A *canary* is a
service instance that the lab registers in that catalog, to see when a deploy reaches the balancer.
"""

import csv
from http import HTTPStatus
from typing import Final

from lab.adapters import plain_http
from lab.core.endpoints import Endpoints
from lab.core.errors import Unavailable

CANARY_ADDRESS: Final = ("198.19.192.90", 8090)
"""The Service behind every canary has this address (manifests/core/canary-service.yaml). Only pods
can reach it."""

_SUMMARY_ROW_NAMES: Final = ("FRONTEND", "BACKEND")
"""In HAProxy's statistics, these rows sum up a whole section instead of describing one server."""


class Balancer:
    """Queries the load balancer. It is thread-safe, because each request opens its own connection.

    Every method raises `Unavailable` if the balancer does not answer in time.

    Args:
        endpoints: the cluster's ports.
        timeout_s: the time until the first byte of an answer.
    """

    def __init__(self, endpoints: Endpoints, *, timeout_s: float = 5.0) -> None:
        self._endpoints = endpoints
        self._timeout_s = timeout_s

    def request_page(self) -> None:
        """Request a page from any pod through the balancer. The pods do not log this request.

        Raises:
            Unavailable: the answer is an error, such as 503 if there is no backend.
        """
        self._get_text(self._endpoints.balancer, "/healthz")

    def serves_canary(self, canary: str) -> bool:
        """Return whether this canary answers through the balancer, by echoing the path."""
        path = f"/canary/{canary}"
        response = self._get(self._endpoints.balancer, path)
        text = response.body.decode(errors="replace")
        return response.status == HTTPStatus.OK and text.strip() == path

    def render_count(self) -> int:
        """Return how often the configuration was rendered since the balancer's pod started."""
        text = self._get_text(self._endpoints.balancer_stats, "/renders").strip()
        if not text.isdecimal():
            raise Unavailable("read the balancer's render count", f"it answered {text[:40]!r}")
        return int(text)

    def backends(self) -> dict[str, bool]:
        """Return for each loaded backend of the app whether it passes the health checks.

        A backend is named `NODE:SERVICE`, as in the catalog.
        """
        table = self._get_text(self._endpoints.balancer_stats, "/stats;csv")
        rows = csv.DictReader(table.removeprefix("# ").splitlines())

        try:
            return {
                row["svname"]: row["status"].startswith("UP")
                for row in rows
                if row["svname"] not in _SUMMARY_ROW_NAMES
            }
        except KeyError as error:
            cause = f"its table has no column {error}"
            raise Unavailable("read the balancer's backends", cause) from error

    def _get(self, port: int, path: str) -> plain_http.HttpResponse:
        return plain_http.request("GET", port, path, timeout_s=self._timeout_s)

    def _get_text(self, port: int, path: str) -> str:
        response = self._get(port, path)
        if response.status != HTTPStatus.OK:
            raise Unavailable(f"GET {path} at the balancer", f"status {response.status}")
        return response.body.decode(errors="replace")
