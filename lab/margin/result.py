"""Defines the result of `lab margin`. `--json` prints these models as they are."""

from typing import Literal

from pydantic import BaseModel

Status = Literal["critical", "low", "unknown", "ok"]
"""The statuses are in the order in which the groups are shown."""

WeightSource = Literal["cadvisor", "daemonset", "equal_node", "reservation", "talos", "default"]
READ_SOURCES: tuple[WeightSource, ...] = ("cadvisor", "daemonset")
"""These weights come from the node's own files. The others hold unless somebody has set them."""

LOW_EXIT_CODE = 1
UNKNOWN_EXIT_CODE = 3


class NoMargin(Exception):
    """A node's margin cannot be known. The texts name no node, so that equal cases form a group."""

    def __init__(self, reason: str, step: str) -> None:
        super().__init__(reason, step)
        self.reason = reason
        self.step = step


class Weight(BaseModel, frozen=True):
    """Holds a cgroup's `cpu.weight`, or its `cpu.shares` on cgroup v1.

    Attributes:
        holds: which of "pods", "kubelet" and "runtime" are known to be in the cgroup. It is empty
            for a cgroup in which the runtime may be.
    """

    cgroup: str
    holds: tuple[str, ...]
    weight: int
    source: WeightSource


class Use(BaseModel, frozen=True):
    """Holds the least and the most CPU that all services in a cgroup can have used together."""

    cgroup: str
    cores: float
    cores_max: float


class Figures(BaseModel, frozen=True):
    """Holds the margin of one node, and what it follows from.

    Attributes:
        cores: the node's cores, or its CPU cap if the node is a container.
        reserved_cores: the whole cores that are set aside for the services, if any.
        uses: the use of each cgroup of `weights` that does not hold the pods.
        margin: the lowest margin that the node can have.
        margin_max: the highest one. It equals `margin` if everything is known.
    """

    cores: float
    cgroup_version: int
    weights: tuple[Weight, ...]
    reserved_cores: int | None
    uses: tuple[Use, ...]
    margin: float
    margin_max: float


class NodeGroup(BaseModel, frozen=True):
    """Holds nodes that have the same status, cores, weights and step.

    Attributes:
        nodes: their names, with the lowest margin first.
        figures: those of the first node, if it could be read.
        reason: why the margin is unknown or a range, or what else decides it.
        assumption: what the margin takes for granted, if a weight was not read.
        step: what to do, if anything. Each command in it has a line of its own.
    """

    status: Status
    nodes: tuple[str, ...]
    figures: Figures | None = None
    reason: str | None = None
    assumption: str | None = None
    step: str | None = None


class Containers(BaseModel, frozen=True):
    """Counts the pods of one workload, such as "DaemonSet/fluent-bit", that have a container."""

    namespace: str
    workload: str
    container: str
    pods: int


class PodFindings(BaseModel, frozen=True):
    """Holds the containers that make a burst or its consequences worse, the most frequent first.

    Attributes:
        possible_consul_agents: containers of Consul's image whose command is not Consul itself.
    """

    shippers_without_cpu_limit: tuple[Containers, ...]
    consul_agents_in_pods: tuple[Containers, ...]
    possible_consul_agents: tuple[Containers, ...]


class Survey(BaseModel, frozen=True):
    """Holds all that `lab margin` found.

    Attributes:
        groups: all nodes, the worst first.
        pods: None if the pods could not be listed; `pods_error` then says why.
    """

    groups: tuple[NodeGroup, ...]
    pods: PodFindings | None
    pods_error: str | None

    def count(self, *statuses: Status) -> int:
        """Return the number of nodes that have one of these statuses."""
        return sum(len(group.nodes) for group in self.groups if group.status in statuses)

    @property
    def exit_code(self) -> int:
        if self.count("critical", "low"):
            return LOW_EXIT_CODE
        if self.count("unknown") or self.pods is None:
            return UNKNOWN_EXIT_CODE
        return 0
