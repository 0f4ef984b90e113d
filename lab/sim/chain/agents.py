"""Connects the pods to the gossip pool, in which each pod has a Consul agent.

In each second, the changes of pods become actions on the pool. An agent starts with its pod's
containers, leaves the pool when the kubelet stops them, and ends with them. On a node at its CPU
limit (a *full* node) it is *blocked* again and again, while it waits for the CPU. What the run
reports of all this is the member list of the first server, the *observer*.

The pool numbers its members. Consul's three servers come first, and the agent of pod k is member
SERVER_COUNT + k. Numbers are never reused, so the pool needs room for every pod of the whole run.
"""

import math
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.extrapolation import PROCESS_GONE, PROCESS_LEAVING, PROCESS_RUNNING
from lab.sim.chain.lifecycle import PodEvent, PodTransition
from lab.sim.chain.observer import OBSERVER, SERVER_COUNT, MemberChange, ObserverList
from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import AGENT_STATES
from lab.sim.constants import NO_PUSH_PULL_LIMIT, Rules
from lab.sim.gossip import script
from lab.sim.gossip.pool import SIMULATED_MEMBERS_MAX, PoolSize, ScriptAction, script_rows
from lab.sim.gossip.thinned import ThinnedPool, create_pool, thinning_factor

RULES = Rules(push_pulls_max=NO_PUSH_PULL_LIMIT)
"""The lab runs Consul 1.2.2, which serves any number of list exchanges at a time."""

POD_REPLACEMENT_S = 22.0
"""A pod is lost and replaced in no less than this time: 12 s of grace and 10 s of toleration."""
LOG_ENTRIES_PER_MEMBER = 200
"""The observer's log has room for this many entries per member. A run in which all pods are evicted
needs about ten."""
LOG_ENTRIES_MAX = 20_000_000
"""A log with this many entries takes 0.8 GB of memory."""


class AgentStalls(NamedTuple):
    """Says from when until when each of these members waits for the CPU."""

    members: NDArray[np.int64]
    begin_ms: NDArray[np.int64]
    end_ms: NDArray[np.int64]

    def as_actions(self) -> NDArray[np.int64]:
        """Return an array whose rows have the fields of a `ScriptAction`."""
        blocks = np.full(len(self.members), script.BLOCK)
        return np.stack([self.begin_ms, blocks, self.members, self.end_ms], axis=1)


