"""Models the pods' Consul agents, in one gossip pool with three servers. Agents on full nodes are blocked at times, and those of evicted
pods leave or die.

The pool is reported as its first server sees it, like the lab's probe does on containers.
"""

import math
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import ClusterChange, Platform
from lab.sim.chain.pods import EVICTED, RUNNING, STARTING, STOPPING
from lab.sim.constants import Rules
from lab.sim.gossip import script, state
from lab.sim.gossip.pool import MEMBER_NAMES_MAX, PoolSize, ThinnedPool, create_pool, thinning_factor

SERVER_COUNT = 3
STATE_NAMES = {state.ALIVE: "alive", state.DEAD: "failed", state.LEFT: "left"}
POD_REPLACEMENT_S = 22.0
"""A pod is lost and replaced in no less than this time: 12 s of grace and 10 s of toleration."""
LOG_ENTRIES_PER_MEMBER = 200
"""The observer's log has room for this many entries per member; a cascade needs about ten."""
LOG_ENTRIES_MAX = 20_000_000
"""The observer's log has at most this many entries, which take 0.8 GB of memory."""


PROCESS_GONE, PROCESS_RUNNING, PROCESS_LEAVING = range(3)
"""An agent's process is in one of these states."""
STATUS_CORRECTIONS = ((PROCESS_RUNNING, state.DEAD, state.ALIVE), (PROCESS_GONE, state.ALIVE, state.DEAD))
"""These changes correct a wrong status. Each has the state of the process, and the status before and after."""


@dataclass(slots=True)
class StatusExtrapolator:
    """Derives the state of agents that a thinned pool does not simulate from the state of those that it does.

    A thinned pool simulates every k-th member. When the observer marks one of them wrongly, or learns that it joined or left, the
    same happens to k - 1 others on average. Which ones is not known, so they are drawn at random, among the agents whose process is in the
    same state and that the observer lists in the same way. If there are too few, the rest follows later.

    When the observer corrects a simulated member, others are corrected too, until the share of wrongly marked ones is no larger than among
    the simulated. Shares are compared, not numbers, because processes may start and end in between.

    Args:
        scale: k, the number of members that each kept one represents.
        others: (M,) members that are not kept.
        rng: source of randomness.
        pending: changes for which there was no suitable agent yet, by the state of the process, and the status before and after.
    """

    scale: int
    others: NDArray[np.bool_]
    rng: np.random.Generator
    pending: Counter[tuple[int, int, int]] = field(default_factory=Counter)

    def record_status_change(self, process_state: int, was: int, now: int) -> None:
        """Record that the observer changed the status of a simulated member whose process is in the state `process_state`."""
        if was != now and (process_state, was, now) not in STATUS_CORRECTIONS:
            self.pending[process_state, was, now] += self.scale - 1

    def draw_status_changes(self, process_state: NDArray[np.int8], status: NDArray[np.int8]) -> Iterator[tuple[int, int]]:
        """Yield members and their new status. The caller must update `status` before it takes the next one.

        Args:
            process_state: (K,) what the process of each known member does.
            status: (K,) its status in the observer's list.
        """
        others = self.others[: len(status)]
        for (doing, was, now), count in sorted(self.pending.items()):
            drawn = self._pick_random_members(others & (status == was) & (process_state == doing), count)
            self.pending[doing, was, now] -= len(drawn)
            yield from ((int(member), now) for member in drawn)
        self.pending = +self.pending
        for doing, wrong, right in STATUS_CORRECTIONS:
            wrongly, alike = (status == wrong) & (process_state == doing), process_state == doing
            if not (wrongly & others).any():
                continue
            share = int((wrongly & ~others).sum()) / max(1, int((alike & ~others).sum()))
            surplus = int((wrongly & others).sum()) - math.ceil(share * int((alike & others).sum()))
            yield from ((int(member), right) for member in self._pick_random_members(wrongly & others, max(0, surplus)))

    def _pick_random_members(self, among: NDArray[np.bool_], count: int) -> NDArray[np.int64]:
        """Return `count` random members of the mask, or all if there are fewer, ordered by number."""
        places = np.flatnonzero(among)
        return np.sort(self.rng.choice(places, min(count, len(places)), replace=False)) if count and len(places) else places[:0]


