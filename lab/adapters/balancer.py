"""Provides a client for HAProxy that requests pages and reads the backends and the number of configuration renders."""

import csv
from typing import Final

from lab.adapters import plain_http
from lab.core.endpoints import Endpoints
from lab.core.errors import Unavailable

CANARY_ADDRESS: Final = ("198.19.192.90", 8090)
"""The Service behind every canary has this address (manifests/core/canary-service.yaml). Only pods can reach it."""

_HTTP_OK: Final = 200
_SUMMARY_ROW_NAMES: Final = ("FRONTEND", "BACKEND")


class Balancer:
    """Queries the load balancer. It is thread-safe, because each request opens its own connection.

    Args:
        endpoints: the cluster's ports.
        timeout_s: time until the first byte of an answer.
    """

    def __init__(self, endpoints: Endpoints, *, timeout_s: float = 5.0) -> None:
        self._endpoints = endpoints
        self._timeout_s = timeout_s

    def request_page(self) -> None:
        """Request a page from any pod through the balancer. The pods do not log this request.

        Raises:
            Unavailable: the request timed out or got an error such as 503 (no backend). All other methods raise it too.
        """
        self._get_text(self._endpoints.balancer, "/healthz")

    def serves_canary(self, canary: str) -> bool:
        """Return whether this canary answers through the balancer."""
        path = f"/canary/{canary}"
        answer = plain_http.request("GET", self._endpoints.balancer, path, timeout_s=self._timeout_s)
        return answer.status == _HTTP_OK and answer.body.decode(errors="replace").strip() == path

    def render_count(self) -> int:
        """Return how often the configuration was rendered since the balancer's pod started."""
        text = self._get_text(self._endpoints.balancer_stats, "/renders").strip()
        if not text.isdecimal():
            raise Unavailable("read the balancer's render count", f"it answered {text[:40]!r}")
        return int(text)

    def backends(self) -> dict[str, bool]:
        """Map each loaded backend of the app, named `NODE:SERVICE` as in the catalog, to whether it passes the health checks."""
        rows = csv.DictReader(self._get_text(self._endpoints.balancer_stats, "/stats;csv").removeprefix("# ").splitlines())
        try:
            return {row["svname"]: row["status"].startswith("UP") for row in rows if row["svname"] not in _SUMMARY_ROW_NAMES}
        except KeyError as error:
            raise Unavailable("read the balancer's backends", f"its table has no column {error}") from error

    def _get_text(self, port: int, path: str) -> str:
        answer = plain_http.request("GET", port, path, timeout_s=self._timeout_s)
        if answer.status != _HTTP_OK:
            raise Unavailable(f"GET {path} at the balancer", f"status {answer.status}")
        return answer.body.decode(errors="replace")
