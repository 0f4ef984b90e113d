"""Counts the lines that the HTTP and gRPC servers have stored, each output by itself."""

import base64
from collections.abc import Mapping, Sequence

import cramjam
from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.kafka_topic import Batch
from lab.adapters.kube import PODS, Kube
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.formatting import join_with_and
from lab.faults.fault import Fault
from lab.faults.pause_broker import WITNESS_TIMEOUT_S
from lab.faults.pause_proxy import PauseProxy
from lab.faults.reject_requests import RejectRequests
from lab.logs.arrivals import LineArrivals
from lab.logs.deployment import Deployment, Output
from lab.logs.destinations.destination import Rejection
from lab.logs.destinations.http_servers.plan import POD_NAME, Layout, plan_servers
from lab.logs.destinations.servers import SERVERS

REQUEST_TIMEOUT_S = 15.0
"""An idle receiver answers within 0.1 s, but OpenSearch needs much longer for a refresh on a saturated machine."""


def proxy_path(layout: Layout, port: str, path: str) -> str:
    """Return the path at which the API server forwards to a named port of the servers' pod. This works wherever Docker runs."""
    return f"{PODS}/{POD_NAME}:{layout.ports[port]}/proxy{path}"


class HttpDestination:
    """Implements `Destination` and `Rejecting` for all outputs of these deployments that do not write to Kafka."""

    def __init__(self, kube: Kube, clock: Clock, deployments: Sequence[Deployment], layout: Layout | None = None) -> None:
        self._kube = kube
        self._clock = clock
        self._plan = plan_servers(deployments, layout)
        self._lines = [LineArrivals(clock.now_s(), sized=True) for _ in self._plan.outputs]
        self._last_batch = 0
        title = join_with_and(list(dict.fromkeys(SERVERS[output.kind].title for _, output in self._plan.outputs)))
        self.title = title[:1].upper() + title[1:]
        self.arrivals: dict[str, dict[Output, LineArrivals]] = {}
        for (deployment, output), lines in zip(self._plan.outputs, self._lines, strict=True):
            self.arrivals.setdefault(deployment.name, {})[output] = lines

    def read(self, written: Mapping[str, int], timeout_s: float) -> None:
        """Read pages from the receiver until it has no more."""
        deadline_s = self._clock.now_s() + timeout_s
        for lines in self._lines:
            lines.expect(written, self._clock.now_s())
        while True:
            page = self._kube.get(proxy_path(self._plan.layout, "lab", f"/batches/{self._last_batch}"), timeout_s=REQUEST_TIMEOUT_S)
            for batch in page["batches"]:
                payload = bytes(cramjam.snappy.decompress_raw(base64.b64decode(batch["snappy"])))
                self._lines[batch["output"]].add([Batch(payload, batch["records"], batch["number"] + 1)], self._clock.now_s())
                self._last_batch = batch["number"]
            for lines, observed in zip(self._lines, page["outputs"], strict=True):
                lines.first_rejection, lines.senders = observed["first_rejection"], observed["senders"]
            if not page["more"]:
                return
            if self._clock.now_s() > deadline_s:
                raise Unavailable(
                    "read the servers' lines", f"more remain after {timeout_s:g} s", "run it again when the machine is less busy"
                )

    def freeze(self) -> Fault:
        """Return the fault that freezes the proxy in front of all servers."""
        return PauseProxy(fault="pause-proxy")

    def answers(self) -> bool:
        """Return whether the proxy answers."""
        try:
            self._kube.get(proxy_path(self._plan.layout, "health", "/"), timeout_s=WITNESS_TIMEOUT_S)
        except Unavailable:
            return False
        return True

    def reject(self, node: str, reason: Rejection) -> Fault:
        """Return the fault that rejects a node's requests or items.

        Raises:
            ValueError: this reason depends on the lines, and cannot be injected.
        """
        return RejectRequests.model_validate({"fault": "reject-requests", "node": node, "reason": reason})

    def ports(self, shipper: str, output: Output) -> list[int]:
        """Return the proxy's port for each address of an output."""
        owners = [(deployment.name, own) for deployment, own in self._plan.outputs]
        return [frontend.port for frontend in self._plan.frontends if owners[frontend.output] == (shipper, output)]

    @retry(retry=retry_if_exception_type(Unavailable), stop=stop_after_attempt(3), reraise=True)
    def rejections(self, node: str, reason: Rejection) -> dict[str, int]:
        """Return the rejected items for a reason that concerns single items, and else the rejected requests, for each of its shippers."""
        counts = dict.fromkeys(self.arrivals, 0)
        for output, source, why, count in self._kube.get(proxy_path(self._plan.layout, "lab", "/rejections"))["rejections"]:
            if (source, why) == (node, reason):
                counts[self._plan.outputs[output][0].name] += count
        return counts
