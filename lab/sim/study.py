"""Simulates for `lab sim pool` how variants of a gossip pool cope with the churn of a cascade.

The pool consists of the pods' Consul agents, and a *variant* (the table says "arm") is one way to
run it. All variants have the same scenario. After 30 calm seconds, half of the pods are replaced in
each of three minutes. Their agents die without leaving the pool, and new ones join. Some evicted
agents keep running *unmanaged*, as on nodes whose kubelet is gone. Some are on *full* nodes, and
often wait for the CPU. The pool then gets six minutes to forget its *phantoms*: ended processes
that are still listed as alive.

With encryption, all managed agents get a key one minute after the churn, as in the incident at the
retailer Target. The unmanaged ones are ignored from then on. With one agent per node, the pool has
a seventh of the members, and moving pods do not change it, so only the waits for the CPU remain.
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
"""In the lab's cascades, all pods are replaced within two or three minutes."""
STARVED_AGENT_SHARE = 0.3
"""In the lab's cascades all agents are on full nodes, but that leaves no healthy one to measure."""
UNMANAGED_AGENT_SHARE = 0.1
"""This share of the evicted agents is assumed to keep running. The incident's is not known."""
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
    per_node: bool = False  # All pods of a node share one agent.
    pools: int = 1  # The agents are divided among this many pools, of which one is simulated.

    def agents_per_pool(self, pods: int) -> int:
        agents = pods / PODS_PER_NODE if self.per_node else pods
        return max(POOL_AGENTS_MIN, math.ceil(agents / self.pools))


POOL_VARIANTS = (
    PoolVariant("old Consul (to 1.2.2)", NO_PUSH_PULL_LIMIT),
    PoolVariant("new Consul (from 1.2.3)"),
    PoolVariant("old Consul, encrypted after the churn", NO_PUSH_PULL_LIMIT, encrypted=True),
    PoolVariant("new Consul, encrypted after the churn", encrypted=True),
    PoolVariant("new Consul, one agent per node", per_node=True),
    PoolVariant("new Consul, ten pools", pools=10),
    PoolVariant("old Consul, ten pools", NO_PUSH_PULL_LIMIT, pools=10),
)


class _Snapshot(NamedTuple):
    """Holds the pool's figures at the end of one second. The two counters run from the start."""

    phantom_share: float
    mean_queue_length: float
    false_positives: int
    packets: int


def simulate_variant(agents: int, variant: PoolVariant, seed: int, costs: Costs) -> dict[str, str]:
    """Simulate one variant, and return its row of the table, keyed by the columns' headings.

    False positives are running members that were marked as failed. They and the packets are counted
    during the churn. "came back" is how often a member took an ended process for alive again.
    """
    rng = np.random.default_rng(seed)
    size, actions = _build_churn_script(variant, variant.agents_per_pool(agents), rng, costs)
    pool = create_pool(size, Rules(push_pulls_max=variant.push_pulls_max), rng, actions)

    snapshots = {}
    for at_s in range(1, END_S + 1):
        pool.run_until(at_s)
        snapshots[at_s] = _take_snapshot(pool)

    before = snapshots[CHURN_BEGIN_S]
    after = snapshots[CHURN_END_S]
    member_s = size.members * CHURN_S
    false_positives_per_min = 60 * (after.false_positives - before.false_positives) / member_s
    packets_per_s = (after.packets - before.packets) / member_s

    peak_phantom_share = max(snapshot.phantom_share for snapshot in snapshots.values())
    peak_queue_length = max(snapshot.mean_queue_length for snapshot in snapshots.values())
    resurrections_per_member = pool.sum_counter("resurrections") / size.members
    return {
        "arm": variant.name,
        "members per pool": f"{size.members:,}",
        "false positives per member and minute": f"{false_positives_per_min:.3g}",
        "phantoms, peak": f"{100 * peak_phantom_share:.1f} %",
        "phantoms, end": f"{100 * snapshots[END_S].phantom_share:.2f} %",
        "forgotten after": _describe_time_to_forget(snapshots),
        "per member: packets/s": f"{packets_per_s:.1f}",
        "queued": f"{peak_queue_length:.1f}",
        "came back": f"{resurrections_per_member:.3g}",
    }


