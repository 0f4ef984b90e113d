"""Simulates for `lab pool` how a gossip pool copes with the churn of a cascade, by Consul version, encryption, agents per pod or per node,
and number of pools.

All arms have the same scenario. After 30 calm seconds, pods are evicted and replaced for three minutes, half of them each minute. Their
agents die without leaving the pool, and new ones join. Some agents run on full nodes and repeatedly wait for the CPU. Some evicted ones
keep running and gossiping, as on nodes whose kubelet is gone. Then the churn ends, and the pool is simulated for six more minutes: does it
forget the dead?

With encryption, all managed agents get a key one minute after the churn, as at Target; the agents left over have none, and are ignored.
With one agent per node, moving pods do not change the pool. It has a seventh of the members, and only the waiting for the CPU remains.
"""

import math
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.agents import SERVER_COUNT, draw_cpu_stalls
from lab.sim.chain.parameters import Costs
from lab.sim.constants import PUSH_PULLS_MAX, Rules
from lab.sim.gossip import script, state
from lab.sim.gossip.pool import GossipPool, PoolSize, create_pool, is_exact, thinning_factor

CALM_PHASE_S, CHURN_PHASE_S, RECOVERY_PHASE_S = 30, 180, 360
ENCRYPT_AFTER_S = 60
REPLACED_SHARE_PER_MIN = 0.5
"""This share of the pods is replaced in each minute of the churn; in the lab's cascades all are replaced within two or three minutes."""
STARVED_AGENT_SHARE = 0.3
"""This share of the agents is on full nodes. In the lab's cascades it is 1, but that leaves no healthy members to measure at."""
UNMANAGED_AGENT_SHARE = 0.1
"""This share of the evicted agents is assumed to keep running; the incident's figure is not known."""
PODS_PER_NODE = 7
PHANTOM_SHARE_MAX = 0.01
"""The pool has forgotten its dead when fewer than this share of its running members are phantoms."""
GOSSIP_KEY_NUMBER = 1
"""This is the number of the only gossip key; 0 is plaintext."""


@dataclass(frozen=True, slots=True)
class PoolVariant:
    """Describes one way to run the pool.

    Args:
        name: in words.
        push_pulls_max: 0 for old versions of Consul, see constants.py.
        encrypted: managed agents get a key after the churn.
        per_node: one agent for a node's pods.
        pools: number of pools that share the agents evenly; one of them is simulated.
    """

    name: str
    push_pulls_max: int = PUSH_PULLS_MAX
    encrypted: bool = False
    per_node: bool = False
    pools: int = 1

    def members_per_pool(self, agents: int) -> int:
        """Return the number of members of one pool, without the servers."""
        return max(10, math.ceil(agents / (PODS_PER_NODE if self.per_node else 1) / self.pools))


POOL_VARIANTS = (
    PoolVariant("old Consul (to 1.2.2)", push_pulls_max=0),
    PoolVariant("new Consul (from 1.2.3)"),
    PoolVariant("old Consul, encrypted after the churn", push_pulls_max=0, encrypted=True),
    PoolVariant("new Consul, encrypted after the churn", encrypted=True),
    PoolVariant("new Consul, one agent per node", per_node=True),
    PoolVariant("new Consul, ten pools", pools=10),
    PoolVariant("old Consul, ten pools", push_pulls_max=0, pools=10),
)


def simulate_variant(agents: int, arm: PoolVariant, seed: int, costs: Costs) -> dict[str, str]:
    """Simulate one arm, and return its row of the table, by the heads of the columns. The same seed gives the same row.

    False positives are running members marked as failed; they and the packets are counted during the churn. Phantoms are ended processes
    among the members seen as alive; they are forgotten once they stay below `PHANTOM_SHARE_MAX`. Queued is the peak of waiting broadcasts.
    Came back: how often a member accepted an ended process as alive again.
    """
    rng = np.random.default_rng(seed)
    size, actions = _build_churn_script(arm, arm.members_per_pool(agents), rng, costs)
    end_s = CALM_PHASE_S + CHURN_PHASE_S + RECOVERY_PHASE_S
    pool = create_pool(size, Rules(push_pulls_max=arm.push_pulls_max), rng, actions)
    shares, queued, counts = [], [], []
    for at_s in range(1, end_s + 1):
        pool.run_until(at_s)
        shares.append(_phantom_share(pool))
        queued.append(pool.sum_counter("queued_n", pool.running_mask) / pool.sum_counter("running"))
        if at_s in (CALM_PHASE_S, CALM_PHASE_S + CHURN_PHASE_S):
            counts.append([pool.sum_counter("false_positives"), pool.sum_counter("packets")])
    false_positives, packets = (after - before for before, after in zip(*counts, strict=True))
    bad = [at_s for at_s, share in enumerate(shares, 1) if at_s > CALM_PHASE_S + CHURN_PHASE_S and share >= PHANTOM_SHARE_MAX]
    forgot_s = max(bad) + 1 - (CALM_PHASE_S + CHURN_PHASE_S) if bad else 0
    return {
        "arm": arm.name,
        "members per pool": f"{size.members:,}",
        "false positives per member and minute": f"{60 * false_positives / (size.members * CHURN_PHASE_S):.3g}",
        "phantoms, peak": f"{100 * max(shares):.1f} %",
        "phantoms, end": f"{100 * shares[-1]:.2f} %",
        "forgotten after": "not within the run" if end_s in bad else f"{forgot_s} s",
        "per member: packets/s": f"{packets / (size.members * CHURN_PHASE_S):.1f}",
        "queued": f"{max(queued):.1f}",
        "came back": f"{pool.sum_counter('resurrections') / size.members:.3g}",
    }


