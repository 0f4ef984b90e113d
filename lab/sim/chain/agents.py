"""Connects the pods to the gossip pool, in which each pod has a Consul agent.

In each second, the changes of pods become actions on the pool. An agent starts with its pod's
containers, leaves the pool when the kubelet stops them, and ends with them. On a node at its CPU
limit (a *full* node) it is *blocked* again and again, while it waits for the CPU.

Members have numbers, their *names*. The three servers come first, and the agent of pod k is member
SERVER_COUNT + k. The first server is the *observer*, whose list is reported, as on containers. Of a
*thinned* pool, only a sample is simulated, and extrapolation.py adds the rest.
"""

import math
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.extrapolation import (
    PROCESS_GONE,
    PROCESS_LEAVING,
    PROCESS_RUNNING,
    StatusExtrapolator,
)
from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import ClusterChange, Platform
from lab.sim.chain.pods import EVICTED, RUNNING, STARTING, STOPPING
from lab.sim.constants import NO_PUSH_PULL_LIMIT, Rules
from lab.sim.gossip import script
from lab.sim.gossip.pool import MEMBER_NAMES_MAX, PoolSize, ScriptAction, script_rows
from lab.sim.gossip.state import ABSENT, ALIVE, DEAD, LEFT
from lab.sim.gossip.thinned import ThinnedPool, create_pool, thinning_factor

SERVER_COUNT = 3
OBSERVER = 0
RULES = Rules(push_pulls_max=NO_PUSH_PULL_LIMIT)
"""The cascade runs Consul 1.2.2, which serves any number of list exchanges at a time."""
STATUS_NAMES = {ALIVE: "alive", DEAD: "failed", LEFT: "left"}

POD_REPLACEMENT_S = 22.0
"""A pod is lost and replaced in no less than this time: 12 s of grace and 10 s of toleration."""
LOG_ENTRIES_PER_MEMBER = 200
"""The observer's log has room for this many entries per member. A cascade needs about ten."""
LOG_ENTRIES_MAX = 20_000_000
"""A log with this many entries takes 0.8 GB of memory."""


class MemberChange(NamedTuple):
    """Says that the observer now lists an agent as "alive", "failed" or "left".

    `pod` is the number of the agent's pod. The servers have the numbers -3 to -1.
    """

    at_s: float
    pod: int
    state: str

    @property
    def member_name(self) -> str:
        if self.pod < 0:
            return f"server-{SERVER_COUNT + self.pod}"
        return f"app-{self.pod}"


