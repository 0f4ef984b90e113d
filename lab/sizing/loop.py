"""Adjusts the nodes' CPU caps until they are the requested multiple of the nodes' use.

A *cap* is the most CPU that a node may use, and its *multiple* is the cap divided by the use. The
use is measured in *windows* of `WINDOW_S`, and is *level* if two windows agree. It changes over
time, so the caps come from a feedback loop under the run's own load:

1. `warm_up` measures the use without caps until it is level.
2. `await_fit` waits for the use to fall if the caps would not fit the machine.
3. `adjust` sets the caps, measures, and sets them again, until the multiple holds for `steady_s`.
   If the use never settles, the caps follow its mean instead.
"""

import math
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import asdict, dataclass, replace
from typing import Protocol

from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.core.progress import Progress, ProgressStep
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps, SizingFigures
from lab.platform.cluster import ManagedCluster
from lab.sizing.caps import (
    CORE_MULTIPLE,
    CORE_MULTIPLE_GENEROUS,
    CpuBudget,
    SizingMissed,
    cores_for_caps,
    nodes_per_core,
    plan_caps,
    plan_consul_cap,
)
from lab.sizing.cgroup_caps import apply_caps
from lab.sizing.corrections import CAP_MULTIPLE, may_correct
from lab.sizing.measure import (
    WARM_UP_WINDOWS_MAX,
    WINDOW_S,
    CpuUse,
    Wait,
    is_level,
    mean_use,
    measure_window,
)

MULTIPLE_TOLERANCE = 0.05
"""The achieved multiple may differ from the requested one by this share."""
CONSUL_SPARE_TOLERANCE = 0.4
"""The CPU that Consul's cap leaves to its idle leader may be off by this share, because the
leader's small use scatters more."""
CAP_CHANGE_MAX = 0.15
"""A window still counts towards `steady_s` if the cap has since changed by at most this share.

Windows of a steady workload scatter by about 6 %. If each small adjustment discarded them, the loop
would follow that noise for minutes.
"""
ADJUST_TIMEOUT_S = 180.0
"""After the warm-up, the caps are adjusted for at most this long."""

SWING_SHARE_MAX = 0.3
"""The caps follow the mean of an unsettled use, as on a shared host, if it stays this close."""
SWING_WAIT_S = 60.0
"""The lab then waits this long for the use to return to its mean."""
SWINGING_MULTIPLE_TOLERANCE = 0.15
"""After that wait, the multiple may differ by this share, with a warning."""

FIT_WAIT_S = 90.0
"""If the caps do not fit the machine, the lab waits this long for the use to fall. The use can be a
third too high for a minute or two."""
SIZING_S_MAX = 760.0
"""The warm-up, a calibration and this loop lengthen the steady phase by at most this time."""


class Reporter(Progress, Protocol):
    """Shows the steps of the sizing, and prints lines between them."""

    def text(self, *texts: str) -> None: ...


@dataclass(frozen=True, slots=True)
class CappedUse:
    """Holds a set of caps, the multiple that they aim at, and the nodes' use under them."""

    caps: CpuCaps
    target_multiple: float
    use: CpuUse

    @property
    def multiple(self) -> float:
        """Return the multiple that the app nodes really have."""
        return self.caps.app_cap_cores / self.use.app_cores

    @property
    def error_share(self) -> float:
        """Return 0.1 if the multiple is 10 % above or below its target."""
        return abs(self.multiple / self.target_multiple - 1)

    def describe_error(self) -> str:
        return (
            f"the app nodes' cap is {self.multiple:.2f} times their use "
            f"instead of {self.target_multiple:g} times"
        )

    def figures(self) -> SizingFigures:
        """Return the caps and the use in the form that the history stores."""
        return SizingFigures(
            **asdict(self.caps),
            app_use_cores=round(self.use.app_cores, 4),
            core_use_cores=round(self.use.core_cores, 4),
            consul_use_cores=round(self.use.consul_cores, 4),
            consul_leader_use_cores=round(self.use.consul_leader_cores, 4),
            asked_multiple=self.target_multiple,
            achieved_multiple=round(self.multiple, 3),
            core_throttled_share=round(self.use.core_throttled_share, 3),
        )


