"""Measures link 5: compares the gossip pool as one Consul server sees it with the agents that really run."""

import threading
from collections.abc import Callable, Mapping

from lab.adapters.consul import Consul
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Emit, Probe, Reading
from lab.probes.polling import FIRST_READING, Poller, Rate, SimpleProbe, missing, reason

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
_RECORDED_STATES = {"alive": "alive", "failed": "failed", "left": "left", "leaving": "left"}
POLL_INTERVAL_S = 1.0
"""Members change within seconds, and listing 300 of them costs 2 ms of CPU."""


class MemberWatch:
    """Polls one server for its members and emits the changes.

    Args:
        client: must keep its connection, so that all answers come from one server.
        running_agents: returns the names of the agents whose processes run. A member that is marked as failed while it runs is a false
            positive, and one that rejoins without a process is a phantom.

    Attributes:
        states: maps each member to alive, failed or left. It is replaced, never mutated, because another thread reads it.
        rejoined: the members that have rejoined after they had failed or left.
        joins: how often a member joined or rejoined.
        returned: how often a member rejoined.
        problem: why the last request failed, or None if it succeeded.
    """

    name = "members"

    def __init__(self, client: Consul, running_agents: Callable[[], set[str]]) -> None:
        self._client = client
        self._gone: set[str] = set()
        self.running_agents = running_agents
        self.states: dict[str, str] | None = None
        self.rejoined: frozenset[str] = frozenset()
        self.joins = self.returned = 0
        self.problem: str | None = "not read yet"

    def run(self, emit: Emit, stop: threading.Event) -> None:
        """Poll until `stop` is set, and return in time even if a request hangs."""
        worker = threading.Thread(target=self._poll_members, args=(emit, stop), name="watch-members", daemon=True)
        worker.start()
        stop.wait()
        worker.join(1.5)

    def _poll_members(self, emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(POLL_INTERVAL_S):
            self.refresh(emit, stop)

    def refresh(self, emit: Emit, stop: threading.Event) -> None:
        """Fetch the members once, and emit the changes."""
        try:
            states = {name: _RECORDED_STATES[state] for name, state in self._client.members().items() if state in _RECORDED_STATES}
        except Unavailable as error:
            self.problem = reason(error)
            return
        before, self.states, self.problem = self.states, states, None
        if before is None:
            self._gone = {name for name, state in states.items() if state != "alive"}
        if before is None or stop.is_set():
            return
        changed = {name: state for name, state in states.items() if before.get(name) != state}
        joined_now = {name for name, state in changed.items() if state == "alive"}
        self.joins += len(joined_now)
        self.returned += len(joined_now & self._gone)
        self.rejoined |= joined_now & self._gone
        self._gone |= changed.keys() - joined_now
        running = self.running_agents() if changed else set()
        for name, state in sorted(changed.items()):
            emit("member_change", {"member": name, "state": state, "living": name in running})


def member_counts(watch: MemberWatch, clock: Clock) -> Probe:
    """Return a probe of `members_*`, `joins_per_s` and the pool's errors (`lab.core.series`).

    The interval is 2 s because false positives last seconds to minutes, and a scan of the process table costs 1 to 2 ms of CPU.
    """
    joined = Rate(clock)

    def sample() -> list[Reading]:
        if watch.problem:
            return missing(_POOL_SERIES, "pool", watch.problem)
        states = watch.states or {}
        alive, failed, left = ({name for name in states if states[name] == state} for state in ("alive", "failed", "left"))
        rate, running = joined.of(watch.joins), watch.running_agents()
        return [
            Reading("members_alive", "pool", len(alive)),
            Reading("members_failed", "pool", len(failed)),
            Reading("members_left", "pool", len(left)),
            Reading("joins_per_s", "pool", rate, FIRST_READING if rate is None else None),
            Reading("gossip_false_positives", "pool", len(failed & running)),
            Reading("gossip_missing", "pool", len(running - alive)),
            Reading("members_returned", "pool", watch.returned),
            Reading("gossip_phantoms", "pool", len((watch.rejoined & alive) - running)),
        ]

    return SimpleProbe("gossip", interval_s=2.0, timeout_s=2.0, sample=sample)


def health_scores(server: Consul, agent: Consul) -> Probe:
    """Return a probe of the gossip health score (0 is healthy, 7 is worst) of a server and a random agent, and the server's intent
    queue.

    `agent` must open a new connection each time, to reach another agent. The interval is 5 s because memberlist changes its score at
    most once a second, and each response has 20 kB.
    """
    servers, agents = Poller(1, wait_s=1.0), Poller(2, wait_s=1.0)
    score = {"memberlist_health_score": "health_score"}

    def sample() -> list[Reading]:
        of_server = servers.poll(
            lambda: _read_gossip_stats(server, "server", {"serf_queue_intent": "intent_queue", **score}), "server-stats"
        )
        return of_server + agents.poll(lambda: _read_gossip_stats(agent, "agent", score), "agent-stats")

    return SimpleProbe("gossip_stats", interval_s=5.0, timeout_s=10.0, sample=sample)


def _read_gossip_stats(client: Consul, target: str, keys: Mapping[str, str]) -> list[Reading]:
    """Read an agent's counters. `keys` maps each series to Consul's name for it."""
    try:
        stats = client.gossip_stats()
    except Unavailable as error:
        return missing(keys, target, reason(error))
    return [
        Reading(series, target, float(stats[key])) if key in stats else Reading(series, target, None, f"the agent does not report {key}")
        for series, key in keys.items()
    ]
