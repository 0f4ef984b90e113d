"""Adjusts the nodes' CPU limits (*caps*) until they are the requested multiple of their use.

The use is measured in *windows* of `WINDOW_S`, and is *level* if two windows agree. It changes over
time, so the caps come from a feedback loop under the run's own load:

1. `warm_up` measures the use without caps until it is level.
2. `await_fit` waits for the use to fall if the caps would not fit the machine.
3. `adjust` sets the caps, measures, and sets them again, until the multiple holds for the
   experiment's `steady_s`. A run that keeps the caps of another run calls `adopt` instead.
"""

import math
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from lab.core.progress import Progress, ProgressStep
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps
from lab.platform.cluster import ManagedCluster
from lab.sizing.caps import MULTIPLE_TOLERANCE, CappedUse, CapPlan, CapPlanner, SizingMissed
from lab.sizing.cgroup_caps import apply_caps
from lab.sizing.measure import (
    WARM_UP_WINDOWS_MAX,
    WINDOW_S,
    CpuUse,
    Wait,
    is_level,
    mean_use,
    measure_window,
)

CAP_CHANGE_MAX = 0.15
"""A window still counts towards `steady_s` if the cap has since changed by at most this share.

Windows of a steady workload scatter by about 6 %. If each small adjustment discarded them, the loop
would follow that noise for minutes.
"""
WINDOWS_MIN = 2
"""One window cannot show whether the use is level, and never changes the caps."""
ADJUST_TIMEOUT_S = 180.0
"""After the warm-up, the caps are adjusted for at most this long."""

# On a shared host, the use may keep swinging. If it stays within 30 % of its mean, the caps follow
# that mean. After a wait for the use to return there, an error of 15 % only gives a warning.
SWING_SHARE_MAX = 0.3
SWING_WAIT_S = 60.0
SWINGING_MULTIPLE_TOLERANCE = 0.15

FIT_WAIT_S = 90.0
"""If the caps do not fit the machine, the lab waits this long for the use to fall. The use can be a
third too high for a minute or two."""


class Reporter(Progress, Protocol):
    """Shows the steps of the sizing, and prints lines between them."""

    def text(self, *texts: str) -> None: ...

    def details(self, *texts: str) -> None:
        """Log the texts, and print them only with `--verbose`."""


