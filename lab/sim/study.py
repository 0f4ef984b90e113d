"""Simulates for `lab sim pool` how variants of Consul's gossip pool cope with heavy churn of pods.

The pool's members are three servers and the pods' Consul agents. All variants have this timeline:

     30 s  Half of the pods are replaced each minute. Their agents die without leaving the pool, or
           keep running *unmanaged*. Agents on *full* nodes often wait for the CPU.
    210 s  The churn ends. *Phantoms* remain: ended agents that are still listed as alive.
    270 s  In some variants, the managed agents get a gossip key, which locks the others out. The
           retailer Target did this in the incident that the lab reproduces.
    570 s  The run ends.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.agents import draw_cpu_stalls
from lab.sim.chain.observer import SERVER_COUNT
from lab.sim.chain.parameters import Costs
from lab.sim.constants import NO_PUSH_PULL_LIMIT, PUSH_PULLS_MAX, Rules
from lab.sim.gossip import script, state
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction, script_rows
from lab.sim.gossip.thinned import create_pool, is_exact, thinning_factor
from lab.sim.gossip.views import STATE_BITS

CHURN_BEGIN_S = 30
CHURN_S = 180
CHURN_END_S = CHURN_BEGIN_S + CHURN_S
ENCRYPT_AT_S = CHURN_END_S + 60
END_S = CHURN_END_S + 360

REPLACED_SHARE_PER_MIN = 0.5
"""On containers, a log flood gets all pods replaced within two or three minutes."""
FULL_NODE_AGENT_SHARE = 0.3
"""This share of the agents is on full nodes. With all, no healthy one would be left to measure."""
UNMANAGED_AGENT_SHARE = 0.1
"""This share of the evicted agents keeps running. No real figure is published, so it is assumed."""
PODS_PER_NODE = 7
POOL_AGENTS_MIN = 10
PHANTOM_SHARE_MAX = 0.01
"""The pool has forgotten its dead when phantoms stay below this share of the listed members."""
GOSSIP_KEY = 1
"""Keys are numbers. Any other than `state.PLAINTEXT` would do."""

CAVEATS = (
    (
        "Assumed, because they are not published: how fast Target's agents worked, how many were "
        "starved and for how long, and the packet loss of the network."
    ),
    (
        "Old and new Consul differ in two ways: the queue of an agent that cannot keep up, and a "
        "limit on concurrent list exchanges. The model shows only the second, and only where the "
        "newcomers of one large pool join through three servers; elsewhere both versions give the "
        "same result."
    ),
    (
        "Not modelled: serf's intents and snapshots, the load of 41,000 agents on Consul's "
        "servers, the memory and CPU of a full broadcast queue, addresses of deleted pods that are "
        "used again, a second cluster in the pool."
    ),
)


@dataclass(frozen=True, slots=True)
class PoolVariant:
    """Describes one way to run the pool."""

    name: str
    push_pulls_max: int = PUSH_PULLS_MAX  # An agent serves this many list exchanges at a time.
    encrypted: bool = False  # The managed agents get a key after the churn.
    per_node: bool = False  # All pods of a node share one agent, which outlives them.
    pools: int = 1  # The agents are divided among this many pools, of which one is simulated.

    def agents_per_pool(self, pod_count: int) -> int:
        agents = pod_count / PODS_PER_NODE if self.per_node else pod_count
        return max(POOL_AGENTS_MIN, math.ceil(agents / self.pools))


POOL_VARIANTS = (
    PoolVariant("old Consul (to 1.2.2)", push_pulls_max=NO_PUSH_PULL_LIMIT),
    PoolVariant("new Consul (from 1.2.3)"),
    PoolVariant(
        "old Consul, encrypted after the churn", push_pulls_max=NO_PUSH_PULL_LIMIT, encrypted=True
    ),
    PoolVariant("new Consul, encrypted after the churn", encrypted=True),
    PoolVariant("new Consul, one agent per node", per_node=True),
    PoolVariant("new Consul, ten pools", pools=10),
    PoolVariant("old Consul, ten pools", push_pulls_max=NO_PUSH_PULL_LIMIT, pools=10),
)


class _Snapshot(NamedTuple):
    """Holds the pool's figures at the end of one second. The two counters run from the start."""

    phantom_share: float
    mean_queue_length: float
    false_positives: int
    packets: int