class PodAgents:
    """Runs the pods' agents. The agent of pod k is member SERVER_COUNT + k; agents beyond the pool's capacity are not simulated.

    Attributes:
        pool: exact, or an approximation with the same methods.
        costs: how long agents on full nodes wait for the CPU.
        rng: source of randomness.
        status: (M,) state of each member as the observer sees it; 0 if unknown.
        running: (M,) whether each member's process runs.
        blocked_ms: (M,) until when each member is blocked.
        back: (M,) whether each member came back after it was gone.
        returned: how often members came back.
        names_used: number of names that were ever used; the rest are unused.
        process_state: (M,) what each process does, see PROCESS_GONE and following.
        extrapolation: derives the state of members that the pool does not simulate; None if it simulates all.
        not_simulated: agents for which the pool had no name left.
    """

    def __init__(self, pods: int, seconds: int, costs: Costs, rng: np.random.Generator) -> None:
        """Start the agents of `pods` pods, which know each other, with room for those that replace them within `seconds`."""
        self.costs, self.rng, self.names_used = costs, rng, SERVER_COUNT + pods
        names_max = thinning_factor(SERVER_COUNT + pods) * (MEMBER_NAMES_MAX - SERVER_COUNT)
        names = SERVER_COUNT + min(pods * (1 + math.ceil(seconds / POD_REPLACEMENT_S)), names_max)
        size = PoolSize(SERVER_COUNT + pods, names, min(LOG_ENTRIES_PER_MEMBER * names, LOG_ENTRIES_MAX))
        self.pool = create_pool(size, Rules(push_pulls_max=0), rng, observers=[0])  # Consul 1.2.2 has no limit.
        self.running = np.arange(names) < SERVER_COUNT + pods
        self.status = np.where(self.running, state.ALIVE, 0).astype(np.int8)
        self.process_state = np.where(self.running, PROCESS_RUNNING, PROCESS_GONE).astype(np.int8)
        self.blocked_ms = np.zeros(names, np.int64)
        self.back = np.zeros(names, bool)
        self.returned = self.not_simulated = self._notes_read = 0
        self.extrapolation = None
        if isinstance(self.pool, ThinnedPool):
            self.extrapolation = StatusExtrapolator(self.pool.scale, ~self.pool.is_kept(np.arange(names)), rng.spawn(1)[0])

    def simulate_second(self, at_s: int, platform: Platform, changes: Iterable[ClusterChange]) -> list[tuple[float, int, str]]:
        """Simulate the second that starts at `at_s`, and return what the observer noted: seconds, pod, state."""
        begin_ms = 1000 * at_s
        lives = np.array(list(self._lifecycle_actions(begin_ms, changes)), np.int64).reshape(-1, 4)
        self.pool.add_actions(np.concatenate([lives, self._cpu_stall_actions(begin_ms, platform)]))
        self.pool.run_until(at_s + 1)
        notes = self.pool.observer_log[self._notes_read :]
        self._notes_read += len(notes)
        noted = [self._record_status(int(note[0]) / 1000, int(note[2]), int(note[3])) for note in notes]
        if self.extrapolation is not None:
            alike = self.extrapolation.draw_status_changes(self.process_state[: self.names_used], self.status[: self.names_used])
            noted += [self._record_status(at_s + 1.0, member, now, kept=False) for member, now in alike]
        return noted

    def _record_status(self, at_s: float, member: int, now: int, *, kept: bool = True) -> tuple[float, int, str]:
        """Record that the observer changed the state of a member. `kept` means that the pool simulates the member, which represents
        others.
        """
        was = int(self.status[member])
        if now == state.ALIVE and was in (state.DEAD, state.LEFT):
            self.back[member] = True
            self.returned += 1
        if kept and self.extrapolation is not None and member >= SERVER_COUNT:
            self.extrapolation.record_status_change(int(self.process_state[member]), was, now)
        self.status[member] = now
        return (at_s, member - SERVER_COUNT, STATE_NAMES[now])

    def observer_samples(self, joins: int) -> dict[tuple[str, str], float]:
        """Return the samples of what the observer lists now, by series and target."""
        status, running, back = (array[: self.names_used] for array in (self.status, self.running, self.back))
        alive, failed = status == state.ALIVE, status == state.DEAD
        return {
            ("members_alive", "pool"): int(alive.sum()),
            ("members_failed", "pool"): int(failed.sum()),
            ("members_left", "pool"): int((status == state.LEFT).sum()),
            ("joins_per_s", "pool"): joins,
            ("gossip_false_positives", "pool"): int((failed & running).sum()),
            ("gossip_missing", "pool"): int((running & ~alive).sum()),
            ("members_returned", "pool"): self.returned,
            ("gossip_phantoms", "pool"): int((back & alive & ~running).sum()),
            ("memberlist_health_score", "server"): float(self.pool.arrays.members["score"][0]),
        }

    def caveats(self) -> Iterator[str]:
        """Yield what the pool leaves out, for the fidelity statement."""
        if self.extrapolation is not None:
            yield (
                f"Gossip is approximated: one member in {self.extrapolation.scale} is simulated, and represents the others"
                " (for the error see docs/experiments/simulator.md). Which of them are marked wrongly is random."
            )
        if self.not_simulated:
            yield f"The simulated pool was full: {self.not_simulated:,} agents of replaced pods are missing in it."

    def messages_per_s(self, platform: Platform) -> NDArray[np.float64]:
        """Return the (P,) gossip packets that each pod's agent sent and received in the last second, by row. It receives as many as it
        sends.
        """
        members, names = SERVER_COUNT + platform.pods.number, len(self.running)
        return np.where(members < names, 2.0 * self.pool.packets_sent_by(np.minimum(members, names - 1)), 0.0)

    def _lifecycle_actions(self, begin_ms: int, changes: Iterable[ClusterChange]) -> Iterable[tuple[int, int, int, int]]:
        """Yield the script rows for the pods' changes. An agent starts with its pod's containers, leaves when the kubelet stops them,
        and ends with them.
        """
        for change in changes:
            if change.pod is None or change.what not in ("started", "stopping", "deleted"):
                continue
            member = SERVER_COUNT + change.pod
            if member >= len(self.running):
                self.not_simulated += change.what == "started"
            elif change.what == "started":
                self.running[member], self.process_state[member] = True, PROCESS_RUNNING
                self.names_used = max(self.names_used, member + 1)
                yield begin_ms, script.START, member, change.pod % SERVER_COUNT
            elif self.running[member]:
                self.running[member] = change.what == "stopping"
                self.process_state[member] = PROCESS_LEAVING if self.running[member] else PROCESS_GONE
                yield begin_ms, script.LEAVE if change.what == "stopping" else script.KILL, member, 0

    def _cpu_stall_actions(self, begin_ms: int, platform: Platform) -> NDArray[np.int64]:
        """Return (S, 4) script rows that block the agents on full nodes. Each waits for the CPU, log-normal around `turn_ms`, then runs
        for the rest of the second.
        """
        rows = platform.pods.rows_in_state(STARTING, RUNNING, EVICTED, STOPPING)
        members = SERVER_COUNT + platform.pods.number[rows][platform.nodes.is_full[platform.pods.node[rows]]]
        members = members[members < len(self.running)]
        members = members[self.blocked_ms[members] <= begin_ms]
        actions = draw_cpu_stalls(members, np.full(len(members), begin_ms), self.costs, self.rng)
        self.blocked_ms[members] = actions[:, 3]
        return actions


def draw_cpu_stalls(members: NDArray[np.int64], at_ms: NDArray[np.int64], costs: Costs, rng: np.random.Generator) -> NDArray[np.int64]:
    """Return (S, 4) script rows that block each member from its `at_ms` on, for a log-normal time around `turn_ms`."""
    waits_ms = np.ceil(costs.turn_ms * rng.lognormal(0, costs.turn_spread, len(members))).astype(np.int64)
    return np.stack([at_ms, np.full(len(members), script.BLOCK), members, at_ms + waits_ms], axis=1)
