"""Models how a lack of CPU slows down the loops with which a kubelet reports to the API server.

One loop renews the node's lease, and another posts its status. Each waits for its period, makes its
calls, and waits again. The calls take

    call_s x (1 / share - 1) x L,

where `share` is the part of the CPU it needs that the kubelet gets, and L is log-normal with median
1. So the calls take no time on a node with spare CPU, and about `call_s` if the kubelet gets half
of what it needs. With a period of 2 s, a `call_s` of 3 s and a share of 0.25, a typical round takes
2 + 3 x 3 = 11 s. Calls that reach their time-out start again. The distribution of L is empirical,
and the rest follows the kubelet's code.

Sources: kubernetes pkg/kubelet/kubelet.go (syncNodeStatus) and
component-helpers/apimachinery/lease/controller.go (sync), which use a sliding wait.JitterUntil;
cmd/kubelet/app/server.go, where the heartbeat client's time-out is nodeStatusUpdateFrequency.
"""

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.sharing import EPSILON, Floats


class KubeletLoop:
    """Models the same loop on every node. Each array has one entry per node."""

    def __init__(self, period_s: float, timeout_s: float, wait_s: Floats) -> None:
        self.period_s = period_s  # The loop waits this long after its calls.
        self.timeout_s = timeout_s
        self.wait_s = wait_s  # This much of the wait is left. It is 0 while the calls run.
        self.work_left = np.ones(len(wait_s))  # This begins as L, and falls to 0 during the calls.
        self.calling_s = np.zeros(len(wait_s))  # The current calls have taken this long so far.

    def simulate_second(
        self, share: Floats, call_s: float, spread: float, rng: np.random.Generator
    ) -> NDArray[np.int64]:
        """Simulate one second, and return the nodes whose calls ended in it.

        `share` has one entry per node, and `spread` is the standard deviation of log(L).
        """
        # A loop first finishes its wait, and spends the rest of the second on its calls.
        waited_s = np.minimum(self.wait_s, 1.0)
        self.wait_s -= waited_s
        available_s = 1.0 - waited_s
        self.calling_s += available_s

        # Calls that need longer than that get the matching fraction of their work done.
        needed_s = self.work_left * call_s * (1.0 / share - 1.0)
        needs_longer = needed_s > available_s
        has_finished = (self.wait_s <= EPSILON) & ~needs_longer
        progress = np.divide(available_s, needed_s, out=np.ones(len(share)), where=needs_longer)
        self.work_left -= self.work_left * progress

        # After finished calls, the rest of this second already counts towards the next period.
        finished = np.flatnonzero(has_finished)
        unused_s = (available_s - needed_s)[finished]
        self.wait_s[finished] = np.maximum(0.0, self.period_s - unused_s)

        has_timed_out = ~has_finished & (self.calling_s >= self.timeout_s - EPSILON)
        starting_anew = np.concatenate([finished, np.flatnonzero(has_timed_out)])
        self.work_left[starting_anew] = rng.lognormal(0, spread, len(starting_anew))
        self.calling_s[starting_anew] = 0.0
        return finished