@dataclass(frozen=True, slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, which are already pinned, but have no caps.
        experiment: the experiment with its corrections.
        console: shows the steps.
        wait: waits, and raises if the run must stop.
        record_event: writes its keyword arguments to the history, as a `sizing` event.
        may_lower_multiple: whether the multiple may be lowered to fit the machine.
    """

    cluster: ManagedCluster
    experiment: Experiment
    console: Reporter
    wait: Wait
    record_event: Callable[..., object]
    may_lower_multiple: bool

    def warm_up(self) -> CpuUse:
        """Measure the use without caps until it is level, and return the last window.

        For a minute after the pods have started, the use can be 50 % too high.
        """
        longest_s = WARM_UP_WINDOWS_MAX * WINDOW_S
        with self.console.step("Measuring the nodes' CPU use", longest_s) as step:
            windows = [self._measure(), self._measure()]
            while not is_level(windows[-2], windows[-1]) and len(windows) < WARM_UP_WINDOWS_MAX:
                windows.append(self._measure())
            step.set_detail(_describe_use(windows[-1]))
        return windows[-1]

    def await_fit(self, use: CpuUse) -> CpuUse:
        """Wait up to `FIT_WAIT_S` until the caps fit the machine, and return the latest use.

        Raises:
            DoesNotFit: the machine has too few cores, even for the lowest multiple.
        """
        asked = self.experiment.shape.cap_multiple
        if not self._budget.fits(use, asked):
            title = (
                f"Waiting up to {FIT_WAIT_S:g} s for the nodes' CPU use to fall, "
                "so that their caps fit"
            )
            with self.console.step(title, FIT_WAIT_S) as step:
                windows = [use]
                while not self._budget.fits(use, asked) and len(windows) <= FIT_WAIT_S / WINDOW_S:
                    windows.append(self._measure())
                    use = mean_use(windows[-2:])
                    step.set_detail(_describe_use(use))

        self._highest_multiple(use)  # This refuses the run if no allowed multiple fits.
        return use

    def adjust(self, warm_up_use: CpuUse) -> CappedUse:
        """Set and adjust the caps. Return the final ones, and the use during the last `steady_s`.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple was not reached in time.
            Aborted: a node does not have the limits that were set.
        """
        with self._sizing_step() as step:
            final = self._converge(step, warm_up_use)

        if final.error_share > MULTIPLE_TOLERANCE:
            problem = final.describe_error()
            self.console.text(f"warning: the nodes' use keeps swinging, and {problem}")
        return final

    def adopt(self, caps: CpuCaps, warm_up_use: CpuUse) -> CappedUse:
        """Set the caps of another run without adjusting them, and measure the use under them."""
        with self._sizing_step():
            plan = CappedUse(caps, self.experiment.shape.cap_multiple, warm_up_use)
            self._apply(plan)
            return replace(plan, use=mean_use(self._measure_steady_phase()))

    def _sizing_step(self) -> AbstractContextManager[ProgressStep]:
        return self.console.step("Sizing the nodes", ADJUST_TIMEOUT_S + self.experiment.steady_s)

    def _converge(self, step: ProgressStep, warm_up_use: CpuUse) -> CappedUse:
        """Measure window after window, until the caps have had their multiple for `steady_s`."""
        clock = self.cluster.clock
        deadline_s = clock.now_s() + ADJUST_TIMEOUT_S
        all_windows: list[CpuUse] = []
        recent = _RecentWindows(capacity=max(2, self._steady_windows))
        plan = self._resize(warm_up_use)

        while True:
            window = self._measure()
            all_windows.append(window)
            recent.add(replace(plan, use=window))

            current = replace(plan, use=mean_use(recent.uses))
            cap = f"{plan.caps.app_cap_cores:.3f} cores"
            step.set_detail(f"the cap of {cap} is {current.multiple:.2f} times the use")

            if problem := self._describe_miss(current):
                if clock.now_s() > deadline_s:
                    return self._follow_mean(all_windows, problem)
                if len(recent.uses) >= 2:  # A single window never changes the caps.
                    plan = self._resize(mean_use(recent.uses_in_next_round))
                    recent.drop_outdated(plan.caps)
            elif not is_level(recent.uses[0], recent.uses[-1]):
                # The caps are right, so the use gets one more `steady_s` to level out.
                if clock.now_s() - deadline_s > self.experiment.steady_s:
                    return self._follow_mean(all_windows, "the use keeps changing")
            elif len(recent.uses) >= self._steady_windows:
                return current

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
        current = replace(plan, use=mean_use(windows))

        clock = self.cluster.clock
        deadline_s = clock.now_s() + SWING_WAIT_S
        while current.error_share > MULTIPLE_TOLERANCE and clock.now_s() < deadline_s:
            windows = [*windows[1:], self._measure()]
            current = replace(plan, use=mean_use(windows))

        if current.error_share > SWINGING_MULTIPLE_TOLERANCE:
            raise _sizing_missed(current.describe_error(), [*all_windows, *windows])
        return current

    @property
    def _steady_windows(self) -> int:
        """Return the number of windows that cover the experiment's `steady_s`."""
        return max(1, math.ceil(self.experiment.steady_s / WINDOW_S))

    def _measure(self) -> CpuUse:
        """Wait for one window, and return its use, with Consul's servers if those get caps."""
        consul_cgroups = {}
        if self.experiment.shape.consul_cap_multiple:
            consul_cgroups = self.cluster.nodes.consul_cgroups(self.cluster.core)
        return measure_window(self.cluster, self.wait, consul_cgroups.values())

    def _measure_steady_phase(self) -> list[CpuUse]:
        return [self._measure() for _ in range(self._steady_windows)]

    def _describe_miss(self, capped: CappedUse) -> str | None:
        """Return why the caps must be set again, or None if they are within the tolerances."""
        if capped.error_share > MULTIPLE_TOLERANCE:
            return capped.describe_error()

        consul_multiple = self.experiment.shape.consul_cap_multiple
        actual_cores = capped.caps.consul_cap_cores
        wanted_cores = plan_consul_cap(capped.use, consul_multiple, capped.caps.core_cap_cores)
        spare_cores = wanted_cores - capped.use.consul_leader_cores
        if abs(actual_cores - wanted_cores) > CONSUL_SPARE_TOLERANCE * spare_cores:
            return (
                f"the Consul servers' cap is {actual_cores:.3f} cores instead of {wanted_cores:.3f}"
            )
        return None

    @property
    def _budget(self) -> CpuBudget:
        app_nodes = len(self.cluster.app_nodes)
        cores = cores_for_caps(self.experiment, self.cluster.cores)
        if not self.experiment.shape.pinned:
            return CpuBudget(cores, app_nodes)
        pods = self.experiment.workload.pods
        return CpuBudget(cores, app_nodes, nodes_per_core(app_nodes, pods, self.cluster.cores))

    def _highest_multiple(self, use: CpuUse) -> float:
        """Return the highest allowed multiple that fits the machine, or raise `DoesNotFit`."""
        asked = self.experiment.shape.cap_multiple
        lowest = asked
        if self.may_lower_multiple and may_correct(self.experiment, CAP_MULTIPLE):
            lowest = min(asked, CAP_MULTIPLE_LOWEST)
        return self._budget.highest_multiple(use, asked, lowest)

    def _resize(self, use: CpuUse) -> CappedUse:
        """Plan all caps for this use, set them, and return the plan."""
        shape = self.experiment.shape
        multiple = self._highest_multiple(use)
        core_multiple = CORE_MULTIPLE_GENEROUS if shape.consul_cap_multiple else CORE_MULTIPLE
        caps = plan_caps(use, multiple, self._budget, shape.core_cap_cores, core_multiple)
        consul_cap_cores = plan_consul_cap(use, shape.consul_cap_multiple, caps.core_cap_cores)

        plan = CappedUse(replace(caps, consul_cap_cores=consul_cap_cores), multiple, use)
        self._apply(plan)
        return plan

    def _apply(self, plan: CappedUse) -> None:
        """Set the caps, and record them with the use that led to them."""
        apply_caps(self.cluster, plan.caps, self.experiment.shape)
        self.record_event(**plan.figures().model_dump(exclude_unset=True))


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
    def uses_in_next_round(self) -> list[CpuUse]:
        """Return the uses without the one that the next `add` pushes out."""
        return self.uses[1:] if len(self._windows) == self._windows.maxlen else self.uses

    def drop_outdated(self, caps: CpuCaps) -> None:
        """Drop the oldest windows until all the others were measured under caps like these."""
        while not all(_are_similar(window.caps, caps) for window in self._windows):
            self._windows.popleft()


def _are_similar(old: CpuCaps, new: CpuCaps) -> bool:
    return abs(old.app_cap_cores / new.app_cap_cores - 1) <= CAP_CHANGE_MAX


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
