"""Measures what the stand-in for the rest of the gossip pool does and costs.

`lab.workload.rest_of_pool` steers it.
"""

from typing import Protocol

from lab.adapters.pool_stand_in import StandInCounts
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.probes.polling import FIRST_READING, Rate, SimpleProbe, missing, reason

_SERIES = (
    "stand_in_members_total",
    "stand_in_members_alive",
    "stand_in_suspects_total",
    "stand_in_deaths_total",
    "stand_in_joins_total",
    "stand_in_push_pulls_started_total",
    "stand_in_push_pulls_answered_total",
    "stand_in_passed_on_total",
    "stand_in_unreadable_total",
    "stand_in_cpu_cores",
    "stand_in_memory_bytes",
)


class RunningStandIn(Protocol):
    """Offers what probes may know of the stand-in. The methods raise `Unavailable`.

    Attributes:
        life_s: the time from the arrival of a member to its death.
        has_members: whether members have come, or are about to. From then on, a list of the pool's
            members is too costly for a probe.
    """

    life_s: float
    has_members: bool

    def counts(self) -> StandInCounts: ...

    def count_alive_since(self, since_s: float) -> int:
        """Return how many members were alive at any time since then, or a few more."""


def stand_in_probe(stand_in: RunningStandIn, clock: Clock) -> Probe:
    """Return a probe of the stand-in's members, its packets, and its use of CPU and memory."""
    cpu_rate = Rate(clock)

    def sample() -> list[Reading]:
        try:
            counts = stand_in.counts()
        except Unavailable as error:
            return missing(_SERIES, "pool", reason(error))

        cores = cpu_rate.of(counts.cpu_s)
        return [
            Reading("stand_in_members_total", "pool", counts.came),
            Reading("stand_in_members_alive", "pool", counts.came - counts.died),
            Reading("stand_in_suspects_total", "pool", counts.suspects),
            Reading("stand_in_deaths_total", "pool", counts.died),
            Reading("stand_in_joins_total", "pool", counts.joins),
            Reading("stand_in_push_pulls_started_total", "pool", counts.push_pulls_started),
            Reading("stand_in_push_pulls_answered_total", "pool", counts.push_pulls_answered),
            Reading("stand_in_passed_on_total", "pool", counts.passed_on),
            Reading("stand_in_unreadable_total", "pool", counts.unreadable),
            Reading("stand_in_cpu_cores", "pool", cores, FIRST_READING if cores is None else None),
            Reading("stand_in_memory_bytes", "pool", counts.memory_bytes),
        ]

    return SimpleProbe("rest_of_pool", interval_s=2.0, timeout_s=5.0, sample=sample)
