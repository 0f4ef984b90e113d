"""Notices that the lab lost its own way to Consul's servers, which says nothing about Consul."""

from itertools import takewhile

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.series import attempted_samples
from lab.core.reasons import ReasonCode
from lab.history.history import History, Sample

REFUSED_READS_MIN = 3
"""The run must end with this many refused reads."""
UNKNOWN_REASON = "the lab lost its connection to Consul"


def reads_at_servers(history: History) -> list[Sample]:
    """Return the reads at Consul's servers, without those after the port on this machine was closed."""
    reads = attempted_samples(history, "consul_read_ms")
    return list(reads[: len(reads) - _count_refused(history)])


def unknown_reasons(history: History) -> list[str]:
    """Return a sentence if the port was closed, because the blocking queries and the deploys then did not reach Consul either."""
    if not (refused := _count_refused(history)):
        return []
    closed = IncidentClock.from_history(history).describe(attempted_samples(history, "consul_read_ms")[-refused].at_s)
    cause = "Docker's proxy for it has probably ended, as it does without enough open files"
    return [f"{UNKNOWN_REASON}: its port on this machine was closed at {closed}, so {cause}; run `lab down`, then run again"]


def _count_refused(history: History) -> int:
    """Count the refused reads at the end. While the proxy runs, it accepts a connection even if no server is behind it."""
    latest_first = reversed(attempted_samples(history, "consul_read_ms"))
    count = sum(1 for _ in takewhile(lambda read: read.reason_code == ReasonCode.REFUSED, latest_first))
    return count if count >= REFUSED_READS_MIN else 0