class _Result(NamedTuple):
    """Holds a variant's figures. The two rates are per member, during the churn."""

    member_count: int
    false_positives_per_min: float  # Running members were marked as failed this often.
    packets_per_s: float
    phantom_share_peak: float
    phantom_share_end: float
    forgotten_after_s: int | None  # This is None if the phantoms outlast the run.
    mean_queue_length_peak: float
    resurrections_per_member: float  # A member took an ended agent for alive again this often.


def simulate_variant(
    pod_count: int, variant: PoolVariant, seed: int, costs: Costs
) -> dict[str, str]:
    """Simulate one variant, and return its row of the table, keyed by the columns' headings."""
    result = _run_variant(pod_count, variant, np.random.default_rng(seed), costs)
    after_s = result.forgotten_after_s
    return {
        "arm": variant.name,
        "members per pool": f"{result.member_count:,}",
        "false positives per member and minute": f"{result.false_positives_per_min:.3g}",
        "phantoms, peak": f"{100 * result.phantom_share_peak:.1f} %",
        "phantoms, end": f"{100 * result.phantom_share_end:.2f} %",
        "forgotten after": "not within the run" if after_s is None else f"{after_s} s",
        "per member: packets/s": f"{result.packets_per_s:.1f}",
        "queued": f"{result.mean_queue_length_peak:.1f}",
        "came back": f"{result.resurrections_per_member:.3g}",
    }


def describe_scenario(agents: int) -> str:
    """Describe what all variants have in common."""
    return (
        f"SIMULATED: {agents:,} agents, one run per arm; "
        f"{REPLACED_SHARE_PER_MIN:.0%} of the pods replaced per minute for {CHURN_S} s, "
        f"{FULL_NODE_AGENT_SHARE:.0%} of the agents on full nodes, "
        f"{UNMANAGED_AGENT_SHARE:.0%} of the evicted agents keep running"
    )


def caveats_for(agents: int) -> tuple[str, ...]:
    """Return `CAVEATS`, and one more if only a sample of the largest pool is simulated."""
    members = SERVER_COUNT + agents
    if is_exact(members):
        return CAVEATS

    thinning = (
        f"In the pool of {members:,} members one in {thinning_factor(members)} is simulated, "
        "and represents the others (docs/experiments/simulator.md)."
    )
    return (*CAVEATS, thinning)


def _run_variant(
    pod_count: int, variant: PoolVariant, rng: np.random.Generator, costs: Costs
) -> _Result:
    size, actions = _build_churn_script(variant, variant.agents_per_pool(pod_count), rng, costs)
    pool = create_pool(size, Rules(push_pulls_max=variant.push_pulls_max), rng, actions)

    snapshots = {}
    for at_s in range(1, END_S + 1):
        pool.run_until(at_s)
        snapshots[at_s] = _take_snapshot(pool)

    before = snapshots[CHURN_BEGIN_S]
    after = snapshots[CHURN_END_S]
    false_positives = after.false_positives - before.false_positives
    return _Result(
        member_count=size.members,
        false_positives_per_min=60 * false_positives / (size.members * CHURN_S),
        packets_per_s=(after.packets - before.packets) / (size.members * CHURN_S),
        phantom_share_peak=max(each.phantom_share for each in snapshots.values()),
        phantom_share_end=snapshots[END_S].phantom_share,
        forgotten_after_s=_time_to_forget_s(snapshots),
        mean_queue_length_peak=max(each.mean_queue_length for each in snapshots.values()),
        resurrections_per_member=pool.sum_counter("resurrections") / size.members,
    )


def _take_snapshot(pool: GossipPool) -> _Snapshot:
    queued = pool.sum_counter("queue_length", pool.running_mask)
    return _Snapshot(
        phantom_share=_phantom_share(pool),
        mean_queue_length=queued / pool.sum_counter("is_running"),
        false_positives=pool.sum_counter("false_positives"),
        packets=pool.sum_counter("packets"),
    )