def describe_scenario(agents: int) -> str:
    """Describe what all variants have in common."""
    return (
        f"SIMULATED: {agents:,} agents, one run per arm; "
        f"{REPLACED_SHARE_PER_MIN:.0%} of the pods replaced per minute for {CHURN_S} s, "
        f"{STARVED_AGENT_SHARE:.0%} of the agents on full nodes, "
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


def _take_snapshot(pool: GossipPool) -> _Snapshot:
    queued = pool.sum_counter("queue_length", pool.running_mask)
    return _Snapshot(
        phantom_share=_phantom_share(pool),
        mean_queue_length=queued / pool.sum_counter("running"),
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
    return phantoms / max(1, int(members["serf_alive"][running].sum()))


def _describe_time_to_forget(snapshots: dict[int, _Snapshot]) -> str:
    """Say how long after the churn the phantoms fell below `PHANTOM_SHARE_MAX` for good."""
    if snapshots[END_S].phantom_share >= PHANTOM_SHARE_MAX:
        return "not within the run"

    for at_s in range(END_S, CHURN_END_S, -1):
        if snapshots[at_s].phantom_share >= PHANTOM_SHARE_MAX:
            return f"{at_s + 1 - CHURN_END_S} s"
    return "0 s"


def _build_churn_script(
    variant: PoolVariant, agents: int, rng: np.random.Generator, costs: Costs
) -> tuple[PoolSize, NDArray[np.int64]]:
    """Return the size that the pool needs, and the scenario's actions (gossip/script.py)."""
    members = SERVER_COUNT + agents
    replacements = 0 if variant.per_node else round(agents * REPLACED_SHARE_PER_MIN * CHURN_S / 60)
    moments_ms = np.sort(rng.uniform(1000 * CHURN_BEGIN_S, 1000 * CHURN_END_S, replacements))

    # The pool numbers its members: first the servers, then the agents, then the newcomers.
    actions = []
    agent_of_pod = list(range(SERVER_COUNT, members))
    for number, at_ms in enumerate(moments_ms.astype(int).tolist()):
        pod = int(rng.integers(agents))
        keeps_running = rng.random() < UNMANAGED_AGENT_SHARE
        if not keeps_running:
            actions.append(ScriptAction(at_ms, script.KILL, agent_of_pod[pod]))

        agent_of_pod[pod] = members + number
        server_to_join = number % SERVER_COUNT
        actions.append(ScriptAction(at_ms, script.START, agent_of_pod[pod], server_to_join))

    if variant.encrypted:
        actions += _encryption_actions([*range(SERVER_COUNT), *agent_of_pod])

    size = PoolSize(members, members_max=members + replacements)
    stalls = _draw_stalls(size.members_max, rng, costs)
    return size, np.concatenate([script_rows(actions), *stalls])


def _encryption_actions(members: list[int]) -> Iterator[ScriptAction]:
    """Give these members the key at once. From then on they accept only encrypted messages."""
    at_ms = 1000 * ENCRYPT_AT_S
    for member in members:
        yield ScriptAction(at_ms, script.SET_KEY, member, GOSSIP_KEY)
        yield ScriptAction(at_ms, script.ACCEPT_KEYS, member, 1 << GOSSIP_KEY)


def _draw_stalls(members: int, rng: np.random.Generator, costs: Costs) -> list[NDArray[np.int64]]:
    """Return script rows that block the agents on full nodes again and again during the churn."""
    is_starved = rng.random(members - SERVER_COUNT) < STARVED_AGENT_SHARE
    agents = SERVER_COUNT + np.flatnonzero(is_starved)
    next_stall_ms = np.full(len(agents), 1000 * CHURN_BEGIN_S)

    batches = []
    while len(agents):
        stalls = draw_cpu_stalls(agents, next_stall_ms, costs, rng)
        batches.append(stalls)

        # An agent's next stall begins a second after the start of this one, or else at its end.
        next_stall_ms = np.maximum(next_stall_ms + 1000, stalls[:, script.ARGUMENT])
        is_during_churn = next_stall_ms < 1000 * CHURN_END_S
        agents = agents[is_during_churn]
        next_stall_ms = next_stall_ms[is_during_churn]
    return batches