def _phantom_share(pool: GossipPool) -> float:
    """Return the number of views of ended processes as alive, divided by all members that are listed as alive."""
    members = pool.arrays.members
    running, ended = np.flatnonzero(pool.running_mask), np.flatnonzero(members["ended_ms"] != state.NONE)
    views = pool.arrays.heard[np.ix_(running, ended)] & state.STATE_BITS
    phantoms = np.count_nonzero((views == state.ALIVE) | (views == state.SUSPECT))
    return phantoms / max(1, int(members["alive_n"][running].sum()))


def _build_churn_script(arm: PoolVariant, agents: int, rng: np.random.Generator, costs: Costs) -> tuple[PoolSize, NDArray[np.int64]]:
    """Return the size of the pool, and its (S, 4) script: ms, action, member, argument."""
    members = SERVER_COUNT + agents
    moves = 0 if arm.per_node else round(agents * REPLACED_SHARE_PER_MIN * CHURN_PHASE_S / 60)
    alive, moved = list(range(SERVER_COUNT, members)), list[tuple[int, int, int, int]]()
    moments_ms = np.sort(rng.uniform(1000 * CALM_PHASE_S, 1000 * (CALM_PHASE_S + CHURN_PHASE_S), moves)).astype(int)
    for number, at_ms in enumerate(moments_ms):
        place = int(rng.integers(len(alive)))
        gone, new = alive[place], members + number
        if rng.random() >= UNMANAGED_AGENT_SHARE:
            moved.append((int(at_ms), script.KILL, gone, 0))
        moved.append((int(at_ms), script.START, new, number % SERVER_COUNT))
        alive[place] = new
    if arm.encrypted:  # Every managed agent gets a key at once, and from then on accepts only encrypted messages.
        cure_ms = 1000 * (CALM_PHASE_S + CHURN_PHASE_S + ENCRYPT_AFTER_S)
        for member in (*range(SERVER_COUNT), *alive):
            moved += [(cure_ms, script.SET_KEY, member, GOSSIP_KEY_NUMBER), (cure_ms, script.ACCEPT_KEYS, member, 1 << GOSSIP_KEY_NUMBER)]
    actions = np.concatenate([np.array(moved, np.int64).reshape(-1, 4), _cpu_stall_actions(members + moves, rng, costs)])
    return PoolSize(members, members + moves), actions


def _cpu_stall_actions(names: int, rng: np.random.Generator, costs: Costs) -> NDArray[np.int64]:
    """Return the script rows that block the agents on full nodes, starting each second until the churn ends."""
    waiting = SERVER_COUNT + np.flatnonzero(rng.random(names - SERVER_COUNT) < STARVED_AGENT_SHARE)
    at_ms, end_ms, windows = np.full(len(waiting), 1000 * CALM_PHASE_S), 1000 * (CALM_PHASE_S + CHURN_PHASE_S), list[NDArray[np.int64]]()
    while len(waiting):
        windows.append(draw_cpu_stalls(waiting, at_ms, costs, rng))
        at_ms = np.maximum(at_ms + 1000, windows[-1][:, 3])
        waiting, at_ms = waiting[at_ms < end_ms], at_ms[at_ms < end_ms]
    return np.concatenate(windows) if windows else np.zeros((0, 4), np.int64)


CAVEATS = (
    (
        "Assumed, because they are not published: how fast Target's agents worked, how many were starved and for how long, "
        "and the packet loss of the network."
    ),
    (
        "Old and new Consul differ in two ways: the queue of an agent that cannot keep up, and a limit on concurrent list exchanges. "
        "The model shows only the second, and only where the newcomers of one large pool join through three servers; "
        "elsewhere both versions give the same result."
    ),
    (
        "Not modelled: serf's intents and snapshots, the load of 41,000 agents on Consul's servers, "
        "the memory and CPU of a full broadcast queue, addresses of deleted pods that are used again, a second cluster in the pool."
    ),
)
"""These caveats are printed with every result."""


def caveats_for(agents: int) -> tuple[str, ...]:
    """Return `CAVEATS`, with one more caveat if the largest pool was not simulated member by member."""
    members = SERVER_COUNT + agents
    factor = thinning_factor(members)
    thinned = f"In the pool of {members:,} members one in {factor} is simulated, and represents the others (docs/experiments/simulator.md)."
    return CAVEATS if is_exact(members) else (*CAVEATS, thinned)


def describe_scenario(agents: int) -> str:
    """Describe what all arms have in common."""
    return (
        f"SIMULATED: {agents:,} agents, one run per arm; "
        f"{REPLACED_SHARE_PER_MIN:.0%} of the pods replaced per minute for {CHURN_PHASE_S} s, "
        f"{STARVED_AGENT_SHARE:.0%} of the agents on full nodes, {UNMANAGED_AGENT_SHARE:.0%} of the evicted agents keep running"
    )