def _phantom_share(pool: GossipPool) -> float:
    """Return the share of phantoms among all the entries that running members list as alive."""
    members = pool.arrays.members
    running = np.flatnonzero(pool.running_mask)
    ended = np.flatnonzero(members["ended_ms"] != state.NONE)

    # This has a row for each running member, with its opinion of each ended one.
    states = pool.arrays.views[np.ix_(running, ended)] & STATE_BITS
    phantoms = np.count_nonzero((states == state.ALIVE) | (states == state.SUSPECT))
    return phantoms / max(1, int(members["serf_alive_count"][running].sum()))


def _time_to_forget_s(snapshots: dict[int, _Snapshot]) -> int | None:
    """Return how long after the churn the phantoms fell below `PHANTOM_SHARE_MAX` for good."""
    if snapshots[END_S].phantom_share >= PHANTOM_SHARE_MAX:
        return None

    for at_s in range(END_S, CHURN_END_S, -1):
        if snapshots[at_s].phantom_share >= PHANTOM_SHARE_MAX:
            return at_s + 1 - CHURN_END_S
    return 0


def _build_churn_script(
    variant: PoolVariant, agent_count: int, rng: np.random.Generator, costs: Costs
) -> tuple[PoolSize, NDArray[np.int64]]:
    """Return the size that the pool needs, and the scenario's actions (gossip/script.py)."""
    replaced_per_min = 0 if variant.per_node else agent_count * REPLACED_SHARE_PER_MIN
    replacement_count = round(replaced_per_min * CHURN_S / 60)
    member_count = SERVER_COUNT + agent_count
    size = PoolSize(member_count, members_max=member_count + replacement_count)

    actions, managed_agents = _draw_replacements(agent_count, replacement_count, rng)
    if variant.encrypted:
        actions += _encryption_actions([*range(SERVER_COUNT), *managed_agents])
    stalls = _draw_stalls(size.members_max, rng, costs)
    return size, np.concatenate([script_rows(actions), *stalls])


def _draw_replacements(
    agent_count: int, replacement_count: int, rng: np.random.Generator
) -> tuple[list[ScriptAction], list[int]]:
    """Return the actions that replace random pods, and the agents of the pods at the end."""
    moments_ms = np.sort(rng.uniform(1000 * CHURN_BEGIN_S, 1000 * CHURN_END_S, replacement_count))

    # The pool numbers its members: first the servers, then the agents, then the newcomers.
    first_newcomer = SERVER_COUNT + agent_count
    agent_of_pod = list(range(SERVER_COUNT, first_newcomer))
    actions = []
    for number, at_ms in enumerate(moments_ms.astype(int).tolist()):
        pod = int(rng.integers(agent_count))
        keeps_running = rng.random() < UNMANAGED_AGENT_SHARE
        if not keeps_running:
            actions.append(ScriptAction(at_ms, script.KILL, agent_of_pod[pod]))

        agent_of_pod[pod] = first_newcomer + number
        server_to_join = number % SERVER_COUNT
        actions.append(ScriptAction(at_ms, script.START, agent_of_pod[pod], server_to_join))
    return actions, agent_of_pod


def _encryption_actions(members: list[int]) -> Iterator[ScriptAction]:
    """Give these members the key at once. From then on they accept only encrypted messages."""
    at_ms = 1000 * ENCRYPT_AT_S
    for member in members:
        yield ScriptAction(at_ms, script.SET_KEY, member, GOSSIP_KEY)
        yield ScriptAction(at_ms, script.ACCEPT_KEYS, member, 1 << GOSSIP_KEY)


def _draw_stalls(
    member_count: int, rng: np.random.Generator, costs: Costs
) -> Iterator[NDArray[np.int64]]:
    """Yield script rows that block the agents on full nodes again and again during the churn."""
    is_on_full_node = rng.random(member_count - SERVER_COUNT) < FULL_NODE_AGENT_SHARE
    agents = SERVER_COUNT + np.flatnonzero(is_on_full_node)
    begin_ms = np.full(len(agents), 1000 * CHURN_BEGIN_S)

    while len(agents):
        stalls = draw_cpu_stalls(agents, begin_ms, costs, rng)
        yield stalls.as_actions()

        # An agent's next stall begins a second after the start of this one, or else at its end.
        next_begin_ms = np.maximum(stalls.begin_ms + 1000, stalls.end_ms)
        is_during_churn = next_begin_ms < 1000 * CHURN_END_S
        agents = agents[is_during_churn]
        begin_ms = next_begin_ms[is_during_churn]
