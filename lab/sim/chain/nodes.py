"""Models how logs starve a node: what a log line costs, how fast loggers ship, who gets the CPU of a full node, and how a starved kubelet
behaves.

1. **Cost.** The app needs `line_written_s` core seconds for each log line, the logger beside it `line_shipped_s`.
2. **Shipping.** While the broker answers, a logger with q lines asks for min(`logger_cores`, q line_shipped_s) cores, and ships
   cores / line_shipped_s lines a second (`logger_demand_cores`, `lines_shipped`). While the broker is away, lines wait.
3. **Sharing.** A node with a cap of c cores gives the system max(k c, c - p - e), where k is `system_share`, p what small containers ask
   for, and e what greedy ones ask for: loggers with a backlog, pods that start (`AppNodes.share_cpu`).
4. **Starving.** A kubelet that gets the share s of what it needs makes its calls in call_s (1 / s - 1) L seconds, L log-normal
   (`KubeletLoop`). If no call renews the node's lease for `grace_s`, the node is NotReady (platform.py).

So an outage of t seconds leaves t x (lines written a second) to ship, and the node is starved until that is done.
"""

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.parameters import Costs, Timers

Floats = NDArray[np.float64]
SHARING_ROUNDS_MAX = 8
"""Water filling takes at most this many rounds, after which less than a thousandth of a core is left over."""

FULL_AFTER_S = 3
"""A node is full after it needed more CPU than its cap for this many seconds. On containers, bursts of a second or two hardly slow down
reads."""


def logger_demand_cores(lines: Floats, costs: Costs) -> Floats:
    """Return the cores that a logger can use to ship its waiting lines in this second."""
    return np.minimum(costs.logger_cores, lines * costs.line_shipped_s)


def lines_shipped(cores: Floats, lines: Floats, costs: Costs) -> Floats:
    """Return how many of its waiting `lines` a logger ships in a second with these cores."""
    return np.minimum(cores / costs.line_shipped_s, lines)


class KubeletLoop:
    """Models one loop of every kubelet, which renews the lease or posts the status. It waits for its period, makes its calls, and waits
    again. The calls take

        call_s x (1 / share - 1) x L,

    where `share` is the part of the CPU it needs that the kubelet gets, and L is log-normal with median 1. So the calls take no time on a
    node with spare CPU, and `call_s` if the kubelet gets half of what it needs. Calls that reach the time-out start again. The distribution
    of L is empirical; the rest follows the kubelet's code.

    Attributes:
        period_s: time between the end of the calls and their next start.
        timeout_s: time-out of the calls.
        left_s: (N,) seconds until the next calls start.
        remaining: (N,) the rest of the current calls, in units of call_s x (1 / share - 1).
        tried_s: (N,) how long the current calls have taken.

    Sources: kubernetes pkg/kubelet/kubelet.go (syncNodeStatus) and component-helpers/apimachinery/lease/controller.go (sync):
    wait.JitterUntil, sliding; cmd/kubelet/app/server.go: the heartbeat client's time-out is nodeStatusUpdateFrequency.
    """

    def __init__(self, period_s: float, timeout_s: float, left_s: Floats) -> None:
        self.period_s, self.timeout_s, self.left_s = period_s, timeout_s, left_s
        self.remaining, self.tried_s = np.ones(len(left_s)), np.zeros(len(left_s))

    def simulate_second(self, share: Floats, call_s: float, spread: float, rng: np.random.Generator) -> NDArray[np.int64]:
        """Simulate one second, and return the nodes whose calls ended in it.

        Args:
            share: (N,) part of the CPU it needs that each kubelet gets, in (0, 1].
            call_s: median time of the calls if that is half.
            spread: of L.
            rng: source of randomness.
        """
        waited_s = np.minimum(self.left_s, 1.0)
        self.left_s -= waited_s
        needed_s = self.remaining * call_s * (1.0 / share - 1.0)
        spare_s = 1.0 - waited_s
        ended = (self.left_s <= 1e-9) & (needed_s <= spare_s)
        done = np.divide(spare_s, needed_s, out=np.ones(len(share)), where=needed_s > spare_s)
        self.remaining -= self.remaining * np.where(ended, 0.0, done)
        self.tried_s += spare_s
        rows, late = np.flatnonzero(ended), np.flatnonzero(~ended & (self.tried_s >= self.timeout_s - 1e-9))
        self.left_s[rows] = np.maximum(0.0, self.period_s - (spare_s - needed_s)[rows])
        again = np.concatenate([rows, late])
        self.remaining[again] = rng.lognormal(0, spread, len(again))
        self.tried_s[again] = 0.0
        return rows


