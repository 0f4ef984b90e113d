"""Measures the poison in a large gossip pool, without loading Consul.

A pool is *poisoned* if its members list *phantoms*: members that are gone, but count as alive. A
busy agent gets them by dropping the messages about their deaths.

A list of 40,000 members would cost a server more than the gossip does. So the lab asks only for the
counts, and subtracts the members that can really be alive. The dropped deaths are in Consul's logs.
"""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from lab.adapters.consul import ConsulClient
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.core.reasons import ReasonCode, code_of
from lab.core.series import POOL_COUNTS_PROBE, POOL_COUNTS_TIMEOUT_S
from lab.probes.polling import SimpleProbe, measured, polling_probe, reason
from lab.probes.rest_of_pool import RunningStandIn

INTERVAL_S = 5.0
"""The counts come with 20 kB of other facts, so they are asked for less often than a short list."""
TIMEOUT_S = POOL_COUNTS_TIMEOUT_S
NEWS_DELAY_S = 3.0
"""A member is no phantom for this long after its death, because the news needs time to arrive."""

_SERVER_SERIES = ("members_alive", "members_failed", "members_left", "gossip_phantoms")


@dataclass(frozen=True, slots=True)
class _PoolCounts:
    """Holds an agent's counts, which it took between `asked_s` and `answered_s`."""

    asked_s: float
    answered_s: float
    known: int  # Consul keeps a gone member for a day or more, so this count only rises.
    failed: int
    left: int

    @property
    def alive(self) -> int:
        return self.known - self.failed - self.left


@dataclass(slots=True)
class PoisonMeter:
    """Counts the phantoms at a server or an agent, once the stand-in has members."""

    rest_of_pool: RunningStandIn
    running_agents: Callable[[], set[str]]
    clock: Clock
    _server_counts: deque[_PoolCounts] = field(default_factory=deque)
    """These are the latest answers on one connection, and so of one server."""

    def server_probe(self, server: ConsulClient) -> Probe:
        """Return a probe that continues the series of `lab.probes.gossip.member_counts`.

        The client must keep its connection, so that all answers come from the same server.
        """
        measure = partial(self._measure_server, server)
        return polling_probe(
            POOL_COUNTS_PROBE, measure, interval_s=INTERVAL_S, timeout_s=TIMEOUT_S, max_in_flight=1
        )

    def agent_probe(self, agents: ConsulClient) -> Probe:
        """Return a probe of a random agent. The client must open a new connection each time."""
        measure = partial(self._measure_agent, agents)
        return polling_probe(
            "agent_phantoms", measure, interval_s=INTERVAL_S, timeout_s=TIMEOUT_S, max_in_flight=2
        )

    def _measure_server(self, server: ConsulClient) -> list[Reading]:
        if not self.rest_of_pool.has_members:
            return []

        try:
            counts = self._ask(server)
            phantoms = max(self._surplus_phantoms(counts), self._overdue_phantoms(counts))
        except Unavailable as error:
            self._server_counts.clear()
            return [_unanswered(series, "pool", error) for series in _SERVER_SERIES]
        return [
            Reading("members_alive", "pool", counts.alive),
            Reading("members_failed", "pool", counts.failed),
            Reading("members_left", "pool", counts.left),
            Reading("gossip_phantoms", "pool", phantoms),
        ]

    def _measure_agent(self, agents: ConsulClient) -> list[Reading]:
        try:
            phantoms = self._surplus_phantoms(self._ask(agents))
        except Unavailable as error:
            return [_unanswered("gossip_agent_phantoms", "agents", error)]
        return [Reading("gossip_agent_phantoms", "agents", phantoms)]

    def _ask(self, client: ConsulClient) -> _PoolCounts:
        asked_s = self.clock.now_s()
        stats = client.gossip_stats()
        known, failed, left = (int(stats[name]) for name in ("members", "failed", "left"))
        return _PoolCounts(asked_s, self.clock.now_s(), known, failed, left)

    def _surplus_phantoms(self, counts: _PoolCounts) -> int:
        """Return how many more members count as alive than can be.

        This is exact once no more members come. Until then it is too low, because a busy agent also
        misses members that are alive.
        """
        stand_in_members = self.rest_of_pool.count_alive_since(counts.asked_s - NEWS_DELAY_S)
        return max(0, counts.alive - len(self.running_agents()) - stand_in_members)

    def _overdue_phantoms(self, counts: _PoolCounts) -> int:
        """Return how many members the server knew a whole life ago, and still counts as alive."""
        earlier = self._server_counts
        if earlier and counts.known < earlier[-1].known:  # The server has restarted.
            earlier.clear()
        earlier.append(counts)

        all_died_s = counts.asked_s - self.rest_of_pool.life_s - NEWS_DELAY_S
        while len(earlier) > 1 and earlier[1].answered_s <= all_died_s:
            earlier.popleft()
        if earlier[0].answered_s > all_died_s:
            return 0
        return max(0, earlier[0].known - counts.failed - counts.left - len(self.running_agents()))


def _unanswered(series: str, target: str, error: Unavailable) -> Reading:
    """Return a reading without a value. An agent that is too slow is a result, and not a gap."""
    why = reason(error)
    code = ReasonCode.TOO_SLOW if code_of(why) == ReasonCode.TIMED_OUT else None
    return Reading(series, target, None, why, code=code)


def dropped_deaths(
    core_node: str, app_nodes: Sequence[str], count_dropped: Callable[[str], int]
) -> Probe:
    """Return a probe of the deaths that the servers, and the agents of each node, have dropped."""
    node_by_target = {"servers": core_node} | {node: node for node in app_nodes}

    def sample() -> list[Reading]:
        return [
            measured("gossip_deaths_dropped", target, partial(count_dropped, node))
            for target, node in node_by_target.items()
        ]

    return SimpleProbe("dropped_deaths", INTERVAL_S, timeout_s=5.0, sample=sample)
