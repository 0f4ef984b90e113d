"""Defines what the table in `lab.core.series` says about each series."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal


class Unit(StrEnum):
    """Names the unit of a series, as `lab.core.formatting.number` takes it. The name of the series ends with it too."""

    COUNT = ""
    MS = "ms"
    S = "s"
    BYTES = "B"
    SHARE = "share"
    CORES = "cores"
    LINES = "lines"
    PER_S = "per s"


class Need(StrEnum):
    """Names what a run needs to have a series. Each value completes the sentence "it needs ..."."""

    LOGGING = "workload.logging"
    SHIPPERS = "workload.logging, to measure the shippers from outside"
    QUOTA = "kafka.quota"
    CONSUL = "workload.consul_and_vault"
    RUNTIME_PROBES = "shape.runtime dockerd, or a shipper that reads stdout"
    LOG_FILES = "log files, which workload.shipper docker-fluentd does not write"
    CAPS = "shape.capped"
    ONE_CLUSTER = "clusters.count 1"
    POD_KILLS = "the fault kill-pod"
    NODE_STOPS = "the fault stop-node"
    LEADER_KILLS = "the fault kill-consul-leader"
    OWN_CLUSTER = "the lab's own cluster"
    CONTAINERS = "a run on containers"


@dataclass(frozen=True, slots=True)
class Series:
    """Describes one series.

    Args:
        name: in histories, limits and exports.
        unit: of its values.
        help: says what one sample is.
        is_counter: it counts up, so a limit judges its increase within the period.
        targets: says how a limit combines targets such as nodes. It judges `each` by itself, their `sum`, or their `max`.
        origin: a `probe` writes it into the history, or it is `computed` from other series, or it comes from the users' `requests`, or
            it is a `total` with one value for each shipper and run, or it has one value for each `failover`.
        sources: the series that a limit on it reads, if it is not read itself.
        timeout_ms: a sample without an answer counts as this, because it took at least as long.
        is_request: a sample without a value shows that a service did not answer. A time-out implies this.
        is_sparse: it has no samples while all is well.
        probes: the names of the probes that can write it.
        needs: all of these must be true of a run that has it.
    """

    name: str
    unit: Unit
    help: str
    is_counter: bool = False
    targets: Literal["each", "sum", "max"] = "each"
    origin: Literal["probe", "computed", "requests", "total", "failover"] = "probe"
    sources: tuple[str, ...] = ()
    timeout_ms: float | None = None
    is_request: bool = False
    is_sparse: bool = False
    probes: tuple[str, ...] = ()
    needs: tuple[Need, ...] = ()