class AppNodes:
    """Holds (N,) arrays with one entry per node.

    Attributes:
        names: as Kubernetes would call them.
        cap_cores: most CPU that a node may use.
        ready: as the node controller sees it.
        renewed_at_s: last renewal of its lease.
        lost_at_s: when the controller last lost it.
        lease: the loop that renews it.
        status: the loop that posts the node's status, which alone makes a lost node Ready again.
        kubelet_share: part of the kubelet's need at rest that containers leave to it, in (0, 1].
        work_share: part of the CPU it asked for that the runtime got, in (0, 1].
        rigid_share: the same for all containers that ask for little.
        over_s: for how many seconds a node has needed more CPU than its cap.
        load: CPU use divided by the cap.
    """

    def __init__(self, count: int, cap_cores: float, timers: Timers, rng: np.random.Generator) -> None:
        """Start with all nodes Ready, each at a random time between two renewals."""
        self.names = [f"cascade-lab-worker{number}" for number in range(2, 2 + count)]
        self.cap_cores = cap_cores
        self.ready = np.ones(count, bool)
        self.lease = KubeletLoop(timers.lease_renew_s, timers.lease_timeout_s, rng.uniform(0, timers.lease_renew_s, count))
        self.status = KubeletLoop(timers.status_s, timers.status_timeout_s, rng.uniform(0, timers.status_s, count))
        self.renewed_at_s = self.lease.left_s - timers.lease_renew_s
        self.lost_at_s = np.zeros(count)
        self.kubelet_share: Floats = np.ones(count)
        self.work_share: Floats = np.ones(count)
        self.rigid_share: Floats = np.ones(count)
        self.over_s: NDArray[np.int64] = np.zeros(count, np.int64)
        self.load: Floats = np.zeros(count)

    @property
    def is_full(self) -> NDArray[np.bool_]:
        """Return (N,) whether each node has needed more CPU than its cap for `FULL_AFTER_S`."""
        return self.over_s >= FULL_AFTER_S

    def share_cpu(self, work_demand: Floats, rigid_demand: Floats, of: NDArray[np.int64], greedy_demand: Floats, costs: Costs) -> Floats:
        """Divide each node's cap for one second, and return what each greedy container got, in cores.

        The system asks for s = `system_cores` + work, and gets min(s, max(k c, c - p - e)). Small containers, each below a fair share, get
        min(p, rest). Greedy ones divide what is left evenly, but none gets more than it asked for. The kubelet's loops do not wait for the
        runtime's work, which has its own slice (lab/platform/weights.py). They get min(1, max(k c, c - p - e) / system_cores) of what they
        need.

        Args:
            work_demand: (N,) cores that creating and removing pods could use.
            rigid_demand: (N,) cores that all small containers ask for.
            of: (E,) node of each greedy container.
            greedy_demand: (E,) cores that each one asks for.
            costs: has `system_share` and `system_cores`.
        """
        count = len(self.names)
        greedy = sum_per_node(of, greedy_demand, count)
        left = self.cap_cores - rigid_demand - greedy
        granted = np.maximum(costs.system_share * self.cap_cores, left)
        system_demand = costs.system_cores + work_demand
        system = np.minimum(system_demand, granted)
        self.over_s = np.where(left < system_demand, self.over_s + 1, 0)
        rigid = np.minimum(rigid_demand, self.cap_cores - system)
        got = share_fairly(self.cap_cores - system - rigid, of, greedy_demand)
        self.kubelet_share = np.minimum(1.0, granted / costs.system_cores)
        self.work_share = system / system_demand
        self.rigid_share = np.divide(rigid, rigid_demand, out=np.ones(count), where=rigid_demand > 0)
        self.load = np.minimum(1.0, (system + rigid + sum_per_node(of, got, count)) / self.cap_cores)
        return got

    def run_kubelets(
        self, at_s: float, costs: Costs, rng: np.random.Generator, frozen: int = 0
    ) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
        """Simulate one second of all but the first `frozen` kubelets. Return those that renewed a lease and posted a status."""
        renewed = self.lease.simulate_second(self.kubelet_share, costs.lease_call_s, costs.call_spread, rng)
        posted = self.status.simulate_second(self.kubelet_share, costs.status_call_s, costs.call_spread, rng)
        renewed, posted = renewed[renewed >= frozen], posted[posted >= frozen]
        self.renewed_at_s[renewed] = at_s
        return renewed, posted

    def throttled_ratios(self, costs: Costs) -> Floats:
        """Return the (N,) share of CFS periods in which each node was throttled. The formula is empirical, see `Costs`."""
        return np.asarray(self.load**costs.throttle_power)


def sum_per_node(of: NDArray[np.int64], amounts: Floats, count: int) -> Floats:
    """Return the (N,) sums of (E,) amounts over the `count` nodes that they belong to."""
    return np.asarray(np.bincount(of, amounts, count), np.float64)


def share_fairly(room: Floats, of: NDArray[np.int64], asks: Floats) -> Floats:
    """Return the (E,) CPU that each container gets of its node. The shares are equal, but none gets more than it asked for."""
    got, left, room = np.zeros(len(asks)), asks.copy(), np.maximum(room, 0.0)
    for _ in range(SHARING_ROUNDS_MAX):
        waiting = np.flatnonzero(left > 1e-9)
        at = of[waiting]
        many = np.bincount(at, minlength=len(room))
        if not len(waiting) or not (room[many > 0] > 1e-9).any():
            break
        level = np.divide(room, many, out=np.zeros(len(room)), where=many > 0)
        take = np.minimum(left[waiting], level[at])
        got[waiting] += take
        left[waiting] -= take
        room = room - sum_per_node(at, take, len(room))
    return got
