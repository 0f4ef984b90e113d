"""Plans a time-lapse, in which a short pause of Kafka leaves the logs of a long outage.

A flood that starves nodes needs a large *backlog*, the lines that wait for Kafka's return. So while
Kafka is paused, the pods write extra lines until they have the logs of `workload.backlog_s`:

    Kafka is paused        the writing ends       Kafka returns
    |---- pods write ------|---- nodes rest ------|---- flood: the shippers send the backlog

The extra lines can be limited to some *flooded* nodes. The other, *quiet* nodes then have only the
lines of the pause itself.

The nodes' CPU caps are lifted during the writing, because a shipper with a disk queue works during
the outage too. A shipper's own timers are not shortened, so the waits between its retries grow only
for the length of the pause.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Self

from lab.faults.fault import Fault
from lab.faults.partition_broker import PartitionBroker
from lab.faults.pause_broker import PauseBroker
from lab.faults.stop_broker import StopBroker

FLOOD_S = 110.0
"""By default, the sizing chooses the backlog so that shipping it takes this long. With blocking
queries as the load on Consul, floods of 85 to 200 s give the whole chain."""

REST_S = 18.0
"""The writing ends this long before Kafka returns, so that shippers with a disk queue finish
reading and the nodes come to rest."""

SPEED_UP_MAX = 20.0
"""The extra lines come at most this many times as fast as the usual ones. On two slow cores, a
shipper with a disk queue can need a longer pause than that gives."""

WRITING_S_MIN = 10.0
"""The writing needs at least this long, because Locust takes seconds to start."""

LINE_BYTES = 200
"""The size of one log line of the app (images/workload/app.py)."""


@dataclass(frozen=True, slots=True)
class TimeLapse:
    """Describes the writing of a backlog. Times count in seconds from the end of the steady phase.

    Args:
        begin_s: when Kafka is paused and the writing begins.
        return_s: when Kafka returns.
        backlog_s: the length of the outage whose logs the pause must leave.
        lines_per_s: the lines that all pods together usually write.
        nodes_share: the share of the app nodes that are flooded.
    """

    begin_s: float
    return_s: float
    backlog_s: float
    lines_per_s: float
    nodes_share: float = 1.0

    def flooded_node_count(self, nodes: int) -> int:
        """Return how many of these nodes are flooded. Half of five nodes are three."""
        return max(1, math.floor(self.nodes_share * nodes + 0.5))

    def on_whole_nodes(self, nodes: int) -> Self:
        """Return the plan with the share that this number of nodes allows."""
        return replace(self, nodes_share=self.flooded_node_count(nodes) / nodes)

    @property
    def pause_s(self) -> float:
        """Return how long Kafka is really away."""
        return self.return_s - self.begin_s

    @property
    def rest_at_s(self) -> float:
        """Return when the writing ends, and the nodes begin to rest."""
        return self.return_s - REST_S

    @property
    def lines(self) -> int:
        """Return the size of the whole backlog in lines."""
        return round(self.pause_s * self.lines_per_s) + self.extra_lines

    @property
    def extra_lines(self) -> int:
        """Return the lines to write on top of those that the users' requests cause in the pause."""
        return round((self.backlog_s - self.pause_s) * self.lines_per_s * self.nodes_share)


def shortest_pause_s(backlog_s: float) -> int:
    """Return the shortest pause in which the pods can write the logs of `backlog_s`, and rest."""
    # The pods write their usual lines for the whole pause, and extra lines until the rest. So this
    # solves `backlog_s = pause_s + SPEED_UP_MAX * (pause_s - REST_S)` for the pause.
    pause_s = (backlog_s + SPEED_UP_MAX * REST_S) / (1 + SPEED_UP_MAX)
    return math.ceil(max(WRITING_S_MIN + REST_S, pause_s))


def find_kafka_outage(faults: Sequence[Fault]) -> Fault | None:
    """Return the fault that takes Kafka away completely, or None unless it is Kafka's only one."""
    broker_faults = [fault for fault in faults if fault.target == "broker"]
    match broker_faults:
        case [PauseBroker() | StopBroker() | PartitionBroker(loss_ratio=1) as outage]:
            return outage
    return None


def check_backlog(backlog_s: float, faults: Sequence[Fault]) -> None:
    """Raise ValueError unless the faults pause Kafka once, for a time that fits the backlog."""
    field = f"workload.backlog_s ({backlog_s:g})"
    outage = find_kafka_outage(faults)
    if outage is None:
        raise ValueError(
            f"{field} needs exactly one fault of Kafka: "
            "pause-broker, stop-broker, or partition-broker with loss_ratio 1"
        )

    pause_s = outage.heal_at_s - outage.inject_at_s
    if backlog_s < pause_s:
        raise ValueError(
            f"{field} must be 0 or at least as long as Kafka's pause ({pause_s:g} s), "
            "which leaves that many logs by itself"
        )

    needed_s = shortest_pause_s(backlog_s)
    if pause_s < needed_s:
        raise ValueError(
            f"{field} does not fit Kafka's pause of {pause_s:g} s: "
            f"the pods need {needed_s} s to write it and to come to rest; "
            f"add --set outage_s={outage.inject_at_s + needed_s:g}"
        )


def real_time_notice(backlog_s: float, faults: Sequence[Fault]) -> str:
    """Return the note that an override has turned the time-lapse of `backlog_s` off.

    If that backlog also fits the changed faults, the note says how to keep it.
    """
    notice = (
        "note: changing Kafka's outage turns the time-lapse off, "
        f"so the pods do not write a backlog of {backlog_s:g} s"
    )
    try:
        check_backlog(backlog_s, faults)
    except ValueError:
        return notice
    return f"{notice}; to keep it, add --set workload.backlog_s={backlog_s:g}"
