"""Counts the lines that the HTTP and gRPC servers have stored, each output by itself.

The *receiver*, the lab's program in the servers' pod, keeps the lines in numbered batches. The lab
reads them page by page, and each request confirms the batches that it has already counted.
"""

import base64
from collections.abc import Mapping, Sequence
from typing import Any

import cramjam
from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kafka_topic import Batch
from lab.adapters.kube import PODS, Kube
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.formatting import join_with_and
from lab.deployments.deployment import Deployment, Output
from lab.deployments.destinations.destination import Rejection
from lab.deployments.destinations.http_servers.plan import POD_NAME, Layout, plan_servers
from lab.deployments.destinations.servers import SERVERS
from lab.faults.fault import Fault
from lab.faults.pause_broker import WITNESS_TIMEOUT_S as HEALTH_TIMEOUT_S
from lab.faults.pause_proxy import PauseProxy
from lab.faults.reject_requests import RejectRequests
from lab.logs.arrivals import LineArrivals

REQUEST_TIMEOUT_S = 15.0
"""An idle receiver answers within 0.1 s, but a refresh of OpenSearch is slow on a busy machine."""


def proxy_path(layout: Layout, port_name: str, path: str) -> str:
    """Return the path at which the API server forwards to a named port of the servers' pod.

    The lab goes through the API server, because that works with a local or a remote Docker daemon.
    """
    return f"{PODS}/{POD_NAME}:{layout.ports[port_name]}/proxy{path}"


class HttpDestination:
    """Implements `Destination` and `Rejecting` for all outputs that do not write to Kafka."""

    def __init__(
        self,
        kube: Kube,
        clock: Clock,
        deployments: Sequence[Deployment],
        layout: Layout | None = None,
    ) -> None:
        self._kube = kube
        self._clock = clock
        self._plan = plan_servers(deployments, layout)
        self._last_batch = 0  # This is the number of the last batch that was counted.

        # Both hold the same counters: by the output's position in the plan, and by shipper.
        self._lines_by_output: list[LineArrivals] = []
        self.arrivals: dict[str, dict[Output, LineArrivals]] = {}
        for deployment, output in self._plan.outputs:
            lines = LineArrivals(clock.now_s(), sized=True)
            self._lines_by_output.append(lines)
            self.arrivals.setdefault(deployment.name, {})[output] = lines

        servers = dict.fromkeys(SERVERS[output.kind].title for _, output in self._plan.outputs)
        title = join_with_and(list(servers))
        self.title = title[:1].upper() + title[1:]

    def read(self, written: Mapping[str, int], timeout_s: float) -> None:
        """Count the new lines. `written` has the number of lines that each pod has written."""
        deadline_s = self._clock.now_s() + timeout_s
        for lines in self._lines_by_output:
            lines.expect(written, self._clock.now_s())

        while True:
            path = proxy_path(self._plan.layout, "lab", f"/batches/{self._last_batch}")
            page = self._kube.get(path, timeout_s=REQUEST_TIMEOUT_S)
            self._count_page(page)
            if not page["more"]:
                return
            if self._clock.now_s() > deadline_s:
                raise Unavailable(
                    "read the servers' lines",
                    f"more remain after {timeout_s:g} s",
                    "run it again when the machine is less busy",
                )

    def _count_page(self, page: Mapping[str, Any]) -> None:
        for entry in page["batches"]:
            payload = bytes(cramjam.snappy.decompress_raw(base64.b64decode(entry["snappy"])))
            # The counters take the batches of Kafka, so the number stands in for the offset.
            batch = Batch(payload, entry["records"], next_offset=entry["number"] + 1)
            self._lines_by_output[entry["output"]].add([batch], self._clock.now_s())
            self._last_batch = entry["number"]

        for lines, observed in zip(self._lines_by_output, page["outputs"], strict=True):
            lines.first_rejection = observed["first_rejection"]
            lines.senders = observed["senders"]

    def freeze(self) -> Fault:
        return PauseProxy(fault="pause-proxy")

    def answers(self) -> bool:
        """Return whether the proxy answers its health check."""
        path = proxy_path(self._plan.layout, "health", "/")
        try:
            self._kube.get(path, timeout_s=HEALTH_TIMEOUT_S)
        except Unavailable:
            return False
        return True

    def reject(self, node: str, reason: Rejection) -> Fault:
        """Return the fault that rejects a node's requests or items.

        Raises:
            ValueError: the fault's validation refuses a reason that only the content of a line
                can cause, such as "field-type".
        """
        fields = {"fault": "reject-requests", "node": node, "reason": reason}
        return RejectRequests.model_validate(fields)

    def ports(self, shipper: str, output: Output) -> list[int]:
        """Return the proxy's port for each address of an output."""
        ports = []
        for frontend in self._plan.frontends:
            served = self._plan.outputs[frontend.output_number]
            if served.deployment.name == shipper and served.output == output:
                ports.append(frontend.port)
        return ports

    @retry(retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(3), reraise=True)
    def rejections(self, node: str, reason: Rejection) -> dict[str, int]:
        """Count each shipper's rejected requests, or its items if the reason concerns items."""
        answer = self._kube.get(proxy_path(self._plan.layout, "lab", "/rejections"))

        counts = dict.fromkeys(self.arrivals, 0)
        for output_number, sender, rejected_for, count in answer["rejections"]:
            if sender == node and rejected_for == reason:
                shipper = self._plan.outputs[output_number].deployment.name
                counts[shipper] += count
        return counts
