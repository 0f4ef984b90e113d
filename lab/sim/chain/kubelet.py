"""Models how a lack of CPU slows down the loops with which a kubelet reports to the API server.

One loop renews the node's lease, and another posts its status. Each waits for its period, makes its
calls, and waits again. The calls take

    call_s_at_half_cpu x (1 / share - 1) x L,

where `share` is the part of the CPU it needs that the kubelet gets, and the factor L is log-normal
with median 1. So the calls take no time on a node with spare CPU. With a period of 2 s, calls of
3 s at half the CPU, and a share of 0.25, a typical round takes 2 + 3 x 3 = 11 s. Calls that reach
their time-out start again. The distribution of L is empirical, and the rest follows the kubelet.

Sources: kubernetes pkg/kubelet/kubelet.go (syncNodeStatus) and
component-helpers/apimachinery/lease/controller.go (sync), which use a sliding wait.JitterUntil;
cmd/kubelet/app/server.go, where the heartbeat client's time-out is nodeStatusUpdateFrequency.
"""

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.sharing import EPSILON, Floats, satisfied_ratio


class KubeletLoop:
    """Models the same loop on every node. Each array has one entry per node."""

    def __init__(self, period_s: float, timeout_s: float, wait_left_s: Floats) -> None:
        self.period_s = period_s  # The loop waits this long after its calls.
        self.timeout_s = timeout_s
        self.wait_left_s = wait_left_s  # This is 0 while the calls run.
        self.call_elapsed_s = np.zeros(len(wait_left_s))
        # This falls from L to 0 as the calls proceed. The first round has the median L.
        self.remaining_call_factor = np.ones(len(wait_left_s))

    def simulate_second(
        self, share: Floats, call_s_at_half_cpu: float, spread: float, rng: np.random.Generator
    ) -> NDArray[np.int64]:
        """Simulate one second, and return the nodes whose calls ended in it.

        `share` has one entry per node, and `spread` is the standard deviation of log(L).
        """
        available_s = self._wait()
        needed_s = self.remaining_call_factor * call_s_at_half_cpu * (1.0 / share - 1.0)
        has_finished = self._call(available_s, needed_s)
        has_timed_out = ~has_finished & (self.call_elapsed_s >= self.timeout_s - EPSILON)

        finished = np.flatnonzero(has_finished)
        starting_anew = np.concatenate([finished, np.flatnonzero(has_timed_out)])
        self.remaining_call_factor[starting_anew] = rng.lognormal(0, spread, len(starting_anew))
        self.call_elapsed_s[starting_anew] = 0.0
        return finished

    def _wait(self) -> Floats:
        """Wait for up to one second, and return the rest of that second."""
        step_s = np.minimum(self.wait_left_s, 1.0)
        self.wait_left_s -= step_s
        return 1.0 - step_s

    def _call(self, available_s: Floats, needed_s: Floats) -> NDArray[np.bool_]:
        """Spend the available time on the calls, and return for each node whether they ended.

        A loop that still waits has no time available. So its calls proceed only if they need no
        time at all, on a node with spare CPU.
        """
        self.call_elapsed_s += available_s
        done_ratio = satisfied_ratio(available_s, needed_s)
        self.remaining_call_factor -= self.remaining_call_factor * done_ratio

        # After finished calls, the rest of this second already counts towards the next period.
        is_calling = self.wait_left_s <= EPSILON
        has_finished = is_calling & (needed_s <= available_s)
        unused_s = (available_s - needed_s)[has_finished]
        self.wait_left_s[has_finished] = np.maximum(0.0, self.period_s - unused_s)
        return has_finished
