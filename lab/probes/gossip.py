"""Compares the gossip pool, as one Consul server sees it, with the agents that really run.

The *pool* is Consul's list of members, and can be wrong in three ways. A *false positive* is a
running agent that is marked as failed. A *missing* agent runs, but is not listed as alive. A
*phantom* has rejoined after it had failed or left, although its process has ended.

These probes list every member. Once the pool is too large for that, `lab.probes.poison` takes over.
"""

import threading
from collections.abc import Callable, Iterable, Mapping
from functools import partial

from lab.adapters.consul import ConsulClient
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Emit, Probe, Reading
from lab.core.reasons import ReasonCode
from lab.probes.polling import FIRST_READING, Poller, Rate, SimpleProbe, missing, reason
from lab.probes.reflector import JOIN_TIMEOUT_S

RunningAgents = Callable[[], set[str]]
"""This function returns the names of the Consul agents whose processes run."""

POLL_INTERVAL_S = 1.0
"""Members change within seconds, and listing 300 of them costs 2 ms of CPU."""

_POOL_SERIES = (
    "members_alive",
    "members_failed",
    "members_left",
    "joins_per_s",
    "gossip_false_positives",
    "gossip_missing",
    "members_returned",
    "gossip_phantoms",
)
_SERIES_THAT_NEED_NAMES = (
    "joins_per_s",
    "gossip_false_positives",
    "gossip_missing",
    "members_returned",
)
_RECORDED_STATES = {"alive": "alive", "failed": "failed", "left": "left", "leaving": "left"}
"""This maps Consul's states to the lab's. A member in any other state is ignored."""
_AGENT_STATS_BY_SERIES = {"memberlist_health_score": "health_score"}
_SERVER_STATS_BY_SERIES = {"serf_queue_intent": "intent_queue", **_AGENT_STATS_BY_SERIES}


