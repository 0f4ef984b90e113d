"""Plans a time-lapse: while Kafka is paused, the pods write the logs of a longer outage (`workload.backlog_s`)."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from lab.faults.fault import Fault
from lab.faults.partition_broker import PartitionBroker
from lab.faults.pause_broker import PauseBroker
from lab.faults.stop_broker import StopBroker

FLOOD_S = 110.0
"""The sizing chooses the backlog so that shipping it takes this long. Floods of 85 to 200 s give the whole chain."""
REST_S = 18.0
"""The writing ends this long before Kafka returns, so that shippers with a disk queue finish reading and the nodes come to rest."""
SPEED_UP_MAX = 20.0
"""The pods write at most this multiple of their usual lines on top of them. On two slow cores, a disk queue can need a longer pause."""
WRITING_S_MIN = 10.0
"""The writing needs this long at least, because Locust takes seconds to start."""
LINE_BYTES = 200
"""The app's log lines have this size (images/workload/app.py)."""


@dataclass(frozen=True, slots=True)
class TimeLapse:
    """Describes the writing of a backlog. Times are seconds after the steady phase.

    Args:
        begin_s: when Kafka is paused and the writing begins.
        return_s: when Kafka returns.
        backlog_s: the outage leaves the logs of this many seconds.
        lines_per_s: the lines that all pods together usually write.
    """

    begin_s: float
    return_s: float
    backlog_s: float
    lines_per_s: float

    @property
    def pause_s(self) -> float:
        """Return how long Kafka is really away."""
        return self.return_s - self.begin_s

    @property
    def rest_at_s(self) -> float:
        """Return when the writing is over."""
        return self.return_s - REST_S

    @property
    def lines(self) -> int:
        """Return the lines that the outage must leave."""
        return round(self.backlog_s * self.lines_per_s)

    @property
    def extra_lines(self) -> int:
        """Return the lines that the users' requests during the pause do not cause."""
        return round((self.backlog_s - self.pause_s) * self.lines_per_s)


def shortest_pause_s(backlog_s: float) -> int:
    """Return the shortest pause in which the pods can write the logs of `backlog_s` and come to rest."""
    return math.ceil(max(REST_S + WRITING_S_MIN, (backlog_s + SPEED_UP_MAX * REST_S) / (1 + SPEED_UP_MAX)))


def only_outage(faults: Sequence[Fault]) -> Fault | None:
    """Return the fault that takes Kafka away completely, if Kafka has no other fault."""
    match [fault for fault in faults if fault.target == "broker"]:
        case [PauseBroker() | StopBroker() | PartitionBroker(loss_ratio=1) as outage]:
            return outage
    return None


def check_backlog(backlog_s: float, faults: Sequence[Fault]) -> None:
    """Check that the backlog fits the pause.

    Raises:
        ValueError: it does not.
    """
    field = f"workload.backlog_s ({backlog_s:g})"
    if (outage := only_outage(faults)) is None:
        raise ValueError(f"{field} needs exactly one fault of Kafka: pause-broker, stop-broker, or partition-broker with loss_ratio 1")
    pause_s, needed_s = outage.heal_at_s - outage.inject_at_s, shortest_pause_s(backlog_s)
    if backlog_s < pause_s:
        raise ValueError(f"{field} must be 0 or at least as long as Kafka's pause ({pause_s:g} s), which leaves that many logs by itself")
    if pause_s < needed_s:
        raise ValueError(
            f"{field} does not fit Kafka's pause of {pause_s:g} s: the pods need {needed_s} s to write it and to come to rest; "
            f"add --set outage_s={outage.inject_at_s + needed_s:g}"
        )


def real_time_notice(backlog_s: float, faults: Sequence[Fault]) -> str:
    """Say that a change of the outage has turned the time-lapse of `backlog_s` off, and how to keep it if it fits these faults."""
    notice = f"note: changing Kafka's outage turns the time-lapse off, so the pods do not write a backlog of {backlog_s:g} s"
    try:
        check_backlog(backlog_s, faults)
    except ValueError:
        return notice
    return f"{notice}; to keep it, add --set workload.backlog_s={backlog_s:g}"
