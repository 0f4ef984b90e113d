"""Defines a fault of the shipper test that makes its HTTP and gRPC destinations unreachable.

These servers are behind one proxy. A frozen proxy keeps its connections and answers nobody.
"""

from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

PROXY = "shipper-proxy"
"""The proxy is an HAProxy that runs under this name, so that the load balancer gets no signal."""


class PauseProxy(Fault):
    """Freeze the proxy's process."""

    fault: Literal["pause-proxy"]
    target = "destination"
    title = "Servers away"
    only_on_kind = "only a shipper test has this proxy"

    @property
    def blast_radius(self) -> str:
        return "the HTTP and gRPC servers of the shipper test, and all their clients"

    def inject(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], PROXY, SIGSTOP)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal([cluster.core], PROXY, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.stopped([cluster.core], PROXY)

    def has_effect(self, cluster: Cluster) -> bool:
        # The test proves the silence from outside, with the destination's method `answers`.
        return self.is_active(cluster)
