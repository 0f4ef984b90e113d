"""Defines what faults, probes and the runner may know about a cluster.

They work with the `Cluster` protocol alone, so the same code runs on kind, on an existing cluster
and on the fake cluster of the tests. Every cluster has a control-plane node, one *core node* with
the shared services, and the *app nodes* with the workload's pods.
"""

from dataclasses import dataclass
from typing import Literal, Protocol

from lab.core.clock import Clock
from lab.core.nodes import Nodes


class Redeployment(Protocol):
    """Replaces all Consul agents and servers in a rolling update."""

    def begin(
        self, mark: str, key: Literal["new", "unchanged"], share: float, *, verify: bool
    ) -> None:
        """Start the redeployment. A second call with the same `mark` changes nothing.

        Args:
            mark: a name that identifies this redeployment.
            key: `new` switches to an unused gossip key, unless the overlay uses one key everywhere.
            share: the share of the pods that may be down at once. One pod may always be down.
            verify: whether the agents reject unencrypted gossip.

        Raises:
            Aborted: the servers did not get the key in time.
            LabError: there are no servers, or the core node did not answer in time.
        """

    def count_replaced_pods(self) -> int:
        """Return the number of pods that were replaced so far."""


@dataclass(frozen=True, slots=True)
class Producers:
    """Holds the client ids of the shipper that sends most per id, and one id's normal rate."""

    client_ids: tuple[str, ...]
    bytes_per_s: float


class BrokerQuota(Protocol):
    """Controls Kafka's default produce quota, which applies to each client id separately.

    All methods raise `Unavailable` if the broker does not answer.
    """

    def start_measuring(self) -> None:
        """Make the broker record the rates of its producers."""

    def finish_measuring(self) -> Producers | None:
        """Return the producers since `start_measuring`, or None if they sent too rarely to tell."""

    def set(self, bytes_per_s: int) -> None:
        """Set the quota. The broker applies it shortly afterwards."""

    def read(self) -> float | None:
        """Return the broker's quota in bytes per second, or None if it has none."""

    def remove(self) -> None:
        """Remove the quota and end the measurement. The call is idempotent."""

    def throttle_s(self, client_id: str) -> float:
        """Return the delay that the broker now imposes on this client id."""


@dataclass(frozen=True, slots=True)
class ListedPod:
    """Holds what a fault may know about a pod. A terminating pod does not count as ready."""

    name: str
    uid: str
    node: str
    address: str
    created_at: str
    is_ready: bool


class Cluster(Protocol):
    """Represents a cluster that runs the lab's platform. `clock` is that of its nodes' machine."""

    nodes: Nodes
    clock: Clock

    @property
    def control(self) -> str:
        """Return the name of the control-plane node."""

    @property
    def core(self) -> str:
        """Return the name of the node with Kafka, Consul's servers, Vault and the load balancer."""

    @property
    def app_nodes(self) -> list[str]:
        """Return the names of the nodes that run the workload."""

    def list_pods(self, component: str) -> list[ListedPod]:
        """Return the pods of one component of the lab, such as `app` or `consul`."""

    def delete_pod(self, name: str) -> None:
        """Delete a pod without a grace period, if it exists."""

    def broker_answers(self, timeout_s: float) -> bool:
        """Return whether Kafka answers a metadata request within `timeout_s`."""

    def consul_leader(self) -> str:
        """Ask one of Consul's servers for the leader. Return IP:PORT, or "" if it knows none.

        Raises:
            Unavailable: the server does not answer.
        """

    def broker_quota(self) -> BrokerQuota:
        """Return the object that controls Kafka's quota."""

    def redeployment(self) -> Redeployment:
        """Return the object that redeploys the cluster's Consul agents."""