class PodAgents:
    """Runs the gossip pool of the pods' agents. The arrays have an entry for each member."""

    def __init__(self, pods: int, duration_s: int, costs: Costs, rng: np.random.Generator) -> None:
        """Start the agents of `pods` pods, with room for their replacements within `duration_s`."""
        self.costs = costs
        self.rng = rng

        size = _pool_size(pods, duration_s)
        self.pool = create_pool(size, RULES, rng, observers=[OBSERVER])
        self.observer = ObserverList(self.pool, size, rng)
        self.is_thinned = isinstance(self.pool, ThinnedPool)  # Only a sample is simulated.
        self.members_max = size.members_max
        self.members_started = size.members  # Higher numbers have not started yet.
        self.agents_left_out = 0  # The pool had no room for these.

        # The pool holds what members believe. These states say what the processes really do.
        self.process_states = np.full(size.members_max, PROCESS_GONE, np.int8)
        self.process_states[: size.members] = PROCESS_RUNNING
        self.blocked_until_ms = np.zeros(size.members_max, np.int64)

    def simulate_second(
        self, at_s: int, platform: Platform, pod_changes: Iterable[PodTransition]
    ) -> list[MemberChange]:
        """Simulate the second that starts at `at_s`, and return what the observer saw in it."""
        at_ms = 1000 * at_s
        starts_and_stops = script_rows(self._start_and_stop_agents(at_ms, pod_changes))
        stalls = self._block_agents_on_full_nodes(at_ms, platform)
        self.pool.add_actions(np.concatenate([starts_and_stops, stalls.as_actions()]))

        self.pool.run_until(at_s + 1)
        return self.observer.catch_up(at_s + 1.0, self.process_states[: self.members_started])

    def packets_by_pod_row(self, platform: Platform) -> NDArray[np.float64]:
        """Return the packets that each pod's agent sent and received in the last second."""
        members = SERVER_COUNT + platform.pods.number
        has_agent = members < self.members_max

        # An agent receives as many packets as it sends.
        packets = np.zeros(len(members))
        packets[has_agent] = 2.0 * self.pool.packets_sent_in_last_run(members[has_agent])
        return packets

    def pool_samples(self) -> dict[str, int]:
        return self.observer.samples(self.process_states[: self.members_started])

    def caveats(self) -> Iterator[str]:
        if isinstance(self.pool, ThinnedPool):
            yield (
                f"Gossip is approximated: one member in {self.pool.scale} is simulated, "
                "and represents the others (for the error see docs/experiments/simulator.md). "
                "Which of them are marked wrongly is random."
            )
        if self.agents_left_out:
            yield (
                "The simulated pool was full: "
                f"{self.agents_left_out:,} agents of replaced pods are missing in it."
            )

    def _start_and_stop_agents(
        self, at_ms: int, pod_changes: Iterable[PodTransition]
    ) -> list[ScriptAction]:
        """Update `process_states` for the changed pods, and return the matching actions."""
        actions = []
        for change in pod_changes:
            member = SERVER_COUNT + change.pod
            if member >= self.members_max:
                if change.event is PodEvent.STARTED:
                    self.agents_left_out += 1
                continue

            has_process = self.process_states[member] != PROCESS_GONE
            if change.event is PodEvent.STARTED:
                self.process_states[member] = PROCESS_RUNNING
                self.members_started = max(self.members_started, member + 1)
                join_through = change.pod % SERVER_COUNT
                actions.append(ScriptAction(at_ms, script.START, member, join_through))
            elif change.event is PodEvent.SIGNALLED and has_process:
                self.process_states[member] = PROCESS_LEAVING
                actions.append(ScriptAction(at_ms, script.LEAVE, member))
            elif change.event is PodEvent.DELETED and has_process:
                self.process_states[member] = PROCESS_GONE
                actions.append(ScriptAction(at_ms, script.KILL, member))
        return actions

    def _block_agents_on_full_nodes(self, at_ms: int, platform: Platform) -> AgentStalls:
        """Let each agent on a full node wait for the CPU, and then run until the second ends."""
        pods = platform.pods
        rows = pods.rows_in_state(*AGENT_STATES)
        is_on_full_node = platform.nodes.is_full[pods.node[rows]]

        members = SERVER_COUNT + pods.number[rows][is_on_full_node]
        members = members[members < self.members_max]
        members = members[self.blocked_until_ms[members] <= at_ms]  # The others still wait.

        stalls = draw_cpu_stalls(members, np.full(len(members), at_ms), self.costs, self.rng)
        self.blocked_until_ms[members] = stalls.end_ms
        return stalls


def draw_cpu_stalls(
    members: NDArray[np.int64], begin_ms: NDArray[np.int64], costs: Costs, rng: np.random.Generator
) -> AgentStalls:
    """Draw a log-normal wait for each member's next turn on the CPU."""
    waits_ms = costs.turn_ms * rng.lognormal(0, costs.turn_spread, len(members))
    return AgentStalls(members, begin_ms, end_ms=begin_ms + np.ceil(waits_ms).astype(np.int64))


def _pool_size(pods: int, duration_s: int) -> PoolSize:
    """Return a size with room for every pod that the run can create, as far as memory allows."""
    initial_members = SERVER_COUNT + pods
    generations = 1 + math.ceil(duration_s / POD_REPLACEMENT_S)

    # Of a large pool, only one member in `thinning_factor` is simulated and takes memory.
    agents_max = thinning_factor(initial_members) * (SIMULATED_MEMBERS_MAX - SERVER_COUNT)
    members_max = SERVER_COUNT + min(pods * generations, agents_max)
    log_rows = min(LOG_ENTRIES_PER_MEMBER * members_max, LOG_ENTRIES_MAX)
    return PoolSize(initial_members, members_max, log_rows)