@dataclass(frozen=True, slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, which are already pinned, but have no caps.
        experiment: the experiment as it will run.
        planner: computes the caps for a measured use.
        console: shows the steps.
        wait: waits, and raises if the run must stop.
        record_event: writes its keyword arguments to the history, as a `sizing` event.
    """

    cluster: ManagedCluster
    experiment: Experiment
    planner: CapPlanner
    console: Reporter
    wait: Wait
    record_event: Callable[..., object]

    def warm_up(self) -> CpuUse:
        """Measure the use without caps until it is level, and return the last window.

        For a minute after the pods have started, the use can be 50 % too high.
        """
        longest_s = WARM_UP_WINDOWS_MAX * WINDOW_S
        with self.console.step("Measuring the nodes' CPU use", longest_s):
            windows = [self._measure(), self._measure()]
            while not is_level(windows[-2], windows[-1]) and len(windows) < WARM_UP_WINDOWS_MAX:
                windows.append(self._measure())
        self.console.details(f"The steady use is {_describe_use(windows[-1])}.")
        return windows[-1]

    def await_fit(self, use: CpuUse) -> CpuUse:
        """Wait up to `FIT_WAIT_S` until the caps fit the machine, and return the latest use.

        Raises:
            DoesNotFit: the machine has too few cores, even for the lowest multiple.
        """
        if self.planner.fits(use):
            return use

        title = (
            f"Waiting up to {FIT_WAIT_S:g} s for the nodes' CPU use to fall, so that their caps fit"
        )
        with self.console.step(title, FIT_WAIT_S) as step:
            windows = [use]
            for _ in range(math.floor(FIT_WAIT_S / WINDOW_S)):
                windows.append(self._measure())
                use = mean_use(windows[-2:])
                step.set_detail(_describe_use(use))
                if self.planner.fits(use):
                    return use

        self.planner.plan(use)  # This raises if even the lowest multiple does not fit.
        return use

    def adjust(self, warm_up_use: CpuUse) -> CappedUse:
        """Set and adjust the caps. Return the final ones, and the use during the last `steady_s`.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple was not reached in time.
            Aborted: a node does not have the limits that were set.
        """
        with self._sizing_step():
            final = self._converge(warm_up_use)

        if final.error_share > MULTIPLE_TOLERANCE:
            problem = final.describe_error()
            self.console.text(f"warning: the nodes' use keeps swinging, and {problem}")
        return final

    def adopt(self, caps: CpuCaps, warm_up_use: CpuUse) -> CappedUse:
        """Set the caps of another run without adjusting them, and measure the use under them."""
        with self._sizing_step():
            plan = CapPlan(caps, self.experiment.shape.cap_multiple)
            self._apply(plan, warm_up_use)
            return plan.measured(mean_use(self._measure_steady_phase()))

    def _sizing_step(self) -> AbstractContextManager[ProgressStep]:
        return self.console.step("Sizing the nodes", ADJUST_TIMEOUT_S + self.experiment.steady_s)

    def _converge(self, warm_up_use: CpuUse) -> CappedUse:
        """Measure and resize until the caps have been right for `steady_s`, or the time is up."""
        clock = self.cluster.clock
        resize_until_s = clock.now_s() + ADJUST_TIMEOUT_S
        level_out_until_s = resize_until_s + self.experiment.steady_s

        all_windows: list[CpuUse] = []
        recent = _RecentWindows(capacity=max(WINDOWS_MIN, self._steady_windows))
        plan = self._resize(warm_up_use)

        while True:
            window = self._measure()
            all_windows.append(window)
            recent.add(plan.measured(window))
            current = plan.measured(mean_use(recent.uses))
            self.console.details(f"Sizing: {_describe_cap(current)}.")

            miss = self.planner.describe_miss(current)
            is_use_level = is_level(recent.uses[0], recent.uses[-1])
            if not miss and is_use_level and len(recent.uses) >= self._steady_windows:
                return current

            if miss and clock.now_s() > resize_until_s:
                return self._follow_mean(all_windows, miss)
            if not is_use_level and clock.now_s() > level_out_until_s:
                return self._follow_mean(all_windows, "the use keeps changing")

            if miss and len(recent.uses) >= WINDOWS_MIN:
                # The new caps must suit the windows by which they will be judged next.
                plan = self._resize(mean_use(recent.uses_after_next_add))
                recent.drop_outdated(plan.caps)

    def _follow_mean(self, all_windows: Sequence[CpuUse], problem: str) -> CappedUse:
        """Set the caps for the mean of an unsettled use, and wait until the use is near that mean.

        Raises:
            SizingMissed: the use swings too widely, or does not return to its mean.
        """
        mean = mean_use(all_windows)
        swing_share = max(abs(window.app_cores / mean.app_cores - 1) for window in all_windows)
        if swing_share > SWING_SHARE_MAX:
            raise _sizing_missed(problem, all_windows)

        plan = self._resize(mean)
        windows = self._measure_steady_phase()
        current = plan.measured(mean_use(windows))

        clock = self.cluster.clock
        deadline_s = clock.now_s() + SWING_WAIT_S
        while current.error_share > MULTIPLE_TOLERANCE and clock.now_s() < deadline_s:
            windows = [*windows[1:], self._measure()]
            current = plan.measured(mean_use(windows))

        if current.error_share > SWINGING_MULTIPLE_TOLERANCE:
            raise _sizing_missed(current.describe_error(), [*all_windows, *windows])
        return current

    @property
    def _steady_windows(self) -> int:
        return max(1, math.ceil(self.experiment.steady_s / WINDOW_S))

    def _measure(self) -> CpuUse:
        """Wait for one window, and return its use, with Consul's servers if those get caps."""
        consul_cgroups = {}
        if self.experiment.shape.consul_cap_multiple:
            consul_cgroups = self.cluster.nodes.consul_cgroups(self.cluster.core)
        return measure_window(self.cluster, self.wait, consul_cgroups.values())

    def _measure_steady_phase(self) -> list[CpuUse]:
        return [self._measure() for _ in range(self._steady_windows)]

    def _resize(self, use: CpuUse) -> CapPlan:
        plan = self.planner.plan(use)
        self._apply(plan, use)
        return plan

    def _apply(self, plan: CapPlan, use: CpuUse) -> None:
        apply_caps(self.cluster, plan.caps, self.experiment.shape)
        self.record_event(**plan.measured(use).figures().model_dump(exclude_unset=True))


class _RecentWindows:
    """Holds the latest windows, by whose mean the current caps are judged."""

    def __init__(self, capacity: int) -> None:
        self._windows: deque[CappedUse] = deque(maxlen=capacity)

    def add(self, window: CappedUse) -> None:
        self._windows.append(window)

    @property
    def uses(self) -> list[CpuUse]:
        return [window.use for window in self._windows]

    @property
    def uses_after_next_add(self) -> list[CpuUse]:
        """Return the uses that will remain when the next window is added."""
        return self.uses[1:] if len(self._windows) == self._windows.maxlen else self.uses

    def drop_outdated(self, caps: CpuCaps) -> None:
        """Drop the oldest windows until all the others were measured under caps like these."""
        while not all(_are_similar(window.caps, caps) for window in self._windows):
            self._windows.popleft()


def _are_similar(old: CpuCaps, new: CpuCaps) -> bool:
    return abs(old.app_cap_cores / new.app_cap_cores - 1) <= CAP_CHANGE_MAX


def _describe_cap(capped: CappedUse) -> str:
    cap_cores = capped.caps.app_cap_cores
    return f"the cap of {cap_cores:.3f} cores is {capped.achieved_multiple:.2f} times the use"


def _describe_use(use: CpuUse) -> str:
    return f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node"


def _sizing_missed(problem: str, windows: Sequence[CpuUse]) -> SizingMissed:
    uses = ", ".join(f"{window.app_cores:.3f}" for window in windows)
    return SizingMissed(
        f"size the nodes within {ADJUST_TIMEOUT_S:g} s",
        f"{problem}; in windows of {WINDOW_S:g} s, an app node used {uses} cores",
        "run it again. Plug a laptop in and select its performance mode first, so that the CPU's "
        "clock stays steady. On a virtual machine, wait until `top` shows little steal time (st)",
    )