class MemberWatch:
    """Polls one server for its members, and emits a `member_change` event for each change.

    The client must keep its connection, so that all answers come from the same server.

    Attributes:
        states: maps each member to alive, failed or left, and is None until the first answer. It is
            replaced and never mutated, because another thread reads it.
        joins: how often a member has joined or rejoined.
        rejoins: how often a member has rejoined after it had failed or left.
        rejoined_members: the members that have done so.
        problem: why the last request failed, or None if it succeeded.
        is_pool_large: returns whether the pool has become too large to list.
    """

    name = "members"

    def __init__(
        self,
        client: ConsulClient,
        running_agents: RunningAgents,
        is_pool_large: Callable[[], bool] = bool,
    ) -> None:
        self._client = client
        self.is_pool_large = is_pool_large
        self._ever_departed: set[str] = set()
        self.running_agents = running_agents
        self.states: dict[str, str] | None = None
        self.joins = 0
        self.rejoins = 0
        self.rejoined_members: frozenset[str] = frozenset()
        self.problem: str | None = "not read yet"

    def run(self, emit: Emit, stop: threading.Event) -> None:
        # Another thread polls, so that this one returns in time even if a request hangs.
        poller = threading.Thread(
            target=self._poll_until_stopped, args=(emit, stop), name="watch-members", daemon=True
        )
        poller.start()
        stop.wait()
        poller.join(JOIN_TIMEOUT_S)

    def _poll_until_stopped(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(POLL_INTERVAL_S) and not self.is_pool_large():
            self.refresh(emit, stop)

    def refresh(self, emit: Emit, stop: threading.Event) -> None:
        """Fetch the members once, and emit the changes. The first answer has no changes."""
        try:
            states = self._fetch_states()
        except Unavailable as error:
            self.problem = reason(error)
            return

        previous = self.states
        self.states = states
        self.problem = None

        if previous is None:
            self._ever_departed = states.keys() - _members_in_state(states, "alive")
        elif not stop.is_set() and not self.is_pool_large():
            changes = {name: state for name, state in states.items() if previous.get(name) != state}
            self._record_changes(changes, emit)

    def _fetch_states(self) -> dict[str, str]:
        return {
            name: _RECORDED_STATES[state]
            for name, state in self._client.members().items()
            if state in _RECORDED_STATES
        }

    def _record_changes(self, new_states: Mapping[str, str], emit: Emit) -> None:
        if not new_states:
            return

        joined = _members_in_state(new_states, "alive")
        rejoined = joined & self._ever_departed
        self.joins += len(joined)
        self.rejoins += len(rejoined)
        self.rejoined_members |= rejoined
        self._ever_departed |= new_states.keys() - joined

        running = self.running_agents()
        for name, state in sorted(new_states.items()):
            emit("member_change", {"member": name, "state": state, "living": name in running})


def _members_in_state(states: Mapping[str, str], wanted_state: str) -> set[str]:
    return {name for name, state in states.items() if state == wanted_state}


def member_counts(watch: MemberWatch, clock: Clock) -> Probe:
    """Return a probe of the pool's members by state, its joins, and its errors.

    The interval is 2 s, because false positives last seconds to minutes, and a scan of the process
    table costs 1 to 2 ms of CPU.
    """
    join_rate = Rate(clock)

    def sample() -> list[Reading]:
        if watch.is_pool_large():
            return not_listed(_SERIES_THAT_NEED_NAMES, "pool")
        if watch.problem:
            return missing(_POOL_SERIES, "pool", watch.problem)

        states = watch.states or {}
        alive = _members_in_state(states, "alive")
        failed = _members_in_state(states, "failed")
        left = _members_in_state(states, "left")

        joins_per_s = join_rate.of(watch.joins)
        why_no_rate = FIRST_READING if joins_per_s is None else None
        running = watch.running_agents()
        return [
            Reading("members_alive", "pool", len(alive)),
            Reading("members_failed", "pool", len(failed)),
            Reading("members_left", "pool", len(left)),
            Reading("joins_per_s", "pool", joins_per_s, why_no_rate),
            Reading("gossip_false_positives", "pool", len(failed & running)),
            Reading("gossip_missing", "pool", len(running - alive)),
            Reading("members_returned", "pool", watch.rejoins),
            Reading("gossip_phantoms", "pool", len((watch.rejoined_members & alive) - running)),
        ]

    return SimpleProbe("gossip", interval_s=2.0, timeout_s=2.0, sample=sample)


def not_listed(series: Iterable[str], target: str) -> list[Reading]:
    """Return a reading without a value for each series that needs a list of the members."""
    why = "not asked: listing the stand-in's members would load Consul"
    return [Reading(name, target, None, why, code=ReasonCode.NOT_ASKED) for name in series]


def health_scores(server: ConsulClient, agent: ConsulClient) -> Probe:
    """Return a probe of the health scores of a server and a random agent, and the server's queue.

    A score of 0 is healthy, and 7 is worst. `agent` must open a new connection each time, to reach
    another agent. The interval is 5 s, because memberlist changes its score at most once a second,
    and each response has 20 kB.
    """
    measure_server = partial(_read_gossip_stats, server, "server", _SERVER_STATS_BY_SERIES)
    measure_agent = partial(_read_gossip_stats, agent, "agent", _AGENT_STATS_BY_SERIES)
    server_poller = Poller(max_in_flight=1, wait_s=1.0)
    agent_poller = Poller(max_in_flight=2, wait_s=1.0)

    def sample() -> list[Reading]:
        server_readings = server_poller.poll(measure_server, "server-stats")
        return server_readings + agent_poller.poll(measure_agent, "agent-stats")

    return SimpleProbe("gossip_stats", interval_s=5.0, timeout_s=10.0, sample=sample)


def _read_gossip_stats(
    client: ConsulClient, target: str, stats_by_series: Mapping[str, str]
) -> list[Reading]:
    try:
        stats = client.gossip_stats()
    except Unavailable as error:
        return missing(stats_by_series, target, reason(error))

    readings = []
    for series, stat in stats_by_series.items():
        if stat in stats:
            readings.append(Reading(series, target, float(stats[stat])))
        else:
            readings.append(Reading(series, target, None, f"the agent does not report {stat}"))
    return readings