class PodAgents:
    """Runs the gossip pool of the pods' agents. The arrays have an entry for each of its names.

    Attributes:
        process_states: what each agent really does, such as PROCESS_RUNNING.
        statuses: how the observer lists each agent; ABSENT if it has never heard of it.
        blocked_until_ms: until when each agent waits for the CPU.
        has_returned: whether the observer has taken the agent for alive again after it was gone.
        returns: how often that has happened to any agent.
        names_used: the agents with this or a higher number have not started yet.
        agents_left_out: the number of agents for which the pool had no name left.
        extrapolator: adds the agents that a thinned pool leaves out; None for an exact pool.
    """

    def __init__(self, pods: int, duration_s: int, costs: Costs, rng: np.random.Generator) -> None:
        """Start the agents of `pods` pods, with room for their replacements within `duration_s`."""
        self.costs = costs
        self.rng = rng

        size = _pool_size(pods, duration_s)
        self.pool = create_pool(size, RULES, rng, observers=[OBSERVER])
        self.names = size.names
        self.names_used = size.members
        self.agents_left_out = 0
        self._log_rows_read = 0

        is_running = np.arange(size.names) < size.members
        self.process_states = np.where(is_running, PROCESS_RUNNING, PROCESS_GONE).astype(np.int8)
        self.statuses = np.where(is_running, ALIVE, ABSENT).astype(np.int8)
        self.blocked_until_ms = np.zeros(size.names, np.int64)
        self.has_returned = np.zeros(size.names, bool)
        self.returns = 0

        self.extrapolator = None
        if isinstance(self.pool, ThinnedPool):
            is_unsimulated = ~self.pool.is_kept(np.arange(size.names))
            self.extrapolator = StatusExtrapolator(self.pool.scale, is_unsimulated, rng.spawn(1)[0])

    def simulate_second(
        self, at_s: int, platform: Platform, changes: Iterable[ClusterChange]
    ) -> list[MemberChange]:
        """Simulate the second that starts at `at_s`, and return what the observer saw in it."""
        at_ms = 1000 * at_s
        life_cycle = script_rows(self._update_processes(at_ms, changes))
        stalls = self._block_agents_on_full_nodes(at_ms, platform)
        self.pool.add_actions(np.concatenate([life_cycle, stalls]))
        self.pool.run_until(at_s + 1)

        member_changes = self._apply_observer_log()
        if self.extrapolator is not None:
            process_states = self.process_states[: self.names_used]
            statuses = self.statuses[: self.names_used]
            for member, status in self.extrapolator.draw_status_changes(process_states, statuses):
                member_changes.append(self._set_status(at_s + 1.0, member, status))
        return member_changes

    def packets_by_pod_row(self, platform: Platform) -> NDArray[np.float64]:
        """Return the packets that each pod's agent sent and received in the last second."""
        members = SERVER_COUNT + platform.pods.number
        sent = self.pool.packets_sent_by(np.minimum(members, self.names - 1))
        # An agent receives as many packets as it sends, and one that is left out has none.
        return np.where(members < self.names, 2.0 * sent, 0.0)

    def pool_samples(self, joins: int) -> dict[str, int]:
        """Return the value of each series about the pool, as the observer lists it now."""
        statuses = self.statuses[: self.names_used]
        is_alive = statuses == ALIVE
        is_failed = statuses == DEAD
        is_running = self.process_states[: self.names_used] != PROCESS_GONE
        has_returned = self.has_returned[: self.names_used]
        return {
            "members_alive": int(is_alive.sum()),
            "members_failed": int(is_failed.sum()),
            "members_left": int((statuses == LEFT).sum()),
            "joins_per_s": joins,
            "gossip_false_positives": int((is_failed & is_running).sum()),
            "gossip_missing": int((is_running & ~is_alive).sum()),
            "members_returned": self.returns,
            "gossip_phantoms": int((has_returned & is_alive & ~is_running).sum()),
        }

    def observer_health_score(self) -> int:
        return int(self.pool.arrays.members["health_score"][OBSERVER])

    def caveats(self) -> Iterator[str]:
        """Yield a sentence for each thing that the pool has left out in this run."""
        if self.extrapolator is not None:
            yield (
                f"Gossip is approximated: one member in {self.extrapolator.scale} is simulated, "
                "and represents the others (for the error see docs/experiments/simulator.md). "
                "Which of them are marked wrongly is random."
            )
        if self.agents_left_out:
            yield (
                "The simulated pool was full: "
                f"{self.agents_left_out:,} agents of replaced pods are missing in it."
            )

    def _update_processes(self, at_ms: int, changes: Iterable[ClusterChange]) -> list[ScriptAction]:
        """Update `process_states` for the changed pods, and return the matching actions."""
        actions = []
        for change in changes:
            if change.pod is None:
                continue
            member = SERVER_COUNT + change.pod
            if member >= self.names:
                if change.new_state == "started":
                    self.agents_left_out += 1
                continue

            if change.new_state == "started":
                self.process_states[member] = PROCESS_RUNNING
                self.names_used = max(self.names_used, member + 1)
                server = change.pod % SERVER_COUNT
                actions.append(ScriptAction(at_ms, script.START, member, server))
            elif change.new_state == "stopping" and self.process_states[member] != PROCESS_GONE:
                self.process_states[member] = PROCESS_LEAVING
                actions.append(ScriptAction(at_ms, script.LEAVE, member))
            elif change.new_state == "deleted" and self.process_states[member] != PROCESS_GONE:
                self.process_states[member] = PROCESS_GONE
                actions.append(ScriptAction(at_ms, script.KILL, member))
        return actions

    def _block_agents_on_full_nodes(self, at_ms: int, platform: Platform) -> NDArray[np.int64]:
        """Return the actions that let each agent on a full node wait for the CPU.

        After its wait, an agent runs for the rest of that second.
        """
        pods = platform.pods
        rows = pods.rows_in_state(STARTING, RUNNING, EVICTED, STOPPING)
        is_on_full_node = platform.nodes.is_full[pods.node[rows]]

        members = SERVER_COUNT + pods.number[rows][is_on_full_node]
        members = members[members < self.names]
        members = members[self.blocked_until_ms[members] <= at_ms]

        actions = draw_cpu_stalls(members, np.full(len(members), at_ms), self.costs, self.rng)
        self.blocked_until_ms[members] = actions[:, script.ARGUMENT]
        return actions

    def _apply_observer_log(self) -> list[MemberChange]:
        """Apply and return the changes that the observer has logged since the last call."""
        new_rows = self.pool.observer_log[self._log_rows_read :]
        self._log_rows_read += len(new_rows)

        member_changes = []
        for at_ms, _, member, status in new_rows.tolist():
            # In a thinned pool an agent represents others, but a server stands only for itself.
            if self.extrapolator is not None and member >= SERVER_COUNT:
                process_state = int(self.process_states[member])
                old_status = int(self.statuses[member])
                self.extrapolator.record_status_change(process_state, old_status, status)
            member_changes.append(self._set_status(at_ms / 1000, member, status))
        return member_changes

    def _set_status(self, at_s: float, member: int, status: int) -> MemberChange:
        if status == ALIVE and int(self.statuses[member]) in (DEAD, LEFT):
            self.has_returned[member] = True
            self.returns += 1
        self.statuses[member] = status
        return MemberChange(at_s, member - SERVER_COUNT, STATUS_NAMES[status])


def draw_cpu_stalls(
    members: NDArray[np.int64], at_ms: NDArray[np.int64], costs: Costs, rng: np.random.Generator
) -> NDArray[np.int64]:
    """Return script rows that block each member from its `at_ms` on, for a log-normal time."""
    waits_ms = costs.turn_ms * rng.lognormal(0, costs.turn_spread, len(members))
    until_ms = at_ms + np.ceil(waits_ms).astype(np.int64)
    return np.stack([at_ms, np.full(len(members), script.BLOCK), members, until_ms], axis=1)


def _pool_size(pods: int, duration_s: int) -> PoolSize:
    """Return a size with a name for every pod that the run can create, as far as memory allows."""
    members = SERVER_COUNT + pods
    generations = 1 + math.ceil(duration_s / POD_REPLACEMENT_S)
    agents_max = thinning_factor(members) * (MEMBER_NAMES_MAX - SERVER_COUNT)
    names = SERVER_COUNT + min(pods * generations, agents_max)
    return PoolSize(members, names, min(LOG_ENTRIES_PER_MEMBER * names, LOG_ENTRIES_MAX))
