"""Defines the entries of the table in `lab.core.series`.

A *series* is one quantity that is measured again and again during a run, such as `lease_gap_s`.
Each value is a *sample*, and belongs to a *target*, such as a node. A *limit* is a threshold that
an experiment sets on a series.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal


class SeriesUnit(StrEnum):
    """Names the unit of a series, in the form that `lab.core.formatting.number` takes.

    The name of the series ends with its unit too, as in `agent_read_ms`.
    """

    COUNT = ""
    MS = "ms"
    S = "s"
    BYTES = "B"
    SHARE = "share"
    CORES = "cores"
    LINES = "lines"
    PER_S = "per s"


class Need(StrEnum):
    """Names a condition that a run must meet to have a series.

    Users read the values in messages and in the manual, as the end of the sentence "it needs ...".
    """

    LOGGING = "workload.logging"
    SHIPPERS = "workload.logging, to measure the shippers from outside"
    QUOTA = "kafka.quota"
    CONSUL = "workload.consul_and_vault"
    REST_OF_POOL = "rest_of_pool.members"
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
class SeriesDefinition:
    """Describes one series: what its samples mean, where they come from, and how to judge them.

    Args:
        name: the name in histories, limits and exports.
        unit: the unit of the values.
        help: a sentence for users that says what one sample is.
        is_counter: whether the values only count up. A limit then judges their increase.
        targets: whether a limit judges `each` target by itself, their `sum`, or their `max`.
        origin: where the values come from.
            `probe`: a probe writes them into the history.
            `computed`, `requests`: they follow from other series, or from the users' requests.
            `total`, `failover`: there is one for each shipper and run, or for each failover.
        sources: the series that a limit on this one reads instead.
        timeout_ms: the value of a sample without an answer, which took at least this long.
        is_request: whether a sample without a value shows that a service did not answer. A series
            with a `timeout_ms` need not set this.
        is_sparse: whether the series has no samples while all is well.
        probes: the names of the probes that can write the series.
        needs: the conditions that a run must all meet to have the series.
    """

    name: str
    unit: SeriesUnit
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
